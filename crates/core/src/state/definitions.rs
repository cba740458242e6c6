//! The definitions of members, users, views, jobs and the like, as one value for readers.
//!
//! Each kind is wholly in memory, in the part of the state that changes it. A simple kind is a [`DefinitionTable`]. With a field in
//! [`Definitions`], snapshots and the replica have it too.

use std::sync::Arc;

use super::{
    Alerts, Databases, DefinitionTable, Histories, Jobs, Keeps, Members, Sinks, Sources, State, StateSnapshot,
};
use crate::command::{Defaults, Presence};
use crate::keep::KeepRules;
use crate::keyspace::catalog::Catalog;
use crate::keyspace::job::lapse::Lapses;
use crate::keyspace::presence::PresenceRow;
use crate::keyspace::quota::QuotaRow;
use crate::security::Directory;

/// All definitions of a state. A clone allocates nothing, and later entries do not change it.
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
    /// The alerts, with their nodes and counts.
    pub alerts: Alerts,
    /// The times that alerts do not count as the silence of devices.
    pub lapses: Lapses,
    /// The histories, with their sizes and horizons.
    pub histories: Histories,
    /// The setting of presence, and the progress of its last change.
    pub presence: Arc<PresenceRow>,
}

impl State {
    /// See [`Definitions::lapses`].
    #[must_use]
    pub const fn lapses(&self) -> &Lapses {
        self.jobs.lapses()
    }

    /// The current definitions.
    #[must_use]
    pub fn definitions(&self) -> Definitions {
        Definitions {
            members: Arc::clone(self.cluster.members()),
            directory: Arc::clone(self.access.directory()),
            defaults: self.subtrees.defaults().clone(),
            quotas: self.subtrees.quotas().clone(),
            keeps: self.subtrees.keeps().clone(),
            catalog: Arc::clone(self.views.catalog()),
            databases: self.sync.databases().clone(),
            jobs: self.jobs.sync_jobs().clone(),
            sinks: self.consumers.sinks().clone(),
            sources: self.jobs.sources().clone(),
            alerts: self.jobs.alerts().clone(),
            lapses: self.jobs.lapses().clone(),
            histories: self.histories.published().clone(),
            presence: Arc::clone(self.consumers.presence()),
        }
    }

    /// [`Definitions::members`] alone.
    #[must_use]
    pub const fn members(&self) -> &Arc<Members> {
        self.cluster.members()
    }

    /// [`Definitions::directory`] alone.
    #[must_use]
    pub const fn directory(&self) -> &Arc<Directory> {
        self.access.directory()
    }

    /// [`Definitions::catalog`] alone.
    #[must_use]
    pub const fn catalog(&self) -> &Arc<Catalog> {
        self.views.catalog()
    }

    /// The rules of [`Definitions::keeps`] alone.
    #[must_use]
    pub const fn keep_rules(&self) -> &Arc<KeepRules> {
        &self.subtrees.keeps().rules
    }

    /// [`Definitions::histories`] alone.
    #[must_use]
    pub const fn histories(&self) -> &Histories {
        self.histories.published()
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
