//! The phases of a run with several clusters. The model of the log covers one cluster without sync, so the clients do the
//! checks ([`crate::mesh`]).

use std::collections::BTreeSet;

use banyan_core::state::StateSnapshot;
use rand::RngExt;

use super::{FAULTS_US, LIVENESS_US, Run};
use crate::cluster::node::Image;
use crate::cluster::observe;
use crate::components::random::stream;
use crate::history::{Invariant, Observation, Time, Violation};
use crate::invariants::coverage::{LEADER_CHANGES, LINKS_CLONES, LINKS_ROLLBACKS};
use crate::invariants::i07_equal_state::EqualState;
use crate::mesh::links::{Imaging, Rollback, payloads_in};
use crate::mesh::{CLUSTERS, Mesh, MeshPlan, Topology};

/// Simulated time between two observations of the nodes.
const OBSERVE_US: Time = 250_000;
/// Time limit for the final checks. Their own limits are shorter, but do not cover a cluster that never answers.
const ENDING_US: Time = 600_000_000;

struct MeshRun<'a, 'b> {
    run: &'a mut Run<'b>,
    mesh: &'a Mesh,
    equal_states: [EqualState; CLUSTERS],
}

pub(super) fn whole(run: &mut Run<'_>, plan: MeshPlan) -> Result<(), Violation> {
    let mesh = &Mesh::start(&mut run.cluster, run.config.plan.seed, plan);
    let equal_states = Default::default();
    let result = MeshRun {
        run,
        mesh,
        equal_states,
    }
    .phases(plan);
    run.seen = mesh.coverage.take();
    run.seen
        .add(LEADER_CHANGES, run.led_since.len().saturating_sub(CLUSTERS) as u64);
    result
}

impl MeshRun<'_, '_> {
    fn phases(&mut self, plan: MeshPlan) -> Result<(), Violation> {
        let (mesh, config) = (self.mesh, self.run.config);
        let imaging = match plan.topology {
            Topology::Links(links) => links.imaging,
            _ => Imaging::None,
        };
        if imaging == Imaging::Cloned {
            self.clone_site()?;
        }
        self.wait(LIVENESS_US, "the mesh is not set up", |_| mesh.is_set_up.get())?;
        let began_at = self.run.cluster.now();
        let healed_at = began_at + config.safety_us;
        if let Some(cluster) = plan.restored {
            let mut random = stream(config.plan.seed, "restore");
            let mut times = [(); 2].map(|()| random.random_range(began_at..=healed_at));
            times.sort_unstable();
            // All nodes may be down at the time of the backup.
            let mut states = self.states(cluster);
            self.inject_until(times[0])?;
            states.extend(self.states(cluster));
            let backup = states
                .iter()
                .max_by_key(|state| state.applied.map(|applied| applied.index))
                .expect("a node has served the setup");
            self.inject_until(times[1])?;
            self.run.cluster.restore(cluster, backup);
            self.equal_states[cluster] = EqualState::default();
            mesh.mark_restored(cluster, self.run.cluster.now());
        }
        if let Imaging::RolledBack(cluster) = imaging {
            self.roll_back(cluster)?;
        }
        self.inject_until(healed_at)?;
        self.run.faults.heal(&mut self.run.cluster);
        self.run.disable_fault_points();
        mesh.stop.cancel();
        self.wait(ENDING_US, "clients still wait for responses", |_| {
            mesh.result.get().is_some()
        })?;
        self.wait(
            LIVENESS_US,
            "a node does not catch up with its cluster",
            Self::nodes_agree,
        )?;
        self.observe()
    }

    /// Starts site 2 from the image of site 1.
    fn clone_site(&mut self) -> Result<(), Violation> {
        let mesh = self.mesh;
        self.wait(LIVENESS_US, "the image is not ready", |_| mesh.awaits_clone.get())?;
        let images = self.run.cluster.images_of(1);
        self.run.cluster.start_from(2, &images);
        self.equal_states[2] = EqualState::default();
        mesh.count(LINKS_CLONES, 1);
        mesh.mark_restored(2, self.run.cluster.now());
        Ok(())
    }

    /// Copies the disks of `cluster` during the faults, and later puts the copies back.
    fn roll_back(&mut self, cluster: usize) -> Result<(), Violation> {
        let (safety_us, mut random) = (self.run.config.safety_us, stream(self.run.config.plan.seed, "rollback"));
        self.inject_until(self.run.cluster.now() + random.random_range(0..=safety_us * 2 / 5))?;
        let images = self.run.cluster.images_of(cluster);
        self.run
            .cluster
            .note(format!("the disks of cluster {cluster} are copied"));
        self.inject_until(self.run.cluster.now() + random.random_range(safety_us / 10..=safety_us / 2))?;
        let replaced = self.run.cluster.start_from(cluster, &images);
        self.equal_states[cluster] = EqualState::default();
        let payloads = |image: &Image| BTreeSet::from_iter(image.contents().flat_map(|bytes| payloads_in(&bytes)));
        // An entry that only some of the images have may not be committed.
        let kept = images.iter().map(payloads).reduce(|all, one| &all & &one);
        let all = BTreeSet::from_iter(replaced.iter().flat_map(payloads));
        self.mesh.links.borrow_mut().rollback = Some(Rollback {
            cluster,
            at: self.run.cluster.now(),
            discarded: &all - &kept.unwrap_or_default(),
        });
        self.mesh.count(LINKS_ROLLBACKS, 1);
        Ok(())
    }

    fn inject_until(&mut self, until: Time) -> Result<(), Violation> {
        while self.run.cluster.now() < until {
            self.step()?;
            if self.run.cluster.now().is_multiple_of(FAULTS_US) {
                self.run.faults.tick(&mut self.run.cluster);
                let is_full = self.run.cluster.nodes().values().any(|node| node.disk().is_low());
                self.mesh.links.borrow_mut().had_full_disk |= is_full;
            }
        }
        Ok(())
    }

    /// Runs without faults until `is_done`.
    fn wait(&mut self, limit_us: Time, failure: &str, is_done: impl Fn(&Self) -> bool) -> Result<(), Violation> {
        let until = self.run.cluster.now() + limit_us;
        while !is_done(self) {
            if self.run.cluster.now() >= until {
                return Err(self.run.violation(
                    "I-61",
                    format!("after {} s without faults, {failure}", limit_us / 1_000_000),
                ));
            }
            self.step()?;
            self.run.faults.keep_up(&mut self.run.cluster);
        }
        Ok(())
    }

    fn step(&mut self) -> Result<(), Violation> {
        self.run.advance()?;
        if self.run.cluster.now().is_multiple_of(OBSERVE_US) {
            self.observe()?;
        }
        self.mesh.result.get().cloned().unwrap_or(Ok(()))
    }

    /// The states of the running nodes of `cluster`.
    fn states(&self, cluster: usize) -> Vec<StateSnapshot> {
        let members = self.run.cluster.initial_members()[cluster].iter();
        let servers = members.filter_map(|id| self.run.cluster.nodes()[id].server());
        servers.map(|server| server.replica().snapshot()).collect()
    }

    fn nodes_agree(&self) -> bool {
        self.run
            .cluster
            .initial_members()
            .iter()
            .enumerate()
            .all(|(cluster, members)| {
                let states = self.states(cluster);
                states.len() == members.len() && states.iter().all(|state| state.applied == states[0].applied)
            })
    }

    fn observe(&mut self) -> Result<(), Violation> {
        let all = observe::nodes(&self.run.cluster);
        self.run.mark_leaders(&all);
        for (members, check) in self.run.cluster.initial_members().iter().zip(&mut self.equal_states) {
            let nodes: Vec<_> = all
                .iter()
                .filter(|node| members.contains(&node.node))
                .cloned()
                .collect();
            check.observe(&Observation {
                at: self.run.cluster.now(),
                nodes: &nodes,
                disks: &[],
                snapshots: &[],
                memberships: &[],
            })?;
        }
        Ok(())
    }
}
