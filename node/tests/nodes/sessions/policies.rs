//! Workers as people write them: they crash on a message, hang, and are of unequal speed.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use banyan_api::group::{Group, NamedGroups};
use banyan_mqtt::packet::{Ack, Packet, Publish, QoS};
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::OnDrop;
use banyan_testing::client::{
    ANSWER_TIMEOUT, Client, ClientError, ConnectOptions, SubscribeOptions, message, user_properties,
};
use banyan_testing::packets::{payload_of, topic_of};
use banyan_testing::wait::{let_run, until};
use serde_json::{Value, json};

use super::cursors::with_cursors;
use super::{expect_silence, next_unacknowledged, publish_all, resume, session, session_once};
use crate::in_process::Node;

pub(super) const FILTER: &str = "$share/g/jobs/#";
const PATIENCE: Duration = Duration::from_secs(60);

pub(super) fn set_policy(node: &Node, policy: &Value) {
    let (status, answer) = node.put("/v1/groups/g/policy", &policy.to_string());
    assert_eq!(status, 200, "{answer}");
}

fn skip(node: &Node, cursor: &str) -> Value {
    let url = format!(
        "http://{}/v1/groups/g/skip?cursor={cursor}",
        node.server().http_addresses()[0]
    );
    let answer = banyan_testing::http_client(None).post(url).send_empty().unwrap();
    serde_json::from_str(&answer.into_body().read_to_string().unwrap()).unwrap()
}

fn group(node: &Node) -> Group {
    let named: NamedGroups = match node.get("/v1/groups/g") {
        (404, _) => NamedGroups::default(),
        (_, text) => serde_json::from_str(&text).unwrap(),
    };
    named.items.into_iter().next().unwrap_or_default()
}

pub(super) fn group_once(node: &Node, as_awaited: impl Fn(&Group) -> bool) -> Group {
    until("the group as awaited", PATIENCE, || {
        Some(group(node)).filter(&as_awaited)
    })
}

pub(super) fn member(address: SocketAddr, options: &ConnectOptions) -> Client {
    let mut client = Client::connect_soon(address, options);
    client.follow(FILTER);
    client
}

pub(super) fn acknowledge(client: &mut Client, publish: &Publish) -> Result<(), ClientError> {
    let packet_id = publish.packet_id.expect("QoS 1");
    client.send(&Packet::PubAck(Ack {
        packet_id,
        ..Ack::default()
    }))
}

pub(super) fn job(name: impl Display) -> Publish {
    message(&format!("jobs/{name}"), name.to_string(), QoS::AtLeastOnce, false)
}

pub(super) fn publish(node: &Node, messages: impl IntoIterator<Item = Publish>) {
    publish_all(
        &mut Client::connect_soon(node.mqtt(), &ConnectOptions::v5("publisher")),
        messages.into_iter(),
    );
}

/// Runs a worker at each node during `test`: a persistent one of MQTT 5, one of 3.1.1, and a clean one. `handle` gets the number of the
/// worker; if it returns false, that worker crashes and starts again.
fn with_workers(nodes: &[Node], handle: impl Fn(usize, &Publish) -> bool + Sync, test: impl FnOnce()) {
    let mut old = ConnectOptions::v3("old");
    old.connect.clean_start = false;
    let (stop, handle) = (&AtomicBool::new(false), &handle);
    thread::scope(|scope| {
        let _stop = OnDrop(|| stop.store(true, Ordering::Relaxed));
        for (number, options) in [session("new"), old, ConnectOptions::v5("clean")]
            .into_iter()
            .enumerate()
        {
            let address = nodes[number].mqtt();
            scope.spawn(move || {
                let mut client = member(address, &options);
                while !stop.load(Ordering::Relaxed) {
                    let is_alive = match client.receive(Duration::from_millis(50)) {
                        Ok(Packet::Publish(publish)) => {
                            handle(number, &publish) && acknowledge(&mut client, &publish).is_ok()
                        }
                        Ok(_) | Err(ClientError::Timeout) => true,
                        Err(_) => false,
                    };
                    if !is_alive {
                        client.cut();
                        client = member(address, &options);
                    }
                }
            });
        }
        group_once(&nodes[0], |group| group.member_count == 3);
        test();
    });
}

/// Publishes one job that crashes every worker and 100 others, and runs `then` once those are done.
fn with_bad_job(nodes: &[Node], then: impl FnOnce()) {
    let done = Mutex::new(BTreeSet::new());
    let handle = |_, publish: &Publish| {
        let job = payload_of(publish).parse::<u32>();
        job.map(|job| done.lock().unwrap().insert(job)).is_ok()
    };
    with_workers(nodes, handle, || {
        publish(&nodes[0], [job("bad")].into_iter().chain((0..100).map(job)));
        until("100 jobs", PATIENCE, || {
            (done.lock().unwrap().len() == 100).then_some(())
        });
        then();
    });
}

pub(super) fn dead_letters(node: &Node) -> Vec<Value> {
    let page: Value = serde_json::from_str(&node.get("/v1/topics?filter=%2B/g/%23&details=true").1).unwrap();
    page["items"].as_array().unwrap().clone()
}

#[test]
fn without_a_policy_a_bad_job_stops_no_other_and_is_reported_until_it_is_skipped() {
    let nodes = Node::three();
    let alarms = || nodes[1].get("/v1/cluster").1;
    with_bad_job(&nodes, || {
        let is_paused = |group: &Group| {
            group
                .oldest
                .as_ref()
                .is_some_and(|oldest| oldest.deliveries >= 4 && oldest.retry_in_s.is_some())
        };
        let oldest = group_once(&nodes[1], is_paused).oldest.unwrap();
        assert_eq!(oldest.topic.as_deref(), Some("jobs/bad"));
        assert!(oldest.age_s >= 1, "{oldest:?}");
        let detail = format!("is stuck: message {}", oldest.cursor);
        until("the alarm", PATIENCE, || alarms().contains(&detail).then_some(()));
        let metrics = nodes[2].get("/metrics").1;
        assert!(metrics.contains("\nbanyan_group_oldest_deliveries "));
        assert!(!metrics.contains("\nbanyan_group_oldest_deliveries 0"));
        assert!(!(alarms() + &metrics).contains("jobs/bad"));
        assert_eq!(dead_letters(&nodes[0]), [Value::Null; 0]);

        assert_eq!(
            skip(&nodes[2], &oldest.cursor)["dead_letter"],
            format!("dead-letters/g/{}", oldest.cursor)
        );
        assert_eq!(skip(&nodes[2], &oldest.cursor)["status"], 404);
        group_once(&nodes[0], |group| group.oldest.is_none());
        until("the end of the alarm", PATIENCE, || {
            (!alarms().contains("group-stuck")).then_some(())
        });
    });
}

#[test]
fn the_jobs_of_a_worker_that_hangs_show_their_age_and_go_to_another_after_the_timeout() {
    let nodes = Node::three();
    let mut hung = member(nodes[0].mqtt(), &session("hung"));
    // The age is that of the write, whatever its timestamp is.
    let_run(Duration::from_millis(1_100));
    let first = Publish {
        retain: true,
        metadata: user_properties(&[("timestamp", "1700000000")]),
        ..job(0)
    };
    publish(&nodes[1], [first].into_iter().chain((1..100).map(job)));
    let mut idle = member(nodes[1].mqtt(), &ConnectOptions::v3("idle"));
    let oldest = group_once(&nodes[2], |group| {
        group.oldest.as_ref().is_some_and(|oldest| oldest.age_s >= 2)
    })
    .oldest
    .unwrap();
    assert_eq!(
        (oldest.holder.as_deref(), oldest.topic.as_deref(), oldest.deliveries),
        (Some("hung"), Some("jobs/0"), 1)
    );
    assert!(oldest.age_s < 1_000);
    assert!((2..1_000).contains(&session_once(&nodes[2], "hung", |_| true).lag_s));

    set_policy(&nodes[2], &json!({ "ack_timeout_s": 2 }));
    assert_eq!(
        BTreeSet::from_iter((0..100).map(|_| topic_of(&idle.next()).to_owned())).len(),
        100
    );
    let end = loop {
        if let Packet::Disconnect(end) = hung.receive(ANSWER_TIMEOUT).unwrap() {
            break end;
        }
    };
    assert_eq!(end.reason, ReasonCode::QuotaExceeded);
    assert!(end.reason_string.unwrap().contains("ack timeout"));
}

#[test]
fn with_a_key_no_topic_ends_old_while_a_worker_restarts() {
    let nodes = Node::three();
    set_policy(&nodes[0], &json!({ "key_levels": 2 }));
    let store = Mutex::new((BTreeMap::new(), [0; 3]));
    let handle = |number: usize, publish: &Publish| {
        let_run(Duration::from_millis([0, 1, 4][number]));
        let (values, counts) = &mut *store.lock().unwrap();
        let value: u32 = payload_of(publish).parse().unwrap();
        let seen: &mut Vec<u32> = values
            .entry(topic_of(publish).rsplit_once('/').unwrap().0.to_owned())
            .or_default();
        seen.push(value);
        counts[number] += 1;
        number != 0 || ![40, 80].contains(&counts[0])
    };
    with_workers(&nodes, handle, || {
        let burst = |device| {
            (0..5).map(move |value| {
                message(
                    &format!("jobs/{device}/{}", value % 2),
                    value.to_string(),
                    QoS::AtLeastOnce,
                    true,
                )
            })
        };
        publish(&nodes[1], (0..100).flat_map(burst));
        group_once(&nodes[2], |group| group.oldest.is_none());
    });
    let (values, counts) = store.into_inner().unwrap();
    assert_eq!(values.len(), 100);
    assert!(counts.iter().all(|count| *count >= 40), "{counts:?}");
    for (key, seen) in values {
        // A repetition begins at an earlier value, and skips none.
        assert!(seen.windows(2).all(|pair| pair[1] <= pair[0] + 1), "{key}: {seen:?}");
        assert_eq!((seen[0], seen.last()), (0, Some(&4)), "{key}: {seen:?}");
    }
}

#[test]
fn an_ordered_group_grants_qos_1_and_waits_for_a_member_that_unsubscribes() {
    let node = Node::start();
    set_policy(&node, &json!({ "key_levels": 1 }));
    let mut leaver = Client::connect_soon(node.mqtt(), &with_cursors(ConnectOptions::v5("leaver")));
    for (qos, reason) in [
        (QoS::AtMostOnce, ReasonCode::ImplementationSpecificError),
        (QoS::ExactlyOnce, ReasonCode::GrantedQoS1),
    ] {
        let options = SubscribeOptions::new(FILTER).each_filter(|filter| filter.qos = qos);
        assert_eq!(leaver.subscribe(&options).unwrap().reasons, [reason]);
    }
    publish(&node, [job(1)]);
    let first = next_unacknowledged(&mut leaver);
    assert_eq!(first.metadata.user_property("banyan-key"), Some("jobs"));
    let mut other = member(node.mqtt(), &session("other"));
    leaver.unsubscribe(&[FILTER]);
    publish(&node, [job(2)]);
    expect_silence(&mut other);
    assert!(group(&node).handing_over);
    acknowledge(&mut leaver, &first).unwrap();
    other.expect("jobs/2", "2");
}

#[test]
fn a_suspect_is_alone_among_all_groups_but_holds_up_no_other_subscription() {
    let node = Node::start();
    let mut worker = resume(node.mqtt(), &session("w"), false);
    for filter in [FILTER, "$share/h/other", "replies"] {
        worker.follow(filter);
    }
    publish(&node, [job(1), job(2)]);
    for _ in 0..2 {
        (0..2).for_each(|_| drop(next_unacknowledged(&mut worker)));
        worker = resume(node.mqtt(), &session("w"), true);
    }
    let first = next_unacknowledged(&mut worker);
    publish(
        &node,
        ["other", "replies"].map(|topic| message(topic, "x", QoS::AtLeastOnce, false)),
    );
    worker.expect("replies", "x");
    expect_silence(&mut worker);
    acknowledge(&mut worker, &first).unwrap();
    worker.expect("jobs/2", "2");
    worker.expect("other", "x");
}

#[test]
fn mistakes_in_a_policy_are_refused_with_their_remedy() {
    let node = Node::start();
    let long = "x".repeat(1_000);
    for (name, policy, remedy) in [
        ("g", json!({ "key_levels": 33 }), "1 to 32"),
        ("g", json!({ "max_deliveries": 0 }), "nonzero"),
        ("g", json!({ "ack_timeout": 5 }), "ack_timeout_s"),
        ("g", json!({ "dead_letters": "a/#" }), "must not contain"),
        ("g", json!({ "dead_letters": "$SYS/x" }), "$"),
        ("g", json!({ "dead_letters": long }), "shorten"),
        ("%24share%2Fg", json!({}), "only the GROUP"),
    ] {
        let (status, problem) = node.put(&format!("/v1/groups/{name}/policy"), &policy.to_string());
        assert!([400, 403].contains(&status), "{policy}: {status}");
        assert!(problem.contains(remedy), "{policy}: {problem}");
    }
    assert_eq!(node.get("/v1/groups/g").0, 404);
}
