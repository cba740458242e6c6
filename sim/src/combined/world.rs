//! The state that all clients of a run share, and their requests.

use std::cell::{Cell, Ref, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use banyan_runtime::net::{BoxStream, Net};
use futures_util::stream::{FuturesUnordered, StreamExt};
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::Breach;
use super::customer::Customer;
use super::features::Kind;
use super::journal::Journal;
use crate::client::Login;
use crate::client::http::HttpClient;
use crate::client::mqtt::{MqttClient, MqttError, SessionOptions};
use crate::cluster::Cluster;
use crate::cluster::node::{http_address, mqtt_address};
use crate::components::net::SimNet;
use crate::components::random::stream;
use crate::faults::plan::Plan;
use crate::fleet::Phase;
use crate::history::{RunSettings, Time};
use crate::invariants::coverage::Coverage;

/// Time limit for a CONNACK or an answer.
pub(super) const TIMEOUT: Duration = Duration::from_secs(2);
/// The subtree that both customers use.
pub(super) const COMMON: &str = "common";
/// The number of devices in each subtree.
const DEVICES: u32 = 3;
/// The padding of a usual payload. With it the log grows fast enough for snapshots.
const PADDING_BYTES: usize = 200;
/// Time between two tests of a condition for which a client waits.
const POLL: Duration = Duration::from_millis(50);

pub(super) struct World {
    pub(super) seed: u64,
    /// The names of the features that the seed has chosen.
    features: Vec<&'static str>,
    net: SimNet,
    /// The nodes to which clients connect.
    pub(super) nodes: RefCell<Vec<u64>>,
    pub(super) phase: Cell<Phase>,
    pub(super) healed_at: Cell<Option<Time>>,
    pub(super) admin: Login,
    pub(super) customers: [Customer; 2],
    pub(super) journal: RefCell<Journal>,
    /// The sizes of padding among which each write chooses.
    pub(super) paddings: RefCell<Vec<usize>>,
    last_number: Cell<u64>,
    /// The numbers of the messages that were published with QoS 0. They may reach readers without the log.
    pub(super) unacknowledged: RefCell<BTreeSet<u64>>,
    /// The requests that the administrator still repeats, each with its last answer.
    repeated: RefCell<BTreeMap<String, String>>,
    /// The first breach that a client has seen.
    pub(super) breach: Cell<Option<Breach>>,
    pub(super) coverage: RefCell<Coverage>,
}

/// The randomness and the credentials of one task.
pub(super) struct Client<'a> {
    pub(super) world: &'a World,
    pub(super) random: StdRng,
    login: Login,
}

impl World {
    pub(super) fn new(cluster: &Cluster, plan: &Plan, settings: &RunSettings) -> Self {
        Self {
            seed: plan.seed,
            features: super::feature_names(plan),
            healed_at: Cell::default(),
            net: SimNet::new(Arc::clone(cluster.wire())),
            nodes: RefCell::new((1..=plan.node_count).collect()),
            phase: Cell::new(Phase::Setup),
            admin: Login::default(),
            customers: Customer::both(plan),
            journal: Journal::new(settings).into(),
            paddings: vec![PADDING_BYTES; 12].into(),
            last_number: Cell::default(),
            unacknowledged: RefCell::default(),
            repeated: RefCell::default(),
            breach: Cell::default(),
            coverage: RefCell::default(),
        }
    }

    /// Whether the seed has chosen `feature`.
    pub(super) fn has(&self, feature: &Kind) -> bool {
        self.features.contains(&feature.name)
    }

    /// A client with the randomness of `name`, which must be unique.
    pub(super) fn client(&self, name: &str, login: &Login) -> Client<'_> {
        Client {
            world: self,
            random: stream(self.seed, name),
            login: login.clone(),
        }
    }

    /// A client with all rights.
    pub(super) fn operator(&self, name: &str) -> Client<'_> {
        self.client(&format!("operator of {name}"), &self.admin)
    }

    pub(super) fn has_traffic(&self) -> bool {
        self.phase.get() == Phase::Traffic
    }

    pub(super) fn revision(&self) -> u64 {
        self.journal.borrow().state().revision()
    }

    pub(super) fn count(&self, event: &'static str, count: u64) {
        self.coverage.borrow_mut().add(event, count);
    }

    /// Ends the run, unless an earlier breach does.
    pub(super) fn fail(&self, breach: Breach) {
        self.breach.set(self.breach.take().or(Some(breach)));
    }

    pub(super) async fn until(&self, condition: impl Fn() -> bool) {
        while !condition() {
            sleep(POLL).await;
        }
    }

    /// The journal, once it has `revision`. A node that answers and crashes in one step is ahead of it until the next leader.
    pub(super) async fn journal_at(&self, revision: u64) -> Ref<'_, Journal> {
        let limit = Instant::now() + Duration::from_secs(60);
        self.until(|| self.revision() >= revision || Instant::now() >= limit)
            .await;
        if self.revision() < revision {
            self.fail((
                "I-10",
                format!("a client has seen revision {revision}, which the log lacks"),
            ));
        }
        self.journal.borrow()
    }

    /// Counts `event` if a client has read the `expected` answer, and otherwise ends the run.
    pub(super) fn compare(
        &self,
        (invariant, event): (&'static str, &'static str),
        what: &str,
        read: &Value,
        expected: &Value,
    ) {
        match read == expected {
            true => self.count(event, 1),
            false => self.fail((invariant, format!("{what} is {read} instead of {expected}"))),
        }
    }

    /// I-61: the administrator's requests have succeeded.
    pub(super) fn check_requests(&self) -> Result<(), Breach> {
        let repeated = self.repeated.borrow();
        let first = repeated.first_key_value();
        first.map_or(Ok(()), |(request, answer)| {
            Err(("I-61", format!("{request} still gets {answer}")))
        })
    }

    /// Serves each connection to `port` of the clients' host.
    pub(super) async fn listen<F: Future>(&self, port: u16, serve: impl Fn(BoxStream) -> F) {
        let mut listener = self.net.bind(&format!("0.0.0.0:{port}")).await.expect("a free port");
        let mut connections = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased;
                Some(_) = connections.next() => {}
                accepted = listener.accept() => connections.extend(accepted.map(|(stream, _)| serve(stream))),
            }
        }
    }
}

impl Client<'_> {
    pub(super) async fn pause(&mut self, range_ms: RangeInclusive<u64>) {
        sleep(Duration::from_millis(self.random.random_range(range_ms))).await;
    }

    /// Pauses, and returns whether the traffic goes on.
    pub(super) async fn goes_on(&mut self, range_ms: RangeInclusive<u64>) -> bool {
        self.pause(range_ms).await;
        self.world.has_traffic()
    }

    pub(super) fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices.choose(&mut self.random).expect("there are choices").clone()
    }

    pub(super) fn any_node(&mut self) -> u64 {
        self.pick(&self.world.nodes.borrow())
    }

    /// One of the devices beneath `root`.
    pub(super) fn device_in(&mut self, root: &str) -> String {
        format!("{root}/d{}", self.random.random_range(0..DEVICES))
    }

    /// One of the topics that clients write beneath `root`.
    pub(super) fn topic_in(&mut self, root: &str) -> String {
        let leaf = self.pick(&["state", "state", "limits", "event", "raw"]);
        format!("{}/{leaf}", self.device_in(root))
    }

    /// The number and the JSON of a new write. One of its members has a changing name, so that a merge differs from a replacement.
    pub(super) fn new_body(&mut self) -> (u64, Value) {
        self.world.last_number.update(|number| number + 1);
        let (number, padding) = (self.world.last_number.get(), self.pick(&self.world.paddings.borrow()));
        let mut body = json!({ "n": number, "size": self.random.random_range(0..12), "padding": ".".repeat(padding) });
        body[self.pick(&["x", "y", "z"])] = number.into();
        (number, body)
    }

    /// Sends a request once, to any node. Returns the status and the body of the answer.
    pub(super) async fn request(&mut self, method: &str, target: &str, body: &Value) -> Option<(u16, Value)> {
        let address = http_address(self.any_node());
        let mut http = HttpClient::new(Arc::new(self.world.net.clone()), &address, &self.login);
        let (status, lines) = http.request_lines(method, target, &[], body, TIMEOUT).await?;
        Some((status, lines.into_iter().next().unwrap_or_default()))
    }

    /// The answer to a GET, if it succeeds.
    pub(super) async fn get(&mut self, target: &str) -> Option<Value> {
        let (status, answer) = self.request("GET", target, &Value::Null).await?;
        (status == 200).then_some(answer)
    }

    /// Repeats a request until it succeeds, and returns the answer.
    pub(super) async fn insist(&mut self, method: &str, target: &str, body: &Value) -> Value {
        let (world, request) = (self.world, format!("{method} {target}"));
        world
            .repeated
            .borrow_mut()
            .insert(request.clone(), "no answer".to_owned());
        loop {
            match self.request(method, target, body).await {
                Some((200..300, answer)) => {
                    world.repeated.borrow_mut().remove(&request);
                    return answer;
                }
                Some((status, answer)) => drop(
                    world
                        .repeated
                        .borrow_mut()
                        .insert(request.clone(), format!("{status} {answer}")),
                ),
                None => {}
            }
            self.pause(100..=600).await;
        }
    }

    /// Connects to any node.
    pub(super) async fn connect(&mut self, client_id: &str, options: SessionOptions) -> Result<MqttClient, MqttError> {
        self.connect_with(client_id, options, &[]).await
    }

    /// As [`connect`](Self::connect), with the user properties `controls`.
    pub(super) async fn connect_with(
        &mut self,
        client_id: &str,
        options: SessionOptions,
        controls: &[&'static str],
    ) -> Result<MqttClient, MqttError> {
        let (address, login) = (mqtt_address(self.any_node()), (client_id, self.login.token()));
        let (mqtt, _) = MqttClient::resume_with(&self.world.net, &address, login, options, controls, TIMEOUT).await?;
        Ok(mqtt)
    }
}

/// The options of a session that ends with its connection.
pub(super) const CLEAN: SessionOptions = SessionOptions {
    clean_start: true,
    expiry_s: 0,
    will: None,
    receive_maximum: None,
};
