//! The main calls with `curl`, at each node of a cluster: the table in `docs/calls.md`. To write the page:
//!
//! ```text
//! BANYAN_WRITE=1 cargo test -p banyan-node --test nodes http::curl
//! ```

use std::process::Command;

use banyan_testing::client::{Client, ConnectOptions};
use banyan_testing::page;

use super::support::Node;

const INTRODUCTION: &str = "\
# HTTP calls with curl

A test runs these commands in order at each of three nodes, and records the status. `$B` is the node, such as `http://localhost:8080`.
[Reading](reading.md) and [writing](writing.md) explain the calls, and every node serves the reference at `/docs`.

| purpose | command | nodes 1, 2, 3 |
|---|---|---|
";

/// On each line a purpose and the arguments of `curl`.
const CALLS: &str = r#"write: -X PUT $B/v1/topics/plants/fern -H Content-Type:application/json -d '{"water":1}'
write only if absent: -X PUT $B/v1/topics/plants/fern -H 'If-None-Match: *' -d dry
write safely repeatable: -X PUT $B/v1/topics/orders/7 -H Idempotency-Key:order-7 -d open
read: $B/v1/topics/plants/fern
read all fields: "$B/v1/topics/plants/fern?view=record"
read the headers: -I $B/v1/topics/plants/fern
patch: -X PATCH $B/v1/topics/plants/fern -H Content-Type:application/json -d '{"water":3}'
list by filter: "$B/v1/topics?filter=plants/+"
list a range: "$B/v1/topics?prefix=plants&start=plants/a&end=plants/n"
stream a list: $B/v1/topics -H Accept:application/x-ndjson --compressed
list the children: $B/v1/children/plants
run a transaction: $B/v1/transactions -d '{"then":[{"put":{"topic":"plants/ivy","json":2}}]}'
publish an event: $B/v1/publish -d '{"topic":"plants/bell","payload":"ring"}'
read changes: "$B/v1/changes?filter=plants/%23&since=0"
wait for changes: "$B/v1/changes?feed=longpoll"
follow changes: -N "$B/v1/changes?feed=continuous&limit=2"
follow them as events: -N "$B/v1/changes?feed=eventsource&limit=2"
list by condition: -G $B/v1/topics --data-urlencode 'where=$.water > 2'
define a view: -X PUT $B/v1/views/wet -d '{"filter":"plants/+","key":"$.water"}'
follow it: -N "$B/v1/views/wet/changes?feed=continuous&limit=1"
query it: "$B/v1/views/wet/rows?startkey=2"
delete it: -X DELETE $B/v1/views/wet
delete: -X DELETE $B/v1/topics/plants/fern
delete by filter: -X DELETE "$B/v1/topics?filter=plants/%23"
set an expiry: -X PUT $B/v1/defaults/cache -d '{"expiry_s":60}'
read the status: $B/v1/cluster
read the recent load: $B/v1/cluster/history
list the members: $B/v1/cluster/members
add a member: -X POST "$B/v1/cluster/members?dry_run=true"
promote one: -X POST "$B/v1/cluster/members/3/promote?dry_run=true"
demote one: -X POST "$B/v1/cluster/members/3/demote?dry_run=true"
remove one: -X DELETE "$B/v1/cluster/members/3?dry_run=true"
transfer the leadership: -X POST "$B/v1/cluster/leader?dry_run=true"
download a backup: $B/v1/cluster/snapshot
list the sessions: $B/v1/sessions
read a session: $B/v1/sessions/pump
end a session: -X DELETE $B/v1/sessions/pump
read the metrics: $B/metrics
check liveness: $B/health/live
check readiness: $B/health/ready
read the description: $B/openapi.json
read the reference: $B/docs"#;

fn status(node: &Node, arguments: &str) -> String {
    let line = format!("curl -sS --noproxy '*' -m 60 -o /dev/null -w '%{{http_code}}' {arguments}");
    let output = Command::new("sh")
        .args(["-c", &line])
        .env("B", &node.url)
        .output()
        .expect("a shell");
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).expect("a status")
}

#[test]
fn every_node_answers_every_call() {
    Command::new("curl")
        .arg("--version")
        .output()
        .expect("the program curl is missing: apt install curl");
    let calls = || CALLS.lines().map(|line| line.split_once(": ").expect("a purpose"));
    let nodes: [Node; 3] = Node::cluster();
    let by_node = nodes.each_ref().map(|node| {
        let _pump = Client::connect_soon(node.mqtt(), &ConnectOptions::v5("pump"));
        Vec::from_iter(calls().map(|(_, arguments)| status(node, arguments)))
    });
    let mut text = INTRODUCTION.to_owned();
    for (index, (purpose, arguments)) in calls().enumerate() {
        let statuses = by_node.each_ref().map(|statuses| statuses[index].as_str()).join(", ");
        text += &format!("| {purpose} | `curl {arguments}` | {statuses} |\n");
    }
    page::assert_current("calls.md", &text);
}
