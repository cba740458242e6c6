//! The scenario `fleet`: devices sleep while commands wait for them, and readings overflow the storage for messages (I-30 to I-32).
//!
//! The scenario `workers` has only readings, and a group with a policy (I-30, I-33).
//!
//! The model of the log drops no messages, so the clients do the checks.
//!
//! | module | responsibility |
//! |---|---|
//! | `ledger` | acknowledged and received messages, gaps, and the checks |
//! | `publisher` | sends readings or commands, one at a time |
//! | `receiver` | a persistent session that comes and goes |
//! | `worker` | a member of a group with a policy |

mod ledger;
mod publisher;
mod receiver;
mod worker;

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use banyan_mqtt::QoS;
use futures_util::future::{join, join_all, join3};
use rand::Rng;
use rand::rngs::StdRng;

pub(crate) use self::ledger::Ledger;
use self::ledger::Reader;
use self::receiver::Receiver;
use crate::cluster::links::host;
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
    /// Nothing is published, and no receiver sleeps.
    Ending,
}

/// What all clients share.
pub(crate) struct Fleet {
    net: SimNet,
    node_count: u64,
    seed: u64,
    /// Whether it is the scenario `workers`.
    has_policy: bool,
    pub(crate) phase: Cell<Phase>,
    /// Clients that have not subscribed, or set the policy, yet.
    pub(crate) unsubscribed: Cell<u32>,
    pub(crate) ledger: RefCell<Ledger>,
}

impl Fleet {
    pub(crate) fn new(wire: Arc<Wire>, node_count: u64, seed: u64, has_policy: bool) -> Self {
        Self {
            net: SimNet::new(wire),
            node_count,
            seed,
            has_policy,
            phase: Cell::new(Phase::Setup),
            unsubscribed: Cell::new(WORKERS + if has_policy { 2 } else { DEVICES + 1 }),
            ledger: RefCell::default(),
        }
    }

    /// Runs until the simulation ends.
    pub(crate) async fn run(&self) {
        let publishers = (0..PUBLISHERS).map(|number| publisher::run(self, number));
        if self.has_policy {
            let workers = (0..=WORKERS).map(|number| worker::run(self, number));
            join3(worker::operate(self), join_all(workers), join_all(publishers)).await;
            return;
        }
        let qos = |number: u64| [QoS::AtLeastOnce, QoS::ExactlyOnce][(number % 2) as usize];
        let devices = (0..DEVICES).map(|number| {
            // The first is a gateway, whose filters follow its cursor in steps.
            let unused = (0..if number == 0 { 20 } else { 0 }).map(|other| format!("unused/{other}"));
            Receiver {
                client_id: format!("device-{number}"),
                reader: Reader::Device(number),
                filters: unused.chain([format!("cmd/{number}"), "all".to_owned()]).collect(),
                qos: qos(number.into()),
            }
        });
        let workers = (0..WORKERS).map(|number| Receiver {
            client_id: format!("worker-{number}"),
            reader: Reader::Group,
            filters: vec!["$share/workers/data/+".to_owned()],
            qos: qos(self.seed),
        });
        let archive = Receiver {
            client_id: "archive".to_owned(),
            reader: Reader::Archive,
            filters: vec!["data/#".to_owned()],
            qos: qos(self.seed / 2),
        };
        let receivers = devices.chain(workers).chain([archive]);
        join(
            join_all(receivers.map(|receiver| receiver.run(self))),
            join_all(publishers),
        )
        .await;
    }

    /// Whether the policy has a key.
    const fn is_ordered(&self) -> bool {
        !self.seed.is_multiple_of(4)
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
