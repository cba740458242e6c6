//! All disks are nearly full for a moment. Writes are refused, and the cluster counts the events of QoS 0 that it could not store.

use std::cell::Cell;

use rand::RngExt;

use super::{Feature, Kind};
use crate::cluster::Cluster;
use crate::combined::world::World;
use crate::components::random::stream;
use crate::history::Time;

const PERIODS: &str = "periods of full disks";
/// A node looks at its disk once a second.
const FULL_US: Time = 2_500_000;

pub(super) const KIND: Kind = Kind {
    name: "full disks",
    share: 0.2,
    events: &[PERIODS],
    adapt: |_| {},
    create: |world| {
        let begin_at = stream(world.seed, "full disks").random_range(6_000_000..12_000_000);
        Box::new(FullDisks(Stage::Before(begin_at).into()))
    },
};

/// Each stage has the earliest time of the next one.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Before(Time),
    Full(Time),
    After,
}

struct FullDisks(Cell<Stage>);

impl Feature for FullDisks {
    fn act_on(&self, cluster: &mut Cluster, world: &World) {
        let (next, note) = match self.0.get() {
            Stage::Before(at) if cluster.now() >= at && world.has_traffic() => {
                (Stage::Full(cluster.now() + FULL_US), "all disks are nearly full")
            }
            Stage::Full(until) if cluster.now() >= until => (Stage::After, "the disks have room again"),
            _ => return,
        };
        for node in cluster.nodes().values() {
            node.disk().set_low(next != Stage::After);
        }
        cluster.note(note.to_owned());
        world.count(PERIODS, (next == Stage::After).into());
        self.0.set(next);
    }

    fn is_awaited(&self, _: &World) -> bool {
        self.0.get() != Stage::After
    }
}
