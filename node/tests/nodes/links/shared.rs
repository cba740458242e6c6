//! Links with one client identifier at one broker.

use banyan_api::sink::Sink;
use banyan_api::source::Source;
use banyan_testing::packets::event;
use banyan_testing::wait::until;
use serde_json::Value;

use super::{PATIENCE, ok, once, refused, url};
use crate::in_process::Node;

fn await_status(broker: &Node, payload: &str) {
    once(broker, "/v1/topics/status?view=record", |record: &Value| {
        record["payload"] == payload
    });
}

#[test]
fn a_pair_shares_its_connection_and_its_will_through_changes() {
    for version in ["5", "3.1.1"] {
        let (here, there) = (Node::start(), Node::start());
        let link = format!("{} --client-id site --mqtt-version {version}", url(&there));
        ok(&here, &format!("sink set out up --will-topic status --to {link}"));
        await_status(&there, "online");
        ok(&here, &format!("source set in down --from {link}"));
        assert!(ok(&here, "sink show out").contains("shared with the source in"));
        refused(
            &here,
            &format!("source set more x --will-topic other --from {link}"),
            "the sink out uses the same connection",
        );
        let (mut local, mut remote) = (here.client("local"), there.client("remote"));
        local.follow("down");
        remote.follow("up");
        let (mut device, mut server) = (here.client("device"), there.client("server"));

        ok(&here, "source pause in");
        server.put(event("down", "waited"));
        ok(&here, &format!("sink set out up --will-topic status --to {link}"));
        device.put(event("up", "1"));
        remote.expect("up", "1");
        ok(&here, "sink pause out");
        await_status(&there, "offline");
        ok(&here, "sink run out");
        await_status(&there, "online");
        ok(&here, "source run in");
        local.expect("down", "waited");
        let progress = once(&here, "/v1/sources/in", |_: &Source| true).progress;
        assert_eq!(progress.gap, None);

        ok(&here, "source delete in --yes");
        device.put(event("up", "2"));
        remote.expect("up", "2");
        ok(&here, "sink pause out");
        await_status(&there, "offline");
    }
}

#[test]
fn links_with_one_identifier_move_together() {
    let (mut nodes, there) = (Node::three(), Node::start());
    let link = format!("{} --client-id site", url(&there));
    ok(&nodes[0], &format!("sink set first other --to {}", url(&there)));
    ok(
        &nodes[1],
        &format!("source set in down --will-topic status --from {link}"),
    );
    ok(&nodes[2], &format!("sink set out up --to {link}"));
    let runner = once(&nodes[0], "/v1/sinks/out", |sink: &Sink| sink.node.is_some()).node;
    let source = once(&nodes[0], "/v1/sources/in", |_: &Source| true);
    assert_eq!((source.node, source.progress.displaced), (runner, None));
    let at = nodes.iter().position(|node| Some(node.service().node_id()) == runner);
    nodes[at.unwrap()].stop();
    let other = &nodes[(at.unwrap() + 1) % 3];
    let (mut local, mut remote) = (other.client("local"), there.client("remote"));
    local.follow("down");
    remote.follow("up");
    other.client("device").put(event("up", "1"));
    there.client("server").put(event("down", "2"));
    remote.expect("up", "1");
    local.expect("down", "2");
    await_status(&there, "online");
}

#[test]
fn links_that_cannot_share_are_accepted_with_a_warning() {
    let (here, there) = (Node::start(), Node::start());
    let link = format!("{} --client-id site --no-try --mqtt-version", url(&there));
    ok(&here, &format!("source set in down --from {link} 5"));
    ok(&here, &format!("sink set out up --to {link} 3.1.1"));
    let sink = once(&here, "/v1/sinks/out", |_: &Sink| true);
    assert!(sink.shares_connection_with.is_empty());
    assert!(
        sink.warnings[0].contains("the source in has the same client identifier at this broker, but another version")
    );
    for (option, advice) in [("--alpn mqtt", "without TLS"), ("--will-topic a/#", "will: ")] {
        refused(&here, &format!("sink set bad up --to {} {option}", url(&there)), advice);
    }
}

#[test]
fn a_new_link_has_a_keep_alive_of_a_minute_and_names_its_protocol() {
    let here = Node::start();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let address = listener.local_addr().unwrap();
    for (scheme, option, expected) in [
        ("mqtt", "--mqtt-version 3.1.1", &b"MQTT\x04\x02\x00\x3c"[..]),
        ("mqtts", "--alpn x-amzn-mqtt-ca", b"\x0ex-amzn-mqtt-ca"),
    ] {
        ok(
            &here,
            &format!("sink set out up --no-try --to {scheme}://{address} {option}"),
        );
        let mut streams = Vec::new();
        until(option, PATIENCE, || {
            streams.extend(listener.accept().map(|(stream, _)| stream));
            let mut bytes = [0; 4_096];
            let count = streams.last()?.peek(&mut bytes).ok()?;
            bytes[..count]
                .windows(expected.len())
                .any(|part| part == expected)
                .then_some(())
        });
    }
}
