//! Messages that go back to the broker that they came from, and loops.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use banyan_api::sink::Sink;
use banyan_api::source::Source;
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::event;
use serde_json::Value;

use super::copies::{await_counts, client, ok, once, subscriber, url};

fn add_source(here: &Cluster, there: &Cluster, options: &str) {
    ok(here, &format!("source set in {options} --from {}", url(there)));
    once(here, "/v1/sources/in", |source: &Source| {
        source.progress.connected.is_some()
    });
}

#[test]
fn a_relay_within_one_broker_delivers() {
    for version in ["5", "3.1.1"] {
        let (here, there) = (Cluster::start(1, &[]), Cluster::start(1, &[]));
        add_source(&here, &there, &format!("a/# --mqtt-version {version}"));
        let link = format!("{} --mqtt-version {version}", url(&there));
        ok(&here, &format!("sink set out a/# --strip a --prefix b --to {link}"));
        let mut subscriber = subscriber(&there, "b/#");
        client(&there, "device").put(event("a/1", "x"));
        subscriber.expect("b/1", "x");
        await_counts(&here, "out", (1, 0));
    }
}

#[test]
fn the_copy_of_a_keep_rule_is_a_new_message_on_either_side() {
    let (here, there) = (Cluster::start(1, &[]), Cluster::start(1, &[]));
    ok(&here, "keep set near down/raw --to up/copy");
    ok(&there, "keep set far up/raw --to down/copy");
    add_source(&here, &there, "down/#");
    ok(&here, &format!("sink set out up/# down/# --to {}", url(&there)));
    let (mut near, mut far) = (subscriber(&here, "down/copy"), subscriber(&there, "up/copy"));
    client(&there, "device").put(event("down/raw", "theirs"));
    far.expect("up/copy", "theirs");
    client(&here, "device").put(event("up/raw", "ours"));
    near.expect("down/copy", "ours");
    await_counts(&here, "out", (2, 2));
}

#[test]
fn a_loop_without_marks_raises_the_alarm() {
    let (here, there) = (Cluster::start(1, &[]), Cluster::start(1, &[]));
    add_source(&here, &there, "down --strip down --prefix up");
    ok(&here, &format!("sink set out up --prefix site --to {}", url(&there)));
    let (mut flow, is_done) = (subscriber(&there, "site/up"), AtomicBool::new(false));
    client(&here, "device").put(event("up", "ON"));
    std::thread::scope(|scope| {
        scope.spawn(|| {
            // It ends too if the test fails.
            while let Ok(message) = flow.next_message(Duration::from_secs(10))
                && !is_done.load(Ordering::Relaxed)
                && flow
                    .publish(event("down", str::from_utf8(&message.payload).unwrap()))
                    .is_ok()
            {}
        });
        let waiting = || {
            once(&here, "/v1/cluster", |status: &Value| {
                status.to_string().contains("link-loop")
            })
        };
        let waited = scope.spawn(waiting).join();
        is_done.store(true, Ordering::Relaxed);
        waited.unwrap();
    });
}

#[test]
fn a_device_that_repeats_its_payload_is_no_loop() {
    let (here, there) = (Cluster::start(1, &[]), Cluster::start(1, &[]));
    add_source(&here, &there, "a");
    ok(&here, &format!("sink set out a --prefix b --to {}", url(&there)));
    let (mut device, mut subscriber) = (client(&there, "device"), subscriber(&there, "b/a"));
    let mut count = 0;
    while count < 120 {
        device.put(event("a", "ON"));
        count += 1;
        // The device does not wait for a sink that pauses.
        let _ = subscriber.next_message(Duration::from_millis(60));
    }
    await_counts(&here, "out", (count, 0));
    assert_eq!(once(&here, "/v1/sinks/out", |_: &Sink| true).progress.loop_at, None);
}
