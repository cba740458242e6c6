//! Sinks whose messages have had each delivery outcome, and links to another broker. All are paused in the end, since their targets are gone.

use std::sync::mpsc;

use axum::http::StatusCode;
use banyan_mqtt::packet::QoS;
use banyan_testing::client::{Client, message};
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::packets::{event, state, with_properties};
use serde_json::{Value, json};

use super::super::level_3::read;
use super::{await_expiries, await_member, await_value, command, expiring, flood, publisher, put};
use crate::in_process::Node;
use crate::sinks::hook::Hook;

pub(super) fn write(cluster: &Cluster) {
    let publisher = &mut publisher(cluster);
    lose_by_retention(cluster, publisher);
    write_audit(cluster, publisher);
    write_links(cluster, publisher);
}

fn pause(cluster: &Cluster, kind: &str, name: &str) {
    command(cluster, &format!("{kind} pause {name}"));
    await_value(cluster, &format!("{kind}s/{name}"), "/state", "paused");
}

/// Retention drops the message that the sink is sending, which its target then confirms. Later it drops some during a pause.
fn lose_by_retention(cluster: &Cluster, publisher: &mut Client) {
    let (hook, path) = (Hook::start(), "sinks/slow");
    command(cluster, &format!("sink add slow depot/bulk --to {} --no-try", hook.url));
    let ((arrive, arrivals), (confirm, confirmations)) = (mpsc::channel(), mpsc::channel::<()>());
    hook.answer(move |_, _| {
        // Both fail at once for the later requests.
        let _ = (arrive.send(()), confirmations.recv());
        StatusCode::OK
    });
    publisher.put(event("depot/bulk", "dropped while it is sent"));
    arrivals.recv_timeout(READY_TIMEOUT).expect("a request");
    flood(publisher, "depot/bulk");
    await_member(cluster, path, "/counts/dropped/retention", Value::is_u64);
    drop(confirm);
    await_value(cluster, path, "/waiting", 0);

    pause(cluster, "sink", "slow");
    flood(publisher, "depot/bulk");
    await_member(cluster, path, "/waiting", |waiting| waiting.as_u64() <= Some(2));
}

fn audit(filter: &str, hook: &Hook, paused: bool) -> Value {
    json!({
        "filters": [filter], "to": hook.url, "paused": paused,
        "skip_refused": true, "send_late": true, "dead_letters": "depot/failed",
    })
}

/// The sink drops an expired event and a late write, and makes two dead letters, of which one is sent again. Then it is paused, and
/// messages of each kind wait, also for its former filter.
fn write_audit(cluster: &Cluster, publisher: &mut Client) {
    let (hook, path) = (Hook::start(), "sinks/audit");
    let late = || with_properties(state("depot/doors/1", "late"), &[("timestamp", "1500000000")]);
    let mut settings = audit("depot/doors/#", &hook, true);
    settings["send_late"] = false.into();
    put(cluster, path, &settings);
    for publish in [
        state("depot/doors/1", "open"),
        late(),
        expiring(event("depot/doors/2", "expired")),
    ] {
        publisher.put(publish);
    }
    await_expiries(cluster, publisher);
    put(cluster, path, &audit("depot/doors/#", &hook, false));
    await_value(cluster, path, "/counts/delivered", 1);

    let mut refuse = |payload: &str, letter_count: u64| {
        hook.answer(|_, items| match items.iter().any(|item| item["kind"] == "event") {
            true => StatusCode::UNPROCESSABLE_ENTITY,
            false => StatusCode::OK,
        });
        publisher.put(event("depot/doors/3", payload));
        await_value(cluster, path, "/counts/dead_letters", letter_count);
        hook.answer_always(StatusCode::OK);
    };
    refuse("retried", 1);
    command(cluster, "sink retry audit");
    await_value(cluster, path, "/counts/delivered", 2);
    refuse("set aside", 2);

    pause(cluster, "sink", "audit");
    let unlogged = message("depot/doors/4", "of QoS 0", QoS::AtMostOnce, false);
    publisher.publish_unacknowledged(unlogged).expect("a socket");
    publisher.put(late());
    publisher.put(expiring(state("depot/doors/5", "brief")));
    await_expiries(cluster, publisher);
    put(cluster, path, &audit("depot/gates/#", &hook, true));
    publisher.put(event("depot/gates/1", "last"));
}

fn write_links(cluster: &Cluster, publisher: &mut Client) {
    let other = Node::start();
    let url = format!("mqtt://{}", other.mqtt());
    command(
        cluster,
        &format!("sink add out depot/up/# --strip depot --prefix site --to {url}"),
    );
    command(cluster, &format!("source add in remote/# --prefix depot --from {url}"));
    publisher.write("depot/up/1", "sent");
    other.client("device").write("remote/1", "received");
    await_value(cluster, "sinks/out", "/counts/delivered", 1);
    await_value(cluster, "sources/in", "/received", 1);
    pause(cluster, "sink", "out");
    pause(cluster, "source", "in");
    publisher.write("depot/up/2", "waits");
}

pub(super) fn check(cluster: &Cluster) {
    let hook = Hook::start();
    let delivered = read(cluster, "/v1/sinks/audit")["counts"]["delivered"].as_u64();
    put(cluster, "sinks/audit", &audit("depot/gates/#", &hook, false));
    let items = hook.take_through("payload", "last");
    let messages = items.iter().filter(|item| item["kind"] != "gap");
    let found = messages.map(|item| json!([item["kind"], item["topic"], item["late"], item["expired"]]));
    let expected = json!([
        ["event", "depot/doors/4", null, null],
        ["value", "depot/doors/1", true, null],
        ["value", "depot/doors/5", null, null],
        ["deletion", "depot/doors/5", null, true],
        ["event", "depot/gates/1", null, null],
    ]);
    assert_eq!(Value::from_iter(found), expected);
    await_value(
        cluster,
        "sinks/audit",
        "/counts/delivered",
        delivered.expect("a count") + 5,
    );
    pause(cluster, "sink", "audit");
}
