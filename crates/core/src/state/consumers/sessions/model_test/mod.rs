//! Applies random logs of sessions to three states: one without checkpoints, one with checkpoints at random moments,
//! and one that is reopened after each entry.
//!
//! Asserted after each entry:
//!
//! - All three return the same results, and have the same rows, sessions, positions and digest; the digest matches the
//!   rows.
//! - Interest, groups, connected clients and due sessions match the rows.
//! - The connections in force and their fences match a simple model. Commands of other connections are
//!   [`Outcome::Fenced`]; an entry with only such commands changes nothing.
//! - After a command was too late, its connection accepts only its own end.
//! - A session is resumed if and only if the client requests it and the session has not ended, in log time.
//! - A QoS 2 packet identifier is a duplicate, or known when it is released, if and only if it was accepted and not
//!   released.
//! - A will is published at most once, and never while its connection is in force or after a clean DISCONNECT. If a
//!   will is neither published, waiting nor discarded, it had a delay and its client resumed the session.
//! - A message of a shared subscription belongs to at most one session. A readable message in flight stays readable:
//!   only messages that were superseded before they were put in flight may be missing.
//! - After an unbounded `EndDue`, no session or will is due.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use proptest::prelude::*;

use self::model::Model;
use self::steps::{Order, Step, step};
use crate::command::{
    BatchId, CaughtUp, Command, Connect, Delete, Disconnect, Event, Item, Kick, Operation, Progress, Put, Release,
    Sender, Sent, Subscribe, Unsubscribe, Will,
};
use crate::keyspace::session::NEVER_EXPIRES;
use crate::limits::TIMESTAMP_AHEAD_MAX_US;
use crate::metadata::Metadata;
use crate::position::MessagePosition;
use crate::state::testing::*;
use crate::state::*;
use crate::store::{MemoryStore, Store};
use crate::topic::SubscriptionFilter;

mod model;
mod steps;

const CLIENTS: [&str; 3] = ["x", "y", "z"];
const NODES: [u64; 2] = [NODE, NODE + 1];
const PACKET_IDS: std::ops::Range<u16> = 1..6;
const NO_LIMIT: u32 = u32::MAX;

struct Run {
    plain: State,
    frozen: (State, MemoryStore, Option<FrozenState>),
    reopened: (State, MemoryStore),
    model: Model,
    wills: usize,
}

impl Run {
    fn new() -> Self {
        let stores = [(); 3].map(|()| MemoryStore::new());
        let [plain, frozen, reopened] = stores.each_ref().map(open);
        let [_, frozen_store, reopened_store] = stores;
        Self {
            plain,
            frozen: (frozen, frozen_store, None),
            reopened: (reopened, reopened_store),
            model: Model::default(),
            wills: 0,
        }
    }

    /// Begins a checkpoint of the second state, or ends it.
    fn checkpoint_half(&mut self) {
        let (state, store, frozen) = &mut self.frozen;
        match frozen.take() {
            None => *frozen = Some(state.freeze()),
            Some(frozen) => {
                store.write(frozen.to_batch()).unwrap();
                state.thaw();
            }
        }
    }

    fn item(&mut self, step: &Step) -> (Item, Vec<Command>) {
        match step {
            Step::Batch { node, late, orders } => {
                let commands: Vec<Command> = orders.iter().map(|order| self.command(order)).collect();
                let node_id = NODES[*node];
                let row = self.plain.cluster.origins()[&node_id];
                let id = BatchId {
                    node_id,
                    incarnation: row.incarnation,
                    sequence: row.next_sequence,
                };
                let deadline_us = if *late { 0 } else { u64::MAX };
                (Item::Batch(command_batch(id, deadline_us, &commands)), commands)
            }
            Step::Open { node, nonce } => {
                let (node_id, nonce) = (NODES[*node], *nonce);
                (Item::OpenOrigin { node_id, nonce }, Vec::new())
            }
            Step::LoseNode {
                node,
                fences_back,
                limit,
            } => {
                let item = Item::LoseNode {
                    node_id: NODES[*node],
                    through_fence: self.plain.fence().saturating_sub(*fences_back),
                    limit: *limit,
                };
                (item, Vec::new())
            }
            Step::Housekeeping(item) => (item.clone(), Vec::new()),
        }
    }

    fn command(&mut self, order: &Order) -> Command {
        let client_id = |client: &usize| Bytes::from(CLIENTS[*client]);
        let end = |revisions_back: u64| MessagePosition::end_of(self.plain.revision().saturating_sub(revisions_back));
        match order {
            Order::Connect {
                client,
                clean_start,
                expiry_s,
                will,
            } => {
                self.wills += 1;
                let payload = Bytes::from(format!("will {}", self.wills));
                let connect = Connect {
                    client_id: client_id(client),
                    clean_start: *clean_start,
                    expiry_s: *expiry_s,
                    will: will.clone().map(|will| Will { payload, ..will }),
                    credential: None,
                    reads: 0,
                };
                Operation::from(connect).into()
            }
            Order::Send {
                client,
                connections_back,
                packet_id,
                operation,
            } => Command {
                sender: Some(Sender {
                    fence: self.model.sender(*client, *connections_back),
                    packet_id: *packet_id,
                }),
                operation: operation.clone(),
                key: None,
            },
            Order::Progress {
                client,
                connections_back,
                revisions_back,
                done,
                received,
                sent,
                settles,
            } => {
                let progress = Progress {
                    cursor: Some(end(*revisions_back)),
                    done: done.iter().copied().collect(),
                    received: received.iter().copied().collect(),
                    ..self.on_their_way(*client, *sent, *settles)
                };
                Command::of(self.model.sender(*client, *connections_back), progress)
            }
            Order::Write(operation) => operation.clone().into(),
            Order::CaughtUp { revisions_back } => {
                let fences = self.model.fences.iter().flatten().copied().collect();
                let cursor = end(*revisions_back);
                Operation::from(CaughtUp { cursor, fences }).into()
            }
            Order::Kick { client } => {
                let client_id = client_id(client);
                Operation::from(Kick::of(client_id)).into()
            }
        }
    }

    /// Messages that a node would send to the client at this moment: first shared ones, then other waiting ones.
    fn on_their_way(&mut self, client: usize, count: usize, settles: bool) -> Progress {
        let snapshot = self.plain.snapshot();
        let mut progress = Progress::default();
        let Some(session) = snapshot.session(CLIENTS[client].as_bytes()) else {
            return progress;
        };
        let used: BTreeSet<u16> = session.in_flight.iter().map(|message| message.packet_id).collect();
        let mut free = PACKET_IDS.filter(|id| !used.contains(id));
        for ((position, _), qos) in session.assigned.iter().take(count) {
            match free.next().filter(|_| !settles) {
                Some(packet_id) => progress.sent.push(Sent {
                    position: *position,
                    packet_id,
                    qos: *qos,
                    shared: true,
                }),
                None => progress.settled.push(*position),
            }
        }
        let waiting = snapshot.waiting_after(session.cursor, 20, usize::MAX).unwrap();
        let mine = waiting
            .rows
            .iter()
            .filter(|row| row.change.qos() > 0 && is_for(&session, &row.change));
        for (row, packet_id) in mine.take(count).zip(free) {
            progress.sent.push(Sent {
                position: row.change.position(),
                packet_id,
                qos: row.change.qos(),
                shared: false,
            });
        }
        progress
    }

    fn step(&mut self, time_us: u64, step: &Step) {
        let (item, commands) = self.item(step);
        let entry = entry(time_us, std::slice::from_ref(&item));
        let id = next_id(&self.plain);
        let before = (rows(&mut self.plain), self.plain.revision());
        let applied = self.plain.apply(id, &entry).unwrap();
        assert_eq!(self.frozen.0.apply(id, &entry).unwrap(), applied);
        assert_eq!(self.reopened.0.apply(id, &entry).unwrap(), applied);
        self.model.now_us = self.plain.log_time_us();
        self.model.closed(&applied.closed);
        for batch in &applied.batches {
            let Disposition::Taken(outcomes) = &batch.disposition else {
                panic!("{batch:?}")
            };
            for (command, outcome) in commands.iter().zip(outcomes) {
                self.model.heard(command, batch.id.node_id, outcome);
            }
            let nothing = |outcome: &Outcome| matches!(outcome, Outcome::Fenced | Outcome::TooLate);
            if outcomes.iter().all(nothing) {
                assert_eq!(self.plain.revision(), before.1);
                assert!(applied.changes.is_empty() && applied.assigned.is_empty());
            }
            if outcomes.iter().all(|outcome| *outcome == Outcome::Fenced) {
                assert_eq!(rows(&mut self.plain), before.0);
                assert!(applied.closed.is_empty());
            }
        }
        // A will may be published in the batch that contained it.
        self.model.published(&applied.changes);
        if matches!(step, Step::Housekeeping(Item::EndDue { limit: NO_LIMIT })) {
            assert!(self.plain.next_due_us().is_none_or(|due_us| due_us > self.model.now_us));
        }
        self.check();
    }

    fn check(&mut self) {
        let (reopened, store) = &mut self.reopened;
        checkpoint(reopened, store);
        *reopened = open(store);
        verify(&mut self.plain);
        verify_interest(&mut self.plain);
        let expected = rows(&mut self.plain);
        for state in [&mut self.frozen.0, reopened] {
            assert_eq!(state.position(), self.plain.position());
            assert_eq!(rows(state), expected);
            assert_eq!(
                state.consumers.sessions.contents(),
                self.plain.consumers.sessions.contents()
            );
            assert_eq!(
                format!("{:?}", state.consumers.interest),
                format!("{:?}", self.plain.consumers.interest)
            );
        }
        let snapshot = self.plain.snapshot();
        self.model.check(&snapshot);
    }
}

/// Whether a session waits for a change because of a non-shared subscription.
fn is_for(session: &Arc<Session>, change: &Change) -> bool {
    session
        .subscriptions
        .values()
        .any(|row| match &row.subscription.filter {
            SubscriptionFilter::Plain(filter) => {
                row.subscription.options.qos > 0 && row.since < change.revision && filter.matches(&change.topic)
            }
            SubscriptionFilter::Shared(_) => false,
        })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(192))]

    /// See the module documentation.
    #[test]
    fn sessions_survive_reopening_at_every_entry(
        steps in prop::collection::vec((0_u64..1_500_000, prop::bool::weighted(0.3), step()), 1..50),
    ) {
        let mut run = Run::new();
        let mut time_us = START_US;
        for node in 0..NODES.len() {
            run.step(time_us, &Step::Open { node, nonce: 1 });
        }
        for (delta_us, halves_checkpoint, step) in steps {
            time_us += delta_us;
            if halves_checkpoint {
                run.checkpoint_half();
            }
            run.step(time_us, &step);
        }
        verify_image(&mut run.plain, 1);
        // Disconnects all clients and advances the time until every will is due.
        for node in 0..NODES.len() {
            let limit = NO_LIMIT;
            run.step(time_us, &Step::LoseNode { node, fences_back: 0, limit });
        }
        run.step(time_us + 10_000_000, &Step::Housekeeping(Item::EndDue { limit: NO_LIMIT }));
        let sessions = run.plain.snapshot().sessions_after(None, usize::MAX);
        prop_assert!(sessions.iter().all(|session| !session.has_will && session.expiry_s == NEVER_EXPIRES));
    }
}
