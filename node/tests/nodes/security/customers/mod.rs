//! Customers who do not trust each other, on a node that runs as a process. The users `a` and `b` have `a/#` and `b/#`.
//!
//! | module | about |
//! |---|---|
//! | [`authors`] | the true user of a message |
//! | [`names`] | client identifiers and groups that both use |
//! | [`quotas`] | bounds on subtrees |
//! | [`suspension`], [`removal`], [`ownership`], [`cursors`] | tenants as a whole, and devices that move |
//! | [`returns`] | writes of the cluster that would bring removed data back |
//! | [`shares`] | limits that both share, and those of roles |

mod authors;
mod cursors;
mod names;
mod ownership;
mod quotas;
mod removal;
mod returns;
mod shares;
mod suspension;

use banyan_mqtt::packet::{Packet, Publish};
use banyan_testing::client::{Client, ConnectOptions};
use banyan_testing::cluster::Cluster;
use serde_json::{Value, json};

use super::program::Shell;
use super::{ADMIN, Answer, By, PASSWORD, ask_at, login, secured_cluster};

const A: By<'static> = By::User("a");
const B: By<'static> = By::User("b");
const RULES: [&str; 1] = ["allow read,join,write %u/#"];

struct Shared {
    cluster: Cluster,
}

impl Shared {
    fn start(settings: &[(&str, &str)]) -> Self {
        let shared = Self {
            cluster: secured_cluster(1, settings),
        };
        shared.set("/v1/security/roles/own", &json!({ "rules": RULES }));
        for user in ["a", "b"] {
            shared.set(
                &format!("/v1/security/users/{user}"),
                &json!({ "roles": ["own"], "password": PASSWORD }),
            );
        }
        shared
    }

    /// With the tenants `ta` and `tb`.
    fn with_tenants() -> Self {
        let shared = Self::start(&[]);
        for user in ["a", "b"] {
            shared.set(
                &format!("/v1/security/users/{user}"),
                &json!({ "roles": ["own"], "tenant": format!("t{user}") }),
            );
        }
        shared
    }

    fn ask(&self, by: By<'_>, method: &str, path: &str, body: &Value) -> Answer {
        ask_at(self.cluster.http(0), by, method, path, &[], body)
    }

    #[track_caller]
    fn set(&self, path: &str, body: &Value) -> Value {
        self.ask(ADMIN, "PUT", path, body).ok().json()
    }

    #[track_caller]
    fn get(&self, path: &str) -> Value {
        self.ask(ADMIN, "GET", path, &Value::Null).ok().json()
    }

    /// Runs `banyanctl` as the administrator.
    #[track_caller]
    fn command(&self, line: &str) -> String {
        Shell::at(self.cluster.http(0)).admin(&Vec::from_iter(line.split(' ')))
    }

    fn connect(&self, options: &ConnectOptions) -> Client {
        Client::connect_soon(self.cluster.mqtt(0), options)
    }

    /// Connects with a persistent session.
    fn device(&self, client_id: &str, by: By<'_>) -> Client {
        let mut options = login(client_id, by);
        (options.connect.clean_start, options.connect.session_expiry_s) = (false, Some(3_600));
        self.connect(&options)
    }

    /// The topics of `filter` that have a value.
    fn topics(&self, filter: &str) -> Vec<String> {
        let page = self.get(&format!("/v1/topics?filter={}", filter.replace('#', "%23")));
        let items = page["items"].as_array().unwrap().iter();
        items.map(|item| item["topic"].as_str().unwrap().to_owned()).collect()
    }

    /// Lets a worker of `by` get `job` in the group `workers`, and makes a dead letter of it. Returns its topic.
    fn give_up(&self, worker: &mut Client, job: Publish, by: By<'_>, tenant: &str) -> String {
        self.connect(&login("admin", by)).put(job);
        let message = unacknowledged(worker);
        let tenant = if tenant.is_empty() {
            String::new()
        } else {
            format!("tenant={tenant}")
        };
        let groups = self.get(&format!("/v1/groups/workers?{tenant}"));
        let mut oldest = groups["items"].as_array().unwrap().iter().map(|group| &group["oldest"]);
        let cursor = &oldest
            .find(|oldest| oldest["topic"] == str::from_utf8(&message.topic).unwrap())
            .unwrap()["cursor"];
        let path = format!("/v1/groups/workers/skip?{tenant}&cursor={}", cursor.as_str().unwrap());
        let skipped = self.ask(ADMIN, "POST", &path, &Value::Null).ok().json();
        skipped["dead_letter"].as_str().unwrap().to_owned()
    }
}

/// CONNECT of `b`, with a will that is retained.
fn with_will(client_id: &str, topic: &str) -> ConnectOptions {
    let mut options = super::clients::with_will(login(client_id, B), topic);
    options.connect.will.as_mut().unwrap().retain = true;
    options
}

/// The next message of `client`, which it does not acknowledge.
fn unacknowledged(client: &mut Client) -> Publish {
    let pick = |packet: &Packet| match packet {
        Packet::Publish(publish) => Some(Publish::clone(publish)),
        _ => None,
    };
    client.await_packet(pick).unwrap()
}
