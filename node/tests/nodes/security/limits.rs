//! The sessions and rates that roles permit.

use std::sync::Barrier;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use banyan_mqtt::packet::{Packet, QoS};
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{ANSWER_TIMEOUT, Client, ClientError, ConnectOptions, message};
use banyan_testing::packets::{state, transaction};
use banyan_testing::wait::until;
use serde_json::{Value, json};

use super::clients::with_will;
use super::{
    ADMIN, By, add_token, add_user, ask, ask_at, get, login, put, secured, secured_cluster, set_role, with_login,
};
use crate::in_process::Node;

const DEVICE: By<'static> = By::User("device");
const RULES: [&str; 1] = ["allow read,write d/#"];
/// The seconds of a rate that a user may be ahead.
const BURST_S: f64 = 10.0;

fn limit(node: &Node, limits: &Value) {
    put(
        node,
        ADMIN,
        "/v1/security/roles/device",
        &json!({ "rules": RULES, "limits": limits }),
    )
    .ok();
}

fn limited(limits: &Value) -> Node {
    let node = secured();
    add_user(&node, "device", &RULES);
    limit(&node, limits);
    node
}

fn persistent(client_id: &str, by: By<'_>) -> ConnectOptions {
    let mut options = login(client_id, by);
    (options.connect.clean_start, options.connect.session_expiry_s) = (false, Some(3_600));
    options
}

fn is_too_many(connected: &Result<Client, ClientError>) -> bool {
    matches!(connected, Err(ClientError::Refused(ReasonCode::QuotaExceeded)))
}

/// The reasons of the refusals of the user `device`.
fn refusals(node: &Node) -> String {
    let all = get(node, ADMIN, "/v1/security/refusals").ok().json();
    let own = all["items"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|item| item["user"] == "device");
    own.map(|item| item["reason"].as_str().unwrap()).collect()
}

#[test]
fn exactly_two_of_a_hundred_clients_get_a_session_across_an_election() {
    let cluster = secured_cluster(3, &[]);
    let ask = |node, method, path: &str, body| ask_at(cluster.http(node), ADMIN, method, path, &[], &body).ok().json();
    ask(
        0,
        "PUT",
        "/v1/security/roles/device",
        json!({ "rules": RULES, "limits": { "sessions": 2 } }),
    );
    ask(0, "PUT", "/v1/security/users/device", json!({ "roles": ["device"] }));
    let token = ask(
        0,
        "POST",
        "/v1/security/tokens",
        json!({ "user": "device", "rules": RULES }),
    );
    let by = By::Token(token["token"].as_str().unwrap());
    let (leader, start) = (cluster.wait_for_leader(), Barrier::new(101));
    let connect = |number: usize| {
        start.wait();
        let mut node = number;
        until("a CONNACK", 12 * ANSWER_TIMEOUT, || {
            node += 1;
            let connected = Client::connect(cluster.mqtt(node % 3), &persistent(&format!("d{number}"), by));
            (connected.is_ok() || is_too_many(&connected)).then_some(connected.is_ok())
        })
    };
    let accepted = std::thread::scope(|scope| {
        let clients = Vec::from_iter((0..100).map(|number| scope.spawn(move || connect(number))));
        start.wait();
        cluster.kill(leader);
        clients
            .into_iter()
            .filter_map(|client| client.join().unwrap().then_some(()))
            .count()
    });
    assert_eq!(accepted, 2);

    // A node finds the same count when it starts.
    cluster.start_node(leader);
    assert!(is_too_many(&Client::connect(
        cluster.mqtt(leader),
        &persistent("late", by)
    )));
    cluster.wait_until_equal();
    assert_eq!(
        ask(leader, "GET", "/v1/sessions?user=device", Value::Null)["items"]
            .as_array()
            .unwrap()
            .len(),
        2
    );
}

#[test]
fn stored_sessions_count_and_a_takeover_succeeds() {
    let node = limited(&json!({ "sessions": 2 }));
    node.connect(&persistent("stored", DEVICE)).disconnect();
    let _first = node.connect(&login("open", DEVICE));
    assert!(is_too_many(&Client::connect(node.mqtt(), &login("third", DEVICE))));
    assert!(Client::connect(node.mqtt(), &with_login(ConnectOptions::v3("third"), DEVICE)).is_err());
    assert!(refusals(&node).contains("limit of sessions, 2"));

    // New rules keep the limits, and a lower limit ends nothing.
    limit(&node, &json!({ "sessions": 1 }));
    set_role(&node, "device", &RULES);
    let _both = ["open", "stored"].map(|client_id| node.connect(&persistent(client_id, DEVICE)));
    assert!(is_too_many(&Client::connect(node.mqtt(), &login("third", DEVICE))));

    put(
        &node,
        ADMIN,
        "/v1/security/roles/everyone",
        &json!({ "rules": [], "limits": { "sessions": 3 } }),
    )
    .ok();
    let _third = node.connect(&login("third", DEVICE));
    assert!(is_too_many(&Client::connect(node.mqtt(), &login("fourth", DEVICE))));
    let _unlimited = ["a", "b", "c", "d"].map(|client_id| node.connect(&login(client_id, ADMIN)));
}

#[test]
fn a_slowed_client_loses_no_message_and_stays_connected() {
    const RATE: u16 = 20;
    const COUNT: u16 = 14 * RATE;
    let node = limited(&json!({ "writes_per_s": RATE }));
    let mut reader = node.connect(&login("reader", ADMIN));
    reader.follow("d/#");
    let mut options = with_login(ConnectOptions::v3("writer"), DEVICE);
    options.connect.keep_alive_s = 1;
    let (mut writer, began) = (node.connect(&options), Instant::now());
    for number in 0..COUNT {
        let mut publish = message(&format!("d/{number}"), "x", QoS::AtLeastOnce, true);
        publish.packet_id = Some(number + 1);
        writer.queue(&Packet::Publish(Box::new(publish)));
    }
    writer.flush().unwrap();
    for number in 0..COUNT {
        reader.expect(&format!("d/{number}"), "x");
        let earliest_s = f64::from(number.saturating_sub(1)) / f64::from(RATE) - BURST_S;
        assert!(began.elapsed().as_secs_f64() >= earliest_s, "message {number}");
    }
    assert!(refusals(&node).contains("slowed down to 20 writes a second"));
}

#[test]
fn a_pause_outlasts_the_keep_alive_and_ends_with_the_limit() {
    let node = limited(&json!({ "bytes_per_s": 10 }));
    let mut options = login("writer", DEVICE);
    options.connect.keep_alive_s = 1;
    let mut writer = node.connect(&options);
    writer.write("d/large", &"x".repeat(10_000));
    writer.send(&Packet::PingReq).unwrap();
    assert!(matches!(
        writer.receive(Duration::from_secs(3)),
        Err(ClientError::Timeout)
    ));
    assert!(Client::connect(node.mqtt(), &login("again", DEVICE)).is_err());
    let end = until("the attempt", ANSWER_TIMEOUT, || {
        get(&node, ADMIN, "/v1/disconnects?client_id=again").json()["items"]
            .get(0)
            .cloned()
    });
    assert_eq!([&end["cause"], &end["user"]], ["limit", "device"]);
    let refused = put(&node, DEVICE, "/v1/topics/d/1", &json!("x"));
    let wait_s: u64 = refused.headers["retry-after"].to_str().unwrap().parse().unwrap();
    assert!(
        (700..=991).contains(&wait_s) && refused.json()["retry_after_s"] == wait_s,
        "{refused:?}"
    );
    get(&node, DEVICE, "/v1/topics/d/large").ok();

    limit(&node, &json!({}));
    assert_eq!(writer.receive(ANSWER_TIMEOUT).unwrap(), Packet::PingResp);
    put(&node, DEVICE, "/v1/topics/d/1", &json!("x")).ok();
}

/// Each way writes as fast as it can, and returns the number of its writes that have taken effect.
#[test]
fn all_ways_to_write_share_one_rate() {
    const RATE: usize = 10;
    let node = limited(&json!({ "writes_per_s": RATE }));
    put(&node, ADMIN, "/couch/d", &Value::Null).ok();
    let (_, token) = add_token(&node, "device", json!({ "rules": RULES }));
    let by = By::Token(&token);
    let post = |path: &str, body: Value, count| match ask(
        &node,
        by,
        "POST",
        path,
        &[("content-type", "application/json")],
        &body,
    ) {
        answer if answer.status == 429 => 0,
        answer => {
            answer.ok();
            count
        }
    };
    let event = |qos: u8| json!({ "topic": "d/e", "payload": "1", "qos": qos });
    let puts = || json!({ "then": [{ "put": { "topic": "d/a", "payload": "1" } }, { "put": { "topic": "d/b", "payload": "1" } }] });
    let connected = |options: &ConnectOptions| Client::connect(node.mqtt(), options).ok();
    let ways: [(&str, &(dyn Fn() -> usize + Sync)); 6] = [
        ("publish", &|| post("/v1/publish", json!([event(0), event(1)]), 2)),
        ("transaction", &|| post("/v1/transactions", puts(), 2)),
        ("documents", &|| {
            post("/couch/d/_bulk_docs", json!({ "docs": [{}, {}] }), 2)
        }),
        ("reconnects", &|| {
            connected(&login("a", by)).map_or(0, |mut client| client.publish(state("d/c", "1")).map_or(0, |_| 1))
        }),
        ("wills", &|| {
            connected(&with_will(login("b", DEVICE), "d/will")).map_or(0, |_| 1)
        }),
        ("$db/txn", &|| {
            let request = transaction(puts().to_string(), "d/answer", &[]);
            connected(&login("c", by)).map_or(0, |mut client| client.publish(request).map_or(0, |_| 2))
        }),
    ];
    let (total, began) = (AtomicUsize::new(0), Instant::now());
    let permitted = || (RATE as f64 * (BURST_S + began.elapsed().as_secs_f64())) as usize;
    // One at a time, so that each meets the limit.
    ask(&node, by, "POST", "/v1/publish", &[], &json!(vec![event(1); 100])).ok();
    total.fetch_add(100, Ordering::Relaxed);
    for (name, way) in ways {
        let goal = total.load(Ordering::Relaxed) + 2 * RATE;
        until(name, 6 * ANSWER_TIMEOUT, || {
            let count = way();
            let total = total.fetch_add(count, Ordering::Relaxed) + count;
            // The last request passes as a whole.
            assert!(total <= permitted() + 3, "{name}: {total} writes");
            (total >= goal).then_some(())
        });
    }
}

#[test]
fn observed_limits_are_only_listed() {
    let node = limited(&json!({ "sessions": 1, "writes_per_s": 1 }));
    put(&node, ADMIN, "/v1/security", &json!({ "mode": "observe" })).ok();
    let mut client = node.connect(&login("first", DEVICE));
    assert_eq!(refusals(&node), "");
    let _second = node.connect(&login("second", DEVICE));
    (0..300).for_each(|_| drop(client.write("d/1", "x")));
    put(&node, DEVICE, "/v1/topics/d/1", &json!("x")).ok();
    let reasons = refusals(&node);
    assert!(
        reasons.contains("limit of sessions") && reasons.contains("slowed down"),
        "{reasons}"
    );

    // These writes leave no debt.
    put(&node, ADMIN, "/v1/security", &json!({ "mode": "enforce" })).ok();
    (0..2).for_each(|_| drop(client.write("d/1", "x")));
}

#[test]
fn banyanctl_sets_limits_and_keeps_to_them() {
    let node = limited(&json!({ "sessions": 2 }));
    let (_, admin) = add_token(&node, "admin", json!({ "rules": ["allow admin"] }));
    let endpoint = format!("http://{}", node.server().http_addresses()[0]);
    let run = |line: &str| banyan_testing::banyanctl::run_at(&endpoint, &format!("--token {admin} {line}"));
    let set = run("role limit device --writes 100/s --bytes 64K/s").stdout;
    assert!(set.contains("limited to 2 sessions, 100 writes/s, 64.0 KiB/s"), "{set}");
    run("role limit device --sessions none");
    assert_eq!(
        run("role show device").stdout,
        "allow read,write d/#\n(each user is limited to 100 writes/s, 64.0 KiB/s)\n"
    );
    assert_eq!(
        ["--writes 0", "--writes 1/m", "--bytes 1KB", ""]
            .map(|options| run(&format!("role limit device {options}")).code),
        [2; 4]
    );

    let (_, token) = add_token(&node, "device", json!({ "rules": RULES }));
    let lines =
        |count| String::from_iter((0..count).map(|number| format!("{{\"topic\":\"d/{number}\",\"payload\":\"x\"}}\n")));
    let imported = banyan_testing::banyanctl::run_with_input(&endpoint, ["--token", &token, "import"], &lines(1_300));
    assert_eq!(imported.code, 0, "{imported:?}");
    get(&node, ADMIN, "/v1/topics/d/1299").ok();
}
