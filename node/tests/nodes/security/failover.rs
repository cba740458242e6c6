//! Rules that change while leaders are killed, under load: nothing is written or delivered against them, and whatever may be read
//! arrives.
//!
//! The rules permit one *generation* of topics at a time. A generation never returns, so every change of its topics after the
//! revision at which it ended is evidence. `BANYAN_ROUNDS` selects longer runs.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use banyan_mqtt::packet::QoS;
use banyan_testing::client::{Client, ClientError, ConnectOptions, SubscribeOptions};
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::{number, state, topic_of};
use banyan_testing::wait::until;
use banyan_testing::{OnDrop, number_from_environment};
use serde_json::{Value, json};

use super::{PASSWORD, basic, with_login};

const TIMEOUT: Duration = Duration::from_secs(60);
/// Changes of a generation before the next one begins.
const WRITES: usize = 60;
/// Generations between two kills.
const BETWEEN_KILLS: usize = 2;

/// Sends a request of the administrator to one node after the other, until one serves it.
fn ask(cluster: &Cluster, user: &str, method: &str, path: &str, body: &Value) -> Value {
    let agent = banyan_testing::http_client(None);
    let mut node = 0;
    until(&format!("{method} {path}"), TIMEOUT, || {
        node += 1;
        let request = ureq::http::Request::builder()
            .method(method)
            .uri(cluster.url(node % cluster.size(), path))
            .header("authorization", basic(user, PASSWORD));
        let mut answer = agent.run(request.body(body.to_string()).expect("a request")).ok()?;
        let text = answer.body_mut().read_to_string().ok()?;
        assert!(
            answer.status().as_u16() < 400 || answer.status().as_u16() >= 500,
            "{method} {path}: {text}"
        );
        answer
            .status()
            .is_success()
            .then(|| serde_json::from_str(&text).expect("JSON"))
    })
}

fn generation_of(topic: &str) -> usize {
    topic
        .split('/')
        .nth(1)
        .and_then(|text| text.parse().ok())
        .expect("w/GENERATION/…")
}

/// The topic that is written last, and sorted last among the retained messages of its generation.
const END: &str = "~end";

/// Topic and revision of a message.
type Received = (String, u64);

/// Follows everything that `user` may read at `node`, through the ends of its connections, until the last message.
fn follow(cluster: &Cluster, node: usize, user: &'static str, has_failed: &AtomicBool) -> Vec<Received> {
    let mut all = Vec::new();
    let options = with_login(
        ConnectOptions::v5(&format!("{user}-{node}")).annotated(),
        super::By::User(user),
    );
    while !has_failed.load(Ordering::Relaxed) {
        let Ok(mut client) = Client::connect(cluster.mqtt(node), &options) else {
            std::thread::sleep(Duration::from_millis(50));
            continue;
        };
        if client.subscribe(&SubscribeOptions::new("#")).is_err() {
            continue;
        }
        while !has_failed.load(Ordering::Relaxed) {
            match client.next_message(Duration::from_millis(100)) {
                Ok(publish) => {
                    let topic = topic_of(&publish);
                    let is_last = topic.ends_with(END);
                    all.push((topic, number(&publish, "revision")));
                    if is_last {
                        return all;
                    }
                }
                Err(ClientError::Timeout) => {}
                Err(_) => break,
            }
        }
    }
    all
}

/// Writes to the present and the last generation as `user`, whether the rules permit it or not. Counts permitted writes.
fn write(cluster: &Cluster, user: &'static str, present: &AtomicUsize, written: &AtomicUsize, is_over: &AtomicBool) {
    let options = with_login(ConnectOptions::v5(user), super::By::User(user));
    let mut serial = 0_u64;
    while !is_over.load(Ordering::Relaxed) {
        let Ok(mut client) = Client::connect(cluster.mqtt(serial as usize % cluster.size()), &options) else {
            serial += 1;
            std::thread::sleep(Duration::from_millis(50));
            continue;
        };
        while !is_over.load(Ordering::Relaxed) {
            serial += 1;
            let now = present.load(Ordering::Relaxed);
            let generation = now.saturating_sub(serial as usize % 2);
            let topic = format!("w/{generation}/{user}/{}", serial % 5);
            let mut publish = state(&topic, serial.to_string());
            publish.qos = QoS::AtLeastOnce;
            match client.publish(publish) {
                Ok(ack) if !ack.reason.is_failure() => drop(written.fetch_add(1, Ordering::Relaxed)),
                Ok(_) => {}
                Err(_) => break,
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn rules_hold_while_leaders_are_killed() {
    let kills = number_from_environment("BANYAN_ROUNDS", 2);
    let cluster = Cluster::start(3, &[]);
    let admin = |method: &str, path: &str, body: &Value| ask(&cluster, "admin", method, path, body);
    let user = |roles: &[&str]| json!({ "roles": roles, "password": PASSWORD });
    admin("PUT", "/v1/security/users/admin", &user(&["admin"]));
    // The test asks for the leader without credentials.
    admin(
        "PUT",
        "/v1/security/roles/everyone",
        &json!({ "rules": ["allow monitor"] }),
    );
    admin(
        "PUT",
        "/v1/security/roles/present",
        &json!({ "rules": ["allow read,put w/0/#"] }),
    );
    admin("PUT", "/v1/security/users/limited", &user(&["present"]));
    admin("PUT", "/v1/security", &json!({ "mode": "enforce" }));

    let (present, is_over, has_failed) = (AtomicUsize::new(0), AtomicBool::new(false), AtomicBool::new(false));
    let (by_limited, by_admin) = (AtomicUsize::new(0), AtomicUsize::new(0));
    // The revision from which each generation is forbidden.
    let mut ended = BTreeMap::new();
    let (limited, all) = (Mutex::new(Vec::new()), Mutex::new(Vec::new()));
    std::thread::scope(|scope| {
        let _ends = OnDrop(|| {
            is_over.store(true, Ordering::Relaxed);
            has_failed.store(std::thread::panicking(), Ordering::Relaxed);
        });
        for node in cluster.indexes() {
            let (cluster, has_failed, limited) = (&cluster, &has_failed, &limited);
            scope.spawn(move || {
                let received = follow(cluster, node, "limited", has_failed);
                limited.lock().expect("no panic").push(received);
            });
        }
        scope.spawn(|| *all.lock().expect("no panic") = follow(&cluster, 0, "admin", &has_failed));
        let writers = [("limited", &by_limited), ("admin", &by_admin)].map(|(user, written)| {
            let (cluster, present, is_over) = (&cluster, &present, &is_over);
            scope.spawn(move || write(cluster, user, present, written, is_over))
        });
        for generation in 1..=kills * BETWEEN_KILLS {
            let before = by_limited.load(Ordering::Relaxed);
            until("writes of a generation", TIMEOUT, || {
                (by_limited.load(Ordering::Relaxed) >= before + WRITES).then_some(())
            });
            let killed = (generation % BETWEEN_KILLS == 0).then(|| cluster.wait_for_leader());
            if let Some(leader) = killed {
                cluster.kill(leader);
            }
            let rules = json!({ "rules": [format!("allow read,put w/{generation}/#")] });
            let changed = admin("PUT", "/v1/security/roles/present", &rules);
            ended.insert(generation - 1, changed["revision"].as_u64().expect("a revision"));
            present.store(generation, Ordering::Relaxed);
            if let Some(leader) = killed {
                cluster.start_node(leader);
            }
        }
        let before = by_limited.load(Ordering::Relaxed);
        until("last writes", TIMEOUT, || {
            (by_limited.load(Ordering::Relaxed) >= before + WRITES).then_some(())
        });
        is_over.store(true, Ordering::Relaxed);
        writers.into_iter().for_each(|writer| writer.join().expect("no panic"));
        admin(
            "PUT",
            &format!("/v1/topics/w/{}/{END}", present.load(Ordering::Relaxed)),
            &json!("end"),
        );
    });

    let is_late = |topic: &str, revision: u64| ended.get(&generation_of(topic)).is_some_and(|end| revision > *end);
    let items = admin("GET", "/v1/topics?limit=1000", &Value::Null);
    let mut records: BTreeMap<String, u64> = BTreeMap::new();
    for item in items["items"].as_array().expect("items") {
        let topic = item["topic"].as_str().expect("a topic");
        records.insert(topic.to_owned(), item["revision"].as_u64().expect("a number"));
    }
    for (topic, revision) in records.iter().filter(|(topic, _)| topic.contains("/limited/")) {
        assert!(
            !is_late(topic, *revision),
            "written against the rules: {topic} {revision} {ended:?}"
        );
    }
    // The administrator has written behind the end of generations, otherwise nothing was tested.
    assert!(
        records.iter().any(|(topic, revision)| is_late(topic, *revision)),
        "{records:?}"
    );

    let limited = limited.into_inner().expect("no panic");
    let last = format!("w/{}/", present.into_inner());
    records.retain(|topic, _| topic.starts_with(&last));
    for received in &limited {
        let late = received.iter().find(|(topic, revision)| is_late(topic, *revision));
        assert_eq!(late, None, "delivered against the rules: {ended:?}");
        let copy: BTreeMap<String, u64> = received
            .iter()
            .filter(|(topic, _)| topic.starts_with(&last))
            .cloned()
            .collect();
        assert_eq!(copy, records, "the copy is incomplete");
    }
    let seen: usize = limited.iter().map(Vec::len).sum();
    let all = all.into_inner().expect("no panic").len();
    println!(
        "{seen} messages to limited clients, {all} to the administrator, {} generations",
        ended.len() + 1
    );
}
