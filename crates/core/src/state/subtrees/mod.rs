//! Defaults, quotas and keep rules: the definitions that apply to the writes in a subtree.

mod defaults;
mod keeps;
mod quotas;
mod surplus;

pub use self::keeps::Keeps;
pub(super) use self::quotas::Planned;
pub(super) use self::surplus::stored_surplus;
use super::rows::Rows;
use super::{ApplyError, DefinitionTable, OpenError};
use crate::command::Defaults;
use crate::keyspace::quota::QuotaRow;
use crate::store::StoreSnapshot;

/// The defaults, quotas and keep rules.
pub(super) struct Subtrees {
    /// The defaults of subtrees, by the root of each.
    defaults: DefinitionTable<Defaults>,
    /// The quotas of subtrees, with their use.
    quotas: DefinitionTable<QuotaRow>,
    /// The keep rules, with their counts.
    keeps: Keeps,
}

impl Subtrees {
    pub(super) fn open(store: &dyn StoreSnapshot) -> Result<Self, OpenError> {
        Ok(Self {
            defaults: DefinitionTable::read(store)?,
            quotas: DefinitionTable::read(store)?,
            keeps: Keeps::read(store)?,
        })
    }

    pub(super) const fn keeps(&self) -> &Keeps {
        &self.keeps
    }

    pub(super) const fn defaults(&self) -> &DefinitionTable<Defaults> {
        &self.defaults
    }

    pub(super) const fn quotas(&self) -> &DefinitionTable<QuotaRow> {
        &self.quotas
    }

    /// Writes the rows of the definitions that the current entry has changed.
    pub(super) fn end_entry(&mut self, rows: &mut Rows) -> Result<(), ApplyError> {
        self.defaults.write_rows(rows)?;
        self.quotas.write_rows(rows)?;
        self.keeps.table.write_rows(rows)
    }
}
