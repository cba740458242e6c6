//! The definitions of members, users, views, jobs and the like: a small part of the state, wholly in memory.
//!
//! A new kind of definition is a field of [`Definitions`] and a line in its `read`. The state, its snapshots and the
//! replica then all have it. A simple kind is a [`DefinitionTable`], with a line in `write_rows`. The module of any other
//! kind changes the field together with its rows.

use std::sync::Arc;

use super::consumers::read_presence;
use super::rows::Rows;
use super::{
    ApplyError, Databases, DefinitionTable, Histories, Jobs, Keeps, Members, OpenError, Sinks, Sources, State,
    StateSnapshot, access, jobs, views,
};
use crate::command::{Defaults, Presence};
use crate::keyspace::catalog::Catalog;
use crate::keyspace::presence::PresenceRow;
use crate::keyspace::quota::QuotaRow;
use crate::keyspace::sync::Table;
use crate::security::Directory;
use crate::store::StoreSnapshot;

/// All definitions of a state. A clone allocates nothing, and later entries do not change it.
///
/// An entry that changes a field also writes its rows.
#[derive(Clone)]
pub struct Definitions {
    /// The desired members of the cluster, and the join tokens.
    pub members: Arc<Members>,
    /// Users, roles, tokens, issuers, and whether their rules apply. Each change replaces the [`Arc`].
    pub directory: Arc<Directory>,
    /// The defaults of subtrees, by the root of each.
    pub defaults: DefinitionTable<Defaults>,
    /// The quotas of subtrees, with their use.
    pub quotas: DefinitionTable<QuotaRow>,
    /// The keep rules, with their counts.
    pub keeps: Keeps,
    /// The definitions of views. Each change replaces the [`Arc`].
    pub catalog: Arc<Catalog>,
    /// The databases, with their settings and the positions of their documents.
    pub databases: Databases,
    /// The jobs that replicate databases, with their nodes and progress.
    pub jobs: Jobs,
    /// The sinks, with their nodes and cursors.
    pub sinks: Sinks,
    /// The sources, with their nodes and counts.
    pub sources: Sources,
    /// The histories, with their sizes and horizons.
    pub histories: Histories,
    /// The setting of presence, and the progress of its last change.
    pub presence: Arc<PresenceRow>,
}

impl Definitions {
    /// Reads the rows when a state is opened.
    pub(super) fn read(rows: &dyn StoreSnapshot) -> Result<Self, OpenError> {
        Ok(Self {
            members: Arc::new(Members::read(rows)?),
            directory: Arc::new(access::read_directory(rows)?),
            defaults: DefinitionTable::read(rows)?,
            quotas: DefinitionTable::read(rows)?,
            keeps: Keeps::read(rows)?,
            catalog: views::read(rows)?,
            databases: Databases::read(rows)?,
            jobs: jobs::read_jobs(rows, Table::Job)?,
            sinks: jobs::read_jobs(rows, Table::Sink)?,
            sources: jobs::read_jobs(rows, Table::Source)?,
            histories: Histories::read(rows)?,
            presence: Arc::new(read_presence(rows)?),
        })
    }

    /// Writes the rows of the tables that the current entry has changed.
    pub(super) fn write_rows(&mut self, rows: &mut Rows) -> Result<(), ApplyError> {
        self.defaults.write_rows(rows)?;
        self.quotas.write_rows(rows)?;
        self.keeps.table.write_rows(rows)
    }
}

impl State {
    /// The current definitions.
    #[must_use]
    pub const fn definitions(&self) -> &Definitions {
        &self.definitions
    }
}

/// [`definitions`](Self::definitions), and short forms for its fields. A kind of definition needs no short form.
impl StateSnapshot {
    /// The definitions of this state.
    #[must_use]
    pub const fn definitions(&self) -> &Definitions {
        &self.definitions
    }

    /// The desired members.
    #[must_use]
    pub const fn members(&self) -> &Arc<Members> {
        &self.definitions.members
    }

    /// Users, roles, tokens, and whether their rules apply.
    #[must_use]
    pub const fn directory(&self) -> &Arc<Directory> {
        &self.definitions.directory
    }

    /// The defaults that are set, by the root of their subtree.
    #[must_use]
    pub const fn defaults(&self) -> &DefinitionTable<Defaults> {
        &self.definitions.defaults
    }

    /// The definitions of views.
    #[must_use]
    pub const fn catalog(&self) -> &Arc<Catalog> {
        &self.definitions.catalog
    }

    /// The databases.
    #[must_use]
    pub const fn databases(&self) -> &Databases {
        &self.definitions.databases
    }

    /// The jobs.
    #[must_use]
    pub const fn jobs(&self) -> &Jobs {
        &self.definitions.jobs
    }

    /// The sinks.
    #[must_use]
    pub const fn sinks(&self) -> &Sinks {
        &self.definitions.sinks
    }

    /// The histories.
    #[must_use]
    pub const fn histories(&self) -> &Histories {
        &self.definitions.histories
    }

    /// The setting of presence; `None` if it is off.
    #[must_use]
    pub fn presence(&self) -> Option<&Presence> {
        self.definitions.presence.setting.as_ref()
    }
}
