//! A site and a centre, linked in both directions.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use banyan_api::sink::Sink;
use banyan_api::source::Source;
use banyan_mqtt::packet::QoS;
use banyan_testing::client::{Client, message};
use banyan_testing::packets::{event, state};
use serde_json::Value;

use super::{ok, once, record, url};
use crate::in_process::Node;
use crate::sessions::publish_all;

/// Passes connections on to `target`. While the flag is set, it ends them at the first acknowledgement, which it does not pass on.
fn losing_acknowledgements(target: SocketAddr) -> (String, Arc<AtomicBool>) {
    let (listener, is_losing) = (
        TcpListener::bind("127.0.0.1:0").unwrap(),
        Arc::new(AtomicBool::new(false)),
    );
    let (address, flag) = (listener.local_addr().unwrap(), Arc::clone(&is_losing));
    std::thread::spawn(move || {
        for near in listener.incoming().flatten() {
            let Ok(far) = TcpStream::connect(target) else { return };
            for (mut from, mut to) in [(near.try_clone().unwrap(), far.try_clone().unwrap()), (far, near)] {
                let is_losing = Arc::clone(&is_losing);
                std::thread::spawn(move || {
                    let mut bytes = vec![0; 1 << 20];
                    while let Ok(count @ 1..) = from.read(&mut bytes)
                        && !(bytes[0] == 0x40 && is_losing.load(Ordering::Relaxed))
                        && to.write_all(&bytes[..count]).is_ok()
                    {}
                    let _ = (from.shutdown(Shutdown::Both), to.shutdown(Shutdown::Both));
                });
            }
        }
    });
    (format!("mqtt://{address}"), flag)
}

/// The next messages are exactly the numbers below `count`.
fn expect_numbers(subscriber: &mut Client, topic: &str, count: usize) {
    (0..count).for_each(|number| drop(subscriber.expect(topic, &number.to_string())));
}

#[test]
fn a_repetition_has_no_second_effect_and_values_keep_their_time() {
    const COUNT: usize = 100;
    let (site, centre) = (Node::start(), Node::start());
    let (link, is_losing) = losing_acknowledgements(centre.mqtt());
    ok(&site, &format!("sink set out up/# --to {link}"));
    ok(&site, &format!("source set in down/# --from {link}"));
    for (sender, receiver, topic, kind, name) in [
        (&site, &centre, "up/1", "sink", "out"),
        (&centre, &site, "down/1", "source", "in"),
    ] {
        let (mut subscriber, hook) = (receiver.client("subscriber"), crate::sinks::hook::Hook::start());
        subscriber.follow(topic);
        ok(receiver, &format!("sink set counter {topic} --to {}", hook.url));
        is_losing.store(true, Ordering::Relaxed);
        let messages = (0..COUNT).map(|number| message(topic, number.to_string(), QoS::AtLeastOnce, number % 3 == 0));
        ok(&site, &format!("{kind} pause {name}"));
        publish_all(&mut sender.client("device"), messages);
        ok(&site, &format!("{kind} run {name}"));
        once(&site, &format!("/v1/{kind}s/{name}"), |link: &Value| {
            link["error"].is_string()
        });
        is_losing.store(false, Ordering::Relaxed);
        ok(&site, &format!("{kind} run {name}"));
        sender.client("device").put(event(topic, COUNT.to_string()));
        expect_numbers(&mut subscriber, topic, COUNT + 1);
        assert_eq!(record(receiver, topic)["timestamp"], record(sender, topic)["timestamp"]);
        let counter = once(receiver, "/v1/sinks/counter", |sink: &Sink| {
            sink.counts.delivered > COUNT as u64
        });
        assert_eq!(counter.counts.dropped_sum(), 0, "no repetition counts as late");
        ok(receiver, "sink delete counter --yes");
    }
}

#[test]
fn the_same_topics_in_both_directions_do_not_loop() {
    let (site, centre) = (Node::start(), Node::start());
    ok(&site, &format!("sink set out t/# --to {}", url(&centre)));
    ok(&site, &format!("source set in t/# --from {}", url(&centre)));
    let mut subscribers = [&site, &centre].map(|node| node.client("subscriber"));
    subscribers.iter_mut().for_each(|client| drop(client.follow("t/#")));
    let mut expect = |payload| {
        subscribers
            .iter_mut()
            .for_each(|client| drop(client.expect("t/1", payload)));
    };
    for (node, value, note) in [
        (&site, r#"{"a":1}"#, "x"),
        (&centre, r#"{"a":2}"#, "y"),
        (&site, r#"{"a":3}"#, "z"),
    ] {
        let mut device = node.client("device");
        device.put(state("t/1", value));
        expect(value);
        device.put(event("t/1", note));
        expect(note);
    }
    // A patched value has the properties of the one that came over the link, and is new nevertheless.
    ok(&centre, r#"patch t/1 {"b":1}"#);
    expect(r#"{"a":3,"b":1}"#);
    ok(&site, r#"patch t/1 {"b":2}"#);
    expect(r#"{"a":3,"b":2}"#);
    ok(&centre, "delete t/1");
    expect("");
    once(&site, "/v1/sources/in", |source: &Source| {
        (source.received, source.progress.echoes) == (4, 5)
    });
}

#[test]
fn another_node_continues_both_links() {
    const COUNT: usize = 2_000;
    let (mut nodes, there) = (Node::three(), Node::start());
    ok(&nodes[0], &format!("sink set out up --to {}", url(&there)));
    ok(&nodes[0], &format!("source set in down --from {}", url(&there)));
    let runner = once(&nodes[0], "/v1/sources/in", |source: &Source| source.node.is_some()).node;
    assert_eq!(
        once(&nodes[0], "/v1/sinks/out", |sink: &Sink| sink.node.is_some()).node,
        runner
    );
    let runner = nodes
        .iter()
        .position(|node| Some(node.service().node_id()) == runner)
        .unwrap();
    let (mut local, mut remote) = (nodes[(runner + 1) % 3].client("local"), there.client("remote"));
    local.follow("down");
    remote.follow("up");
    let mut devices = [
        (nodes[(runner + 2) % 3].client("device"), "up"),
        (there.client("device"), "down"),
    ];
    for half in [0..COUNT / 2, COUNT / 2..COUNT] {
        for (device, topic) in &mut devices {
            publish_all(device, half.clone().map(|number| event(topic, number.to_string())));
        }
        if half.start == 0 {
            nodes[runner].stop();
        }
    }
    expect_numbers(&mut remote, "up", COUNT);
    expect_numbers(&mut local, "down", COUNT);
}

#[test]
fn a_refusal_whose_answer_is_lost_is_not_taken_for_a_repetition() {
    const COUNT: usize = 400;
    let (site, centre) = (Node::start(), Node::start());
    let (link, is_losing) = losing_acknowledgements(centre.mqtt());
    ok(&centre, "quota set up/full --topics 1");
    centre.client("other").write("up/full/other", "1");
    let mut subscriber = centre.client("subscriber");
    subscriber.follow("up/events");
    ok(&site, &format!("sink set out up/# --to {link}"));
    ok(&site, "sink pause out");
    let events = (0..COUNT).map(|number| event("up/events", number.to_string()));
    publish_all(
        &mut site.client("device"),
        [state("up/full/own", "1")].into_iter().chain(events),
    );
    is_losing.store(true, Ordering::Relaxed);
    ok(&site, "sink run out");
    once(&site, "/v1/sinks/out", |sink: &Value| sink["error"].is_string());
    subscriber.expect("up/events", "0");

    ok(&centre, "delete up/full/other");
    is_losing.store(false, Ordering::Relaxed);
    ok(&site, "sink run out");
    assert_eq!(record(&centre, "up/full/own")["payload"], "1");
}

#[test]
fn a_sink_of_the_latest_values_returns_no_deletion_to_its_broker() {
    let (site, centre) = (Node::start(), Node::start());
    ok(&site, &format!("source set in both/# --from {}", url(&centre)));
    ok(&site, &format!("sink set out both/# --state --to {}", url(&centre)));
    let mut owner = centre.client("owner");
    for (payload, left_out) in [("1", 1), ("", 2)] {
        owner.put(state("both/1", payload));
        let sink = once(&site, "/v1/sinks/out", |sink: &Sink| {
            sink.progress.left_out + sink.counts.delivered == left_out
        });
        assert_eq!(sink.counts.delivered, 0);
    }
}
