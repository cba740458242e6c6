//! The reference replica: the product's own apply, run on the committed log without checkpoints, restarts or snapshots.
//!
//! It is no second implementation, as the [model](crate::model) is. It shows the decisions of the nodes: the outcome of each
//! command, and the changes of each entry. Checks judge those by rules of their own.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use banyan_core::command::{Batch, Command, Entry, Item, Operation};
use banyan_core::state::{Applied, AppliedId, BatchOutcome, Disposition, Outcome, State, altered};
use bytes::Bytes;

use crate::components::store::first_store;
use crate::history::{CommittedEntry, CommittedLog, RunSettings};
use crate::model::Principal;

/// A replica that applies each entry of the log once, in order.
pub struct Reference {
    state: State,
    /// Every connection so far, by its fence.
    connections: BTreeMap<u64, Connection>,
}

/// The client of an MQTT connection.
#[derive(Debug, Clone)]
pub struct Connection {
    /// The client identifier, with its tenant.
    pub client_id: Bytes,
    /// The user; `None` without credentials.
    pub who: Option<Principal>,
}

/// The effects of one log entry.
#[derive(Debug)]
pub struct Effects {
    /// The log index of the entry.
    pub index: u64,
    /// The revisions of the state before and after the entry.
    pub revisions: RangeInclusive<u64>,
    /// The commands that the entry has decided, in order.
    pub commands: Vec<(Command, Outcome)>,
    /// The results of apply.
    pub applied: Applied,
}

impl Reference {
    /// The state of a cluster with `settings` before its first entry.
    #[must_use]
    pub fn new(settings: &RunSettings) -> Self {
        let store = Arc::new(first_store(settings.begins_restored));
        Self {
            state: State::open_bounded(store, settings.tombstone_bounds).expect("the first store opens"),
            connections: BTreeMap::new(),
        }
    }

    /// The effects of all entries of `committed`, up to the first that is missing.
    #[must_use]
    pub fn effects_of(committed: &CommittedLog, settings: &RunSettings) -> Vec<Effects> {
        let mut reference = Self::new(settings);
        Vec::from_iter(std::iter::from_fn(|| reference.apply_next(committed)))
    }

    /// The state after the last applied entry.
    #[must_use]
    pub const fn state(&self) -> &State {
        &self.state
    }

    /// The connection that has, or had, `fence`.
    #[must_use]
    pub fn connection(&self, fence: u64) -> Option<&Connection> {
        self.connections.get(&fence)
    }

    /// Applies the next entry, if `committed` has it.
    ///
    /// # Panics
    /// If the entry is malformed. The nodes have stopped at it then.
    pub fn apply_next(&mut self, committed: &CommittedLog) -> Option<Effects> {
        let index = self.state.applied().map_or(0, |applied| applied.index + 1);
        let CommittedEntry { id, payload, .. } = committed.get(&index)?;
        let (term, node_id, before) = (id.term, id.leader, self.state.revision());
        let id = AppliedId { term, node_id, index };
        let (mut applied, mut commands) = Default::default();
        match payload {
            None => self.state.apply_blank(id),
            Some(payload) => {
                let entry = altered(&mut self.state, payload);
                applied = self.state.apply(id, &entry).expect("a committed entry");
                commands = commands_of(payload, &applied);
            }
        }
        for (command, outcome) in &commands {
            if let (Operation::Connect(connect), Outcome::Connected { fence, .. }) = (&command.operation, outcome) {
                let connection = Connection {
                    client_id: connect.client_id.clone(),
                    who: connect.credential.as_ref().map(Principal::from),
                };
                self.connections.insert(*fence, connection);
            }
        }
        Some(Effects {
            index,
            revisions: before..=self.state.revision(),
            commands,
            applied,
        })
    }
}

/// Pairs the commands in `entry` with their outcomes.
fn commands_of(entry: &Bytes, applied: &Applied) -> Vec<(Command, Outcome)> {
    let (mut commands, mut results) = (Vec::new(), applied.batches.iter());
    for item in Entry::parse(entry.clone()).expect("a committed entry").items() {
        let Item::Batch(batch) = item.expect("a committed entry") else {
            continue;
        };
        let batch = Batch::parse(batch).expect("a committed batch");
        // A planted bug may have added batches.
        let BatchOutcome { disposition, .. } = results
            .find(|result| result.id == batch.id())
            .expect("each batch has a result");
        let (outcomes, left_count) = match disposition {
            Disposition::Taken(outcomes) => (outcomes, 0),
            Disposition::Interrupted { outcomes, left_count } => (outcomes, *left_count),
            Disposition::Duplicate | Disposition::Gap { .. } | Disposition::Fenced { .. } => continue,
        };
        let decided = batch.commands().skip(batch.count() - left_count - outcomes.len());
        let decided = decided.map(|command| command.expect("a committed command"));
        commands.extend(decided.zip(outcomes.iter().cloned()));
    }
    commands
}

/// Whether apply has passed over a command without looking at its operation.
#[must_use]
pub const fn is_passed_over(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Fenced | Outcome::TooLate | Outcome::Reauthorize)
}
