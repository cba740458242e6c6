//! Creates, sets, drops and restores databases.

use imbl::ordmap::{DiffItem, OrdMap};

use super::{SyncRefusal, SyncState};
use crate::command::Condition;
use crate::keyspace::sync::{Database, Phase, Row, Table};
use crate::limits::DATABASES_MAX;
use crate::position::MessagePosition;
use crate::state::rows::Rows;
use crate::state::write::Writer;
use crate::state::{Applied, ApplyError, OpenError, Outcome};
use crate::store::{Direction, StoreSnapshot};
use crate::sync::DatabaseSettings;
use crate::topic::TopicName;

/// All databases. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Databases(pub(super) OrdMap<TopicName, Database>);

impl Databases {
    /// Reads the rows when a state is opened.
    pub(super) fn read(snapshot: &dyn StoreSnapshot) -> Result<Self, OpenError> {
        let (lower, upper) = Table::Database.range();
        let mut databases = OrdMap::new();
        for row in snapshot.range(&lower, Some(&upper), Direction::Ascending) {
            let database = Database::from_row(&row?.1)?;
            databases.insert(database.name.clone(), database);
        }
        Ok(Self(databases))
    }

    /// The open databases, by name.
    pub fn iter(&self) -> impl Iterator<Item = &Database> {
        self.0.values().filter(|database| database.phase == Phase::Open)
    }

    /// The open database `name`.
    #[must_use]
    pub fn get(&self, name: &TopicName) -> Option<&Database> {
        self.0.get(name).filter(|database| database.phase == Phase::Open)
    }

    /// The open database that is `topic` or lies above it.
    #[must_use]
    pub fn enclosing(&self, topic: &TopicName) -> Option<&Database> {
        self.get(topic)
            .or_else(|| topic.ancestors().find_map(|ancestor| self.get(&ancestor)))
    }

    /// The open database in which `topic` is a document.
    #[must_use]
    pub fn holding(&self, topic: &TopicName) -> Option<&Database> {
        self.enclosing(topic).filter(|database| database.holds(topic))
    }

    /// Whether `other` is an unchanged clone.
    #[must_use]
    pub fn is_clone_of(&self, other: &Self) -> bool {
        self.0.ptr_eq(&other.0)
    }

    /// The names of the databases that differ in `other`, or that only one of both has.
    pub fn differing<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a TopicName> {
        self.0.diff(&other.0).map(|item| match item {
            DiffItem::Add(name, _) | DiffItem::Remove(name, _) | DiffItem::Update { new: (name, _), .. } => name,
        })
    }

    /// A database that shares topics with `name`, even if it is being dropped.
    fn overlapping(&self, name: &TopicName) -> Option<&Database> {
        let is_above = |upper: &TopicName, lower: &TopicName| lower.ancestors().any(|ancestor| ancestor == *upper);
        let overlaps = |other: &TopicName| other == name || is_above(other, name) || is_above(name, other);
        self.0.values().find(|database| overlaps(&database.name))
    }
}

impl SyncState {
    /// Makes new instances of the databases of a restored state, so that clients compare everything again.
    pub(in crate::state) fn restart_databases(&mut self, rows: &mut Rows) {
        for mut database in self.databases.clone().iter().cloned() {
            (database.instance, database.revision) = (rows.revision(), rows.revision());
            database.started_at_us = rows.log_time_us();
            if database.rolled_back_at_us == Database::ROLLS_BACK {
                database.rolled_back_at_us = rows.log_time_us();
            }
            self.store_database(rows, database);
        }
    }

    pub(super) fn store_database(&mut self, rows: &mut Rows, database: Database) {
        let old = self.databases.0.get(&database.name).cloned();
        rows.replace(Table::Database.key_of(&database.name), old.as_ref(), Some(&database));
        self.databases.0.insert(database.name.clone(), database);
    }

    pub(super) fn remove_database(&mut self, rows: &mut Rows, name: &TopicName) {
        let old = self.databases.0.remove(name);
        rows.replace(Table::Database.key_of(name), old.as_ref(), None);
    }

    pub(super) fn put_database(
        &mut self,
        writer: &mut Writer<'_>,
        name: &TopicName,
        condition: Condition,
        settings: DatabaseSettings,
        applied: &mut Applied,
    ) -> Result<Outcome, ApplyError> {
        let current = self.databases.get(name).map(|database| database.revision);
        if !condition.is_met(current) {
            let current = current.unwrap_or(0);
            return Ok(Outcome::ConditionFailed { current });
        }
        let database = match self.databases.overlapping(name).cloned() {
            Some(dropped) if dropped.phase != Phase::Open => {
                self.sweep(writer, &dropped.name, applied)?;
                return Ok(Outcome::Deferred);
            }
            Some(other) if other.name != *name => return Ok(SyncRefusal::Overlaps.into()),
            Some(old) if old.settings == settings => return Ok(Outcome::Unchanged { revision: old.revision }),
            Some(old) => set_database(writer.rows, old, settings),
            None if self.databases.0.len() >= DATABASES_MAX => {
                return Ok(SyncRefusal::TooManyDatabases.into());
            }
            None => new_database(writer.rows, name, settings),
        };
        let (revision, created) = (database.revision, current.is_none());
        self.store_database(writer.rows, database);
        self.sweep(writer, name, applied)?;
        Ok(Outcome::Applied { revision, created })
    }

    pub(super) fn drop_database(
        &mut self,
        writer: &mut Writer<'_>,
        name: &TopicName,
        instance: u64,
        deletes_topics: bool,
        applied: &mut Applied,
    ) -> Result<Outcome, ApplyError> {
        let is_meant = |database: &&Database| database.instance == instance;
        if let Some(mut database) = self.databases.get(name).filter(is_meant).cloned() {
            database.phase = if deletes_topics {
                Phase::DeletingTopics
            } else {
                Phase::Dropping
            };
            database.revision = writer.rows.next_revision();
            database.sweep = Some(Table::Document.range_beneath(name).0);
            self.store_database(writer.rows, database);
        }
        self.sweep(writer, name, applied)?;
        let remains = self.databases.0.get(name).filter(is_meant).is_some();
        Ok(if remains { Outcome::Deferred } else { Outcome::Done })
    }
}

fn set_database(rows: &mut Rows, mut database: Database, settings: DatabaseSettings) -> Database {
    database.revision = rows.next_revision();
    database.sweep = Some(Table::Document.range_beneath(&database.name).0);
    // Clients may still have revisions of the topics that were skipped, and must bring them back.
    if !database
        .settings
        .skip
        .iter()
        .all(|filter| settings.skip.contains(filter))
    {
        (database.instance, database.started_at_us) = (database.revision, rows.log_time_us());
    }
    Database { settings, ..database }
}

fn new_database(rows: &mut Rows, name: &TopicName, settings: DatabaseSettings) -> Database {
    let revision = rows.next_revision();
    Database {
        name: name.detach(),
        settings,
        phase: Phase::Open,
        sweep: None,
        last: MessagePosition::default(),
        dropped_through: MessagePosition::default(),
        instance: revision,
        revision,
        started_at_us: rows.log_time_us(),
        rolled_back_at_us: 0,
        local_count: 0,
        reader_local_count: 0,
        shared_local_count: 0,
        local_serial: 0,
        waiting_count: 0,
        conflict_count: 0,
        discarded_count: 0,
    }
}
