//! Starts a cluster with the state of another one: from a backup, or from one node after the majority was lost.
//!
//! Subscribers of the former cluster hold its revisions. In the new cluster the same revisions may belong to other
//! changes or to none, because writes after the backup are lost. So the first entry with a time moves the revision past
//! all of them, to log time in microseconds, which no cluster can exceed by writing. Deltas cannot start before that
//! revision, so revisions from the former cluster are always too old. A second restore of the same backup starts later,
//! so at a greater revision.
//!
//! The entry contains the log time, so all members compute the same revision, although each was restored separately.

use super::{AppliedId, State};
use crate::keyspace::group::RevisionGap;
use crate::keyspace::meta::StatePosition;
use crate::state::former::{RESETS_TIME, RESTARTS_REVISIONS};

/// The log id of a state that did not result from its cluster's log: it is lower than any that a leader may write, and
/// the log continues at the following index.
#[must_use]
pub const fn founding_id(index: u64) -> AppliedId {
    AppliedId {
        term: 0,
        node_id: 0,
        index,
    }
}

/// The position of a new cluster that begins at the [founding log id](founding_id) `applied` with the rows of the state at
/// `former`.
///
/// The feature level is at least the one that its first entry requires. A program that does not support that level
/// refuses to open the state; otherwise it would continue with the revisions of the former cluster.
#[must_use]
pub fn founding_position(applied: AppliedId, former: &StatePosition) -> StatePosition {
    StatePosition {
        applied: Some(applied),
        compacted_revision: StatePosition::FOUNDING,
        feature_level: former.feature_level.max(RESTARTS_REVISIONS),
        ..*former
    }
}

impl State {
    /// Moves the revision past all revisions of the former cluster, if this is the first entry of a cluster that
    /// started with the former one's state.
    pub(super) fn restart_revisions(&mut self) {
        if self.rows.compacted_revision() != StatePosition::FOUNDING {
            return;
        }
        let former = self.rows.revision();
        let revision = match self.rows.log_time_us() {
            // The former cluster was restored too, and its time was set back since.
            time_us if time_us <= former && self.rows.level() >= RESETS_TIME => former + 1 + time_us / 1_000,
            time_us => time_us.max(former + 1),
        };
        self.rows.restart_at(revision);
        self.sync.restart_databases(&mut self.rows);
        self.jobs.pause_restored_jobs(&mut self.rows);
        self.consumers.pause_restored_sinks(&mut self.rows);
        let gap = RevisionGap {
            after: former,
            through: revision,
        };
        self.consumers.groups_skip(gap);
        self.histories.skip_revisions(gap);
    }
}
