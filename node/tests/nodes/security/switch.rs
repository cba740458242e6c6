//! The rules are switched on while messages flow: clients that have credentials notice nothing.
//!
//! Each client publishes serial numbers to the next one, at QoS 1.
//!
//! ```text
//! BANYAN_CLIENTS=1000 cargo test -p banyan-node --test nodes security::switch -- --nocapture
//! ```

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{Client, ClientError, ConnectOptions};
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::{VERSIONS, event, payload_of};
use banyan_testing::wait::until;
use banyan_testing::{OnDrop, number_from_environment};
use serde_json::{Value, json};

use super::canary::Admin;
use super::guest::{agent, send};
use super::{By, PASSWORD, basic, login, with_login};

const TIMEOUT: Duration = Duration::from_secs(60);
/// Messages of all clients together.
const MESSAGES_PER_SECOND: usize = 500;
/// Messages that each client receives before and after a change of the mode.
const MESSAGES: u64 = 3;

/// The messages to one client.
#[derive(Default)]
struct Mailbox {
    sent: AtomicU64,
    received: AtomicU64,
}

struct Ring<'a> {
    cluster: &'a Cluster,
    mailboxes: Vec<Mailbox>,
    connected: AtomicUsize,
    /// Clients that publish no more.
    silent: AtomicUsize,
    is_over: AtomicBool,
}

impl Ring<'_> {
    fn size(&self) -> usize {
        self.mailboxes.len()
    }

    fn wait_for(&self, clients: &AtomicUsize) {
        let are_all = || (clients.load(Ordering::Relaxed) == self.size()).then_some(());
        until("all clients", TIMEOUT, are_all);
    }

    /// Runs client `at`, which loses neither its connection nor a message.
    fn run(&self, at: usize, by: By<'_>) {
        let options = with_login(ConnectOptions::new(VERSIONS[at % 2], &format!("client-{at}")), by);
        let mut client = Client::connect_soon(self.cluster.mqtt(at % self.cluster.size()), &options);
        client.follow(&format!("ring/{at}"));
        self.connected.fetch_add(1, Ordering::Relaxed);
        self.wait_for(&self.connected);

        let own = &self.mailboxes[at];
        let next = (at + 1) % self.size();
        let pause = Duration::from_secs(1) * self.size() as u32 / MESSAGES_PER_SECOND as u32;
        let receive = |client: &mut Client, timeout| {
            let publish = match client.next_message(timeout) {
                Ok(publish) => publish,
                Err(ClientError::Timeout) => return,
                Err(error) => panic!("client {at} lost its connection: {error}"),
            };
            let expected = own.received.fetch_add(1, Ordering::Relaxed) + 1;
            assert_eq!(
                payload_of(&publish),
                expected.to_string(),
                "client {at} missed messages"
            );
        };
        while !self.is_over.load(Ordering::Relaxed) {
            let serial = self.mailboxes[next].sent.fetch_add(1, Ordering::Relaxed) + 1;
            client.put(event(&format!("ring/{next}"), serial.to_string()));
            let due = Instant::now() + pause;
            while Instant::now() < due {
                receive(&mut client, due.saturating_duration_since(Instant::now()));
            }
        }
        self.silent.fetch_add(1, Ordering::Relaxed);
        self.wait_for(&self.silent);
        until("last message", TIMEOUT, || {
            receive(&mut client, Duration::from_millis(10));
            (own.received.load(Ordering::Relaxed) == own.sent.load(Ordering::Relaxed)).then_some(())
        });
        client.disconnect();
    }

    /// Waits until each client has received more messages.
    fn flow(&self) {
        let received = || {
            self.mailboxes
                .iter()
                .map(|mailbox| mailbox.received.load(Ordering::Relaxed))
        };
        let before: Vec<_> = received().collect();
        until("messages to all clients", TIMEOUT, || {
            let mut counts = received().zip(&before);
            counts.all(|(now, before)| now >= before + MESSAGES).then_some(())
        });
    }
}

#[test]
fn clients_with_credentials_notice_nothing() {
    let cluster = Cluster::start(3, &[]);
    let admin = Admin::new(&cluster);
    admin.set_role("device", &["allow read,write ring/#".to_owned()]);
    let user = json!({ "roles": ["device"], "password": PASSWORD });
    admin.call("PUT", "/v1/security/users/device", &user);
    cluster.wait_until_equal();
    let token = json!({ "user": "device", "rules": ["allow read,write #"] });
    let token = admin.call("POST", "/v1/security/tokens", &token);
    let credentials = [By::User("device"), By::Token(token["token"].as_str().expect("a token"))];

    let mut ring = Ring {
        cluster: &cluster,
        mailboxes: Vec::new(),
        connected: AtomicUsize::new(0),
        silent: AtomicUsize::new(0),
        is_over: AtomicBool::new(false),
    };
    let clients = number_from_environment("BANYAN_CLIENTS", 30);
    ring.mailboxes.resize_with(clients, Mailbox::default);
    let status = || admin.call("GET", "/v1/security", &Value::Null);
    std::thread::scope(|scope| {
        let _ends = OnDrop(|| ring.is_over.store(true, Ordering::Relaxed));
        let ring = &ring;
        for at in 0..clients {
            scope.spawn(move || ring.run(at, credentials[at / 2 % 2]));
        }
        ring.wait_for(&ring.connected);
        let mut unknown = None;
        for mode in ["observe", "enforce"] {
            ring.flow();
            let change = json!({ "mode": mode });
            let before = status();
            let wrong = basic("admin", "wrong");
            let body = change.to_string();
            let refused = send(
                &agent(),
                cluster.http(1),
                Some(&wrong),
                "PUT",
                "/v1/security",
                &[],
                body.as_bytes(),
            );
            assert_eq!(refused.status(), 401);
            assert_eq!(status(), before);
            let started = Instant::now();
            admin.call("PUT", "/v1/security", &change);
            assert_eq!(status()["mode"], mode);
            ring.flow();
            println!(
                "{mode}: all clients have received {MESSAGES} messages after {:?}",
                started.elapsed()
            );
            if mode == "observe" {
                unknown = Some(Client::connect_soon(cluster.mqtt(2), &login("unknown", By::Nobody)));
            }
        }
        let reason = unknown.expect("a client without credentials").end_reason();
        assert_eq!(reason, ReasonCode::AdministrativeAction);
    });
    let messages: u64 = ring
        .mailboxes
        .iter()
        .map(|mailbox| mailbox.received.load(Ordering::Relaxed))
        .sum();
    println!("{clients} clients, {messages} messages, none missing, no connection lost");
}

/// A cluster whose last node learns of everything later than the others.
fn with_distant_node() -> (Cluster, impl Sized) {
    let cluster = Cluster::new(3, &[]);
    (0..2).for_each(|node| cluster.spawn_with(node, &[("bootstrap_majority", "true")]));
    cluster.wait_until_ready(0);
    let link = cluster.spawn_behind_slow_link(2, Duration::from_millis(100));
    cluster.wait_until_ready(2);
    (cluster, link)
}

/// A node may see a guess before it knows the user, and judge it twice.
#[test]
fn a_guess_counts_once_on_a_distant_node() {
    let (cluster, _link) = with_distant_node();
    let admin = Admin::new(&cluster);
    admin.call("PUT", "/v1/security", &json!({ "mode": "enforce" }));
    admin.call(
        "PUT",
        "/v1/security/users/ann",
        &json!({ "roles": [], "password": PASSWORD }),
    );
    let agent = agent();
    let statuses = (0..=10).map(|attempt| {
        let guess = basic("ann", &format!("guess {attempt}"));
        let answer = send(&agent, cluster.http(2), Some(&guess), "GET", "/v1/topics", &[], &[]);
        answer.status().as_u16()
    });
    let expected = [vec![401; 10], vec![429]].concat();
    assert_eq!(statuses.collect::<Vec<_>>(), expected);
}

/// The client may connect before its node has applied the change that has created its token.
#[test]
fn new_credentials_count_on_distant_nodes() {
    let (cluster, _link) = with_distant_node();
    let admin = Admin::new(&cluster);
    admin.set_role("device", &["allow read a".to_owned()]);
    admin.call("PUT", "/v1/security/users/device", &json!({ "roles": ["device"] }));
    cluster.wait_until_equal();
    let token = json!({ "user": "device", "rules": ["allow read #"] });
    let token = admin.call("POST", "/v1/security/tokens", &token);
    let by = By::Token(token["token"].as_str().expect("a token"));
    let mut client = Client::connect_soon(cluster.mqtt(2), &login("device", by));
    client.follow("a");
    admin.call("PUT", "/v1/security", &json!({ "mode": "enforce" }));
    admin.call("PUT", "/v1/topics/a", &json!("on"));
    client.expect("a", "\"on\"");
}
