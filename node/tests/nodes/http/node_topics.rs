//! `$SYS` topics over HTTP have the values that MQTT subscribers receive.

use std::time::Duration;

use banyan_testing::wait;

use super::support::{Endpoint, Node};

fn node_with_topics() -> Endpoint {
    let node = Endpoint::in_memory();
    wait::until("the node's own topics", Duration::from_secs(60), || {
        let clients = node.get("/v1/topics/$SYS/broker/clients/connected");
        (clients.status == 200).then_some(())
    });
    node
}

#[test]
fn sys_topic_is_readable() {
    let node = node_with_topics();
    let version = node.get("/v1/topics/$SYS/broker/version");
    let expected = concat!("banyan version ", env!("CARGO_PKG_VERSION"));
    assert_eq!((version.status, version.text()), (200, expected));
    assert_eq!(version.header("content-type"), Some("text/plain; charset=utf-8"));
    assert_eq!(version.header("etag"), None);
    assert_eq!(node.get("/v1/topics?topic=$SYS/broker/version").text(), expected);
    let record = node.get("/v1/topics/$SYS/broker/version?view=record").json();
    assert_eq!((&record["payload"], &record["revision"]), (&expected.into(), &0.into()));
    node.get("/v1/topics/$SYS/broker").is_problem(404, "topic-not-found");
    node.get("/v1/topics/$SYS/broker/version?consistency=eventual")
        .is_problem(400, "invalid-parameter");
}

/// They report why there is no quorum, so reading them must not need one.
#[test]
fn sys_topics_are_readable_without_quorum() {
    let [node, other] = Node::cluster();
    drop(other);
    wait::until("the loss in cluster/quorum", Duration::from_secs(60), || {
        let quorum = node.get("/v1/topics/$SYS/broker/cluster/quorum");
        (quorum.status == 200 && quorum.text().starts_with("no: ")).then_some(())
    });
}

#[test]
fn lists_match_sys_topics_like_subscriptions() {
    let node = node_with_topics();
    node.put("a", "x");
    assert_eq!(node.get("/v1/topics").topics(), ["a"]);
    assert_eq!(node.get("/v1/topics?filter=%23").topics(), ["a"]);
    assert_eq!(node.get("/v1/topics?filter=+/broker/version").topics(), [""; 0]);
    assert_eq!(
        node.get("/v1/topics?filter=$SYS/+/version").topics(),
        ["$SYS/broker/version"]
    );
    let clients = node.get("/v1/topics?prefix=$SYS/broker/clients").topics();
    assert!(
        clients.contains(&"$SYS/broker/clients/connected".to_owned()),
        "{clients:?}"
    );
    assert!(
        clients.iter().all(|topic| topic.starts_with("$SYS/broker/clients/")),
        "{clients:?}"
    );
    let count = node.get("/v1/topics?prefix=$SYS/broker/clients&count=true").json();
    assert_eq!(count["count"], clients.len());

    let mut paged = Vec::new();
    let mut path = "/v1/topics?prefix=$SYS/broker/clients&limit=2".to_owned();
    loop {
        let page = node.get(&path);
        paged.extend(page.topics());
        match page.json()["next"].as_str() {
            Some(next) => path = format!("/v1/topics?limit=2&cursor={next}"),
            None => break,
        }
    }
    assert_eq!(paged, clients);

    let lines = node.call(
        "GET",
        "/v1/topics?filter=$SYS/%23",
        &[("Accept", banyan_api::NDJSON)],
        b"",
    );
    assert!(lines.text().contains("\"$SYS/broker/version\""), "{lines:?}");
    assert!(lines.text().trim_end().ends_with("\"end\":true}"), "{lines:?}");
}
