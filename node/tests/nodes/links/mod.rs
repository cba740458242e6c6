//! Sinks and sources whose other side is a broker. That is a second Banyan here, which with 3.1.1 is a broker like any other.
//! `crates/outbound/tests` has a scripted broker, and `interop/links/mosquitto.mjs` a real Mosquitto.

mod copies;
mod displaced;
mod relays;
mod shared;
mod sites;
mod syncs;
mod ties;

use std::time::Duration;

use banyan_api::sink::Sink;
use banyan_api::source::Source;
use banyan_mqtt::packet::QoS;
use banyan_testing::client::{SubscribeOptions, message};
use banyan_testing::packets::{event, state, with_properties};
use banyan_testing::wait::until;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::in_process::Node;
use crate::sinks::{await_alarm, ctl};

const PATIENCE: Duration = Duration::from_secs(60);

#[track_caller]
fn ok(node: &Node, line: &str) -> String {
    let ran = ctl(node, line);
    assert_eq!(ran.code, 0, "{line}");
    ran.stdout
}

#[track_caller]
fn refused(node: &Node, line: &str, advice: &str) {
    let ran = ctl(node, line);
    assert!(ran.code != 0 && ran.stderr.contains(advice), "{line}");
}

fn url(node: &Node) -> String {
    format!("mqtt://{}", node.mqtt())
}

#[track_caller]
fn once<T: DeserializeOwned>(node: &Node, path: &str, as_awaited: impl Fn(&T) -> bool) -> T {
    until(path, PATIENCE, || {
        serde_json::from_str(&node.get(path).1).ok().filter(&as_awaited)
    })
}

fn record(node: &Node, topic: &str) -> Value {
    once(node, &format!("/v1/topics/{topic}?view=record"), |record: &Value| {
        record["topic"] == topic
    })
}

#[test]
fn messages_are_renamed_on_their_way_out_and_in() {
    for version in ["5", "3.1.1"] {
        let (here, there) = (Node::start(), Node::start());
        there.client("early").write("down/before", "0");
        let as_published =
            |filter| SubscribeOptions::new(filter).each_filter(|filter| filter.retain_as_published = true);
        let (mut local, mut remote) = (here.client("local"), there.client("remote"));
        local.subscribed(&as_published("cloud/#"));
        remote.subscribed(&as_published("site/#"));
        let link = format!("{} --mqtt-version {version}", url(&there));
        ok(
            &here,
            &format!("sink set out up/# --strip up --prefix site/7 --to {link}"),
        );
        ok(
            &here,
            &format!("source set in down/# --strip down --prefix cloud --from {link}"),
        );
        assert!(local.expect("cloud/before", "0").retain);
        for (sender, root, receiver, renamed) in [
            (&here, "up", &mut remote, "site/7"),
            (&there, "down", &mut local, "cloud"),
        ] {
            let (mut device, topic) = (sender.client("device"), format!("{root}/a"));
            device.put(with_properties(
                state(&topic, "1"),
                &[("unit", "bar"), ("revision", "own")],
            ));
            device
                .publish_unacknowledged(message(&topic, "2", QoS::AtMostOnce, false))
                .unwrap();
            device.put(event(&topic, "3"));
            device.put(state(&topic, ""));
            for (payload, retain) in [("1", true), ("2", false), ("3", false), ("", true)] {
                let received = receiver.expect(&format!("{renamed}/a"), payload);
                assert_eq!(received.retain, retain, "{payload}");
                let own = Vec::from_iter(
                    received
                        .metadata
                        .user_properties()
                        .filter(|(name, _)| *name != "banyan-via"),
                );
                assert_eq!(
                    own.len(),
                    if (payload, version) == ("1", "5") { 2 } else { 0 },
                    "{own:?}"
                );
            }
        }
        assert_eq!(record(&here, "cloud/before")["publisher"], "$source/in");
        once(&here, "/v1/sinks/out", |sink: &Sink| {
            sink.counts.delivered == 4 && sink.waiting == 0
        });
        assert!(ok(&here, "source show in").contains(&format!("connected with MQTT {version}")));
        assert!(
            here.get("/metrics")
                .1
                .contains(r#"banyan_source_received_total{source="in"} 5"#)
        );
        let client_id = once(&here, "/v1/sources/in", |_: &Source| true).client_id;
        assert_eq!(ctl(&here, "source delete in --yes").stderr, "");
        until("the end of the session", PATIENCE, || {
            (there.get(&format!("/v1/sessions/{client_id}")).0 == 404).then_some(())
        });
    }
}

#[test]
fn keep_rules_apply_to_a_source_that_clears_retain() {
    let (here, there) = (Node::start(), Node::start());
    ok(&here, "keep set kept v3/+/up --to devices/%2");
    ok(
        &here,
        &format!("source set ttn v3/# --clear-retain --no-try --from {}", url(&there)),
    );
    there.client("server").write("v3/1/up", "21");
    assert_eq!(record(&here, "devices/1")["payload"], "21");
    assert_eq!(here.topic_status("v3/1/up"), 404);
}

#[test]
fn a_lost_session_is_a_gap_and_other_filters_are_not() {
    let (here, there) = (Node::start(), Node::start());
    let mut device = there.client("device");
    for filter in ["a/#", "b/#"] {
        ok(
            &here,
            &format!("source set in {filter} --client-id link --from {}", url(&there)),
        );
    }
    ok(&here, "source pause in");
    device.write("a/1", "former");
    device.write("b/1", "waited");
    ok(&here, "source run in");
    assert_eq!(record(&here, "b/1")["payload"], "waited");
    assert_eq!(here.topic_status("a/1"), 404);
    assert!(once(&here, "/v1/sources/in", |_: &Source| true).progress.gap.is_none());

    assert_eq!(there.delete("/v1/sessions/link") / 100, 2);
    await_alarm(&here, "source-gap", true);
    assert!(ok(&here, "source show in").contains("has lost the session"));
    device.write("b/2", "after");
    record(&here, "b/2");
    ok(&here, "source run in");
    await_alarm(&here, "source-gap", false);
}

#[test]
fn a_full_quota_stops_either_link_without_a_loss() {
    let (here, there) = (Node::start(), Node::start());
    ok(&here, &format!("sink set out up/# --to {}", url(&there)));
    ok(&here, &format!("source set in down/# --from {}", url(&there)));
    for (sender, receiver, root, kind, name) in [
        (&here, &there, "up", "sink", "out"),
        (&there, &here, "down", "source", "in"),
    ] {
        ok(receiver, &format!("quota set {root} --topics 1"));
        let mut subscriber = receiver.client("subscriber");
        subscriber.follow(&format!("{root}/#"));
        // In one batch, the second message is refused, and the third would pass.
        ok(&here, &format!("{kind} pause {name}"));
        let mut device = sender.client("device");
        for (level, payload) in [(1, "a"), (2, "b"), (1, "c")] {
            device.write(&format!("{root}/{level}"), payload);
        }
        ok(&here, &format!("{kind} run {name}"));
        once(&here, &format!("/v1/{kind}s/{name}"), |link: &Value| {
            link["error"].as_str().is_some_and(|text| text.contains("quota"))
        });
        ok(receiver, &format!("quota delete {root}"));
        ok(&here, &format!("{kind} run {name}"));
        device.write(&format!("{root}/3"), "end");
        let mut received = Vec::from_iter((0..4).map(|_| subscriber.next().payload));
        received.sort();
        assert_eq!(received, ["a", "b", "c", "end"]);
    }
}

#[test]
fn mistakes_and_loops_are_refused() {
    let (here, there) = (Node::start(), Node::start());
    let (own, other) = (url(&here), url(&there));
    for (line, advice) in [
        (format!("sink set s a/# --to {other}/path"), "without a path"),
        (format!("sink set s a/# --to {other} --table t"), "omit them"),
        (
            "sink set s a/# --to http://127.0.0.1:1 --prefix x".to_owned(),
            "mqtt://",
        ),
        (
            format!("sink set s a/# b/# --to {other} --strip a"),
            "does not begin with these levels",
        ),
        (format!("sink set s a/# --to {other} --prefix x/#"), "prefix"),
        (format!("sink set s a/# --to {own}"), "this cluster"),
        (
            format!("sink set s a/# --to {own} --mqtt-version 3.1.1"),
            "this cluster",
        ),
        (format!("source set s a/# --from {own}"), "this cluster"),
        (
            format!("source set s a/# --from {own} --mqtt-version 3.1.1 --client-id x"),
            "this cluster",
        ),
        (format!("source set s $SYS/# --from {other}"), "add a prefix"),
        (
            "source set s a/# --from mqtt://ann:secret@127.0.0.1:1".to_owned(),
            "apart from it",
        ),
        (
            format!("source set s a/# --from mqtt://{}", there.server().http_addresses()[0]),
            "check the port",
        ),
    ] {
        refused(&here, &line, advice);
    }
    ok(&here, &format!("sink set out a/# --to {other} --mqtt-version 3.1.1"));
    refused(
        &here,
        &format!("source set in +/x --from {}", other.replace("127.0.0.1", "localhost")),
        "cannot mark them",
    );
    ok(&here, &format!("source set in b/# --from {other} --prefix a"));
    refused(
        &here,
        &format!("sink set back c/# --to {other} --prefix b --mqtt-version 3.1.1"),
        "cannot mark them",
    );

    // No source would receive this message again, so the sink relays it.
    let mut subscriber = there.client("subscriber");
    subscriber.follow("a/#");
    there.client("device").write("b/1", "theirs");
    subscriber.expect("a/b/1", "theirs");
    here.client("device").write("a/end", "ours");
    subscriber.expect("a/end", "ours");
}
