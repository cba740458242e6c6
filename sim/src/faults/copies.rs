//! D10 and P5: a node returns with an earlier copy of its disk, or a clone of it starts on another host. Both must be refused.

use banyan_consensus::data_loss::witness;

use super::episode::{Episode, World};
use crate::cluster::node::{Image, SimNode};

/// D10: copies the disk of a node, and puts the copy back at the end of the episode.
pub struct Rollback;

impl Episode for Rollback {
    type Active = (u64, Image);

    fn gap_s(&self) -> (f64, f64) {
        (4.0, 20.0)
    }

    fn length_s(&self) -> (f64, f64) {
        (3.0, 15.0)
    }

    fn begin(&mut self, world: &mut World<'_>) -> Option<Self::Active> {
        let id = world.any_up()?;
        let image = world.cluster.nodes()[&id].image()?;
        world.cluster.note(format!("the disk of n{id} is copied"));
        Some((id, image))
    }

    fn end(&mut self, world: &mut World<'_>, (id, image): Self::Active) {
        // The promise holds once the other nodes have stored a later progress.
        let others = world.cluster.nodes().values().filter(|node| node.id() != id);
        let mut others = others.filter(|node| !world.damage_budget.stays_down(node.id()));
        if others.all(|other| witnessed_index(other, id) > image.last_index)
            && world.damage_budget.is_intact(id)
            && world.damage_budget.try_damage(world.cluster, id)
        {
            world.cluster.stop_now(id);
            world.cluster.nodes()[&id].load(&image);
            world.damage_budget.mark_wiped(id, image.last_index);
            world
                .cluster
                .note(format!("n{id} is rolled back to {}", image.last_index));
        }
    }
}

fn witnessed_index(by: &SimNode, of: u64) -> u64 {
    let path = by.log_directory().join(witness::FILE);
    let rows = by.disk().durable_files().remove(&path).unwrap_or_default();
    let row = witness::decode(&rows).find(|(id, _)| *id == of);
    row.map_or(0, |(_, progress)| progress.index)
}

/// P5: starts the clone of a running node.
pub struct Cloning;

impl Episode for Cloning {
    type Active = ();

    fn gap_s(&self) -> (f64, f64) {
        (4.0, 20.0)
    }

    fn length_s(&self) -> (f64, f64) {
        (5.0, 5.0)
    }

    fn begin(&mut self, world: &mut World<'_>) -> Option<()> {
        let id = world.any_up().filter(|id| world.damage_budget.is_intact(*id))?;
        world.cluster.start_clone(id)
    }

    fn end(&mut self, world: &mut World<'_>, (): ()) {
        world.cluster.stop_clone();
    }
}
