//! The scenario `combined`: each seed chooses among all features, which work on the same topics and users.
//!
//! The customers `a` and `b` each own a subtree, and share the subtree `common`. Topics are `ROOT/DEVICE/LEAF`. Each payload is a JSON
//! object whose member `n` is unique in the run.
//!
//! A [reference replica](crate::reference) turns the committed log into a journal of changes while the run goes on. Nodes must have
//! its digest. Each feature checks that journal by its own rules, and compares it with all that its clients have sent and received.
//!
//! | module | responsibility |
//! |---|---|
//! | `features` | the table of features, and one file for each |
//! | `world` | the state that all clients share, and their requests |
//! | `customer` | the users of a customer, and its names |
//! | `journal` | all changes, and the values at any revision |
//! | `account` | the messages of one consumer, and their fates |
//! | `consumer` | the MQTT connections of persistent sessions and workers |
//! | `broker` | the server's side of an MQTT connection, for links |
//! | `kinds` | counts the kinds of operations and definitions that a run has applied |

mod account;
mod broker;
mod consumer;
mod customer;
mod features;
mod journal;
mod kinds;
mod world;

use std::rc::Rc;

use futures_util::future::join_all;

pub use self::features::ALL_EVERY;
use self::features::{FEATURES, Feature};
pub use self::kinds::kind_events;
use self::world::World;
use crate::cluster::Cluster;
use crate::faults::plan::Plan;
use crate::fleet::Phase;
use crate::history::{CommittedLog, RunSettings, Time};
use crate::invariants::coverage::Coverage;

/// A broken invariant, and a sentence with the facts.
pub(crate) type Breach = (&'static str, String);

/// Lets the features of the seed adapt its plan.
pub(crate) fn adapt(plan: &mut Plan) {
    for feature in features::chosen(plan) {
        (feature.adapt)(plan);
    }
}

/// The names of the features that the seed of `plan` has chosen.
pub(crate) fn feature_names(plan: &Plan) -> Vec<&'static str> {
    features::chosen(plan).iter().map(|feature| feature.name).collect()
}

/// The events that a set of seeds must contain: those of each feature, and each kind of operation and definition.
#[must_use]
pub fn required_events() -> Vec<String> {
    let events = FEATURES.iter().flat_map(|feature| feature.events);
    events.map(ToString::to_string).chain(kind_events()).collect()
}

/// The clients and checks of a run.
pub(crate) struct Combined {
    world: World,
    features: Vec<Box<dyn Feature>>,
}

impl Combined {
    /// Starts the clients.
    pub(crate) fn start(cluster: &mut Cluster, plan: &Plan, settings: &RunSettings) -> Rc<Self> {
        let world = World::new(cluster, plan, settings);
        let features = features::chosen(plan)
            .into_iter()
            .map(|feature| (feature.create)(&world));
        let combined = Rc::new(Self {
            features: features.collect(),
            world,
        });
        let shared = Rc::clone(&combined);
        cluster.start_clients(async move {
            let Self { world, features } = &*shared;
            customer::enforce_rules(world).await;
            world.phase.set(Phase::Traffic);
            join_all(features.iter().map(|feature| feature.run(world))).await;
        });
        combined
    }

    pub(crate) fn phase(&self) -> Phase {
        self.world.phase.get()
    }

    /// The faults have ended at `now`. Clients connect to these `nodes` only.
    pub(crate) fn on_healed(&self, nodes: &[u64], now: Time) {
        self.world.nodes.replace(nodes.to_vec());
        self.world.healed_at.set(Some(now));
    }

    pub(crate) fn end_traffic(&self) {
        self.world.phase.set(Phase::Ending);
    }

    /// Whether a feature needs more traffic to show its effect.
    pub(crate) fn is_awaited(&self) -> bool {
        self.features.iter().any(|feature| feature.is_awaited(&self.world))
    }

    /// The first condition for the end of the traffic that does not hold yet.
    pub(crate) fn check_traffic(&self) -> Result<(), Breach> {
        let mut features = self.features.iter();
        features.try_for_each(|feature| feature.check_traffic(&self.world))
    }

    /// Lets the features restart nodes.
    pub(crate) fn act_on(&self, cluster: &mut Cluster) {
        for feature in &self.features {
            feature.act_on(cluster, &self.world);
        }
    }

    /// Checks the new entries of `committed`, and reports the first breach that a client has seen.
    pub(crate) fn follow(&self, committed: &CommittedLog) -> Result<(), Breach> {
        let world = &self.world;
        loop {
            let Some(entry) = world.journal.borrow_mut().follow(committed) else {
                return world.breach.take().map_or(Ok(()), Err);
            };
            kinds::count(world, &entry);
            for feature in &self.features {
                feature.check_entry(world, &entry)?;
            }
        }
    }

    /// I-18: each running node has the digest that the reference replica had at the same log index.
    pub(crate) fn check_digests(&self, cluster: &Cluster) -> Result<(), Breach> {
        let journal = self.world.journal.borrow();
        for (id, node) in cluster.nodes() {
            if let Some(snapshot) = node.server().map(|server| server.replica().snapshot())
                && let Some(index) = snapshot.applied.map(|applied| applied.index)
                && journal
                    .digest_at(index)
                    .is_some_and(|digest| digest != snapshot.digest())
            {
                let message = format!("at log index {index}, node {id} differs from a replica that never restarts");
                return Err(("I-18", message));
            }
        }
        Ok(())
    }

    /// The first condition that does not hold yet. All must hold at one moment, soon after the traffic has ended.
    pub(crate) fn check_end(&self) -> Result<(), Breach> {
        self.world.check_requests()?;
        let mut features = self.features.iter();
        features.try_for_each(|feature| feature.check_end(&self.world))
    }

    pub(crate) fn coverage(&self) -> Coverage {
        self.world.coverage.borrow().clone()
    }
}
