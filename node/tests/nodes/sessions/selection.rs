//! The details of a session at another node, and selections of sessions.

use banyan_api::session::{EndedSessions, Session, Sessions};
use banyan_mqtt::QoS;
use banyan_testing::banyanctl;
use banyan_testing::client::{ANSWER_TIMEOUT, Client, ConnectOptions, message};
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::{event, filters};
use banyan_testing::wait::until;

use super::{go_away, resume, session, session_once};
use crate::in_process::Node;

fn list(node: &Node, query: &str) -> (Vec<String>, Option<String>) {
    let (status, body) = node.get(&format!("/v1/sessions?{query}"));
    assert_eq!(status, 200, "{body}");
    let page: Sessions = serde_json::from_str(&body).unwrap();
    assert!(
        page.items
            .iter()
            .all(|item| item.connected == item.connection.is_some()),
        "{body}"
    );
    (page.items.into_iter().map(|item| item.client_id).collect(), page.next)
}

#[test]
fn another_node_shows_the_client_traffic_and_subscriptions_of_a_clean_session() {
    let [here, there, _third] = Node::three();
    let mut options = ConnectOptions::v3("pump");
    options.connect.keep_alive_s = 600;
    let mut pump = there.connect(&options);
    for filter in ["commands/#", "$share/g/jobs", "$view/all/#"] {
        pump.follow(filter);
    }
    pump.subscribe(&filters(&["a/#/b"])).unwrap();
    here.client("operator").publish(event("commands/stop", "x")).unwrap();
    pump.expect("commands/stop", "x");
    // No answer follows these.
    for _ in 0..3 {
        pump.publish_unacknowledged(message("reports", [0; 1_000], QoS::AtMostOnce, false))
            .unwrap();
    }
    let has_all = |session: &Session| {
        session
            .connection
            .as_ref()
            .is_some_and(|shown| shown.messages_received == 3)
    };
    let shown = session_once(&here, "pump", has_all);
    let subscribed = Vec::from_iter(shown.subscriptions.iter().map(|subscription| &*subscription.filter));
    assert_eq!(subscribed, ["$share/g/jobs", "$view/all/#", "commands/#"]);
    assert_eq!(shown.subscription_count, 3);
    let connection = shown.connection.unwrap();
    assert_eq!((&*connection.protocol, connection.keep_alive_s), ("3.1.1", 600));
    assert_eq!((connection.messages_sent, connection.refusals), (1, 1));
    assert!(
        (3_000..3_500).contains(&connection.bytes_received) && connection.bytes_sent > 20,
        "{connection:?}"
    );
    assert!(connection.address.starts_with("127."), "{connection:?}");

    pump.unsubscribe(&["$view/all/#"]);
    let mut kept = resume(there.mqtt(), &session("kept"), false);
    kept.follow("a");
    assert_eq!(session_once(&here, "pump", has_all).subscription_count, 2);
    assert_eq!(session_once(&here, "kept", |_| true).subscriptions.len(), 1);
}

#[test]
fn lists_select_by_address_and_sort_by_rate_across_nodes() {
    let nodes = Node::three();
    go_away(resume(nodes[1].mqtt(), &session("d-away"), false), &nodes[0], "d-away");
    let mut clients = Vec::from_iter((0..5).map(|number| nodes[number % 3].client(&format!("d-{number}"))));
    let _other = nodes[1].client("other");

    let (mut all, mut cursor) = (Vec::new(), Some(String::new()));
    while let Some(parameter) = cursor {
        let (page, next) = list(&nodes[0], &format!("prefix=d-&address=127.0.0.0/8&limit=2{parameter}"));
        all.push(page.join(" "));
        cursor = next.map(|next| format!("&cursor={next}"));
    }
    assert_eq!(all, ["d-0 d-1", "d-2 d-3", "d-4"]);
    assert_eq!(list(&nodes[0], "address=192.0.2.0/24").0, [""; 0]);
    assert_eq!(list(&nodes[0], "connected=false").0, ["d-away"]);

    until("the busiest first", ANSWER_TIMEOUT, || {
        for number in [4, 4, 4, 2] {
            clients[number].publish(event("a", "x")).unwrap();
        }
        (list(&nodes[0], "order=rate&limit=2") == (vec!["d-4".into(), "d-2".into()], None)).then_some(())
    });
    for query in [
        "address=here",
        "address=::1&connected=false",
        "address=::1&order=lag",
        "order=rate&connected=false",
    ] {
        assert_eq!(nodes[0].get(&format!("/v1/sessions?{query}")).0, 400, "{query}");
    }
}

#[test]
fn abandoned_sessions_are_ended_after_a_dry_run() {
    const ABANDONED: usize = 1_050;
    let cluster = Cluster::start(1, &[]);
    let connect = |client_id: &str| Client::connect_soon(cluster.mqtt(0), &session(client_id));
    std::thread::scope(|scope| {
        for first in 0..10 {
            scope.spawn(move || {
                (first..ABANDONED)
                    .step_by(10)
                    .for_each(|boot| connect(&format!("boot-{boot}")).disconnect());
            });
        }
    });
    connect("sleeper").disconnect();
    let _current = connect("boot-current");
    let run = |line: &str| banyanctl::run_quietly(&cluster, &[0], line);
    let ended = |options: &str| {
        let ran = run(&format!("-o json session kick --prefix boot- --offline {options}"));
        serde_json::from_str::<EndedSessions>(&ran.stdout)
            .expect(&ran.stderr)
            .client_ids
            .len()
    };
    until("all disconnects", ANSWER_TIMEOUT, || {
        (ended("--dry-run") == ABANDONED).then_some(())
    });
    for refused in [
        "",
        "--yes",
        "--prefix boot-",
        "--prefix= --offline --yes",
        "sleeper --dry-run",
        "sleeper --offline",
    ] {
        assert_eq!(run(&format!("session kick {refused}")).code, 2, "{refused}");
    }
    assert_eq!(ended("--yes"), ABANDONED);
    let left: Sessions = serde_json::from_str(&run("-o json session list").stdout).unwrap();
    assert!(
        left.items
            .iter()
            .map(|item| &item.client_id)
            .eq(["boot-current", "sleeper"])
    );
}
