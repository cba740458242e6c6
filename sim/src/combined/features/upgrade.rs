//! The nodes begin at [`FeatureLevel::FLOOR`], and restart one after the other with the latest level. The level must rise under load:
//! the first node restarts only after clients have written, and the traffic continues until they have written at the latest level too.

use std::cell::Cell;

use banyan_core::feature::FeatureLevel;
use rand::RngExt;

use super::{Feature, Kind};
use crate::cluster::Cluster;
use crate::combined::Breach;
use crate::combined::journal::Entry;
use crate::combined::world::World;
use crate::components::random::stream;
use crate::faults::plan::{Healing, Plan};
use crate::history::Time;

const ID: &str = "I-61";
const RISES: &str = "levels raised under load";
const WRITES_BEFORE: &str = "writes before the raise";
const WRITES_AFTER: &str = "writes after the raise";
/// The number of clients' writes that each of the two levels must apply.
const WRITES_MIN: u64 = 20;
/// Time between the restarts of two nodes.
const RESTART_US: Time = 800_000;

pub(super) const KIND: Kind = Kind {
    name: "upgrade",
    share: 0.35,
    events: &[RISES, WRITES_BEFORE, WRITES_AFTER],
    adapt,
    create: |world| {
        Box::new(Upgrade {
            next_at: stream(world.seed, "upgrade").random_range(4_000_000..8_000_000).into(),
            ..Upgrade::default()
        })
    },
};

fn adapt(plan: &mut Plan) {
    plan.knobs.first_level_max = FeatureLevel::FLOOR;
    // The level rises only when every member answers.
    plan.classes.retain(|class| !class.is_permanent());
    plan.healing = Healing::AllNodes;
}

#[derive(Default)]
struct Upgrade {
    /// The time of the next restart.
    next_at: Cell<Time>,
    /// The node that was asked to stop last, until it has stopped.
    stopping: Cell<Option<u64>>,
    /// Whether a node that starts supports the latest level.
    has_begun: Cell<bool>,
    has_risen: Cell<bool>,
    writes_before: Cell<u64>,
    writes_after: Cell<u64>,
}

impl Feature for Upgrade {
    fn act_on(&self, cluster: &mut Cluster, _: &World) {
        if let Some(id) = self.stopping.get().filter(|id| !cluster.up().contains(id)) {
            self.stopping.set(None);
            cluster.restart(id);
        }
        if self.writes_before.get() < WRITES_MIN || cluster.now() < self.next_at.get() {
            return;
        }
        self.has_begun.set(true);
        self.next_at.set(cluster.now() + RESTART_US);
        cluster.nodes().values().for_each(|node| node.install_latest());
        let outdated = cluster.nodes().values().find(|node| {
            let server = node.server();
            server.is_some_and(|server| server.replica().feature_level_max() < FeatureLevel::KNOWN)
        });
        if let Some(node) = outdated {
            cluster.note(format!("n{} stops for its upgrade", node.id()));
            self.stopping.set(Some(node.id()));
            node.terminate();
        }
    }

    fn check_entry(&self, world: &World, entry: &Entry) -> Result<(), Breach> {
        let journal = world.journal.borrow();
        let changes = journal.changes_of(entry).iter();
        let write_count = changes.filter(|change| change.number().is_some()).count() as u64;
        let level = journal.state().feature_level();
        if level == FeatureLevel::FLOOR {
            self.writes_before.update(|count| count + write_count);
            world.count(WRITES_BEFORE, write_count);
        } else if level == FeatureLevel::KNOWN {
            if !self.has_begun.get() {
                return Err((ID, format!("the level is {level} before any node supports it")));
            }
            if !self.has_risen.replace(true) {
                world.count(RISES, 1);
            }
            self.writes_after.update(|count| count + write_count);
            world.count(WRITES_AFTER, write_count);
        }
        Ok(())
    }

    fn check_traffic(&self, world: &World) -> Result<(), Breach> {
        let (before, after) = (self.writes_before.get(), self.writes_after.get());
        if after >= WRITES_MIN {
            return Ok(());
        }
        let level = world.journal.borrow().state().feature_level();
        let message =
            format!("the upgrade is at level {level}, with {before} writes before the raise and {after} after it");
        Err((ID, message))
    }
}
