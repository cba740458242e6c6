//! The workload: about ten clients, over both protocols, at all nodes, drawn from a seed.
//!
//! Each client has its own randomness, so events of one client do not change the requests of another. They record all
//! requests and answers in the [`Recorder`]; other modules check them.
//!
//! | file | concept |
//! |---|---|
//! | `plan` | the set of clients and their behaviour |
//! | `topics` | the topics and filters they use |
//! | `calls` | draws one request after the other |
//! | `device` | has a persistent session: QoS 1 or 2 both ways, at any node |
//! | `visitor` | has a short session, and a share of the shared subscription |
//! | `witness` | a connection that its own client has replaced |
//! | `session` | common parts of clients with wills and sessions |
//! | `ending` | coordinates their end |
//! | `publisher` | writes over MQTT with a window, is killed and resends elsewhere |
//! | `requester` | reads, writes and lists over HTTP |
//! | `subscriber` | follows a filter, resumes, reads slowly |
//! | `twin` | takes over the connection of another client |
//! | `teller` | moves amounts between accounts by transactions |
//! | `views` | write documents, query and follow views |
//! | `history` | write topics with a history, read their past, and revert them |
//! | `roaming` | requests at changing nodes, for both |
//! | `steward` | the administrator: changes users, tokens and rules |
//! | `marks` | writes the protected topics, as the administrator |
//! | `guest` | has limited rights, over MQTT |
//! | `reader` | has limited rights, over HTTP |

mod calls;
mod device;
mod ending;
mod guest;
pub mod history;
mod marks;
mod plan;
mod publisher;
mod reader;
mod requester;
mod roaming;
mod session;
mod steward;
mod subscriber;
mod teller;
mod topics;
mod twin;
pub mod views;
mod visitor;
mod witness;

use std::sync::Arc;
use std::time::Duration;

use banyan_runtime::clock::Clock;
use banyan_runtime::net::Net;
use rand::SeedableRng;
use rand::rngs::StdRng;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

pub use self::ending::Ending;
pub use self::marks::WHISPER_TOPICS;
pub(crate) use self::plan::around;
pub use self::plan::{
    Behaviour, ClientPlan, Device, Guest, Publisher, Reader, Requester, Steward, Subscriber, Twin, Visitor,
    WorkloadPlan, Writes,
};
pub use self::session::{DEVICE_FILTER, JOB_FILTER, JOB_TOPICS, WILL_CLIENTS};
pub use self::topics::Topics;
use crate::client::{Keys, Login};
use crate::history::{Now, Recorder};

/// Client addresses of a node, `host:port`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeAddresses {
    /// The node.
    pub node: u64,
    /// MQTT.
    pub mqtt: String,
    /// HTTP.
    pub http: String,
}

/// Time a client may need to end, in addition to its request timeout: it connects, waits for missing messages, and
/// pauses.
pub const ENDS_WITHIN: Duration = subscriber::CONNECT_TIMEOUT
    .saturating_add(device::END)
    .saturating_add(Duration::from_secs(3));

/// Signals to end clients.
#[derive(Debug, Clone, Default)]
pub struct Stop {
    /// Publishers and requesters send nothing new, and end after every request is answered or abandoned.
    pub requests: CancellationToken,
    /// Subscribers end after they have received all messages of their node. Cancel it some time after the requests have
    /// ended.
    pub subscriptions: CancellationToken,
}

/// The environment of a client.
#[derive(Clone)]
pub struct Context {
    /// Its network.
    pub net: Arc<dyn Net>,
    /// The nodes it may use.
    pub nodes: Arc<[NodeAddresses]>,
    /// Records its requests and observations.
    pub recorder: Recorder,
    /// The time of the run.
    pub now: Now,
    /// The client's clock, for timestamps.
    pub wall: Arc<dyn Clock>,
    /// Request timeout: longer than the nodes' own timeouts.
    pub timeout: Duration,
    /// Signals to end.
    pub stop: Stop,
    /// Coordination with other clients that have sessions.
    pub ending: Ending,
    /// The credentials of clients with all rights, once there are any.
    pub login: Login,
    /// The credentials of clients with limited rights.
    pub keys: Keys,
}

/// Runs one client until it is stopped.
pub async fn client(plan: ClientPlan, context: Context) {
    let rng = StdRng::seed_from_u64(plan.seed);
    match plan.behaviour {
        Behaviour::Publisher(behaviour) => publisher::run(plan.client, behaviour, plan.topics, context, rng).await,
        Behaviour::Requester(behaviour) => requester::run(plan.client, behaviour, plan.topics, context, rng).await,
        Behaviour::Subscriber(behaviour) => subscriber::run(plan.client, behaviour, plan.topics, context, rng).await,
        Behaviour::Device(behaviour) => device::run(plan.client, behaviour, context, rng).await,
        Behaviour::Visitor(behaviour) => visitor::run(plan.client, behaviour, context, rng).await,
        Behaviour::Teller { pause } => teller::run(plan.client, pause, context, rng).await,
        Behaviour::Twin(behaviour) => twin::run(behaviour, context, rng).await,
        Behaviour::Steward(behaviour) => steward::run(plan.client, behaviour, plan.topics, context, rng).await,
        Behaviour::Guest(behaviour) => guest::run(plan.client, behaviour, plan.topics, context, rng).await,
        Behaviour::Reader(behaviour) => reader::run(plan.client, behaviour, plan.topics, context, rng).await,
    }
}

/// Clients that run as tasks.
pub struct Workload {
    stop: Stop,
    requests: Vec<JoinHandle<()>>,
    subscriptions: Vec<JoinHandle<()>>,
}

/// Starts every client of `plan` as a task.
#[must_use]
pub fn spawn(plan: &WorkloadPlan, context: &Context) -> Workload {
    let (mut requests, mut subscriptions) = (Vec::new(), Vec::new());
    for one in &plan.clients {
        let task = tokio::spawn(client(one.clone(), context.clone()));
        match one.behaviour {
            Behaviour::Subscriber(_) | Behaviour::Device(_) | Behaviour::Guest(_) => subscriptions.push(task),
            _ => requests.push(task),
        }
    }
    Workload {
        stop: context.stop.clone(),
        requests,
        subscriptions,
    }
}

impl Workload {
    /// Stops requests, lets subscribers receive for `drain`, then stops them too. Clients that do not end within
    /// `patience`, their request timeout, and [`ENDS_WITHIN`] are aborted; returns their number.
    ///
    /// # Panics
    /// If a client panicked.
    pub async fn finish(self, drain: Duration, patience: Duration) -> usize {
        let deadline = patience + ENDS_WITHIN;
        self.stop.requests.cancel();
        let mut aborted = join(self.requests, deadline).await;
        tokio::time::sleep(drain).await;
        self.stop.subscriptions.cancel();
        aborted += join(self.subscriptions, deadline).await;
        aborted
    }
}

async fn join(tasks: Vec<JoinHandle<()>>, deadline: Duration) -> usize {
    let mut aborted = 0;
    for mut task in tasks {
        match timeout(deadline, &mut task).await {
            Ok(ended) => ended.expect("a client panicked"),
            Err(_) => {
                task.abort();
                aborted += 1;
            }
        }
    }
    aborted
}
