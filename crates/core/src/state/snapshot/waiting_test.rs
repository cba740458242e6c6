//! Compares waiting messages with a list of all messages so far.
//!
//! Applies random writes, deletes and events, with sessions that connect, read chunks, hold messages and end, and with
//! trims, checkpoints and restarts. Each chunk that a session reads must match the messages that the list has for it.

use std::collections::BTreeMap;

use proptest::prelude::*;

use crate::command::{Delete, Event, Item, Operation, Put};
use crate::feature::FeatureLevel;
use crate::keyspace::topic_key;
use crate::position::MessagePosition;
use crate::state::consumers::Wants;
use crate::state::testing::*;
use crate::state::*;
use crate::store::StoreSnapshot;
use crate::topic::{TopicFilter, TopicName};

const TOPICS: [&str; 5] = ["a", "a/b", "a/c", "b", "c/d"];
const FILTERS: [&str; 6] = ["#", "a/#", "a/+", "b", "+", "+/d"];

#[derive(Debug, Clone, Copy)]
enum Step {
    Put {
        topic: usize,
        qos: u8,
        expiry_s: Option<u32>,
    },
    Delete {
        topic: usize,
        qos: u8,
    },
    DeleteFilter {
        filter: usize,
    },
    Event {
        topic: usize,
        qos: u8,
    },
    /// Log time passes, and due records expire.
    Expire,
    Compact,
    Join {
        filter: usize,
        latest: bool,
    },
    Leave {
        session: usize,
    },
    Read {
        session: usize,
        rows_max: usize,
        bytes_max: usize,
        /// Index of the read message that the session holds.
        holds: usize,
    },
    Release {
        held: usize,
    },
    Trim {
        limit: u32,
        keep_bytes: Option<u64>,
        keep_us: Option<u64>,
    },
    Checkpoint,
    Reopen,
    RaiseLevel,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let topic = || 0..TOPICS.len();
    let step = prop_oneof![
        10 => (topic(), 0..3_u8, prop::option::weighted(0.2, 0..3_u32))
            .prop_map(|(topic, qos, expiry_s)| Step::Put { topic, qos, expiry_s }),
        4 => (topic(), 0..3_u8).prop_map(|(topic, qos)| Step::Delete { topic, qos }),
        1 => (0..FILTERS.len()).prop_map(|filter| Step::DeleteFilter { filter }),
        4 => (topic(), 0..3_u8).prop_map(|(topic, qos)| Step::Event { topic, qos }),
        2 => Just(Step::Expire),
        1 => Just(Step::Compact),
        3 => (0..FILTERS.len(), any::<bool>()).prop_map(|(filter, latest)| Step::Join { filter, latest }),
        1 => (0..4_usize).prop_map(|session| Step::Leave { session }),
        8 => (0..4_usize, 0..6_usize, prop_oneof![Just(usize::MAX), 0..300_usize], 0..8_usize)
            .prop_map(|(session, rows_max, bytes_max, holds)| Step::Read { session, rows_max, bytes_max, holds }),
        2 => (0..8_usize).prop_map(|held| Step::Release { held }),
        4 => (0..6_u32, prop::option::weighted(0.2, 0..600_u64), prop::option::weighted(0.1, 0..3_000_000_u64))
            .prop_map(|(limit, keep_bytes, keep_us)| Step::Trim { limit, keep_bytes, keep_us }),
        1 => Just(Step::Checkpoint),
        1 => Just(Step::Reopen),
        1 => Just(Step::RaiseLevel),
    ];
    prop::collection::vec(step, 1..80)
}

/// A persistent session with one subscription of QoS 2.
#[derive(Debug)]
struct Session {
    filter: TopicFilter,
    wants: Wants,
    cursor: MessagePosition,
}

/// All messages so far, and the progress of each session.
#[derive(Debug, Default)]
struct Model {
    history: BTreeMap<MessagePosition, Change>,
    sessions: Vec<Session>,
    held: Vec<MessagePosition>,
}

fn expires_at_us(change: &Change) -> Option<u64> {
    match &change.kind {
        ChangeKind::Put { record, .. } => record.expires_at_us(),
        ChangeKind::Delete(_) | ChangeKind::Event { .. } => None,
    }
}

const fn is_event(change: &Change) -> bool {
    matches!(change.kind, ChangeKind::Event { .. })
}

impl Model {
    fn is_latest(&self, snapshot: &StateSnapshot, change: &Change) -> bool {
        let topic = &change.topic;
        let is_forgotten = snapshot.get(topic).unwrap().is_none() && snapshot.tombstone(topic).unwrap().is_none();
        is_event(change)
            || (is_forgotten && matches!(change.kind, ChangeKind::Delete(_)))
            || !self
                .history
                .range(change.position().next().unwrap()..)
                .any(|(_, later)| later.topic == change.topic && !is_event(later))
    }

    /// Messages of QoS 1 and 2 that the session waits for, up to `through`.
    fn expected(&self, snapshot: &StateSnapshot, session: &Session, through: MessagePosition) -> Vec<Change> {
        self.history
            .range(session.cursor.next().unwrap()..)
            .take_while(|(position, _)| **position <= through)
            .map(|(_, change)| change)
            .filter(|change| session.filter.matches(&change.topic) && change.qos() > 0)
            .filter(|change| session.wants == Wants::Every || self.is_latest(snapshot, change))
            .filter(|change| expires_at_us(change).is_none_or(|time| time > snapshot.log_time_us))
            .cloned()
            .collect()
    }
}

struct World {
    h: Harness,
    model: Model,
}

impl World {
    fn at(level: FeatureLevel) -> Self {
        let mut h = Harness::at(level);
        h.state.topics.replace_tombstone_bounds(crate::state::TombstoneBounds {
            age_us: 1_000_000,
            revisions: 3,
        });
        Self {
            h,
            model: Model::default(),
        }
    }

    fn run(&mut self, operation: Operation) {
        let (_, changes) = self.h.run_changes(operation);
        self.record(changes);
    }

    fn record(&mut self, changes: Vec<Change>) {
        let changes = changes.into_iter().map(|change| (change.position(), change));
        self.model.history.extend(changes);
    }

    /// A session reads a chunk, by topic too where that is possible.
    fn read(&mut self, at: usize, rows_max: usize, bytes_max: usize, holds: usize) {
        let snapshot = self.h.state.snapshot();
        let Session { filter, cursor, .. } = &self.model.sessions[at];
        let by_topic = snapshot
            .waiting_by_topic(std::slice::from_ref(filter), None, *cursor, rows_max, bytes_max)
            .unwrap();
        if let Some(waiting) = by_topic {
            self.check(&snapshot, at, waiting, rows_max);
            let all = |read: Option<MatchingChanges>| read.unwrap().rows;
            assert_eq!(
                all(snapshot
                    .changes_by_topic(std::slice::from_ref(filter), *cursor, rows_max.max(1), bytes_max.max(1))
                    .unwrap()),
                all(snapshot
                    .changes_of(std::slice::from_ref(filter), *cursor, rows_max.max(1), bytes_max.max(1))
                    .ok())
            );
        }
        assert_eq!(
            snapshot.changes_within(*cursor, usize::MAX, usize::MAX).unwrap().0,
            snapshot.changes_after(*cursor, usize::MAX).unwrap()
        );
        let waiting = snapshot.waiting_after(*cursor, rows_max, bytes_max).unwrap();
        let (found, through) = self.check(&snapshot, at, waiting, rows_max);
        self.model.held.extend(found.get(holds).map(Change::position));
        if let Some(change) = found.get(holds) {
            self.h.state.consumers.hold(change.position());
        }
        self.move_cursor(at, through);
    }

    /// A chunk must contain exactly the next messages of a session, in order, except those that its gap names. Returns them, and the end
    /// of the chunk.
    fn check(
        &self,
        snapshot: &StateSnapshot,
        at: usize,
        waiting: Waiting,
        rows_max: usize,
    ) -> (Vec<Change>, MessagePosition) {
        let session = &self.model.sessions[at];
        let through = waiting.next.unwrap_or(MessagePosition::end_of(snapshot.revision));
        assert!(through > session.cursor || waiting.next.is_none());
        assert!(waiting.rows.len() <= rows_max.max(1));
        for row in &waiting.rows {
            assert_eq!(row.is_latest, self.model.is_latest(snapshot, &row.change), "{row:?}");
        }
        let found: Vec<Change> = waiting
            .rows
            .into_iter()
            .filter(|row| session.filter.matches(&row.change.topic) && row.change.qos() > 0)
            .filter(|row| session.wants == Wants::Every || row.is_latest)
            .map(|row| row.change)
            .filter(|change| expires_at_us(change).is_none_or(|time| time > snapshot.log_time_us))
            .collect();
        let expected = self.model.expected(snapshot, session, through);
        let dropped = snapshot.dropped_through(&session.filter);
        let kept = |changes: &[Change]| -> Vec<Change> {
            changes
                .iter()
                .filter(|change| change.position() > dropped)
                .cloned()
                .collect()
        };
        assert_eq!(kept(&found), kept(&expected));
        assert!(
            found.iter().all(|change| expected.contains(change)),
            "{found:?} of {expected:?}"
        );
        (found, through)
    }

    fn move_cursor(&mut self, at: usize, to: MessagePosition) {
        let session = &mut self.model.sessions[at];
        let former = session.cursor;
        // Messages that were already trimmed are not expected.
        session.cursor = former.max(to);
        self.h
            .move_holder(&session.filter, session.wants, Some(former), Some(session.cursor));
    }

    fn reopen(&mut self) {
        self.h.checkpoint();
        let former = std::mem::replace(&mut self.h.state, open(&self.h.store));
        self.h.state.topics.replace_tombstone_bounds(former.tombstone_bounds());
        for session in &self.model.sessions {
            self.h
                .move_holder(&session.filter, session.wants, None, Some(session.cursor));
        }
        self.model
            .held
            .iter()
            .for_each(|position| self.h.state.consumers.hold(*position));
        assert_eq!(former.position(), self.h.state.position());
        assert_eq!(
            format!("{:?}", former.consumers.interest()),
            format!("{:?}", self.h.state.consumers.interest())
        );
    }

    fn step(&mut self, step: Step) {
        let topic = |at: usize| TopicName::parse(TOPICS[at]).unwrap();
        match step {
            Step::Put {
                topic: at,
                qos,
                expiry_s,
            } => {
                let payload = self.model.history.len().to_string();
                self.run(
                    Put {
                        qos,
                        expiry_s,
                        ..put(TOPICS[at], &payload)
                    }
                    .into(),
                );
            }
            Step::Delete { topic: at, qos } => self.run(
                Delete {
                    qos,
                    ..delete(TOPICS[at])
                }
                .into(),
            ),
            Step::DeleteFilter { filter } => self.run(delete_filter(FILTERS[filter], 3)),
            Step::Event { topic: at, qos } => {
                let Operation::Event(event) = event(TOPICS[at]) else {
                    unreachable!()
                };
                let event = Event {
                    topic: topic(at),
                    qos,
                    ..event
                };
                self.run(Operation::Event(event));
            }
            Step::Expire => {
                self.h.now_us += 700_000;
                let applied = self.h.items(&[Item::Expire { limit: 2 }]);
                self.record(applied.changes);
            }
            Step::Compact => drop(self.h.items(&[Item::Compact { limit: 2 }])),
            Step::Join { filter, latest } => {
                if self.model.sessions.len() < 4 {
                    let session = Session {
                        filter: TopicFilter::parse(FILTERS[filter]).unwrap(),
                        wants: if latest { Wants::Latest } else { Wants::Every },
                        cursor: MessagePosition::end_of(self.h.state.revision()),
                    };
                    self.h
                        .move_holder(&session.filter, session.wants, None, Some(session.cursor));
                    self.model.sessions.push(session);
                }
            }
            Step::Leave { session } => {
                if session < self.model.sessions.len() {
                    let session = self.model.sessions.swap_remove(session);
                    self.h
                        .move_holder(&session.filter, session.wants, Some(session.cursor), None);
                }
            }
            Step::Read {
                session,
                rows_max,
                bytes_max,
                holds,
            } => {
                if session < self.model.sessions.len() {
                    self.read(session, rows_max, bytes_max, holds);
                }
            }
            Step::Release { held } => {
                if held < self.model.held.len() {
                    let position = self.model.held.swap_remove(held);
                    self.h
                        .state
                        .consumers
                        .release(&mut self.h.state.rows, position)
                        .unwrap();
                }
            }
            Step::Trim {
                limit,
                keep_bytes,
                keep_us,
            } => {
                let retention = Retention {
                    keep_bytes: keep_bytes.unwrap_or(u64::MAX),
                    keep_us: keep_us.unwrap_or(u64::MAX),
                };
                // No leader asks below the floor.
                let due = self.h.state.feature_level() < crate::feature::FeatureLevel::FLOOR
                    || self.h.state.trim_due(retention);
                let before = self.h.state.snapshot();
                self.h
                    .state
                    .consumers
                    .trim(&mut self.h.state.rows, limit, retention)
                    .unwrap();
                assert!(due || self.h.state.position() == before.position || limit > 16);
                if keep_bytes.or(keep_us).is_none() {
                    let snapshot = self.h.state.snapshot();
                    for filter in FILTERS.map(|text| TopicFilter::parse(text).unwrap()) {
                        assert!(snapshot.dropped_through(&filter) <= before.dropped_through(&filter));
                    }
                }
            }
            Step::Checkpoint => self.h.checkpoint(),
            Step::Reopen => self.reopen(),
            Step::RaiseLevel => drop(self.h.items(&[Item::RaiseLevel(FeatureLevel::KNOWN)])),
        }
        verify(&mut self.h.state);
        let snapshot = self.h.state.snapshot();
        for position in &self.model.held {
            assert_eq!(
                snapshot.message_at(*position).unwrap().as_ref(),
                self.model.history.get(position)
            );
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    #[test]
    fn every_session_reads_exactly_its_missed_messages(level in 3..=4_u16, steps in steps()) {
        let mut world = World::at(FeatureLevel::new(level).unwrap());
        for step in steps {
            world.step(step);
        }
        // All sessions read to the end; then only held messages may be left.
        for at in 0..world.model.sessions.len() {
            world.read(at, usize::MAX, usize::MAX, usize::MAX);
        }
        let forever = Retention { keep_bytes: u64::MAX, keep_us: u64::MAX };
        world.h.state.consumers.trim(&mut world.h.state.rows, u32::MAX, forever).unwrap();
        verify(&mut world.h.state);
        for position in std::mem::take(&mut world.model.held) {
            world.h.state.consumers.release(&mut world.h.state.rows, position).unwrap();
        }
        prop_assert_eq!(world.h.state.message_count(), 0);
        verify(&mut world.h.state);
    }
}

#[test]
fn changes_since_the_last_checkpoint_are_read_without_the_store() {
    let mut h = Harness::new();
    let write = |h: &mut Harness, name| h.run_changes(put(name, "x")).1[0].position();
    let stored = write(&mut h, "stored");
    h.checkpoint();
    let frozen = write(&mut h, "frozen");
    let _checkpoint = h.state.freeze();
    let active = write(&mut h, "active");
    let snapshot = h.state.snapshot();
    let topics = |after| {
        let rows = snapshot.rows_changed_after(after);
        ["stored", "frozen", "active"].map(|name| rows.get(&topic_key(&topic(name))).unwrap().is_some())
    };
    assert_eq!(topics(stored), [true; 3]);
    assert_eq!([topics(frozen), topics(active)], [[false, true, true]; 2]);
}

#[test]
fn a_read_of_changes_may_block_far_behind_even_in_memory() {
    let mut h = Harness::new();
    h.verifies = false;
    let first = h.run_changes(put("a", "x")).1[0].position();
    h.batch(&vec![put("a", "y").into(); 100]);
    assert!(!h.state.snapshot().changes_may_block(first));
    (0..100).for_each(|_| drop(h.batch(&vec![put("a", "z").into(); 100])));
    assert!(h.state.snapshot().changes_may_block(first));
}
