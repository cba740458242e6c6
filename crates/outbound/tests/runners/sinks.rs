//! The batches of a sink, and the items that its target does not accept.

use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use banyan_api::job::JobState;
use banyan_core::command::JobChange;
use banyan_core::delivery_outcome::{DeliveryOutcome, DropCause};
use banyan_core::keyspace::job::SinkQueue;
use banyan_mqtt::packet::ConnAck;
use banyan_mqtt::{Packet, QoS, ReasonCode};
use banyan_service::jobs::sinks::{SinkDefinition, SinkKind, SinkReport};
use banyan_service::jobs::{JobKind, encode};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use crate::broker::{self, FakeBroker, ack};
use crate::cluster::{Cluster, NAME, Node, put};
use crate::http::{self, json_of, response, retry_after};
use crate::{A_WHILE, STEP, gaps_s, until};

/// `None`: the webhook never answers.
type Answer = Box<dyn Fn(&[Value]) -> Option<Response> + Send>;

#[derive(Default)]
struct Webhook {
    answer: Option<Answer>,
    /// The time and the number of items of each request.
    requests: Vec<(Instant, usize)>,
    /// The header `Banyan-Sink` of each confirmed item, and the item. Repetitions are included.
    items: Vec<(String, Value)>,
}

#[derive(Clone, Default)]
struct Hook(Arc<Mutex<Webhook>>);

impl Hook {
    async fn take(self, request: Request) -> Response {
        let sink = request.headers()["banyan-sink"].to_str().unwrap().to_owned();
        let items = json_of(request.into_body()).await.as_array().unwrap().clone();
        let answer = {
            let hook = &mut *self.0.lock();
            hook.requests.push((Instant::now(), items.len()));
            hook.answer
                .as_ref()
                .map_or_else(|| Some(response(200, "")), |answer| answer(&items))
        };
        let Some(answer) = answer else {
            return std::future::pending().await;
        };
        if answer.status().is_success() {
            self.0
                .lock()
                .items
                .extend(items.into_iter().map(|item| (sink.clone(), item)));
        }
        answer
    }

    fn answer(&self, answer: impl Fn(&[Value]) -> Option<Response> + Send + 'static) {
        self.0.lock().answer = Some(Box::new(answer));
    }

    fn answer_always(&self, status: u16) {
        self.answer(move |_| Some(response(status, "")));
    }

    /// Answers `status` to each batch with the payload `bad`.
    fn fail_bad(&self, status: u16) {
        self.answer(move |items| match items.iter().any(|item| item["payload"] == "bad") {
            true => Some(response(status, "not this one")),
            false => Some(response(200, "")),
        });
    }

    /// The payload of each confirmed message, and the kind of each other item.
    fn received(&self) -> Vec<String> {
        let text = |item: &Value| item["payload"].as_str().or(item["kind"].as_str()).unwrap().to_owned();
        self.0.lock().items.iter().map(|(_, item)| text(item)).collect()
    }

    async fn received_through(&self, last: &str) -> Vec<String> {
        until(last, || self.received().iter().any(|text| text == last)).await;
        self.received()
    }

    fn sizes(&self) -> Vec<usize> {
        self.0.lock().requests.iter().map(|(_, size)| *size).collect()
    }

    fn gaps_s(&self) -> Vec<f64> {
        gaps_s(&Vec::from_iter(self.0.lock().requests.iter().map(|(at, _)| *at)))
    }
}

/// Adds a sink to a webhook for `a/#`, with further or other `settings`.
pub fn add(cluster: &Cluster, settings: Value) {
    add_named(cluster, NAME, settings);
}

fn add_named(cluster: &Cluster, name: &str, mut settings: Value) {
    let members = settings.as_object_mut().unwrap();
    members.entry("to").or_insert("http://hook.test/in".into());
    members.entry("filters").or_insert(json!(["a/#"]));
    let is_state = settings["mode"] == "state";
    let definition = SinkDefinition {
        settings: serde_json::from_value(settings).unwrap(),
        id: name.to_owned(),
        ..SinkDefinition::default()
    };
    let filters = definition.settings.filters.iter().filter(|_| !is_state);
    let queue = SinkQueue {
        filters: filters.map(|filter| filter.parse().unwrap()).collect(),
        ..SinkQueue::default()
    };
    cluster.add::<SinkKind>(name, &queue, &definition);
}

fn sink_with(settings: Value) -> (Arc<Cluster>, Hook) {
    let cluster = Cluster::new();
    let (_, hook) = start_sink(&cluster, settings);
    (cluster, hook)
}

fn start_sink(cluster: &Arc<Cluster>, settings: Value) -> (Arc<Node>, Hook) {
    let hook = Hook::default();
    let served = hook.clone();
    http::serve(cluster, move |request| served.clone().take(request));
    add(cluster, settings);
    (cluster.start(1), hook)
}

#[tokio::test(start_paused = true)]
async fn a_sink_that_returns_unnoticed_continues_the_report_of_the_other_node() {
    let cluster = Cluster::new();
    let (node, hook) = start_sink(&cluster, json!({}));
    let delivered = async |count| {
        let is_counted = |report: &SinkReport| report.passed.delivered == count;
        cluster.await_report::<SinkKind>(is_counted).await;
    };
    publish(&cluster, &["1"]);
    delivered(1).await;

    node.cut_off();
    cluster.change::<SinkKind>(JobChange::Assign(2));
    cluster.start(2);
    publish(&cluster, &["2", "3"]);
    delivered(3).await;
    cluster.trim();
    cluster.change::<SinkKind>(JobChange::Assign(1));
    sleep(A_WHILE).await;

    node.rejoin();
    publish(&cluster, &["4"]);
    assert_eq!(hook.received_through("4").await, ["1", "2", "3", "4"]);
    delivered(4).await;
}

#[tokio::test(start_paused = true)]
async fn an_event_outside_the_log_does_not_overtake_stored_messages() {
    use banyan_service::jobs::local_node::LocalNode;

    let cluster = Cluster::new();
    let (node, hook) = start_sink(&cluster, json!({ "batch_items": 1 }));
    hook.answer_always(503);
    publish(&cluster, &["1", "2", "3"]);
    until("a request", || !hook.sizes().is_empty()).await;
    let event = banyan_core::command::Event {
        topic: "a/1".parse().unwrap(),
        payload: "unlogged".into(),
        metadata: banyan_core::metadata::Metadata::empty(),
        publisher: bytes::Bytes::new(),
        qos: 0,
        expiry_s: None,
    };
    node.broker().dispatch_event(event, cluster.now_us());
    hook.answer_always(200);
    assert_eq!(hook.received_through("unlogged").await, ["1", "2", "3", "unlogged"]);
}

/// Waits until the sink has reported `count` delivered messages. Returns the numbers of dropped ones, and of rescued ones among these.
async fn dropped_and_rescued(cluster: &Cluster, count: u64) -> (u64, u64) {
    cluster
        .await_report::<SinkKind>(|report| report.passed.delivered == count)
        .await;
    let counters = cluster.row::<SinkKind>().input.counters;
    (
        counters.of(DeliveryOutcome::Dropped(DropCause::Retention)),
        counters.of(DeliveryOutcome::Rescued),
    )
}

fn publish(cluster: &Cluster, payloads: &[impl AsRef<str>]) {
    payloads
        .iter()
        .for_each(|payload| cluster.publish("a/1", payload.as_ref()));
}

fn numbers(range: std::ops::Range<usize>) -> Vec<String> {
    range.map(|number| number.to_string()).collect()
}

fn dead_letter_count(cluster: &Cluster) -> u64 {
    cluster.row::<SinkKind>().input.counters.of(DeliveryOutcome::DeadLetter)
}

/// Gives up the item at which the sink waits, as an operator does.
async fn skip(cluster: &Cluster) {
    let report = cluster
        .await_report::<SinkKind>(|report| report.progress.failing.is_some())
        .await;
    let definition = SinkDefinition {
        skip: report.progress.failing.map(|item| item.cursor),
        ..SinkKind::definition(&cluster.row::<SinkKind>()).unwrap()
    };
    cluster.change::<SinkKind>(put(encode(&definition), false));
}

#[tokio::test(start_paused = true)]
async fn a_batch_has_at_most_500_items_and_the_report_releases_them() {
    let (cluster, hook) = sink_with(json!({}));
    publish(&cluster, &numbers(0..1_200));
    let last_revision = cluster.snapshot().revision;
    cluster.publish("b/1", "of another topic");
    assert_eq!(hook.received_through("1199").await, numbers(0..1_200));
    assert_eq!(hook.sizes(), [500, 500, 200]);
    let report = cluster
        .await_report::<SinkKind>(|report| report.progress.sent == 1_200)
        .await;
    assert_eq!(report.progress.oldest_at, None);
    assert!(cluster.row::<SinkKind>().input.cursor.revision >= last_revision);
}

#[tokio::test(start_paused = true)]
async fn a_sent_message_that_retention_drops_during_its_report_counts_once() {
    let cluster = Cluster::new();
    let (node, hook) = start_sink(&cluster, json!({}));
    publish(&cluster, &numbers(0..3));
    // The messages reach the webhook before the next command of the node.
    let sending = Arc::clone(&node);
    hook.answer(move |_| {
        *sending.trims_before_commit.lock() = true;
        Some(response(200, ""))
    });
    assert_eq!(dropped_and_rescued(&cluster, 3).await, (3, 3));
}

#[tokio::test(start_paused = true)]
async fn a_message_that_retention_drops_during_its_request_counts_once() {
    let cluster = Cluster::new();
    let (_, hook) = start_sink(&cluster, json!({}));
    publish(&cluster, &numbers(0..3));
    let trimmed = Arc::clone(&cluster);
    hook.answer(move |_| {
        trimmed.trim();
        Some(response(200, ""))
    });
    assert_eq!(dropped_and_rescued(&cluster, 3).await, (3, 3));
}

#[tokio::test(start_paused = true)]
async fn a_sink_that_cannot_report_waits_after_a_bounded_number_of_messages() {
    let cluster = Cluster::new();
    let (node, hook) = start_sink(&cluster, json!({}));
    publish(&cluster, &numbers(0..9_000));
    let sending = Arc::clone(&node);
    hook.answer(move |items| {
        if items[0]["payload"] == "0" {
            sending.cut_off();
        }
        Some(response(200, ""))
    });
    hook.received_through("8499").await;
    sleep(A_WHILE).await;
    assert_eq!(hook.sizes(), [500; 17]);
    node.rejoin();
    assert_eq!(dropped_and_rescued(&cluster, 9_000).await, (0, 0));
}

#[tokio::test(start_paused = true)]
async fn a_batch_keeps_to_batch_items() {
    let (cluster, hook) = sink_with(json!({"batch_items": 4}));
    publish(&cluster, &numbers(0..10));
    hook.received_through("9").await;
    assert_eq!(hook.sizes(), [4, 4, 2]);
}

#[tokio::test(start_paused = true)]
async fn a_batch_of_several_items_has_at_most_a_mebibyte() {
    let (cluster, hook) = sink_with(json!({}));
    let [large, huge] = [400_000, 1_100_000].map(|bytes| "x".repeat(bytes));
    publish(&cluster, &[&large, &large, &large, &huge, "end"]);
    hook.received_through("end").await;
    assert_eq!(hook.sizes(), [2, 1, 1, 1]);
}

#[tokio::test(start_paused = true)]
async fn batches_shrink_until_they_pass_a_gateway_and_stay_small() {
    let (cluster, hook) = sink_with(json!({}));
    hook.answer(|items| Some(response(if items.len() > 300 { 504 } else { 200 }, "")));
    publish(&cluster, &numbers(0..3_000));
    assert_eq!(hook.received_through("2999").await, numbers(0..3_000));
    // The full size fails twice, and once more when it is tried again after four successes.
    let expected = [&[500; 2][..], &[250; 4], &[500], &[250; 8]].concat();
    assert_eq!(hook.sizes(), expected);
}

#[tokio::test(start_paused = true)]
async fn a_batch_without_an_answer_ends_after_30_s_and_is_halved() {
    let (cluster, hook) = sink_with(json!({}));
    hook.answer(|items| (items.len() <= 2).then(|| response(200, "")));
    publish(&cluster, &numbers(0..4));
    assert_eq!(hook.received_through("3").await, numbers(0..4));
    assert_eq!(hook.sizes(), [4, 2, 2]);
    assert_eq!(hook.gaps_s(), [31.0, 0.0]);
}

#[tokio::test(start_paused = true)]
async fn a_success_clears_the_error_and_lets_the_waits_begin_again() {
    let (cluster, hook) = sink_with(json!({}));
    hook.answer_always(503);
    publish(&cluster, &["1"]);
    until("three failures", || hook.sizes().len() == 3).await;
    hook.answer_always(200);
    let progress = cluster
        .await_report::<SinkKind>(|report| report.progress.sent == 1)
        .await
        .progress;
    assert_eq!(
        (progress.state, progress.error, progress.next_try_at, progress.failing),
        (JobState::Running, None, None, None)
    );
    hook.answer_always(503);
    publish(&cluster, &["2"]);
    until("two further failures", || hook.sizes().len() == 6).await;
    assert_eq!(hook.gaps_s()[..3], [1.0, 2.0, 4.0]);
    assert_eq!(hook.gaps_s()[4], 1.0);
}

#[tokio::test(start_paused = true)]
async fn retry_after_lengthens_the_wait_to_at_most_an_hour() {
    let (cluster, hook) = sink_with(json!({}));
    hook.answer(|_| Some(retry_after(429, 900)));
    publish(&cluster, &["1"]);
    until("an attempt", || hook.sizes().len() == 1).await;
    hook.answer(|_| Some(retry_after(429, 86_400)));
    sleep(80 * A_WHILE).await;
    assert_eq!(hook.gaps_s(), [900.0, 3_600.0]);
}

#[tokio::test(start_paused = true)]
async fn messages_wait_during_a_pause() {
    let (cluster, hook) = sink_with(json!({}));
    publish(&cluster, &["before"]);
    cluster
        .await_report::<SinkKind>(|report| report.progress.sent == 1)
        .await;
    cluster.set_paused::<SinkKind>(true);
    publish(&cluster, &["during"]);
    sleep(A_WHILE).await;
    assert_eq!(hook.received(), ["before"]);
    cluster.set_paused::<SinkKind>(false);
    assert_eq!(hook.received_through("during").await, ["before", "during"]);
}

#[tokio::test(start_paused = true)]
async fn a_successor_continues_with_the_messages_that_have_waited() {
    let (cluster, hook) = sink_with(json!({}));
    publish(&cluster, &numbers(0..700));
    hook.received_through("699").await;
    hook.answer_always(503);
    publish(&cluster, &numbers(700..2_000));
    let report = cluster
        .await_report::<SinkKind>(|report| report.progress.state == JobState::Waiting)
        .await;
    assert!(report.progress.error.unwrap().contains("answers 503"));
    let successor = cluster.start(2);
    cluster.change::<SinkKind>(JobChange::Assign(2));
    hook.answer_always(200);
    assert_eq!(hook.received_through("1999").await, numbers(0..2_000));
    assert_ne!(successor.dial_count(), 0);
    cluster
        .await_report::<SinkKind>(|report| report.progress.sent == 2_000)
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_refused_item_is_found_and_stops_the_sink_until_it_is_skipped() {
    let (cluster, hook) = sink_with(json!({}));
    hook.fail_bad(422);
    publish(&cluster, &["1", "2", "3", "bad", "4", "5"]);
    sleep(A_WHILE).await;
    let progress = cluster.report::<SinkKind>().progress;
    assert_eq!(progress.refused.unwrap().topic.as_deref(), Some("a/1"));
    assert!(progress.error.unwrap().contains("not this one"));
    assert_eq!(hook.received(), ["1", "2", "3"]);
    assert_eq!(dead_letter_count(&cluster), 0);
    skip(&cluster).await;
    assert_eq!(hook.received_through("5").await, ["1", "2", "3", "gap", "4", "5"]);
    assert_eq!(dead_letter_count(&cluster), 1);
}

#[tokio::test(start_paused = true)]
async fn skip_refused_replaces_a_refused_item_by_a_gap_and_a_dead_letter() {
    let (cluster, hook) = sink_with(json!({"skip_refused": true, "dead_letters": "failed"}));
    hook.fail_bad(422);
    publish(&cluster, &["1", "2", "3", "bad", "4", "5"]);
    assert_eq!(hook.received_through("5").await, ["1", "2", "3", "gap", "4", "5"]);
    assert!(
        hook.gaps_s().iter().all(|gap_s| *gap_s == 0.0),
        "a refusal causes no wait"
    );
    let gap = hook.0.lock().items[3].1.clone();
    assert_eq!(gap["reason"], "refused");
    let dead_letter = format!("failed/sink:{NAME}/{}", gap["cursor"].as_str().unwrap());
    assert_eq!(cluster.written.lock().last(), Some(&dead_letter));
    cluster
        .await_report::<SinkKind>(|report| (report.progress.sent, report.progress.skipped) == (6, 1))
        .await;
}

#[tokio::test(start_paused = true)]
async fn skip_refused_skips_nothing_while_the_target_fails_or_refuses_everything() {
    for status in [400, 401, 500, 503] {
        let (cluster, hook) = sink_with(json!({"skip_refused": true}));
        hook.answer_always(status);
        publish(&cluster, &["1", "2"]);
        sleep(A_WHILE).await;
        let error = cluster.report::<SinkKind>().progress.error.unwrap();
        assert!(error.contains(&status.to_string()), "{error}");
        hook.answer_always(200);
        assert_eq!(hook.received_through("2").await, ["1", "2"], "{status}");
        assert_eq!(dead_letter_count(&cluster), 0, "{status}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_operator_can_skip_during_an_outage_and_the_gap_follows_it() {
    let (cluster, hook) = (Cluster::new(), Hook::default());
    add(&cluster, json!({}));
    cluster.start(1);
    publish(&cluster, &["1", "2"]);
    skip(&cluster).await;
    until("the dead letter", || dead_letter_count(&cluster) == 1).await;
    sleep(A_WHILE).await;
    let served = hook.clone();
    http::serve(&cluster, move |request| served.clone().take(request));
    assert_eq!(hook.received_through("2").await, ["gap", "2"]);
    assert_eq!(dead_letter_count(&cluster), 1);
}

#[tokio::test(start_paused = true)]
async fn a_target_that_fails_on_the_gap_of_a_skipped_item_does_not_stop_the_sink_again() {
    let (cluster, hook) = sink_with(json!({}));
    hook.answer_always(503);
    publish(&cluster, &["1", "2"]);
    skip(&cluster).await;
    let report = cluster
        .await_report::<SinkKind>(|report| report.progress.gap.is_some())
        .await;
    assert_eq!(report.progress.skipped, 1);
    hook.answer_always(200);
    assert_eq!(hook.received_through("2").await, ["2"]);
    assert_eq!(dead_letter_count(&cluster), 1);
}

#[tokio::test(start_paused = true)]
async fn a_state_sink_sends_all_values_and_then_only_the_latest() {
    let (cluster, hook) = sink_with(json!({"mode": "state"}));
    cluster.put("a/1", "overwritten");
    cluster.put("a/1", "first");
    assert_eq!(hook.received_through("complete").await, ["reset", "first", "complete"]);
    cluster.publish("a/1", "an event");
    cluster.put("a/1", "overwritten");
    cluster.put("a/1", "second");
    assert_eq!(hook.received_through("second").await[3..], ["second"]);
}

#[tokio::test(start_paused = true)]
async fn one_receiver_tells_two_sinks_apart() {
    let (cluster, hook) = sink_with(json!({}));
    add_named(&cluster, "other", json!({"filters": ["b/#"]}));
    for (topic, sink) in [("a/1", NAME), ("b/1", "other")] {
        cluster.publish(topic, topic);
        hook.received_through(topic).await;
        let (header, item) = hook.0.lock().items.last().cloned().unwrap();
        assert_eq!(header, sink);
        assert_eq!(item["sink"], sink);
    }
}

#[tokio::test(start_paused = true)]
async fn a_sink_keeps_the_limits_of_its_broker() {
    let cluster = Cluster::new();
    let mut broker = FakeBroker::start(&cluster);
    add(&cluster, json!({"to": broker::URL, "skip_refused": true}));
    cluster.start(1);
    for (topic, payload) in [
        ("a/0", "0"),
        ("a/1", "1"),
        ("a/large", &"x".repeat(1_000)),
        ("a/denied", "2"),
        ("a/3", "3"),
    ] {
        cluster.put(topic, payload);
    }
    let limits = ConnAck {
        receive_maximum: Some(1),
        retain_available: Some(false),
        maximum_packet_size: Some(500),
        ..ConnAck::default()
    };
    let (mut script, mut accepted) = (broker.accept(limits).await, Vec::new());
    while accepted.len() < 3 {
        let publish = script.message().await;
        assert!(!publish.retain);
        assert!(timeout(STEP, script.receive()).await.is_err(), "one at a time");
        let mut answer = ack(publish.packet_id.unwrap());
        match &publish.topic[..] {
            b"a/denied" => answer.reason = ReasonCode::NotAuthorized,
            _ => accepted.push(publish.topic),
        }
        script.send(&Packet::PubAck(answer)).await;
    }
    assert_eq!(accepted, ["a/0", "a/1", "a/3"]);
    // The right may have returned just before that witness.
    let again = script.message().await;
    assert_eq!(again.topic, "a/denied");
    let mut answer = ack(again.packet_id.unwrap());
    answer.reason = ReasonCode::NotAuthorized;
    script.send(&Packet::PubAck(answer)).await;
    assert!(timeout(A_WHILE, script.next()).await.is_err(), "nothing is repeated");
    // Three messages, and the gaps of the two others.
    cluster
        .await_report::<SinkKind>(|report| report.progress.sent == 5)
        .await;
    assert_eq!(dead_letter_count(&cluster), 2);

    drop(script);
    cluster.put("a/4", "4");
    let limits = ConnAck {
        maximum_qos: Some(0),
        ..ConnAck::default()
    };
    let publish = broker.accept(limits).await.message().await;
    assert_eq!((publish.qos, &publish.payload[..]), (QoS::AtMostOnce, &b"4"[..]));
}
