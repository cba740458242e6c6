//! D11: a bit flips in the state of a running node. Its scrub finds it, and the node must replace the state while it keeps its id and its log.
//!
//! Its purged entries then exist only in the states of other nodes, so it counts towards the damage budget.

use super::episode::{Episode, World};

/// Flipped bits.
pub struct Rot;

impl Episode for Rot {
    type Active = ();

    fn gap_s(&self) -> (f64, f64) {
        (8.0, 25.0)
    }

    fn length_s(&self) -> (f64, f64) {
        (0.0, 0.0)
    }

    fn begin(&mut self, world: &mut World<'_>) -> Option<()> {
        let id = world.any_up()?;
        world.damage_budget.try_damage(world.cluster, id).then_some(())?;
        world.cluster.nodes()[&id].stores().rot();
        world.cluster.note(format!("a bit of n{id}'s state flips"));
        Some(())
    }

    fn end(&mut self, _world: &mut World<'_>, (): ()) {}
}
