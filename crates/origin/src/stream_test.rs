//! The origin stream against a log that accepts, loses, duplicates and reorders batches.

use std::assert_matches;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use banyan_core::command::{
    Batch, BatchId, ChangeSecurity, Command, Condition, Disconnect, Operation, Progress, Put, SecurityChange, Sender,
};
use banyan_core::metadata::Metadata;
use banyan_core::party::Party;
use banyan_core::state::{BatchOutcome, Disposition, OriginOpened, Outcome};
use banyan_core::topic::TopicName;
use banyan_runtime::trace::Telemetry;
use bytes::Bytes;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::STALL;
use crate::completion::{Completion, ProposeError, Reply};
use crate::priority_queue::StateView;
use crate::queued::{Queued, Room};
use crate::stream::{IN_FLIGHT_MAX, Stream};

pub(crate) const NODE: u64 = 7;
pub(crate) const NONCE: u64 = 99;

/// The topics below `large` have 4 MiB, and each client has the connection 1.
#[derive(Default)]
pub(crate) struct FixedStateView {
    pub(crate) is_storage_braking: bool,
}

impl StateView for FixedStateView {
    fn value_bytes(&self, topic: &TopicName) -> usize {
        usize::from(topic.as_str().starts_with("large/")) << 22
    }

    fn fence_of(&self, _client_id: &[u8]) -> Option<u64> {
        Some(1)
    }

    fn is_storage_braking(&self) -> bool {
        self.is_storage_braking
    }
}

pub(crate) fn command(deadline: Instant) -> (Queued, oneshot::Receiver<Reply>) {
    let operation = Operation::Put(Put {
        topic: TopicName::parse("a").expect("a topic"),
        payload: Bytes::from("1"),
        metadata: Metadata::default(),
        publisher: Bytes::from("test"),
        timestamp_us: None,
        expiry_s: None,
        never_expires: false,
        condition: Condition::None,
        qos: 1,
    });
    let (completion, reply) = Completion::oneshot();
    let reserved = Room::new(1).try_take(1, || Party::Administrator).expect("room");
    (
        Queued {
            command: operation.into(),
            access: None,
            completion,
            reserved,
            task: None,
            received: deadline,
            deadline,
        },
        reply,
    )
}

pub(crate) fn opened(incarnation: u64) -> OriginOpened {
    OriginOpened {
        node_id: NODE,
        nonce: NONCE,
        incarnation,
        next_sequence: 1,
    }
}

fn open_stream() -> Stream {
    let mut stream = Stream::new(
        NODE,
        NONCE,
        Box::<FixedStateView>::default(),
        Arc::default(),
        Telemetry::default(),
    );
    assert!(stream.on_opened(&opened(3)));
    stream
}

pub(crate) fn taken(sequence: u64, outcomes: Vec<Outcome>) -> BatchOutcome {
    BatchOutcome {
        id: BatchId {
            node_id: NODE,
            incarnation: 3,
            sequence,
        },
        disposition: Disposition::Taken(outcomes),
    }
}

fn sequence_of(batch: Bytes) -> u64 {
    Batch::parse(batch).expect("a batch").id().sequence
}

fn later() -> Instant {
    Instant::now() + Duration::from_secs(10)
}

/// Enqueues one command, seals it and marks it as sent to a leader.
fn send_one(stream: &mut Stream) -> (Bytes, oneshot::Receiver<Reply>) {
    let (queued, reply) = command(later());
    stream.enqueue(vec![queued]);
    let batch = stream.next_batch(Instant::now(), 0, 0).expect("a batch");
    stream.mark_newest_handed();
    (batch, reply)
}

#[test]
fn nothing_is_sealed_before_the_stream_is_open() {
    let mut stream = Stream::new(
        NODE,
        NONCE,
        Box::<FixedStateView>::default(),
        Arc::default(),
        Telemetry::default(),
    );
    let (queued, _reply) = command(later());
    stream.enqueue(vec![queued]);
    assert!(stream.next_batch(Instant::now(), 0, 0).is_none());
    assert!(
        !stream.on_opened(&OriginOpened {
            nonce: NONCE + 1,
            ..opened(2)
        }),
        "another incarnation of this node"
    );
    assert!(stream.on_opened(&opened(3)));
    assert_eq!(
        sequence_of(stream.next_batch(Instant::now(), 0, 0).expect("a batch")),
        1
    );
}

#[test]
fn batches_grow_while_others_are_in_flight() {
    let mut stream = open_stream();
    for _ in 0..IN_FLIGHT_MAX {
        send_one(&mut stream);
    }
    let waiting: Vec<_> = (0..10).map(|_| command(later()).0).collect();
    stream.enqueue(waiting);
    assert!(stream.next_batch(Instant::now(), 0, 0).is_none(), "the window is full");
    assert!(!stream.on_outcome(taken(1, vec![Outcome::NotFound])));
    let batch = Batch::parse(stream.next_batch(Instant::now(), 0, 0).expect("a batch")).expect("readable");
    assert_eq!((batch.id().sequence, batch.count()), (IN_FLIGHT_MAX as u64 + 1, 10));
}

#[test]
fn every_waiter_gets_the_outcome_of_its_own_command() {
    let mut stream = open_stream();
    let (first, first_reply) = command(later());
    let (second, second_reply) = command(later());
    stream.enqueue(vec![first, second]);
    stream.next_batch(Instant::now(), 0, 0).expect("a batch");
    stream.mark_newest_handed();
    stream.on_outcome(taken(1, vec![Outcome::Deleted { revision: 5 }, Outcome::NotFound]));
    assert_eq!(first_reply.blocking_recv(), Ok(Ok(Outcome::Deleted { revision: 5 })));
    assert_eq!(second_reply.blocking_recv(), Ok(Ok(Outcome::NotFound)));
    assert_eq!(stream.in_flight().count(), 0);
}

#[test]
fn a_resend_is_the_identical_bytes_from_the_first_unapplied_batch_on() {
    let mut stream = open_stream();
    let sent: Vec<_> = (0..3).map(|_| send_one(&mut stream).0).collect();
    stream.on_outcome(taken(1, vec![Outcome::NotFound]));
    assert_eq!(stream.in_flight().collect::<Vec<_>>(), sent[1..]);
}

#[test]
fn a_gap_in_the_own_apply_asks_for_a_resend_and_a_duplicate_does_not() {
    let mut stream = open_stream();
    send_one(&mut stream);
    let outcome = |disposition| BatchOutcome {
        id: BatchId {
            node_id: NODE,
            incarnation: 3,
            sequence: 2,
        },
        disposition,
    };
    assert!(stream.on_outcome(outcome(Disposition::Gap { expected: 1 })));
    assert!(!stream.on_outcome(outcome(Disposition::Duplicate)));
}

#[test]
fn a_batch_that_could_not_be_handed_over_holds_up_later_ones() {
    let mut stream = open_stream();
    stream.enqueue(vec![command(later()).0]);
    stream.next_batch(Instant::now(), 0, 0).expect("a batch");
    stream.enqueue(vec![command(later()).0]);
    assert!(
        stream.next_batch(Instant::now(), 0, 0).is_none(),
        "a later batch would leave a gap"
    );
    assert!(stream.is_stalled(Instant::now(), None, STALL));
    stream.mark_oldest_handed(1);
    assert_eq!(
        sequence_of(stream.next_batch(Instant::now(), 0, 0).expect("the next")),
        2
    );
}

#[test]
fn a_batch_that_no_leader_has_is_taken_back_at_its_deadline() {
    let mut stream = open_stream();
    let (_, kept) = send_one(&mut stream);
    let (queued, reply) = command(Instant::now());
    stream.enqueue(vec![queued]);
    stream.next_batch(Instant::now(), 0, 0).expect("a batch");
    assert_eq!(
        stream.expire(Instant::now()),
        BTreeSet::new(),
        "it was nobody's connection"
    );
    assert_matches!(reply.blocking_recv(), Ok(Err(ProposeError::Unavailable(_))));
    assert_eq!(
        stream.in_flight().map(sequence_of).collect::<Vec<_>>(),
        [1],
        "it cannot take effect any more"
    );
    assert_eq!(sequence_of(send_one(&mut stream).0), 2, "its sequence is free");
    stream.on_outcome(taken(1, vec![Outcome::NotFound]));
    assert_eq!(kept.blocking_recv(), Ok(Ok(Outcome::NotFound)));
}

#[test]
fn a_batch_cannot_take_effect_after_its_first_client_was_answered() {
    let mut stream = open_stream();
    let now = Instant::now();
    let at = |seconds: u64| command(now + Duration::from_secs(seconds)).0;
    stream.enqueue(vec![at(3), at(4), at(9)]);
    let batch = Batch::parse(stream.next_batch(now, 1_000_000, 0).expect("a batch")).expect("readable");
    assert_eq!(
        (batch.deadline_us(), batch.count()),
        (4_000_000, 2),
        "the third has much longer"
    );
    stream.mark_newest_handed();
    let batch = Batch::parse(stream.next_batch(now, 1_000_000, 0).expect("a batch")).expect("readable");
    assert_eq!((batch.deadline_us(), batch.count()), (10_000_000, 1));
}

#[test]
fn batches_that_do_not_move_are_sent_again() {
    let mut stream = open_stream();
    send_one(&mut stream);
    let now = Instant::now();
    assert!(!stream.is_stalled(now, None, STALL));
    assert!(stream.is_stalled(now + Duration::from_secs(1), None, STALL));
    stream.mark_sent(now + Duration::from_secs(1));
    assert!(!stream.is_stalled(now + Duration::from_secs(1), None, STALL));
}

/// It may still be on its way over a slow link.
#[test]
fn a_large_batch_is_not_sent_again_before_it_has_arrived() {
    let mut stream = open_stream();
    let (mut queued, _reply) = command(later());
    if let Operation::Put(put) = &mut queued.command.operation {
        put.payload = Bytes::from(vec![0; 4 * 1024 * 1024]);
    }
    stream.enqueue(vec![queued]);
    stream.next_batch(Instant::now(), 0, 0).expect("a batch");
    stream.mark_newest_handed();
    let now = Instant::now();
    let much_later = now + Duration::from_secs(60);
    assert!(!stream.is_stalled(much_later, Some(now), STALL));
    assert!(stream.is_stalled(much_later, Some(much_later), STALL));
}

#[test]
fn what_waits_is_counted_until_it_is_sealed_or_given_up() {
    let room = Room::new(10);
    let take = |bytes| room.try_take(bytes, || Party::User(1));
    let reserved = take(6).expect("room");
    assert!(take(5).is_none());
    let mut stream = open_stream();
    let (mut queued, _reply) = command(later());
    queued.reserved = reserved;
    stream.enqueue(vec![queued]);
    stream.next_batch(Instant::now(), 0, 0).expect("a batch");
    assert!(take(10).is_some());
}

#[test]
fn what_was_handed_over_and_not_seen_applied_is_unknown() {
    let mut stream = open_stream();
    let (queued, reply) = command(Instant::now());
    stream.enqueue(vec![queued]);
    stream.next_batch(Instant::now(), 0, 0).expect("a batch");
    stream.mark_newest_handed();
    assert_eq!(stream.expire(Instant::now()), BTreeSet::new());
    assert_matches!(reply.blocking_recv(), Ok(Err(ProposeError::Unknown(_))));
    assert!(
        !stream.on_outcome(taken(1, vec![Outcome::NotFound])),
        "its outcome may still come"
    );
    assert_eq!(stream.in_flight().count(), 0);
}

#[test]
fn what_waits_for_a_leader_past_its_deadline_is_unavailable() {
    let mut stream = open_stream();
    let (queued, reply) = command(Instant::now());
    stream.enqueue(vec![queued]);
    assert_eq!(stream.expire(Instant::now()), BTreeSet::new());
    assert_matches!(reply.blocking_recv(), Ok(Err(ProposeError::Unavailable(_))));
    assert!(
        stream.next_batch(Instant::now(), 0, 0).is_none(),
        "it must not take effect later"
    );
}

/// A command of connection `fence`.
fn sent_by(fence: u64, operation: Operation, deadline: Instant) -> (Queued, oneshot::Receiver<Reply>) {
    let (mut queued, reply) = command(deadline);
    queued.command = Command {
        sender: Some(Sender { fence, packet_id: None }),
        operation,
        key: None,
    };
    (queued, reply)
}

/// A `Progress` of connection `fence` that acknowledges `count` messages.
fn progress_of(fence: u64, count: u16, deadline: Instant) -> Queued {
    let progress = Progress {
        done: (1..=count).collect(),
        ..Progress::default()
    };
    sent_by(fence, progress.into(), deadline).0
}

/// The connections of the commands in the next batch.
fn next_senders(stream: &mut Stream) -> Vec<u64> {
    let batch = Batch::parse(stream.next_batch(Instant::now(), 0, 0).expect("a batch")).expect("readable");
    stream.mark_newest_handed();
    let senders = batch.commands().flatten().filter_map(|command| command.sender);
    senders.map(|sender| sender.fence).collect()
}

#[test]
fn a_busy_subscriber_overtakes_the_writes_of_others_but_not_its_own() {
    let (mut stream, deadline) = (open_stream(), later());
    let write = |fence| sent_by(fence, command(deadline).0.command.operation, deadline).0;
    stream.enqueue(vec![write(1), write(2), write(3)]);
    stream.enqueue(vec![
        progress_of(4, 1, later()),
        progress_of(2, 100, later()),
        progress_of(5, 100, later()),
    ]);
    assert_eq!(next_senders(&mut stream), [5, 1, 2, 2, 3, 4]);
}

#[test]
fn writes_advance_beside_any_number_of_busy_subscribers() {
    let (mut stream, deadline) = (open_stream(), later());
    for count in [32, 1_000] {
        stream.enqueue(vec![sent_by(1, command(deadline).0.command.operation, deadline).0]);
        stream.enqueue((2..1_000).map(|fence| progress_of(fence, count, deadline)));
        let is_sent = (0..IN_FLIGHT_MAX).any(|_| next_senders(&mut stream).contains(&1));
        assert!(is_sent, "{count} messages each");
        stream = open_stream();
    }
}

#[test]
fn members_with_full_windows_overtake_together_and_then_one_for_each_batch() {
    let (mut stream, deadline) = (open_stream(), later());
    for expected in [[5, 4, 3, 2, 1, 6], [2, 1, 3, 4, 5, 6]] {
        stream.enqueue(vec![sent_by(1, command(deadline).0.command.operation, deadline).0]);
        stream.enqueue((2..=6).map(|fence| progress_of(fence, 4_096, deadline)));
        assert_eq!(next_senders(&mut stream), expected);
    }
}

#[test]
fn nothing_of_a_connection_overtakes_what_was_given_up() {
    let write = command(later()).0.command.operation;
    let end = Operation::Disconnect(Disconnect {
        expiry_s: None,
        publishes_will: false,
        cause: None,
        sent_through: None,
    });
    for is_sealed in [false, true] {
        let mut stream = open_stream();
        let (late, _late) = sent_by(1, write.clone(), Instant::now());
        stream.enqueue(vec![late]);
        if is_sealed {
            stream.next_batch(Instant::now(), 0, 0).expect("a batch");
        }
        let (behind, given_up) = sent_by(1, write.clone(), later());
        let (ended, _ended) = sent_by(1, end.clone(), later());
        let (other, _other) = sent_by(2, write.clone(), later());
        stream.enqueue(vec![behind, ended, other]);
        let cut_off = stream.expire(Instant::now());
        assert_eq!(cut_off, BTreeSet::from([1]));
        stream.give_up_all_of(&cut_off);
        assert_matches!(given_up.blocking_recv(), Ok(Err(ProposeError::Unavailable(_))));
        let batch = Batch::parse(stream.next_batch(Instant::now(), 0, 0).expect("a batch")).expect("readable");
        let commands = batch.commands().map(|command| command.expect("readable"));
        let left: Vec<_> = commands
            .map(|command| (command.sender.map(|sender| sender.fence), command.operation))
            .collect();
        assert_eq!(left, [(Some(1), end.clone()), (Some(2), write.clone())]);
    }
}

#[test]
fn a_command_that_came_to_the_log_too_late_did_not_happen() {
    let mut stream = open_stream();
    let (_, reply) = send_one(&mut stream);
    stream.on_outcome(taken(1, vec![Outcome::TooLate]));
    assert_matches!(reply.blocking_recv(), Ok(Err(ProposeError::Unavailable(_))));
}

#[test]
fn an_installed_snapshot_makes_what_it_skips_unknown_and_keeps_the_rest() {
    let mut stream = open_stream();
    let replies: Vec<_> = (0..3).map(|_| send_one(&mut stream).1).collect();
    stream.on_installed(3, 3);
    let mut replies = replies.into_iter();
    for skipped in replies.by_ref().take(2) {
        assert_matches!(skipped.blocking_recv(), Ok(Err(ProposeError::Unknown(_))));
    }
    assert_eq!(stream.in_flight().map(sequence_of).collect::<Vec<_>>(), [3]);
    stream.on_outcome(taken(3, vec![Outcome::NotFound]));
    assert_eq!(
        replies.next().expect("the third").blocking_recv(),
        Ok(Ok(Outcome::NotFound))
    );
}

#[test]
fn a_fenced_stream_answers_everyone_and_opens_anew() {
    let mut stream = open_stream();
    let (_, reply) = send_one(&mut stream);
    assert!(!stream.on_opened(&OriginOpened { nonce: 1, ..opened(4) }));
    assert!(stream.is_fenced());
    assert_matches!(reply.blocking_recv(), Ok(Err(ProposeError::Unknown(_))));
    stream.reopen(NONCE);
    assert!(stream.on_opened(&opened(5)));
    assert_eq!(sequence_of(send_one(&mut stream).0), 1);
}

#[test]
fn a_dropped_command_is_unknown() {
    let (queued, reply) = command(later());
    drop(queued);
    assert_matches!(reply.blocking_recv(), Ok(Err(ProposeError::Unknown(_))));
}

/// Rights were taken away while two batches were on their way: their commands are sent again, before all later ones.
#[tokio::test(start_paused = true)]
async fn batches_authorized_by_older_rules_come_back_in_order() {
    let mut stream = open_stream();
    let now = Instant::now();
    let mut replies = Vec::new();
    let mut send = |stream: &mut Stream, payload: &'static str| {
        let (mut queued, reply) = command(later());
        if let Operation::Put(put) = &mut queued.command.operation {
            put.payload = Bytes::from(payload);
        }
        stream.enqueue(vec![queued]);
        replies.push(reply);
    };
    for payload in ["1", "2"] {
        send(&mut stream, payload);
        assert!(stream.next_batch(now, 0, 5).is_some());
        stream.mark_newest_handed();
    }
    send(&mut stream, "3");
    assert!(stream.next_batch(now, 0, 6).is_none(), "the first two may come back");
    for sequence in [1, 2] {
        assert!(!stream.on_outcome(taken(sequence, vec![Outcome::Reauthorize])));
    }
    let batch = Batch::parse(stream.next_batch(now, 0, 6).unwrap()).unwrap();
    let payloads: Vec<_> = batch
        .commands()
        .map(|command| match command.unwrap().operation {
            Operation::Put(put) => put.payload,
            other => panic!("{other:?}"),
        })
        .collect();
    assert_eq!((payloads, batch.rules()), (vec!["1".into(), "2".into(), "3".into()], 6));
    stream.on_outcome(taken(3, vec![Outcome::NotFound; 3]));
    for reply in replies {
        assert_eq!(reply.await.unwrap(), Ok(Outcome::NotFound));
    }
}

/// Sends two batches with a command of connection 5 in each. The first has timed out at the returned time, the second not.
fn send_timed_out_and_later(stream: &mut Stream) -> (Instant, oneshot::Receiver<Reply>) {
    let timeout = Instant::now() + Duration::from_secs(1);
    let [_, reply] = [timeout, later()].map(|deadline| {
        let (mut queued, reply) = command(deadline);
        queued.command.sender = Some(Sender {
            fence: 5,
            packet_id: None,
        });
        stream.enqueue(vec![queued]);
        assert!(stream.next_batch(Instant::now(), 0, 5).is_some());
        stream.mark_newest_handed();
        reply
    });
    assert!(stream.expire(timeout).is_empty(), "it may still be applied");
    (timeout, reply)
}

#[test]
fn a_command_that_comes_back_too_late_is_not_overtaken() {
    for back_before_expiry in [2, 1] {
        let mut stream = open_stream();
        let (now, mut reply) = send_timed_out_and_later(&mut stream);
        for sequence in 1..=2 {
            stream.on_outcome(taken(sequence, vec![Outcome::Reauthorize]));
            assert!(stream.next_batch(now, 0, 6).is_none(), "{back_before_expiry}");
            if sequence == back_before_expiry {
                let cut_off = stream.expire(now);
                assert_eq!(cut_off, BTreeSet::from([5]));
                stream.give_up_all_of(&cut_off);
            }
        }
        assert_matches!(reply.try_recv(), Ok(Err(ProposeError::Unavailable(_))));
        assert_eq!(stream.waiting(), 0);
    }
}

/// They are authorized by the rules that the change has made.
#[test]
fn nothing_follows_a_change_of_rules_in_its_batch() {
    let mut stream = open_stream();
    let (mut change, _answer) = command(later());
    change.command.operation = Operation::Security(Box::new(ChangeSecurity {
        condition: Condition::None,
        change: SecurityChange::DeleteUser("ann".into()),
    }));
    let [(before, _), (after, _)] = [command(later()), command(later())];
    stream.enqueue(vec![before, change, after]);
    for count in [2, 1] {
        let batch = stream.next_batch(Instant::now(), 0, 0).expect("a batch");
        stream.mark_newest_handed();
        assert_eq!(Batch::parse(batch).expect("a batch").commands().count(), count);
    }
}

#[test]
fn an_interrupted_batch_answers_each_client_with_its_own_outcome() {
    let (mut stream, now) = (open_stream(), Instant::now());
    let (commands, mut replies): (Vec<_>, Vec<_>) = (0..4).map(|_| command(now + Duration::from_secs(5))).unzip();
    stream.enqueue(commands);
    let batch = stream.next_batch(now, 0, 0).expect("a batch");
    stream.mark_newest_handed();
    // A snapshot has skipped the entry with the second command.
    for (revision, left_count) in [(1, 3), (3, 1)] {
        let disposition = Disposition::Interrupted {
            outcomes: vec![Outcome::Published { revision }],
            left_count,
        };
        stream.on_outcome(BatchOutcome {
            disposition,
            ..taken(1, Vec::new())
        });
        assert!(stream.in_flight().eq([batch.clone()]));
    }
    stream.on_outcome(taken(1, vec![Outcome::Reauthorize]));
    let rest = stream.next_batch(now, 0, 0).expect("the last command again");
    assert_eq!(Batch::parse(rest).unwrap().count(), 1);
    stream.on_outcome(taken(2, vec![Outcome::Published { revision: 4 }]));
    assert_matches!(replies.remove(1).try_recv(), Ok(Err(ProposeError::Unknown(_))));
    for (mut reply, revision) in replies.into_iter().zip([1, 3, 4]) {
        assert_eq!(reply.try_recv(), Ok(Ok(Outcome::Published { revision })));
    }
}
