//! Searches, feeds with several filters and message streams contain and count only readable topics.

use std::io::{BufRead, BufReader};
use std::time::Duration;

use serde_json::{Value, json};

use super::{ADMIN, By, PASSWORD, add_user, basic, get, put, secured, secured_in_memory, set_role};
use crate::endpoint::Endpoint;
use crate::in_process::Node;

/// The lines of a stream of the user `app`. It fails before the first heartbeat of a feed.
fn lines(node: &Node, path: &str) -> impl Iterator<Item = Value> + use<> {
    let request = ureq::get(format!("http://{}{path}", node.server().http_addresses()[0]));
    let request = request.header("authorization", basic("app", PASSWORD)).config();
    let response = request.timeout_recv_body(Some(Duration::from_secs(14))).build().call();
    let lines = BufReader::new(response.unwrap().into_body().into_reader()).lines();
    lines.map(|line| line.unwrap().parse().unwrap())
}

fn write_both(node: &Endpoint) {
    for path in ["/v1/topics/office/1", "/v1/topics/plant/1"] {
        put(node, ADMIN, path, &json!("secret")).ok();
    }
}

#[test]
fn search_examines_only_readable_topics() {
    let node = secured_in_memory();
    add_user(&node, "app", &["allow read plant/#"]);
    write_both(&node);
    let page = get(&node, By::User("app"), "/v1/topics?value_contains=secret").json();
    assert_eq!(
        json!([page["scanned"], page["items"][0]["topic"]]),
        json!([1, "plant/1"])
    );
}

#[test]
fn each_filter_is_narrowed_and_new_rights_end_a_sleeping_feed() {
    let node = secured();
    add_user(&node, "app", &["allow read plant/#"]);
    let path = "/v1/changes?filter=plant/+&filter=office/+";
    let mut feed = lines(&node, &format!("{path}&feed=continuous"));
    assert_eq!(feed.next().unwrap()["progress"], true);
    write_both(&node);
    let change = feed.next().unwrap();
    assert_eq!(change["topic"], "plant/1");
    set_role(&node, "app", &["allow read office/#"]);
    assert_eq!(feed.next(), None);
    let path = format!("{path}&since={}", change["cursor"].as_str().unwrap());
    assert_eq!(
        get(&node, By::User("app"), &path).json()["items"][0]["topic"],
        "office/1"
    );
}

#[test]
fn message_stream_is_narrowed_and_ends_with_the_right() {
    let node = secured();
    add_user(&node, "app", &["allow read plant/#"]);
    let mut lines = lines(&node, "/v1/messages?filter=%23&filter=$SYS/%23").filter(|line| line["seen"] != 0);
    write_both(&node);
    assert_eq!(lines.next().unwrap()["topic"], "plant/1");
    assert_eq!(lines.next().unwrap(), json!({ "seen": 1, "sent": 1 }));
    set_role(&node, "app", &[]);
    write_both(&node);
    assert_eq!(lines.next(), None);
}
