//! A node that has lost its cluster says so to its subscribers and feeds.

use std::io::{BufRead, BufReader};

use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{Client, ConnectOptions, SubscribeOptions};
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::{http_client, wait};

#[test]
fn a_node_without_its_cluster_ends_all_readers_but_local_ones() {
    let cluster = Cluster::start(3, &[("node_lost_s", "1")]);
    let subscriber = |name: &str, options: SubscribeOptions| {
        let mut client = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5(name));
        client.subscribed(&options);
        client
    };
    let ended = [("plain", "a/#"), ("shared", "$share/g/a/#")]
        .map(|(name, filter)| subscriber(name, SubscribeOptions::new(filter)));
    let staying = [
        subscriber(
            "local",
            SubscribeOptions::new("a/#").property("banyan-consistency", "local"),
        ),
        subscriber("monitor", SubscribeOptions::new("$SYS/none")),
        Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("publisher")),
    ];
    let feed = |query: &str| {
        let url = cluster.url(0, &format!("/v1/changes?feed=continuous{query}"));
        let response = http_client(Some(READY_TIMEOUT)).get(url).call().unwrap();
        assert_eq!(response.status(), 200);
        let mut lines = BufReader::new(response.into_body().into_reader()).lines();
        assert!(lines.next().unwrap().unwrap().contains(r#""progress":true"#));
        lines
    };
    let (current_feed, mut local_feed) = (feed(""), feed("&consistency=local"));

    (1..3).for_each(|node| cluster.kill(node));
    for mut client in ended {
        assert_eq!(client.end_reason(), ReasonCode::UseAnotherServer);
    }
    assert_eq!(current_feed.map(Result::unwrap).count(), 0);
    for query in ["feed=continuous&at_least=0", "feed=longpoll&at_least=0"] {
        let (status, body) = cluster.get(0, &format!("/v1/changes?{query}")).unwrap();
        assert!(status == 503 && body.contains("Use another node"), "{status} {body}");
    }
    for mut client in staying {
        client.subscribed(&SubscribeOptions::new("b").property("banyan-consistency", "local"));
    }

    cluster.start_node(1);
    wait::until("a write", READY_TIMEOUT, || {
        let response = http_client(None).put(cluster.url(0, "/v1/topics/a/1")).send("1").ok()?;
        response.status().is_success().then_some(())
    });
    assert!(local_feed.any(|line| line.unwrap().contains("a/1")));
    cluster.wait_until_ready(0);
    subscriber("again", SubscribeOptions::new("a/#")).expect("a/1", "1");
}
