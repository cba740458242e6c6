//! Each message of a sink, group or session waits, or is counted once.

use bytes::Bytes;

use crate::command::*;
use crate::dead_letter::{Failure, LetterCause, LetterOwner};
use crate::delivery_outcome::{DeliveryCounters, DeliveryOutcome, DropCause};
use crate::metadata::MetadataBuilder;
use crate::position::MessagePosition;
use crate::state::testing::*;
use crate::state::{ByTopic, ChangeKind, ChangeScan, Outcome, WaitingRow};
use crate::topic::TopicFilter;

const LOST: DeliveryOutcome = DeliveryOutcome::Dropped(DropCause::Retention);
const LATE: DeliveryOutcome = DeliveryOutcome::Dropped(DropCause::Late);

impl Harness {
    fn change_sink(&mut self, name: &str, change: JobChange, alter: impl FnOnce(&mut ChangeSink)) {
        let revision = self.state.definitions().sinks.get(name).map_or(0, |sink| sink.revision);
        let mut change = ChangeSink::new(
            ChangeJob {
                name: name.to_owned(),
                revision,
                change,
            },
            SinkHold::default(),
        );
        alter(&mut change);
        let is_conditional = change.seen_lost.is_some();
        assert!(self.batch(&[change.into()]).0 == [Outcome::Done] || is_conditional);
        verify_interest(&mut self.state);
    }

    fn set_sink(&mut self, name: &str, filters: &[&str], sends_late: bool) {
        let put = JobChange::Put {
            definition: "{}".into(),
            secret: None,
            is_paused: false,
            starts_over: false,
        };
        self.change_sink(name, put, |change| {
            change.hold.filters = filters.iter().map(|text| TopicFilter::parse(text).unwrap()).collect();
            change.sends_late = sends_late;
        });
    }

    fn report(&mut self, name: &str, alter: impl FnOnce(&mut ChangeSink)) {
        self.change_sink(name, JobChange::Report(0, Bytes::new()), alter);
    }

    /// The messages that wait for a sink. Both ways of reading must find them.
    fn waiting_for(&mut self, name: &str) -> Vec<WaitingRow> {
        let snapshot = self.state.snapshot();
        let queue = &snapshot.sinks()[name].input;
        let filters = Vec::from_iter(queue.holders().map(|(filter, _)| filter.clone()));
        let [by_position, by_topic] = [ByTopic::Never, ByTopic::Always].map(|way| {
            let read = ChangeScan::new(way).read_for_sink(&snapshot, (name, &filters), queue.cursor, 999, usize::MAX);
            let mut rows = read.unwrap().rows;
            rows.retain(|WaitingRow { change, audience, .. }| {
                (audience.is_some()
                    || queue.matches(&change.topic, change.position()) && !change.is_letter_of_sink(name))
                    && snapshot.waits_for_sink(name, queue, change.position()).unwrap()
            });
            rows
        });
        assert_eq!(by_position, by_topic);
        by_position
    }

    fn topics_for(&mut self, name: &str) -> Vec<String> {
        self.waiting_for(name)
            .iter()
            .map(|row| row.change.topic.to_string())
            .collect()
    }

    fn of_sink(&self, name: &str) -> DeliveryCounters {
        self.state.definitions().sinks[name].input.counters
    }

    fn of_session(&mut self, client: &str) -> DeliveryCounters {
        let session = self.session(client).unwrap();
        self.state.snapshot().counters_of(&session)
    }

    fn sleeper(&mut self, client: &str, filter: &str) {
        let connection = self.connect(client, false, 3_600);
        self.subscribe(connection, filter, 1);
        self.leave(connection);
    }

    fn trim_to(&mut self, keep_bytes: u64) {
        self.items(&[Item::Trim {
            limit: 9_999,
            keep_bytes,
            keep_us: u64::MAX,
        }]);
        verify_interest(&mut self.state);
    }

    /// The topics of the messages that sessions and groups can read.
    fn public_topics(&mut self) -> Vec<String> {
        let waiting = self
            .state
            .snapshot()
            .waiting_after(MessagePosition::default(), 999, usize::MAX)
            .unwrap();
        waiting.rows.iter().map(|row| row.change.topic.to_string()).collect()
    }
}

#[test]
fn a_sink_alone_gets_messages_of_qos_0_and_expired_values() {
    let mut h = Harness::new();
    h.set_sink("s", &["#"], false);
    let Operation::Event(event) = event("event") else {
        unreachable!()
    };
    let value = || {
        Put {
            qos: 0,
            ..put("value", "1")
        }
        .into()
    };
    let expiring = Put {
        expiry_s: Some(1),
        ..put("expiring", "1")
    };
    h.batch(&[
        value(),
        value(),
        Event { qos: 0, ..event }.into(),
        Delete {
            qos: 0,
            ..delete("value")
        }
        .into(),
        expiring.into(),
    ]);
    h.now_us += 1_000_000;
    h.items(&[Item::Expire { limit: 9 }]);
    assert_eq!(
        h.topics_for("s"),
        ["value", "value", "event", "value", "expiring", "expiring"]
    );
    assert_eq!(h.public_topics(), ["value", "expiring", "expiring"]);
    h.trim_to(0);
    assert_eq!((h.topics_for("s").len(), h.of_sink("s").of(LOST)), (0, 6));
}

#[test]
fn a_late_write_is_counted_or_sent() {
    let mut h = Harness::new();
    h.set_sink("counts", &["a"], false);
    h.set_sink("sends", &["a"], true);
    h.sleeper("session", "a");
    h.sleeper("worker", "$share/g/a");
    h.run(put("a", "current"));
    let late = |timestamp_us| {
        Put {
            timestamp_us: Some(timestamp_us),
            ..put("a", "older")
        }
        .into()
    };
    h.batch(&[
        late(1),
        late(2),
        Delete {
            timestamp_us: Some(3),
            ..delete("a")
        }
        .into(),
    ]);
    let is_late = |row: &WaitingRow| row.audience.as_ref().is_some_and(|audience| audience.is_late);
    assert_eq!(
        Vec::from_iter(h.waiting_for("sends").iter().map(is_late)),
        [false, true, true, true]
    );
    assert_eq!((h.topics_for("counts").len(), h.public_topics().len()), (1, 1));
    let group = *h.state.snapshot().group("$share/g/a").unwrap().counters();
    let counters = [h.of_sink("sends"), h.of_sink("counts"), h.of_session("session"), group];
    assert_eq!(counters.map(|counters| counters.of(LATE)), [0, 3, 3, 3]);
}

#[test]
fn former_filters_apply_to_the_messages_before_their_change() {
    let mut h = Harness::new();
    h.set_sink("s", &["old/#"], false);
    h.batch(&[event("old/1"), put("new/0", "1").into(), put("old/2", "1").into()]);
    h.set_sink("s", &["new/#"], false);
    h.batch(&[event("old/3"), put("old/2", "2").into(), event("new/1")]);
    h.trim_to(u64::MAX);
    assert_eq!(h.topics_for("s"), ["old/1", "old/2", "new/1"]);
    let end = MessagePosition::end_of(h.state.revision());
    h.report("s", |report| report.hold.cursor = end);
    h.trim_to(u64::MAX);
    assert_eq!(
        (
            h.state.message_count(),
            h.state.definitions().sinks["s"].input.former.len()
        ),
        (0, 0)
    );
}

#[test]
fn retention_counts_each_message_for_those_that_waited_for_it() {
    let mut h = Harness::new();
    h.set_sink("overlapping", &["a/#", "a/+"], false);
    h.sleeper("early", "a/#");
    h.sleeper("worker", "$share/g/a/#");
    h.run(put("a/superseded-later", "1"));
    h.batch(&vec![event("a/1"); 10]);
    h.sleeper("late", "a/#");
    h.batch(&vec![event("a/2"); 5]);
    h.trim_to(0);
    h.run(put("a/superseded-later", "2"));
    h.trim_to(0);
    let group = h.state.snapshot().group("$share/g/a/#").cloned().unwrap();
    let counters = [
        h.of_sink("overlapping"),
        h.of_session("early"),
        h.of_session("late"),
        *group.counters(),
    ];
    assert_eq!(counters.map(|counters| counters.of(LOST)), [16, 16, 5, 16]);
    assert_eq!((group.waiting_count(), h.topics_for("overlapping").len()), (1, 1));

    let cursor = Some(MessagePosition::end_of(h.state.revision()));
    for (client, lost_count) in [("late", 5), ("early", 16)] {
        let connection = h.connect(client, false, 3_600);
        h.send(
            connection,
            Progress {
                cursor,
                ..Progress::default()
            },
        );
        assert_eq!(h.of_session(client).of(LOST), lost_count);
    }
    assert!(h.state.consumers.interest().index.losses.is_empty());
}

#[test]
fn a_message_that_was_read_before_its_drop_is_not_lost() {
    let mut h = Harness::new();
    h.sleeper("slow", "a");
    let connection = h.connect("slow", false, 3_600);
    let positions = Vec::from_iter((0..3).map(|_| h.run_changes(event("a")).1[0].position()));
    h.trim_to(0);
    let progress = Progress {
        cursor: Some(positions[1]),
        sent: vec![Sent {
            position: positions[0],
            packet_id: 1,
            qos: 1,
            shared: false,
        }],
        undelivered: vec![crate::command::Undelivered::Passed(positions[1], DropCause::Expired)],
        ..Progress::default()
    };
    h.send(connection, progress);
    assert_eq!(
        [LOST, DeliveryOutcome::Dropped(DropCause::Expired)].map(|outcome| h.of_session("slow").of(outcome)),
        [1, 1]
    );
}

#[test]
fn a_message_of_many_filters_gives_only_those_a_gap() {
    let mut h = Harness::new();
    for number in 0..20 {
        let filter = Vec::from_iter((0..5).map(|bit| if number >> bit & 1 == 1 { "+" } else { "a" })).join("/");
        h.sleeper(&number.to_string(), &filter);
    }
    h.sleeper("other", "b/#");
    h.set_sink("other", &["b/#"], false);
    h.batch(&vec![event("a/a/a/a/a"); 3]);
    let ended = h.batch(&[Kick::of("0".into()).into()]).1.delivery_outcomes.drops;
    assert_eq!(
        Vec::from_iter(ended.iter().map(|drop| (drop.cause, drop.count))),
        [(DropCause::Ended, 3)]
    );
    h.trim_to(0);
    assert_eq!(
        [h.of_session("19"), h.of_session("other"), h.of_sink("other")].map(|counters| counters.of(LOST)),
        [3, 0, 0]
    );
    let snapshot = h.state.snapshot();
    let has_gap = |text| snapshot.dropped_through(&TopicFilter::parse(text).unwrap()) > MessagePosition::default();
    assert_eq!(["+/a/a/a/a", "b/#"].map(has_gap), [true, false]);
    assert_eq!(snapshot.dropped_of(&snapshot.sinks()["other"].input), None);
}

#[test]
fn a_session_counts_what_waits_when_it_unsubscribes() {
    let mut h = Harness::new();
    h.sleeper("first", "a");
    h.batch(&vec![event("a"); 4]);
    h.sleeper("second", "a");
    h.batch(&vec![event("a"); 2]);
    for (client, count) in [("second", 2), ("first", 6)] {
        let connection = h.connect(client, false, 3_600);
        let filters = vec![crate::topic::SubscriptionFilter::parse("a").unwrap()];
        h.send(
            connection,
            Unsubscribe {
                filters,
                sending: Vec::new(),
            },
        );
        assert_eq!(
            h.of_session(client)
                .of(DeliveryOutcome::Dropped(DropCause::Unsubscribed)),
            count
        );
    }
}

#[test]
fn a_report_waits_until_its_node_has_seen_all_losses() {
    let mut h = Harness::new();
    h.set_sink("s", &["a"], false);
    h.run(event("a"));
    h.trim_to(0);
    let end = MessagePosition::end_of(h.state.revision());
    for (seen, is_moved) in [(0, false), (1, true)] {
        h.report("s", |report| (report.hold.cursor, report.seen_lost) = (end, Some(seen)));
        assert_eq!(h.state.definitions().sinks["s"].input.cursor == end, is_moved);
    }
}

#[test]
fn a_report_rescues_the_messages_that_retention_has_dropped_once() {
    let mut h = Harness::new();
    h.set_sink("s", &["a/#"], false);
    let mut position_of = |operation: Operation| h.run_changes(operation).1[0].position();
    let [event_1, value, superseded, event_2] = [
        event("a/e"),
        put("a/v", "1").into(),
        put("a/w", "1").into(),
        event("a/e"),
    ]
    .map(&mut position_of);
    let successor = position_of(put("a/w", "2").into());
    h.trim_to(0);
    let waiting = h.run_changes(event("a/e")).1[0].position();
    assert_eq!(h.of_sink("s").of(LOST), 3);

    let passed = vec![event_1, value, superseded, event_2, successor, waiting];
    // Each report counts only the messages between the former cursor and its own.
    for (cursor, lost_count) in [(value, 2), (value, 2), (waiting, 0), (waiting, 0)] {
        h.report("s", |report| {
            (report.hold.cursor, report.passed) = (cursor, passed.clone());
        });
        assert_eq!(h.of_sink("s").of(DeliveryOutcome::Rescued), 3 - lost_count);
        assert_eq!(h.of_sink("s").corrected().of(LOST), lost_count);
    }
}

#[test]
fn a_dead_letter_returns_unchanged_to_its_consumer_alone() {
    let mut h = Harness::new();
    h.set_sink("s", &["#"], false);
    h.set_sink("other", &["a/#"], false);
    let metadata = MetadataBuilder::new()
        .user_property("dead-topic", "forged")
        .user_property("dead-empty", "on")
        .build()
        .unwrap();
    let original = h
        .run_changes(Put {
            metadata,
            ..put("a/1", "payload")
        })
        .1
        .remove(0);
    let (position, letter) = (original.position(), topic("dead-letters/sink:s/1"));
    let failure = Failure {
        cause: LetterCause::Refused,
        error: "400".to_owned(),
        deliveries: 1,
    };
    let give_up = GiveUp {
        position,
        topic: letter.clone(),
        failure,
    };
    for _ in 0..2 {
        h.report("s", |report| {
            (report.hold.cursor, report.give_up) = (position, Some(give_up.clone()));
        });
    }
    assert_eq!(
        (h.of_sink("s").of(DeliveryOutcome::DeadLetter), h.topics_for("s").len()),
        (1, 0)
    );

    let mut retry = |owner| {
        h.batch(&[RetryLetters {
            owner,
            topics: vec![letter.clone()],
        }
        .into()])
            .0
            .remove(0)
    };
    let sent = |sent_count| Outcome::Retried {
        done_count: 1,
        sent_count,
    };
    assert_eq!(retry(LetterOwner::Sink("other".to_owned())), sent(0));
    assert_eq!(
        [(); 2].map(|()| retry(LetterOwner::Sink("s".to_owned()))),
        [sent(1), sent(0)]
    );
    let again = h.waiting_for("s").remove(0).change;
    let [one, other] = [&original, &again].map(|change| match &change.kind {
        ChangeKind::Put { record, .. } => (
            &change.topic,
            record.payload(),
            record.metadata(),
            record.publisher(),
            record.timestamp_us(),
        ),
        other => panic!("{other:?}"),
    });
    assert_eq!(one, other);
    assert!(again.position() > position && h.get(letter.as_str()).is_none());
    assert_eq!(h.topics_for("other"), ["a/1"]);
}
