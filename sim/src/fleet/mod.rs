//! The scenario `fleet`: devices sleep while commands wait for them, and readings overflow the storage for messages (I-30 to I-32).
//!
//! The scenario `workers` has only readings, and a group with a policy (I-30, I-33). In `sinks`, webhooks receive them (I-30, I-32, I-34).
//!
//! The model of the log drops no messages, so the clients do the checks. In all these scenarios, the counts must add up (I-35).
//!
//! | module | responsibility |
//! |---|---|
//! | `law` | compares the counts that the cluster shows with the log |
//! | `ledger` | acknowledged and received messages, gaps, and the checks |
//! | `publisher` | sends readings or commands, one at a time |
//! | `receiver` | a persistent session that comes and goes |
//! | `tenants` | the scenario with two of each receiver |
//! | `webhook`, `copy` | the targets of two sinks; the values that one of them has |
//! | `worker` | a member of a group with a policy |

mod copy;
mod law;
mod ledger;
mod publisher;
mod receiver;
mod tenants;
mod webhook;
mod worker;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use banyan_mqtt::QoS;
use futures_util::future::{join, join_all, join3};
use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::Value;
use tokio::time::sleep;

use self::copy::StateCopy;
pub(crate) use self::ledger::Ledger;
use self::ledger::{Reader, Side};
use self::receiver::Receiver;
pub(crate) use self::receiver::{gap_of, subscribe};
pub(crate) use self::webhook::read_request;
use crate::client::Login;
use crate::client::http::HttpClient;
use crate::cluster::links::host;
use crate::cluster::node::http_address;
use crate::components::net::{MQTT_PORT, SimNet, Wire};
use crate::components::random::stream;

/// The storage for messages: some seconds of readings, and several times all commands.
pub(crate) const KEEP_BYTES: u64 = 64 * 1024;

const DEVICES: u32 = 12;
const WORKERS: u32 = 3;
/// The first publisher sends commands, the others readings.
const PUBLISHERS: u32 = 6;
/// Time limit for a CONNACK or an acknowledgement.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The part of a run that the clients are in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Receivers subscribe.
    Setup,
    Traffic,
    /// Nothing is published, and every receiver is awake and reads.
    Ending,
}

/// The readers of a scenario.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Devices,
    Workers,
    Sinks,
}

/// What all clients share.
pub(crate) struct Fleet {
    net: SimNet,
    node_count: u64,
    seed: u64,
    kind: Kind,
    tenants: &'static [&'static str],
    /// It has credentials once there are tenants.
    admin: Login,
    pub(crate) phase: Cell<Phase>,
    /// Clients that have not subscribed, or set the policy or a sink, yet.
    pub(crate) unsubscribed: Cell<u32>,
    pub(crate) ledger: RefCell<Ledger>,
    pub(crate) copy: RefCell<StateCopy>,
    /// Items that webhooks have skipped because they had them already.
    pub(crate) repetitions: Cell<u64>,
    /// Events without a cursor that the webhook of messages has got.
    unlogged: Cell<u64>,
    shown: RefCell<BTreeMap<Reader, law::Shown>>,
}

impl Fleet {
    pub(crate) fn new(
        wire: Arc<Wire>,
        node_count: u64,
        seed: u64,
        kind: Kind,
        tenants: &'static [&'static str],
    ) -> Self {
        Self {
            net: SimNet::new(wire),
            node_count,
            seed,
            kind,
            tenants,
            admin: Login::default(),
            phase: Cell::new(Phase::Setup),
            unsubscribed: Cell::new(match kind {
                Kind::Devices => (WORKERS + DEVICES + 1) * tenants.len().max(1) as u32,
                Kind::Workers => WORKERS + 2,
                Kind::Sinks => 2,
            }),
            ledger: RefCell::default(),
            copy: RefCell::default(),
            repetitions: Cell::default(),
            unlogged: Cell::default(),
            shown: RefCell::default(),
        }
    }

    /// Runs until the simulation ends.
    pub(crate) async fn run(&self) {
        join(self.run_clients(), law::audit(self)).await;
    }

    async fn run_clients(&self) {
        let publishers = (0..PUBLISHERS).map(|number| publisher::run(self, number));
        if self.kind == Kind::Sinks {
            join3(
                webhook::run(self, false),
                webhook::run(self, true),
                join_all(publishers),
            )
            .await;
            return;
        }
        if self.kind == Kind::Workers {
            let workers = (0..=WORKERS).map(|number| worker::run(self, number));
            join3(worker::operate(self), join_all(workers), join_all(publishers)).await;
            return;
        }
        let tokens = tenants::set_up(self).await;
        let receivers = self
            .sides()
            .flat_map(|side| self.receivers(side, tokens[side].as_ref()));
        join(
            join_all(receivers.map(|receiver| receiver.run(self))),
            join_all(publishers),
        )
        .await;
    }

    fn sides(&self) -> Range<Side> {
        0..self.tenants.len().max(1)
    }

    /// The persistent sessions of one tenant.
    fn receivers(&self, side: Side, token: Option<&String>) -> Vec<Receiver> {
        let qos = |number: u64| [QoS::AtLeastOnce, QoS::ExactlyOnce][(number % 2) as usize];
        let devices = (0..DEVICES).map(|number| {
            // The first is a gateway, whose filters follow its cursor in steps.
            let unused = (0..if number == 0 { 20 } else { 0 }).map(|other| format!("unused/{other}"));
            Receiver {
                client_id: format!("device-{number}"),
                token: token.cloned(),
                reader: Reader::Device(side, number),
                filters: unused.chain([format!("cmd/{number}"), "all".to_owned()]).collect(),
                qos: qos(number.into()),
            }
        });
        let workers = (0..WORKERS).map(|number| Receiver {
            client_id: format!("worker-{number}"),
            token: token.cloned(),
            reader: Reader::Group(side),
            filters: vec!["$share/workers/data/+".to_owned()],
            qos: qos(self.seed),
        });
        let archive = Receiver {
            client_id: "archive".to_owned(),
            token: token.cloned(),
            reader: Reader::Archive(side),
            filters: vec!["data/#".to_owned()],
            qos: qos(self.seed / 2),
        };
        devices.chain(workers).chain([archive]).collect()
    }

    /// Whether the policy has a key.
    const fn is_ordered(&self) -> bool {
        !self.seed.is_multiple_of(4)
    }

    /// Sets a setting for the first time.
    async fn set_up(&self, target: &str, setting: &Value, random: &mut StdRng) {
        self.repeat("PUT", target, setting, random).await;
        self.unsubscribed.update(|count| count - 1);
    }

    /// Repeats a request until it succeeds, and returns the answer.
    async fn repeat(&self, method: &str, target: &str, body: &Value, random: &mut StdRng) -> Value {
        loop {
            sleep(up_to_ms(200, random)).await;
            let address = http_address(random.random_range(1..=self.node_count));
            let mut http = HttpClient::new(Arc::new(self.net.clone()), &address, &self.admin);
            if let Some((200 | 201, answer)) = http.request(method, target, &[], body, TIMEOUT).await {
                return answer;
            }
        }
    }

    fn random(&self, client_id: &str) -> StdRng {
        stream(self.seed, client_id)
    }

    fn any_address(&self, random: &mut StdRng) -> String {
        format!("{}:{MQTT_PORT}", host(random.random_range(1..=self.node_count)))
    }
}

fn up_to_ms(longest_ms: u64, random: &mut StdRng) -> Duration {
    Duration::from_millis(random.random_range(1..=longest_ms))
}
