//! The clients of a run: the workload of its seed, and at the end a write and a read at every node that stays up.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::bugs::Part;
use crate::client::http::{HttpClient, Listing};
use crate::client::{Keys, Login};
use crate::cluster::Cluster;
use crate::cluster::links::host;
use crate::cluster::node::http_address;
use crate::components::clock::{SimClock, simulated_us};
use crate::components::net::{MQTT_PORT, SimNet};
use crate::components::random::stream;
use crate::faults::plan::{ClientSet, Plan};
use crate::history::{Answer, Call, Condition, Consistency, Operation, Recorder, Serial, Transport};
use crate::workload::{self, Context, Ending, NodeAddresses, Stop};

/// Time for subscribers to receive messages after the last request.
const DRAIN: Duration = Duration::from_secs(3);
/// Mean time between the transfers of one teller.
const TELLER_PAUSE: Duration = Duration::from_millis(600);
/// The client that tests nodes at the end.
const LAST_CLIENT: u32 = 99;
/// Time limit of that test.
const LAST_TIMEOUT: Duration = Duration::from_secs(30);

/// The clients of a run.
pub struct Clients {
    recorder: Recorder,
    timeout: Duration,
    finish: CancellationToken,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    /// Nodes that must serve at the end.
    core: Mutex<Vec<u64>>,
    done: CancellationToken,
    failure: Mutex<Option<String>>,
}

impl Clients {
    /// Starts the clients of `plan`. A scenario with its own phases starts its own clients.
    pub fn start(cluster: &mut Cluster, plan: &Plan) -> Self {
        let nodes: Vec<_> = cluster.nodes().keys().map(|id| addresses(*id)).collect();
        let recorder = match cluster.bug().is_some_and(|bug| bug.is_in(Part::Answers)) {
            true => Recorder::acknowledging_all(),
            false => Recorder::new(),
        };
        // Longer than the nodes' own timeouts.
        let timeout = Duration::from_millis(plan.knobs.write_timeout_ms) + Duration::from_secs(3);
        let context = Context {
            net: Arc::new(SimNet::new(Arc::clone(cluster.wire()))),
            nodes: nodes.into(),
            recorder: recorder.clone(),
            now: Arc::new(simulated_us),
            wall: Arc::new(SimClock::default()),
            timeout,
            stop: Stop::default(),
            ending: Ending::default(),
            login: Login::default(),
            keys: Keys::default(),
        };
        let clients = Self {
            recorder,
            timeout,
            finish: CancellationToken::new(),
            shared: Arc::default(),
        };
        let mut rng = stream(plan.seed, "workload");
        let client_set = plan.clients;
        let plan = match client_set {
            ClientSet::Mixed => Some(workload::WorkloadPlan::draw(&mut rng)),
            ClientSet::Bank => Some(workload::WorkloadPlan::bank(TELLER_PAUSE, &mut rng)),
            ClientSet::Views | ClientSet::History => None,
            ClientSet::Mesh(_)
            | ClientSet::Combined
            | ClientSet::Alerts
            | ClientSet::Founding
            | ClientSet::Listed
            | ClientSet::Lasting
            | ClientSet::Fleet
            | ClientSet::Queries
            | ClientSet::Tenants
            | ClientSet::Workers
            | ClientSet::Sinks => {
                return clients;
            }
        };
        let (finish, shared) = (clients.finish.clone(), Arc::clone(&clients.shared));
        cluster.start_clients(async move {
            let stopping = async {
                finish.cancelled().await;
                context.ending.serve(&shared.core.lock());
                context.stop.requests.cancel();
            };
            let aborted = if let Some(plan) = plan {
                let workload = workload::spawn(&plan, &context);
                stopping.await;
                workload.finish(DRAIN, context.timeout * 2).await
            } else if client_set == ClientSet::History {
                tokio::join!(stopping, Box::pin(workload::history::run(&context, rng)));
                0
            } else {
                tokio::join!(stopping, Box::pin(workload::views::run(&context, rng)));
                0
            };
            if aborted > 0 {
                *shared.failure.lock() = Some(format!("{aborted} clients still wait for an answer"));
            }
            let core = shared.core.lock().clone();
            for (id, counter) in core.into_iter().zip(1..) {
                if let Err(error) = use_once(&context, id, counter).await {
                    shared.failure.lock().get_or_insert(error);
                }
            }
            shared.done.cancel();
        });
        clients
    }

    /// The records of the clients.
    #[must_use]
    pub fn recorder(&self) -> &Recorder {
        &self.recorder
    }

    /// Time after which a client gives up.
    #[must_use]
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Ends the clients; the nodes of `core` must serve.
    pub fn finish(&self, core: &[u64]) {
        *self.shared.core.lock() = core.to_vec();
        self.finish.cancel();
    }

    /// Whether all clients have ended.
    #[must_use]
    pub fn are_done(&self) -> bool {
        self.shared.done.is_cancelled()
    }

    /// The errors at the end.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        self.shared.failure.lock().clone()
    }
}

fn addresses(id: u64) -> NodeAddresses {
    NodeAddresses {
        node: id,
        mqtt: format!("{}:{MQTT_PORT}", host(id)),
        http: http_address(id),
    }
}

/// Writes at node `id`, and reads the value back there.
async fn use_once(context: &Context, id: u64, counter: u32) -> Result<(), String> {
    let until = Instant::now() + LAST_TIMEOUT;
    let topic = format!("last/{id}");
    let serial = Serial {
        client: LAST_CLIENT,
        counter,
    };
    let put = Call::Put {
        topic: topic.clone(),
        serial,
        timestamp_us: None,
        condition: Condition::None,
        expiry_s: None,
    };
    let get = Call::Get {
        topic,
        consistency: Consistency::Linearizable,
    };
    for call in [put, get] {
        loop {
            match ask(context, id, call.clone()).await {
                Answer::Written { .. } => break,
                Answer::Value(Some(seen)) if seen.serial == Some(serial) => break,
                answer if Instant::now() >= until => {
                    return Err(format!("node {id} does not serve after the healing: {call}: {answer}"));
                }
                _ => tokio::time::sleep(Duration::from_millis(200)).await,
            }
        }
    }
    Ok(())
}

async fn ask(context: &Context, id: u64, call: Call) -> Answer {
    let operation = context.recorder.begin(Operation {
        client: LAST_CLIENT,
        node: id,
        transport: Transport::Http,
        call: call.clone(),
        invoked_at: (context.now)(),
        returned_at: None,
        answer: None,
    });
    let mut client = HttpClient::new(Arc::clone(&context.net), &addresses(id).http, &context.login);
    let answer = client.call(&call, 0, Listing::Stream, context.timeout).await;
    context.recorder.finish(operation, (context.now)(), answer.clone());
    answer
}
