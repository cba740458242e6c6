//! Which commands overtake which.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use banyan_core::command::{Batch, Command, Connect, Operation, Step, Transaction};
use banyan_core::state::Outcome;
use banyan_core::topic::TopicName;
use banyan_runtime::trace::Telemetry;
use proptest::prelude::*;
use tokio::time::Instant;

use crate::queued::Queued;
use crate::stream::Stream;
use crate::stream_test::{FixedStateView, NODE, NONCE, command, opened, taken};

const TIMEOUT: Duration = Duration::from_secs(10);
const LARGE: usize = 2 << 20;

/// A stream whose batches a leader applies one by one. Each put has its number as publisher.
struct Node {
    stream: Stream,
    now: Instant,
    count: usize,
    rules: u64,
}

impl Node {
    fn new(is_storage_braking: bool) -> Self {
        let state_view = Box::new(FixedStateView { is_storage_braking });
        let mut stream = Stream::new(NODE, NONCE, state_view, std::sync::Arc::default(), Telemetry::default());
        stream.on_opened(&opened(3));
        Self {
            stream,
            now: Instant::now(),
            count: 0,
            rules: 0,
        }
    }

    fn propose(&mut self, make: impl FnOnce(Operation) -> Command) {
        self.now += Duration::from_micros(1);
        let (queued, _) = command(self.now + TIMEOUT);
        self.stream.enqueue([Queued {
            command: make(queued.command.operation),
            received: self.now,
            ..queued
        }]);
        self.count += 1;
    }

    fn put(&mut self, fence: u64, topic: &str, bytes: usize) {
        let number = self.count;
        self.propose(|mut operation| {
            if let Operation::Put(put) = &mut operation {
                put.topic = TopicName::parse(topic).unwrap();
                (put.payload, put.publisher) = (vec![0; bytes].into(), number.to_string().into());
            }
            Command::of(fence, operation)
        });
    }

    /// Seals as many batches as it may, and returns the numbers in each; a connect has none.
    fn seal(&mut self) -> Vec<Vec<usize>> {
        let next = || {
            let batch = self.stream.next_batch(self.now, 0, self.rules)?;
            self.stream.mark_newest_handed();
            Some(numbers(&Batch::parse(batch).unwrap()))
        };
        std::iter::from_fn(next).collect()
    }

    /// Applies the oldest batch, and returns its numbers unless it goes back.
    fn apply(&mut self) -> Option<Vec<usize>> {
        let batch = Batch::parse(self.stream.in_flight().next()?).unwrap();
        let is_outdated = batch.rules() < self.rules;
        let outcome = if is_outdated {
            Outcome::Reauthorize
        } else {
            Outcome::NotFound
        };
        self.stream
            .on_outcome(taken(batch.id().sequence, vec![outcome; batch.count()]));
        Some(if is_outdated { Vec::new() } else { numbers(&batch) })
    }
}

fn numbers(batch: &Batch) -> Vec<usize> {
    let number = |command: Command| match command.operation {
        Operation::Put(put) => str::from_utf8(&put.publisher).unwrap().parse().ok(),
        _ => None,
    };
    batch.commands().flatten().filter_map(number).collect()
}

#[test]
fn a_small_write_waits_for_one_large_one_at_most() {
    // Large in itself, and by the value that it replaces.
    for (prefix, bytes) in [("new", LARGE), ("large", 1)] {
        let mut node = Node::new(false);
        (0..20).for_each(|number| node.put(1, &format!("{prefix}/{number}"), bytes));
        assert_eq!(node.seal(), [[0]]);
        node.put(2, "small", 1);
        assert_eq!(node.seal(), [[20]]);
        node.apply();
        assert_eq!(node.seal(), [[1]]);
    }
}

#[test]
fn the_same_connection_topic_or_client_waits() {
    let mut node = Node::new(false);
    node.put(1, "first", LARGE);
    node.put(1, "second", LARGE);
    assert_eq!(node.seal(), [[0]]);
    node.put(1, "own", 1);
    node.put(2, "second", 1);
    node.put(2, "after that", 1);
    node.propose(|_| {
        let takeover = Connect {
            client_id: "one".into(),
            clean_start: true,
            expiry_s: 0,
            will: None,
            credential: None,
            reads: 0,
        };
        Operation::from(takeover).into()
    });
    node.propose(|mut put| {
        if let Operation::Put(put) = &mut put {
            put.topic = TopicName::parse("own").unwrap();
        }
        let (tests, then, otherwise) = (Vec::new(), vec![Step::Write(put)], Vec::new());
        Command::of(3, Operation::from(Transaction { tests, then, otherwise }))
    });
    assert_eq!((node.seal().len(), node.stream.waiting()), (0, 7));
    node.apply();
    assert_eq!(node.seal(), [[1]]);
    node.apply();
    assert_eq!(node.seal(), [[2, 3, 4]]);
}

#[test]
fn a_large_write_waits_for_storage_for_half_of_its_time() {
    let mut node = Node::new(true);
    node.put(1, "medium", 100_000);
    node.put(1, "a", LARGE);
    node.put(2, "b", 1);
    assert_eq!(node.seal(), [[0, 2]]);
    node.now += TIMEOUT / 2;
    assert_eq!(node.seal(), [[1]]);
}

#[test]
fn large_writes_no_longer_go_one_by_one_after_half_of_their_time() {
    let mut node = Node::new(false);
    (0..4).for_each(|number| node.put(1, &format!("large/{number}"), 1));
    assert_eq!(node.seal(), [[0]]);
    node.now += TIMEOUT / 2;
    assert_eq!(node.seal(), [[1, 2, 3]]);
}

#[test]
fn an_overtaken_write_that_comes_back_keeps_its_deadline() {
    let mut node = Node::new(true);
    node.put(1, "a", LARGE);
    let deadline = node.now + TIMEOUT;
    node.now += TIMEOUT / 4;
    node.put(2, "b", 1);
    assert_eq!(node.seal(), [[1]]);
    node.now += TIMEOUT / 4;
    assert_eq!(node.seal(), [[0]]);
    node.rules += 1;
    while node.apply().is_some() {}
    node.now = deadline;
    assert!(node.seal().is_empty());
    assert_eq!(node.stream.expire(deadline), BTreeSet::from([1]));
    assert_eq!(node.seal(), [[1]]);
}

#[test]
fn a_large_write_that_expires_takes_the_later_ones_of_its_connection_along() {
    let mut node = Node::new(true);
    node.put(1, "a", LARGE);
    let deadline = node.now + TIMEOUT;
    node.put(1, "b", 1);
    let cut_off = node.stream.expire(deadline);
    node.stream.give_up_all_of(&cut_off);
    assert_eq!((cut_off, node.stream.waiting()), (BTreeSet::from([1]), 0));
    node.put(2, "b", 1);
    node.put(3, "c", LARGE);
    node.put(2, "a", 1);
    assert_eq!(node.seal(), [[2, 4]], "no ordering key is left");
}

proptest! {
    #[test]
    fn each_connection_and_each_topic_keeps_its_order(
        steps in prop::collection::vec((0..12_u8, 1..5_u64, 0..12_u8), 0..150),
    ) {
        let (mut node, mut puts, mut applied) = (Node::new(false), Vec::new(), Vec::new());
        for (kind, fence, topic) in steps {
            let topic = format!("{}/{topic}", if topic < 2 { "large" } else { "small" });
            match kind {
                0 => node.rules += 1,
                1..3 => applied.extend(node.apply().into_iter().flatten()),
                3..5 => drop(node.seal()),
                _ => {
                    node.put(fence, &topic, if kind == 5 { 70_000 } else { 1 });
                    puts.push([fence.to_string(), topic]);
                }
            }
        }
        while node.stream.waiting() > 0 {
            node.seal();
            applied.extend(node.apply().unwrap());
        }
        prop_assert_eq!(applied.len(), puts.len());
        let mut last = BTreeMap::new();
        for (number, key) in applied.iter().flat_map(|number| puts[*number].iter().map(move |key| (number, key))) {
            prop_assert!(last.insert(key, number) < Some(number), "{key}: {applied:?}");
        }
    }
}
