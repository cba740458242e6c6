//! No byte reaches a client against the rules, on any path, and everything that the rules permit arrives.
//!
//! Names and values of topics contain random tokens. Clients with random rights send requests to every route, and MQTT packets,
//! to three nodes. A [`tap`](super::tap) reads all bytes that they receive. Meanwhile each client keeps copies of the state, by a
//! persistent session and by change feeds. They must equal the part of the state that the [`shadow`](super::shadow) permits. Then
//! the rights change, and sessions and cursors continue.
//!
//! ```text
//! BANYAN_MINUTES=10 cargo test -p banyan-node --test nodes security::canary -- --include-ignored --nocapture
//! ```

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use banyan_api::list::ListPage;
use banyan_mqtt::packet::QoS;
use banyan_testing::client::Client;
use banyan_testing::cluster::Cluster;
use banyan_testing::{OnDrop, number_from_environment};
use bytes::Bytes;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use ureq::Agent;

use super::guest::{Copy, END, Feed, Guest, Login, Topics, agent, publish, send};
use super::shadow::Shadow;
use super::tap::Secrets;
use super::view_guest::{VIEWS, ViewCopy};
use super::{ADMIN, PASSWORD, basic, login};

const CLIENTS: usize = 8;
/// The client without credentials.
const ANONYMOUS: &str = "u7";
/// Rounds of the short run.
const ROUNDS: usize = 2;

/// The administrator, whose requests are not tapped.
pub(crate) struct Admin<'a> {
    cluster: &'a Cluster,
    agent: Agent,
}

impl<'a> Admin<'a> {
    /// Creates the administrator in a new cluster, which observes its rules.
    pub(crate) fn new(cluster: &'a Cluster) -> Self {
        let admin = Self {
            cluster,
            agent: agent(),
        };
        admin.call("PUT", "/v1/security", &json!({ "mode": "observe" }));
        let user = json!({ "roles": ["admin"], "password": PASSWORD });
        admin.call("PUT", "/v1/security/users/admin", &user);
        cluster.log_in("admin", PASSWORD);
        admin
    }

    pub(crate) fn call(&self, method: &str, path: &str, body: &Value) -> Value {
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        let authorization = basic("admin", PASSWORD);
        let address = self.cluster.http(0);
        let mut answer = send(
            &self.agent,
            address,
            Some(&authorization),
            method,
            path,
            &[],
            body.as_bytes(),
        );
        let text = answer.body_mut().read_to_string().expect("a body");
        assert!(answer.status().is_success(), "{method} {path}: {text}");
        serde_json::from_str(&text).expect("JSON")
    }

    pub(crate) fn set_role(&self, name: &str, rules: &[String]) {
        let changed = self.call("PUT", &format!("/v1/security/roles/{name}"), &json!({ "rules": rules }));
        assert_eq!(changed["pending"], json!([]), "all nodes have the rules");
    }

    /// Gives random rights to all clients.
    fn change_rights(&self, random: &mut StdRng, guests: &mut [Guest]) {
        let mut everyone = vec![format!("allow read {END}")];
        if random.random_bool(0.3) {
            everyone.push("allow read c/x/#".to_owned());
        }
        self.set_role("everyone", &everyone);
        for guest in guests {
            let name = &guest.name;
            let mut sets = vec![everyone.clone()];
            if guest.name != ANONYMOUS {
                let rules = random_rules(random);
                self.set_role(name, &rules);
                sets[0].extend(rules);
                let bytes = |text: &str| Some(Bytes::copy_from_slice(text.as_bytes()));
                guest.login = Login {
                    authorization: Some(basic(name, PASSWORD)),
                    user: bytes(name),
                    password: bytes(PASSWORD),
                };
                if random.random() {
                    let mut rules = random_rules(random);
                    rules.push(format!("allow read {END}"));
                    let token = json!({ "user": name, "rules": rules });
                    let token = self.call("POST", "/v1/security/tokens", &token);
                    let token = token["token"].as_str().expect("a token");
                    guest.login = Login {
                        authorization: Some(format!("Bearer {token}")),
                        user: bytes(token),
                        password: None,
                    };
                    sets.push(rules);
                }
            }
            let sets: Vec<_> = sets.iter().map(Vec::as_slice).collect();
            guest.rights = Shadow::new(name, &sets);
            guest.tap.set_rights(&guest.rights);
            // Connections from before have the former rights.
            guest.agent = agent();
        }
    }

    /// The topics of the state, with the revisions of their values.
    fn state(&self) -> Copy {
        let page = self.call("GET", "/v1/topics?limit=10000&values=false", &Value::Null);
        let page: ListPage = serde_json::from_value(page).expect("a page");
        page.items.into_iter().map(|item| (item.topic, item.revision)).collect()
    }
}

fn random_rules(random: &mut StdRng) -> Vec<String> {
    let filters = [
        "#", "a/#", "b/#", "+/x/#", "+/+/0", "b/+/1", "c/y", "c/y/+", "%u/#", "+/y/1",
    ];
    let actions = ["read", "read", "read,write", "write", "put", "read,delete", "event"];
    let mut rules = Vec::new();
    for _ in 0..random.random_range(1..4) {
        let filter = filters.choose(random).expect("filters");
        rules.push(match random.random_range(0..10) {
            0 => "allow monitor".to_owned(),
            1 => "allow operate".to_owned(),
            2 => format!("deny put,delete {filter}"),
            _ => format!("allow {} {filter}", actions.choose(random).expect("actions")),
        });
    }
    rules
}

#[test]
#[ignore = "slow"]
fn nothing_is_sent_against_the_rules() {
    let started = Instant::now();
    let time = Duration::from_secs(60 * number_from_environment("BANYAN_MINUTES", 0) as u64);
    let cluster = Cluster::start(3, &[]);
    let admin = Admin::new(&cluster);
    admin.call("PUT", "/v1/security", &json!({ "mode": "enforce" }));
    admin.call(
        "PUT",
        "/v1/histories/all?force=true",
        &json!({ "filter": "#", "keep_changes": 200 }),
    );
    let secrets = Arc::new(Secrets::default());
    let topics = Topics::new(&secrets);
    let mut guests: Vec<_> = (0..CLIENTS).map(|at| Guest::new(at, &cluster, &secrets)).collect();
    for Guest { name, .. } in guests.iter().filter(|guest| guest.name != ANONYMOUS) {
        admin.set_role(name, &[]);
        let user = json!({ "roles": [name], "password": PASSWORD });
        admin.call("PUT", &format!("/v1/security/users/{name}"), &user);
    }
    for (name, filter) in VIEWS {
        let view = json!({ "filter": filter, "key": ["topic", "$"], "value": "$" });
        admin.call("PUT", &format!("/v1/views/{name}"), &view);
    }
    let mut view_copies = vec![ViewCopy::new(); CLIENTS];
    let mut feeds: Vec<_> = guests.iter().map(|_| Feed::new()).collect();
    let options = login("admin", ADMIN);
    let mut writer = Client::connect_soon(cluster.mqtt(0), &options);
    let writes = AtomicUsize::new(0);
    let mut write = |random: &mut StdRng| {
        let topic = topics.any(random);
        let retain = random.random_bool(0.9);
        writer.put(publish(random, &secrets, topic, QoS::AtLeastOnce, retain));
        writes.fetch_add(1, Ordering::Relaxed);
    };

    let mut round = 0;
    while round < ROUNDS || started.elapsed() < time {
        let random_of = |part: usize| StdRng::seed_from_u64((round * 100 + part) as u64);
        let random = &mut random_of(99);
        admin.change_rights(random, &mut guests);
        let is_over = AtomicBool::new(false);
        let copies: Vec<Copy> = std::thread::scope(|scope| {
            let _ends = OnDrop(|| is_over.store(true, Ordering::Relaxed));
            let (topics, secrets, is_over) = (&topics, &secrets, &is_over);
            let mut actors = Vec::new();
            let mut followers = Vec::new();
            for (at, (guest, feed)) in guests.iter().zip(&mut feeds).enumerate() {
                actors.push(scope.spawn(move || guest.act(&mut random_of(at), topics, secrets)));
                followers.push(scope.spawn(move || {
                    std::thread::scope(|scope| {
                        scope.spawn(|| guest.follow_feed(&mut random_of(at + 50), feed, round));
                        guest.follow(round)
                    })
                }));
            }
            while !is_over.load(Ordering::Relaxed) && actors.iter().any(|actor| !actor.is_finished()) {
                write(random);
            }
            actors.into_iter().for_each(|actor| actor.join().expect("no panic"));
            admin.call("PUT", &format!("/v1/topics/{END}"), &json!(round));
            followers
                .into_iter()
                .map(|follower| follower.join().expect("no panic"))
                .collect()
        });

        let rows = admin.call("GET", "/v1/views/all/rows", &Value::Null);
        for (guest, copy) in guests.iter().zip(&mut view_copies) {
            guest.check_view(round, &rows, copy);
        }
        let state = admin.state();
        for ((guest, feed), copy) in guests.iter().zip(&feeds).zip(copies) {
            let leaks = guest.tap.leaks();
            assert!(leaks.is_empty(), "{} {:?}: {}", guest.name, guest.rights, leaks[0]);
            let may_read = |topic: &String| guest.rights.permits("read", topic);
            let readable = |copy: &Copy| -> Copy {
                let rows = copy.iter().filter(|(topic, _)| may_read(topic));
                rows.map(|(topic, revision)| (topic.clone(), *revision)).collect()
            };
            assert_eq!(copy, readable(&state), "session of {} {:?}", guest.name, guest.rights);
            // The copy keeps topics that have become unreadable.
            assert_eq!(
                readable(&feed.copy),
                readable(&state),
                "feed of {} {:?}",
                guest.name,
                guest.rights
            );
        }
        // These messages wait in the persistent sessions while the rights change.
        (0..20).for_each(|_| write(random));
        round += 1;
    }
    let counts = guests.iter().map(|guest| guest.tap.counts());
    let [bytes, tokens] = counts.fold([0; 2], |sum, counts| [sum[0] + counts[0], sum[1] + counts[1]]);
    println!(
        "{round} rounds in {:?}: {} writes, {bytes} bytes with {tokens} permitted tokens",
        started.elapsed(),
        writes.into_inner()
    );
    assert!(tokens > 0, "the tap finds tokens");
}
