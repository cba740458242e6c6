//! The clients and checks of several clusters. In the scenario `mesh` they share one database, and the clients use HTTP only.
//!
//! | file | concept |
//! |---|---|
//! | `client` | requests at changing nodes |
//! | `topics` | the documents, and the writes that each of them gets |
//! | `operator` | creates users, databases and jobs |
//! | `writers` | values, deletions, edits and resolutions at one cluster |
//! | `roamer` | edits a copy offline and syncs it with any cluster, as PouchDB does |
//! | `follower` | reads the feed of one cluster, with all rights or limited ones |
//! | `tree` | the revisions of a document, independent of the product's tree |
//! | `ledger` | all that clients have written and read |
//! | `contents` | the database of one cluster at the end |
//! | `ending` | waits for equal clusters and silent links |
//! | `checks` | compares the contents with each other and with the ledger |
//! | `links` | the scenario `links`, in which MQTT links take the place of the database |

mod checks;
#[cfg(test)]
mod checks_test;
mod client;
mod contents;
mod ending;
mod follower;
mod ledger;
pub mod links;
mod operator;
mod roamer;
mod topics;
mod tree;
mod writers;

use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::{join_all, join5};
use rand::RngExt;
use tokio_util::sync::CancellationToken;

use self::client::Client;
use self::follower::Follower;
use self::ledger::Ledger;
use self::links::LinksPlan;
use self::roamer::Roamer;
use crate::cluster::Cluster;
use crate::components::clock::simulated_us;
use crate::components::net::Wire;
use crate::components::random::stream;
use crate::history::{Time, Violation};
use crate::invariants::coverage::Coverage;

/// Number of clusters.
pub const CLUSTERS: usize = 3;

/// The pairs of clusters that have a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Topology {
    /// Every pair.
    Triangle,
    /// All but one, so no second path makes up for a revision that a job skips.
    Chain,
    /// None: only roamers carry revisions, and values stay unrevised for long.
    Islands,
    /// None, and there is no database: sinks and sources link sites with a hub.
    Links(LinksPlan),
}

/// The variant of the mesh that a seed runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MeshPlan {
    /// The pairs of clusters that have a job.
    pub topology: Topology,
    /// The cluster that is replaced by its backup during the faults.
    pub restored: Option<usize>,
}

impl MeshPlan {
    /// Draws the variant of `seed`.
    #[must_use]
    pub fn draw(seed: u64) -> Self {
        Self {
            topology: match seed % 8 {
                3 => Topology::Chain,
                7 => Topology::Islands,
                _ => Topology::Triangle,
            },
            restored: (seed % 5 == 1).then(|| stream(seed, "mesh").random_range(0..CLUSTERS)),
        }
    }

    /// The cluster that the job of `cluster` syncs with.
    fn partner_of(self, cluster: usize) -> Option<usize> {
        match self.topology {
            Topology::Triangle => Some((cluster + 1) % CLUSTERS),
            Topology::Chain => Some(cluster + 1).filter(|partner| *partner < CLUSTERS),
            Topology::Islands | Topology::Links(_) => None,
        }
    }
}

/// The state that the clients share with each other and with the run.
pub(crate) struct Mesh {
    seed: u64,
    plan: MeshPlan,
    wire: Arc<Wire>,
    /// The nodes of each cluster.
    members: Vec<Vec<u64>>,
    /// The administrator's token in each cluster.
    tokens: [OnceCell<String>; CLUSTERS],
    ledger: RefCell<Ledger>,
    restored: CancellationToken,
    /// Set once users, databases and jobs exist.
    pub(crate) is_set_up: Cell<bool>,
    /// Set while the clients wait for the run to clone a site.
    pub(crate) awaits_clone: Cell<bool>,
    /// The ledger of the scenario `links`.
    pub(crate) links: RefCell<links::Ledger>,
    /// Ends the writes, and begins the final checks.
    pub(crate) stop: CancellationToken,
    /// The first violation, or success after the final checks.
    pub(crate) result: OnceCell<Result<(), Violation>>,
    pub(crate) coverage: RefCell<Coverage>,
}

impl Mesh {
    /// Starts the clients.
    pub(crate) fn start(cluster: &mut Cluster, seed: u64, plan: MeshPlan) -> Rc<Self> {
        let mesh = Rc::new(Self {
            seed,
            plan,
            wire: Arc::clone(cluster.wire()),
            members: cluster.initial_members().to_vec(),
            tokens: Default::default(),
            ledger: RefCell::default(),
            restored: CancellationToken::new(),
            is_set_up: Cell::new(false),
            awaits_clone: Cell::new(false),
            links: RefCell::default(),
            stop: CancellationToken::new(),
            result: OnceCell::new(),
            coverage: RefCell::default(),
        });
        let shared = Rc::clone(&mesh);
        cluster.start_clients(async move {
            let result = Box::pin(shared.run()).await;
            shared.result.get_or_init(|| result);
        });
        mesh
    }

    /// Records that `cluster` was replaced by its backup.
    pub(crate) fn mark_restored(&self, cluster: usize, at: Time) {
        self.ledger.borrow_mut().restore = Some((cluster, at));
        self.restored.cancel();
    }

    async fn run(&self) -> Result<(), Violation> {
        if let Topology::Links(plan) = &self.plan.topology {
            return links::run(self, plan).await;
        }
        join_all(self.clients("operator").map(operator::set_up)).await;
        let limited = operator::add_limited_reader(Client::new(self, "reader", 0)).await;
        join_all(self.clients("linker").map(operator::link)).await;
        self.is_set_up.set(true);

        let mut roamers: Vec<_> = self
            .clients("roamer")
            .map(|client| Roamer::new(client, topics::SHARED))
            .collect();
        // Readers turn values into revisions. The last cluster has no follower, so merges meet values that are not revised.
        let mut followers = [limited, Client::new(self, "follower", 1)].map(Follower::new);
        let working = join5(
            join_all(self.clients("device").map(writers::write_values)),
            join_all(self.clients("editor").map(writers::edit_and_resolve)),
            writers::bring_long_histories(Client::new(self, "historian", self.seed as usize % CLUSTERS)),
            join_all(roamers.iter_mut().map(Roamer::run)),
            join_all(followers.iter_mut().map(Follower::run)),
        );
        tokio::join!(
            self.stop.run_until_cancelled(working),
            operator::resume_after_restore(self)
        );
        ending::run(self, &mut roamers, &mut followers).await
    }

    /// One client for each cluster.
    fn clients(&self, role: &'static str) -> impl Iterator<Item = Client<'_>> {
        (0..CLUSTERS).map(move |cluster| Client::new(self, role, cluster))
    }

    pub(crate) fn count(&self, event: &'static str, count: usize) {
        self.coverage.borrow_mut().add(event, count as u64);
    }

    /// Ends the run with a violation.
    fn fail(&self, invariant: &'static str, message: String) {
        self.result.get_or_init(|| Err(violation(invariant, message)));
    }
}

fn violation(invariant: &'static str, message: String) -> Violation {
    Violation {
        invariant,
        at: simulated_us(),
        message,
    }
}
