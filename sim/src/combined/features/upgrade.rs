//! The nodes begin at the lowest feature level that serves clients, and restart one after the other with the latest, while the traffic goes on.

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
use crate::fleet::Phase;
use crate::history::Time;

const RISES: &str = "levels raised under load";
/// Time between the restarts of two nodes.
const RESTART_US: Time = 800_000;

pub(super) const KIND: Kind = Kind {
    name: "upgrade",
    share: 0.35,
    events: &[RISES],
    adapt,
    create: |world| {
        Box::new(Upgrade {
            next_at: stream(world.seed, "upgrade").random_range(4_000_000..8_000_000).into(),
            stopping: Cell::new(None),
            has_risen: Cell::new(false),
        })
    },
};

fn adapt(plan: &mut Plan) {
    plan.knobs.first_level_max = FeatureLevel::FLOOR;
    // The level rises only when every member answers.
    plan.classes.retain(|class| !class.is_permanent());
    plan.healing = Healing::AllNodes;
}

struct Upgrade {
    /// The time of the next restart.
    next_at: Cell<Time>,
    /// The node that was asked to stop last, until it has stopped.
    stopping: Cell<Option<u64>>,
    has_risen: Cell<bool>,
}

impl Feature for Upgrade {
    fn act_on(&self, cluster: &mut Cluster, world: &World) {
        if let Some(id) = self.stopping.get().filter(|id| !cluster.up().contains(id)) {
            self.stopping.set(None);
            cluster.restart(id);
        }
        if world.phase.get() == Phase::Setup || cluster.now() < self.next_at.get() {
            return;
        }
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

    fn check_entry(&self, world: &World, _: &Entry) -> Result<(), Breach> {
        if world.level() == FeatureLevel::KNOWN && !self.has_risen.replace(true) {
            world.count(RISES, world.has_traffic().into());
        }
        Ok(())
    }

    fn is_awaited(&self, _: &World) -> bool {
        !self.has_risen.get()
    }

    fn check_end(&self, world: &World) -> Result<(), Breach> {
        match self.has_risen.get() {
            true => Ok(()),
            false => Err((
                "I-61",
                format!("all nodes are upgraded, and the level is {}", world.level()),
            )),
        }
    }
}
