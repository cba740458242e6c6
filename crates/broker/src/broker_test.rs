//! The order of retained messages relative to live ones, and what slow clients receive.

use banyan_core::command::{
    BatchBuilder, BatchId, Command, Condition, EntryBuilder, Item as EntryItem, Operation, Put,
};
use banyan_core::metadata::Metadata;
use banyan_core::state::{AppliedId, State};
use banyan_core::store::MemoryStore;
use banyan_core::topic::TopicName;
use banyan_mqtt::packet::QoS;
use banyan_security::Access;
use bytes::Bytes;

use super::*;

const NODE: u64 = 1;

/// A state with repeated writes to topic `t`, one change per entry.
struct Writer {
    state: State,
    index: u64,
}

impl Writer {
    fn new() -> Self {
        let state = State::open(Arc::new(MemoryStore::new())).unwrap();
        let mut writer = Self { state, index: 0 };
        writer.apply(&EntryItem::OpenOrigin {
            node_id: NODE,
            nonce: 1,
        });
        writer
    }

    fn apply(&mut self, item: &EntryItem) -> Option<Arc<ChangeBatch>> {
        let mut entry = EntryBuilder::new();
        entry.push_item(item);
        let id = AppliedId {
            term: 1,
            node_id: NODE,
            index: self.index,
        };
        self.index += 1;
        let changes = self.state.apply(id, &entry.finish(1_000)).unwrap().changes;
        let batch = ChangeBatch {
            revision: self.state.revision(),
            log_time_us: 1_000,
            changes,
        };
        (!batch.changes.is_empty()).then(|| Arc::new(batch))
    }

    fn write(&mut self) -> Arc<ChangeBatch> {
        self.write_to("t")
    }

    /// Writes a new topic, so that the message stays readable.
    fn write_anew(&mut self) -> Arc<ChangeBatch> {
        let topic = format!("new/{}", self.index);
        self.write_to(&topic)
    }

    fn write_to(&mut self, topic: &str) -> Arc<ChangeBatch> {
        self.run(Operation::Put(Put {
            topic: TopicName::parse(topic).unwrap(),
            payload: Bytes::copy_from_slice(self.state.revision().to_string().as_bytes()),
            metadata: Metadata::empty(),
            publisher: Bytes::from_static(b"writer"),
            timestamp_us: None,
            expiry_s: None,
            never_expires: false,
            condition: Condition::None,
            qos: 1,
        }))
    }

    fn run(&mut self, operation: Operation) -> Arc<ChangeBatch> {
        let mut batch = BatchBuilder::new();
        batch.push(&Command::from(operation));
        let id = BatchId {
            node_id: NODE,
            incarnation: 1,
            sequence: self.index,
        };
        self.apply(&EntryItem::Batch(batch.finish(id, u64::MAX))).unwrap()
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Got {
    Live(u64),
    Replay(u64),
}

fn drain(outbox: &Outbox) -> Vec<Got> {
    let items = std::iter::from_fn(|| outbox.pop(Workload::Idle, |_| true));
    let got = items.map(|item| match item {
        Item::Message(delivery) => Got::Live(delivery.message.revision().unwrap()),
        Item::Replay(replay) => Got::Replay(replay),
        Item::Gap(gap) => panic!("{gap:?}"),
    });
    got.collect()
}

fn subscribe(broker: &Broker, outbox: &Arc<Outbox>, replay: u64, filter: &str, state: &mut State) -> u64 {
    let options = DeliveryOptions {
        retained: true,
        qos: QoS::AtLeastOnce,
        no_local: false,
        retain_as_published: false,
        subscription_id: None,
        latest: false,
    };
    let filter = TopicFilter::parse(filter).unwrap();
    let snapshot = broker.subscribe(outbox, replay, [(&filter, options)], || state.snapshot());
    snapshot.revision
}

fn outbox(broker: &Broker) -> Arc<Outbox> {
    let client_id = Bytes::from_static(b"subscriber");
    let outbox = Outbox::new(1, client_id, &Access::free(), 1 << 20, Arc::clone(broker.backlog()));
    broker.attach(&outbox, [], []);
    outbox
}

const OPTIONS: DeliveryOptions = DeliveryOptions {
    retained: true,
    qos: QoS::AtLeastOnce,
    no_local: false,
    retain_as_published: false,
    subscription_id: None,
    latest: false,
};

/// A persistent session that is subscribed to `#` from the beginning and has received everything through revision
/// `cursor`.
fn persistent(broker: &Broker, cursor: u64, bytes_max: usize) -> Arc<Outbox> {
    let client_id = Bytes::from_static(b"persistent");
    let outbox = Outbox::persistent(2, client_id, &Access::free(), bytes_max, Arc::clone(broker.backlog()));
    outbox.skip_through(MessagePosition::end_of(cursor));
    let filter = TopicFilter::parse("#").unwrap();
    broker.attach(&outbox, [(&filter, OPTIONS, 0)], []);
    outbox
}

/// Fills the outboxes that are behind until there is nothing left to do.
fn feed(broker: &Broker, writer: &mut Writer) {
    let snapshot = writer.state.snapshot();
    let mut turns = CatchUpOrder::default();
    while broker.feed_lagging(&mut turns, || snapshot.clone()).unwrap() {}
}

fn live(revisions: impl IntoIterator<Item = u64>) -> Vec<Got> {
    revisions.into_iter().map(Got::Live).collect()
}

#[test]
fn a_session_begins_where_its_cursor_stands_and_goes_live_without_gap_or_double() {
    let mut writer = Writer::new();
    let broker = Broker::new();
    let mut batches: Vec<_> = (0..5).map(|_| writer.write_anew()).collect();
    let outbox = persistent(&broker, 2, 1 << 20);
    broker.dispatch_batches(&batches[..3]); // the dispatcher is behind what the session will read
    assert_eq!(drain(&outbox), []);
    feed(&broker, &mut writer);
    assert!(!outbox.is_behind());
    batches.push(writer.write_anew());
    broker.dispatch_batches(&batches[3..]);
    assert_eq!(drain(&outbox), live(3..=6));
}

/// `count` persistent sessions at the beginning of the log. `filter` returns the filter for an id.
fn returning(broker: &Broker, count: u64, filter: impl Fn(u64) -> String) -> Vec<Arc<Outbox>> {
    let session = |id| {
        let outbox = Outbox::persistent(id, Bytes::new(), &Access::free(), 1 << 20, Arc::clone(broker.backlog()));
        broker.register(&outbox);
        broker.attach(&outbox, [(&TopicFilter::parse(&filter(id)).unwrap(), OPTIONS, 0)], []);
        outbox
    };
    (1..=count).map(session).collect()
}

#[test]
fn many_returning_sessions_share_few_reads() {
    let (mut writer, broker) = (Writer::new(), Broker::new());
    let batches: Vec<_> = (1..=6_000).map(|id| writer.write_to(&format!("site/{id}"))).collect();
    broker.dispatch_batches(&batches);
    let sessions = returning(&broker, 3_000, |id| format!("+/{}", 2 * id));
    let (snapshot, mut turns, mut reads) = (writer.state.snapshot(), CatchUpOrder::default(), 0);
    while broker.feed_lagging(&mut turns, || snapshot.clone()).unwrap() {
        reads += 1;
    }
    assert!(reads <= 3, "{reads} reads");
    for outbox in sessions {
        assert_eq!((drain(&outbox), outbox.is_behind()), (live([2 * outbox.id()]), false));
    }
}

#[test]
fn long_read_ends_early_if_all_sessions_need_all_of_it() {
    let (mut writer, broker) = (Writer::new(), Broker::new());
    let batches: Vec<_> = (0..1_100).map(|_| writer.write_anew()).collect();
    broker.dispatch_batches(&batches);
    let sessions = returning(&broker, 400, |_| "#".to_owned());
    let snapshot = writer.state.snapshot();
    assert!(
        broker
            .feed_lagging(&mut CatchUpOrder::default(), || snapshot.clone())
            .unwrap()
    );
    sessions
        .iter()
        .for_each(|outbox| assert_eq!(drain(outbox), live(1..=256)));
    feed(&broker, &mut writer);
    sessions
        .iter()
        .for_each(|outbox| assert_eq!(drain(outbox), live(257..=1_100)));
}

#[test]
fn connections_are_visited_in_turn() {
    let (broker, mut next) = (Broker::new(), 0);
    returning(&broker, 3, |_| "#".to_owned());
    let mut visit = |count_max| {
        let visited = broker.connections_in_turn(&mut next, count_max);
        visited.iter().map(|outbox| outbox.id()).collect::<Vec<_>>()
    };
    assert_eq!([visit(2), visit(2), visit(9)], [vec![1, 2], vec![3, 1], vec![2, 3, 1]]);
}

#[test]
fn a_session_that_reads_too_slowly_falls_behind_and_misses_nothing() {
    let mut writer = Writer::new();
    let broker = Broker::new();
    let outbox = persistent(&broker, 0, 2_000);
    feed(&broker, &mut writer);
    let batches: Vec<_> = (0..100).map(|_| writer.write_anew()).collect();
    broker.dispatch_batches(&batches);
    assert!(outbox.is_behind());
    assert_eq!(broker.fallen_behind_count(), 1);
    assert_eq!(outbox.close_reason(), None);
    let mut got = Vec::new();
    for _ in 0..100 {
        got.append(&mut drain(&outbox));
        feed(&broker, &mut writer);
    }
    assert!(!outbox.is_behind(), "the outbox is complete");
    assert_eq!(got, live(1..=100));
}

#[test]
fn a_replay_has_its_place_among_what_is_stored() {
    let mut writer = Writer::new();
    let broker = Broker::new();
    let mut batches: Vec<_> = (0..3).map(|_| writer.write_anew()).collect();
    let outbox = persistent(&broker, 1, 1 << 20);
    let filter = TopicFilter::parse("t").unwrap();
    let snapshot = broker.subscribe(&outbox, 7, [(&filter, OPTIONS)], || writer.state.snapshot());
    assert_eq!(snapshot.revision, 3);
    batches.push(writer.write_anew());
    broker.dispatch_batches(&batches);
    feed(&broker, &mut writer);
    assert_eq!(
        drain(&outbox),
        [Got::Live(2), Got::Live(3), Got::Replay(7), Got::Live(4)]
    );
}

#[test]
fn skipped_changes_close_clean_sessions_and_are_read_for_persistent_ones() {
    let mut writer = Writer::new();
    let broker = Broker::new();
    let clean = slow_client(&broker, QoS::AtLeastOnce, 1 << 20);
    let outbox = persistent(&broker, 0, 1 << 20);
    let batches = [writer.write_anew(), writer.write_anew()];
    feed(&broker, &mut writer);
    broker.dispatch_batches(&batches);
    let _skipped = [writer.write_anew(), writer.write_anew()];
    broker.skip_through(4, true);
    assert_eq!(clean.close_reason(), Some(ReasonCode::QuotaExceeded));
    feed(&broker, &mut writer);
    broker.dispatch_batches(&[writer.write_anew()]);
    assert_eq!(drain(&outbox), live(1..=5));
}

#[test]
fn the_state_is_told_of_what_is_settled_only() {
    let mut writer = Writer::new();
    let broker = Broker::new();
    let outbox = persistent(&broker, 0, 1 << 20);
    feed(&broker, &mut writer);
    outbox.settle();
    broker.dispatch_batches(&[writer.write_anew()]);
    assert!(broker.idle_sessions(0, 1).1.is_empty(), "a message waits");
    drain(&outbox);
    assert!(broker.idle_sessions(0, 1).1.is_empty(), "it must not be in flight yet");
    outbox.settle();
    let (revision, idle, _) = broker.idle_sessions(0, 1);
    assert_eq!((revision, idle.len()), (1, 1));
    outbox.set_persisted_cursor(revision);
    assert!(broker.idle_sessions(0, 1).1.is_empty());
}

#[test]
fn a_snapshot_ahead_of_the_dispatcher_comes_before_every_later_change() {
    let mut writer = Writer::new();
    let broker = Broker::new();
    let outbox = outbox(&broker);
    let mut batches = vec![writer.write(), writer.write()];
    assert_eq!(subscribe(&broker, &outbox, 7, "t", &mut writer.state), 2);
    batches.extend([writer.write(), writer.write()]);
    broker.dispatch_batches(&batches); // all at once, like a dispatcher that was behind
    assert_eq!(drain(&outbox), [Got::Replay(7), Got::Live(3), Got::Live(4)]);
}

#[test]
fn a_snapshot_ahead_of_the_dispatcher_comes_behind_what_an_earlier_subscription_brings() {
    let mut writer = Writer::new();
    let broker = Broker::new();
    let outbox = outbox(&broker);
    subscribe(&broker, &outbox, 1, "t", &mut writer.state);
    let mut batches = vec![writer.write(), writer.write()];
    subscribe(&broker, &outbox, 2, "+", &mut writer.state);
    batches.push(writer.write());
    broker.dispatch_batches(&batches);
    let expected = [Got::Replay(1), Got::Live(1), Got::Live(2), Got::Replay(2), Got::Live(3)];
    assert_eq!(drain(&outbox), expected);
}

/// Otherwise a deletion among them would be neither in a snapshot nor in a delivery.
#[test]
fn a_filter_subscribed_again_still_brings_what_its_snapshot_is_ahead_by() {
    let mut writer = Writer::new();
    let broker = Broker::new();
    let outbox = outbox(&broker);
    subscribe(&broker, &outbox, 1, "t", &mut writer.state);
    let mut batches = vec![writer.write(), writer.write()];
    subscribe(&broker, &outbox, 2, "t", &mut writer.state);
    batches.push(writer.write());
    broker.dispatch_batches(&batches);
    let expected = [Got::Replay(1), Got::Live(1), Got::Live(2), Got::Replay(2), Got::Live(3)];
    assert_eq!(drain(&outbox), expected);
}

#[test]
fn a_snapshot_that_is_dispatched_already_has_its_place_at_once() {
    let mut writer = Writer::new();
    let broker = Broker::new();
    let outbox = outbox(&broker);
    broker.dispatch_batches(&[writer.write()]);
    subscribe(&broker, &outbox, 1, "t", &mut writer.state);
    broker.dispatch_batches(&[writer.write()]);
    assert_eq!(drain(&outbox), [Got::Replay(1), Got::Live(2)]);
}

/// Every delivery waits for the index, so no disk access may happen while it is locked.
#[test]
fn the_index_is_free_while_stored_messages_are_read() {
    let mut writer = Writer::new();
    let broker = Broker::new();
    writer.write_anew();
    let outbox = persistent(&broker, 0, 1 << 20);
    let snapshot = writer.state.snapshot();
    let take_snapshot = || {
        assert!(
            broker.index.try_lock().is_some(),
            "the index is locked during the next read"
        );
        snapshot.clone()
    };
    let mut turns = CatchUpOrder::default();
    while broker.feed_lagging(&mut turns, take_snapshot).unwrap() {}
    assert!(!outbox.is_behind());
    assert_eq!(drain(&outbox), live([1]));
}

#[test]
fn a_session_goes_live_only_once_it_has_what_was_dispatched_while_it_read() {
    let mut writer = Writer::new();
    let broker = Broker::new();
    let mut batches = vec![writer.write_anew()];
    let outbox = persistent(&broker, 0, 1 << 20);
    let earlier = writer.state.snapshot();
    batches.push(writer.write_anew());
    broker.dispatch_batches(&batches);
    let mut turns = CatchUpOrder::default();
    assert!(broker.feed_lagging(&mut turns, || earlier.clone()).unwrap());
    assert!(outbox.is_behind(), "revision 2 was delivered to live connections");
    feed(&broker, &mut writer);
    assert!(!outbox.is_behind());
    broker.dispatch_batches(&[writer.write_anew()]);
    assert_eq!(drain(&outbox), live(1..=3));
}

/// A session that ends with its connection, subscribed to `#` from the beginning.
fn slow_client(broker: &Broker, qos: QoS, bytes_max: usize) -> Arc<Outbox> {
    let client_id = Bytes::from_static(b"slow");
    let outbox = Outbox::new(3, client_id, &Access::free(), bytes_max, Arc::clone(broker.backlog()));
    let filter = TopicFilter::parse("#").unwrap();
    let options = DeliveryOptions { qos, ..OPTIONS };
    broker.attach(&outbox, [(&filter, options, 0)], []);
    outbox
}

fn event(topic: &str, qos: u8) -> Event {
    Event {
        topic: TopicName::parse(topic).unwrap(),
        payload: Bytes::from_static(b"event"),
        metadata: Metadata::empty(),
        publisher: Bytes::from_static(b"writer"),
        qos,
        expiry_s: None,
    }
}

/// The topic and revision of each message in `outbox`, at most `count`.
fn take(outbox: &Outbox, count: usize) -> Vec<(String, u64)> {
    let items = std::iter::from_fn(|| outbox.pop(Workload::Idle, |_| true)).take(count);
    let messages = items.filter_map(|item| match item {
        Item::Message(delivery) => Some(delivery.message),
        Item::Replay(_) | Item::Gap(_) => None,
    });
    messages
        .map(|message| (message.topic().to_string(), message.revision().unwrap_or(0)))
        .collect()
}

#[test]
fn slow_client_ends_with_the_latest_values_in_order() {
    for qos in [QoS::AtMostOnce, QoS::AtLeastOnce] {
        let mut writer = Writer::new();
        let broker = Broker::new();
        let outbox = slow_client(&broker, qos, 4_000);
        let mut copy = BTreeMap::new();
        let mut last = 0;
        let mut receive = |count| {
            for (topic, revision) in take(&outbox, count) {
                assert!(revision > last, "{revision} after {last}");
                last = revision;
                copy.insert(topic, revision);
            }
        };
        let mut written = BTreeMap::new();
        for round in 0..50 {
            for topic in (0..40).map(|topic| format!("t/{topic}")) {
                broker.dispatch_batches(&[writer.write_to(&topic)]);
                written.insert(topic, writer.state.revision());
            }
            receive(5);
            feed(&broker, &mut writer);
            assert_eq!(outbox.close_reason(), None, "round {round}");
        }
        assert!(outbox.is_behind());
        for _ in 0..40 {
            receive(usize::MAX);
            feed(&broker, &mut writer);
        }
        assert!(!outbox.is_behind());
        assert_eq!(copy, written);
    }
}

/// The latest value of `hot` is always the newest of all, so a client that reads in order would never get there.
#[test]
fn slow_client_also_receives_the_topic_that_changes_most_often() {
    const TOPICS: usize = 1_000;
    let mut writer = Writer::new();
    let broker = Broker::new();
    let outbox = slow_client(&broker, QoS::AtMostOnce, 50_000);
    let mut turns = CatchUpOrder::default();
    let mut received_hot = 0;
    // Faster than the client in every round: it reads 50 messages while 500 topics and `hot` change.
    for step in 0..200 {
        for at in 0..500 {
            let topic = format!("t/{}", (step * 500 + at) % TOPICS);
            broker.dispatch_batches(&[writer.write_to(&topic)]);
        }
        broker.dispatch_batches(&[writer.write_to("hot")]);
        let messages = take(&outbox, 50);
        received_hot += messages.iter().filter(|(topic, _)| topic == "hot").count();
        let state = &mut writer.state;
        let snapshot = state.snapshot();
        while broker.feed_lagging(&mut turns, || snapshot.clone()).unwrap() {}
    }
    assert!(outbox.is_behind());
    assert!(received_hot >= 5, "{received_hot} values of `hot`");
}

#[test]
fn slow_client_misses_events_of_qos_0_and_is_closed_for_others() {
    let mut writer = Writer::new();
    let broker = Broker::new();
    let outbox = slow_client(&broker, QoS::AtLeastOnce, 2_000);
    let batches: Vec<_> = (0..100).map(|_| writer.write_anew()).collect();
    broker.dispatch_batches(&batches);
    assert!(outbox.is_behind());
    broker.dispatch_event(event("e", 0), 0);
    assert_eq!((broker.dropped_count(), outbox.close_reason()), (1, None));
    broker.dispatch_event(event("e", 1), 0);
    assert_eq!(outbox.close_reason(), Some(ReasonCode::QuotaExceeded));
}

#[test]
fn client_without_a_backlog_gets_large_events_while_the_queues_are_overdrawn() {
    let (mut writer, broker) = (Writer::new(), Broker::new());
    let outbox = slow_client(&broker, QoS::AtLeastOnce, 4 << 20);
    let budget = banyan_budget::Budget::new(1);
    let _stalled = budget.count(2);
    outbox.count_in(&budget);
    let mut large = || {
        writer.run(Operation::Event(Event {
            payload: Bytes::from(vec![0; 200_000]),
            ..event("e", 1)
        }))
    };
    let [first, second, third] = [large(), large(), large()];
    let both = ChangeBatch {
        changes: [first.changes.clone(), second.changes.clone()].concat(),
        ..*second
    };
    broker.dispatch_batches(&[Arc::new(both)]);
    assert_eq!(outbox.close_reason(), None);
    broker.dispatch_batches(&[third]);
    assert_eq!(outbox.close_reason(), Some(ReasonCode::QuotaExceeded));
}

#[test]
fn the_room_of_a_long_queue_counts_until_it_is_empty() {
    let (mut writer, broker) = (Writer::new(), Broker::new());
    let (outbox, budget) = (
        slow_client(&broker, QoS::AtLeastOnce, 4 << 20),
        banyan_budget::Budget::new(1 << 30),
    );
    outbox.count_in(&budget);
    broker.dispatch_batches(&Vec::from_iter(
        (0..1_000).map(|_| writer.run(Operation::Event(event("e", 1)))),
    ));
    assert!(budget.used_bytes() >= outbox.bytes() + 1_000 * size_of::<Item>());
    assert_eq!((take(&outbox, 1_000).len(), budget.used_bytes()), (1_000, 0));
}

#[test]
fn slow_client_receives_the_latest_status_once_it_has_caught_up() {
    let broker = Broker::new();
    let mut writer = Writer::new();
    let topic = TopicName::parse("$SYS/uptime").unwrap();
    let client_id = Bytes::from_static(b"slow");
    let outbox = Outbox::new(3, client_id, &Access::free(), 2_000, Arc::clone(broker.backlog()));
    let filter = TopicFilter::parse("$SYS/#").unwrap();
    broker.attach(&outbox, [(&filter, OPTIONS, 0)], []);
    for uptime in 0..100 {
        broker.publish_status(&topic, Bytes::from(uptime.to_string()));
    }
    let mut last = Bytes::new();
    for _ in 0..10 {
        while let Some(Item::Message(delivery)) = outbox.pop(Workload::Idle, |_| true) {
            last = delivery.message.resent(QoS::AtMostOnce, false, &[], 0).payload.clone();
        }
        feed(&broker, &mut writer);
    }
    assert_eq!(last, "99");
}

#[test]
fn skipped_values_are_read_from_storage() {
    let mut writer = Writer::new();
    let broker = Broker::new();
    let outbox = slow_client(&broker, QoS::AtLeastOnce, 1 << 20);
    broker.dispatch_batches(&[writer.write_anew()]);
    let _skipped = [writer.write_anew(), writer.write_anew()];
    broker.skip_through(3, false);
    feed(&broker, &mut writer);
    broker.dispatch_batches(&[writer.write_anew()]);
    assert_eq!(outbox.close_reason(), None);
    assert_eq!(drain(&outbox), live(1..=4));
}

#[test]
fn stored_value_does_not_overtake_an_event_that_is_not_dispatched_yet() {
    let mut writer = Writer::new();
    let broker = Broker::new();
    let outbox = slow_client(&broker, QoS::AtLeastOnce, 1 << 20);
    let _skipped = writer.write_anew();
    broker.skip_through(1, false);
    let later = [writer.run(Operation::Event(event("e", 1))), writer.write_anew()];
    feed(&broker, &mut writer);
    assert_eq!(drain(&outbox), live([1]));
    broker.dispatch_batches(&later);
    assert_eq!((drain(&outbox), outbox.close_reason()), (live([2, 3]), None));
}

#[test]
fn replay_of_a_subscribe_during_a_read_is_not_lost() {
    let mut writer = Writer::new();
    let broker = Broker::new();
    let mut batches = vec![writer.write_anew()];
    let outbox = persistent(&broker, 0, 1 << 20);
    let earlier = writer.state.snapshot();
    batches.push(writer.write_anew());
    subscribe(&broker, &outbox, 7, "t", &mut writer.state);
    assert!(
        broker
            .feed_lagging(&mut CatchUpOrder::default(), || earlier.clone())
            .unwrap()
    );
    broker.dispatch_batches(&batches);
    feed(&broker, &mut writer);
    assert_eq!(drain(&outbox), [Got::Live(1), Got::Live(2), Got::Replay(7)]);
}

/// A snapshot prevents old data from being reclaimed, so a client that reads nothing must not hold one for long.
#[tokio::test(start_paused = true)]
async fn snapshot_of_a_stuck_client_is_dropped() {
    let mut writer = Writer::new();
    let broker = Broker::new();
    let outbox = slow_client(&broker, QoS::AtMostOnce, 4_000);
    let batches: Vec<_> = (0..300).map(|_| writer.write_anew()).collect();
    broker.dispatch_batches(&batches);
    assert!(outbox.is_behind());
    take(&outbox, usize::MAX);
    let mut turns = CatchUpOrder::default();
    let snapshot = writer.state.snapshot();
    while broker.feed_lagging(&mut turns, || snapshot.clone()).unwrap() {}
    let deadline = turns.deadline().expect("the client has not read everything");
    tokio::time::sleep_until(deadline).await;
    assert!(!broker.feed_lagging(&mut turns, || snapshot.clone()).unwrap());
    assert_eq!(turns.deadline(), None);
    assert!(outbox.is_behind());
}
