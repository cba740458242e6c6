//! The definitions of one simple kind: in memory by their names, and in one row each.

use std::collections::BTreeSet;
use std::ops::Deref;

use imbl::OrdMap;

use super::rows::Rows;
use super::{ApplyError, OpenError, Outcome};
use crate::keyspace::DefinitionRow;
use crate::store::{Direction, StoreSnapshot};

/// The definitions of one kind, by name. Cheap to clone.
///
/// Invariant: between entries, the rows equal the definitions.
#[derive(Debug, Clone)]
pub struct DefinitionTable<T> {
    by_name: OrdMap<String, T>,
    /// The names whose rows may be out of date, until [`write_rows`](Self::write_rows).
    unwritten: BTreeSet<String>,
}

impl<T> Default for DefinitionTable<T> {
    fn default() -> Self {
        Self {
            by_name: OrdMap::new(),
            unwritten: BTreeSet::new(),
        }
    }
}

impl<T> Deref for DefinitionTable<T> {
    type Target = OrdMap<String, T>;

    fn deref(&self) -> &Self::Target {
        &self.by_name
    }
}

impl<T: DefinitionRow> DefinitionTable<T> {
    /// Reads the rows when a state is opened.
    pub(super) fn read(rows: &dyn StoreSnapshot) -> Result<Self, OpenError> {
        let (mut table, mut upper) = (Self::default(), T::PREFIX.to_vec());
        *upper.last_mut().expect("a prefix begins with a kind") += 1;
        for row in rows.range(T::PREFIX, Some(&upper), Direction::Ascending) {
            let (key, value) = row?;
            table.by_name.extend([T::parse(&key, &value)?]);
        }
        Ok(table)
    }

    /// Sets or removes the definition `name`, and returns the former one. An error is the outcome of the command: there is
    /// nothing to remove, or no room for a further definition.
    pub(super) fn set(&mut self, name: &str, new: Option<T>) -> Result<Option<T>, Outcome> {
        let former = match (new, self.contains_key(name)) {
            (None, false) => return Err(Outcome::NotFound),
            (None, true) => self.by_name.remove(name),
            (Some(_), false) if self.len() >= T::KIND.count_max() => return Err(Outcome::TooMany(T::KIND)),
            (Some(new), _) => self.by_name.insert(name.to_owned(), new),
        };
        self.unwritten.insert(name.to_owned());
        Ok(former)
    }

    /// The definition `name`, to change its counts.
    pub(super) fn get_mut(&mut self, name: &str) -> Option<&mut T> {
        let definition = self.by_name.get_mut(name)?;
        if !self.unwritten.contains(name) {
            self.unwritten.insert(name.to_owned());
        }
        Some(definition)
    }

    /// Writes the rows of the definitions that have changed, each once.
    pub(super) fn write_rows(&mut self, rows: &mut Rows) -> Result<(), ApplyError> {
        while let Some(name) = self.unwritten.pop_first() {
            rows.set_row(&T::key(&name), self.get(&name).map(T::encode))?;
        }
        Ok(())
    }
}
