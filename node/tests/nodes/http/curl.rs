//! The main calls with `curl`, at each node of a cluster.

use std::process::Command;

use banyan_testing::client::{Client, ConnectOptions};

use super::support::Node;

/// On each line the expected status and the arguments of `curl`.
const CALLS: &str = r#"201 -X PUT $B/v1/topics/plants/fern -H Content-Type:application/json -d '{"water":1}'
412 -X PUT $B/v1/topics/plants/fern -H 'If-None-Match: *' -d dry
201 -X PUT $B/v1/topics/orders/7 -H Idempotency-Key:order-7 -d open
200 $B/v1/topics/plants/fern
200 "$B/v1/topics/plants/fern?view=record"
200 -I $B/v1/topics/plants/fern
200 -X PATCH $B/v1/topics/plants/fern -H Content-Type:application/json -d '{"water":3}'
200 "$B/v1/topics?filter=plants/+"
200 "$B/v1/topics?prefix=plants&start=plants/a&end=plants/n"
200 $B/v1/topics -H Accept:application/x-ndjson --compressed
200 $B/v1/children/plants
200 $B/v1/transactions -d '{"then":[{"put":{"topic":"plants/ivy","json":2}}]}'
200 $B/v1/publish -d '{"topic":"plants/bell","payload":"ring"}'
200 "$B/v1/changes?filter=plants/%23&since=0"
200 "$B/v1/changes?feed=longpoll"
200 -N "$B/v1/changes?feed=continuous&limit=2"
200 -N "$B/v1/changes?feed=eventsource&limit=2"
200 -G $B/v1/topics --data-urlencode 'where=$.water > 2'
201 -X PUT $B/v1/views/wet -d '{"filter":"plants/+","key":"$.water"}'
200 -N "$B/v1/views/wet/changes?feed=continuous&limit=1"
200 "$B/v1/views/wet/rows?startkey=2"
200 -X DELETE $B/v1/views/wet
200 -X DELETE $B/v1/topics/plants/fern
200 -X DELETE "$B/v1/topics?filter=plants/%23"
200 -X PUT $B/v1/defaults/cache -d '{"expiry_s":60}'
200 $B/v1/cluster
200 $B/v1/cluster/history
200 $B/v1/cluster/members
200 -X POST "$B/v1/cluster/members?dry_run=true"
200 -X POST "$B/v1/cluster/members/3/promote?dry_run=true"
200 -X POST "$B/v1/cluster/members/3/demote?dry_run=true"
200 -X DELETE "$B/v1/cluster/members/3?dry_run=true"
200 -X POST "$B/v1/cluster/leader?dry_run=true"
200 $B/v1/cluster/snapshot
200 $B/v1/sessions
200 $B/v1/sessions/pump
200 -X DELETE $B/v1/sessions/pump
200 $B/metrics
200 $B/health/live
200 $B/health/ready
200 $B/openapi.json
200 $B/docs"#;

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
    let nodes: [Node; 3] = Node::cluster();
    for node in &nodes {
        let _pump = Client::connect_soon(node.mqtt(), &ConnectOptions::v5("pump"));
        for line in CALLS.lines() {
            let (expected, arguments) = line.split_once(' ').expect("a status");
            assert_eq!(status(node, arguments), expected, "curl {arguments}");
        }
    }
}
