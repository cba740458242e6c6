//! The clone of a running node, on a host of its own whose links never fail.

use std::sync::Arc;

use super::Cluster;
use super::node::SimNode;

impl Cluster {
    /// Starts a clone of node `id`; `None` if that has no data to copy.
    pub fn start_clone(&mut self, id: u64) -> Option<()> {
        let image = self.nodes[&id].image()?;
        let mut clone = SimNode::new(id, &self.initial_members[0], &self.settings, Arc::clone(&self.wire));
        let name = format!("clone{}", self.now / 1_000);
        self.note(format!("{name} starts on a copy of n{id}"));
        clone.move_to(name.clone());
        clone.load(&image);
        let clone = Arc::clone(self.clone.insert(Arc::new(clone)));
        self.sim.host(name, move || Arc::clone(&clone).live());
        Some(())
    }

    /// Removes the clone, if there is one.
    pub fn stop_clone(&mut self) {
        if let Some(clone) = self.clone.take() {
            self.sim.crash(clone.name());
            clone.buried();
        }
    }

    /// Removes a clone that has ended, or whose original has: it would then rightly count as a node that has moved.
    ///
    /// # Errors
    /// The clone has taken the place of its original.
    pub fn check_clone(&mut self) -> Result<(), String> {
        let Some(clone) = &self.clone else { return Ok(()) };
        for server in self.nodes.values().filter_map(|node| node.server()) {
            let members = server.replica().members();
            if members
                .iter()
                .any(|member| member.peer_address.starts_with(clone.name()))
            {
                return Err(format!("a clone has taken the place of node {}", clone.id()));
            }
        }
        if clone.exit().is_some() || self.nodes[&clone.id()].server().is_none() {
            self.stop_clone();
        }
        Ok(())
    }
}
