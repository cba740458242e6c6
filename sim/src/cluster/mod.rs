//! A simulated cluster: whole nodes and one host for clients, driven step by step. In a mesh, its nodes form several
//! clusters on one network.
//!
//! | module | concept |
//! |---|---|
//! | [`node`] | one node over all its restarts |
//! | [`members`] | the memberships in the nodes' logs |
//! | [`links`] | the state of the network between hosts |
//! | [`log`] | the committed log, collected from nodes as they apply |
//! | [`observe`] | the observable state of nodes at one moment |
//! | `clone` | the clone of a running node |
//! | `images` | puts a whole cluster onto disk images |
//! | `restore` | replaces a cluster by its backup |

mod clone;
mod images;
pub mod links;
pub mod log;
pub mod members;
pub mod node;
pub mod observe;
mod restore;

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use banyan_settings::join_token::JoinToken;
use rand::RngExt;
use rand::rngs::StdRng;
use serde::{Deserialize, Serialize};

use self::links::Links;
use self::members::Memberships;
use self::node::{Knobs, MembershipOnExit, SimNode};
use crate::bugs::{Part, PlantedBug};
use crate::components::failpoint::{Edge, Point};
use crate::components::net::Wire;
use crate::components::random::stream;
use crate::history::{MembershipSeen, Time};
use crate::trace::Trace;
use crate::trace::event::Event;

/// The host on which all clients run.
pub const CLIENTS: &str = "clients";
/// Time limit for a node to reach the step at which its power is to fail, microseconds.
const FAILPOINT_US: Time = 3_000_000;
/// Time limit for a leader to crash once one set of voters is replacing another, microseconds.
const IN_BETWEEN_US: Time = 40_000;
/// Most segments in flight of one TCP connection: turmoil's TCP does not slow senders down.
const TCP_CAPACITY: usize = 65_536;

/// When a leader crashes during a change of voters.
#[derive(Debug, Clone, Copy)]
enum Moment {
    At(Time),
    /// As soon as a second node has the joint membership. The next leader then has to finish the change, which a random
    /// time rarely achieves.
    Replicated,
}

/// Parameters of a cluster.
#[derive(Debug, Clone)]
pub struct ClusterSettings {
    /// Seed of all randomness.
    pub seed: u64,
    /// Number of initial nodes, with ids from 1.
    pub node_count: u64,
    /// Number of clusters of equal size that the initial nodes form.
    pub cluster_count: usize,
    /// Number of nodes that may join later, with the following ids.
    pub spare_count: u64,
    /// Minimum and maximum latency of a message on a link.
    pub latency: (Duration, Duration),
    /// Settings of all nodes.
    pub knobs: Knobs,
    /// Simulated time of one step.
    pub tick: Duration,
    /// The bug that is planted in all nodes.
    pub bug: Option<&'static PlantedBug>,
}

/// Counts faults of the run and reactions of the nodes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterCounters {
    /// Crashes.
    pub crashes: u64,
    /// Crashes in the middle of a write.
    pub torn: u64,
    /// Crashes at a named step.
    pub failpoints: u64,
    /// Restarts.
    pub restarts: u64,
    /// Nodes that stopped by themselves.
    pub stops: u64,
    /// Nodes that refused to start on a damaged disk.
    pub refusals: u64,
    /// Crashes while one set of voters was replacing another.
    pub joint_crashes: u64,
    /// Leadership transfers requested by the run.
    pub transfers: u64,
    /// Elections triggered by the run.
    pub elections: u64,
    /// Nodes that restarted without their data.
    pub blank_returns: u64,
    /// Membership changes requested by the run.
    pub member_requests: u64,
    /// Accepted requests.
    pub member_acceptances: u64,
    /// Refused requests, which had no effect.
    pub member_refusals: u64,
    /// Accepted changes that took effect.
    pub member_goals: u64,
    /// Nodes that stopped because they were removed.
    pub removals: u64,
}

/// Nodes, network and clients.
pub struct Cluster {
    sim: turmoil::Sim<'static>,
    nodes: BTreeMap<u64, Arc<SimNode>>,
    initial_members: Vec<Vec<u64>>,
    links: Links,
    wire: Arc<Wire>,
    trace: Trace,
    random: StdRng,
    up: BTreeSet<u64>,
    memberships: Memberships,
    /// Nodes that will crash at their next write, with the latest time for it.
    dying: BTreeMap<u64, Time>,
    /// Set if the leader is to crash while one set of voters is replacing another; the inner value is drawn when that
    /// change begins.
    in_between: Option<Option<Moment>>,
    now: Time,
    counters: ClusterCounters,
    settings: ClusterSettings,
    clone: Option<Arc<SimNode>>,
    wrong_state: Option<String>,
}

impl Cluster {
    /// Creates a cluster whose nodes start with the first step.
    #[must_use]
    pub fn new(settings: &ClusterSettings, trace: Trace) -> Self {
        let mut sim = turmoil::Builder::new()
            .rng_seed(stream(settings.seed, "turmoil").random())
            .epoch(std::time::UNIX_EPOCH)
            .tick_duration(settings.tick)
            .simulation_duration(Duration::from_secs(1_000_000_000))
            .min_message_latency(settings.latency.0)
            .max_message_latency(settings.latency.1)
            .tcp_capacity(TCP_CAPACITY)
            .build();
        let wire = Wire::new(stream(settings.seed, "wire"));
        if settings.bug.is_some_and(|bug| bug.is_in(Part::Network)) {
            wire.block_snapshots();
        }
        let first: Vec<u64> = (1..=settings.node_count).collect();
        let ids: Vec<u64> = (1..=settings.node_count + settings.spare_count).collect();
        let initial_members: Vec<_> = first
            .chunks(first.len() / settings.cluster_count)
            .map(<[u64]>::to_vec)
            .collect();
        let mut nodes = BTreeMap::new();
        for id in &ids {
            let members = initial_members.iter().find(|members| members.contains(id));
            let node = Arc::new(SimNode::new(
                *id,
                members.unwrap_or(&first),
                settings,
                Arc::clone(&wire),
            ));
            nodes.insert(*id, Arc::clone(&node));
            sim.host(links::host(*id), move || Arc::clone(&node).live());
        }
        // Spare nodes start later.
        for id in &ids[first.len()..] {
            sim.crash(links::host(*id));
            let how = "not started yet".to_owned();
            trace.mark(0, Event::Down { node: *id, how });
        }
        Self {
            sim,
            up: first.iter().copied().collect(),
            memberships: Memberships::new(&first),
            links: Links::new(&ids),
            nodes,
            initial_members,
            wire,
            trace,
            random: stream(settings.seed, "crash"),
            dying: BTreeMap::new(),
            in_between: None,
            now: 0,
            counters: ClusterCounters::default(),
            settings: settings.clone(),
            clone: None,
            wrong_state: None,
        }
    }

    /// Runs `clients` on the clients' host.
    pub fn start_clients<F>(&mut self, clients: F)
    where
        F: Future<Output = ()> + 'static,
    {
        self.sim.client(CLIENTS, async move {
            clients.await;
            Ok(())
        });
    }

    /// Advances the simulation by one tick.
    ///
    /// # Panics
    /// If a node panics, because one of its own invariants is broken.
    pub fn step(&mut self) {
        self.sim.step().expect("hosts end with the simulation");
        self.now = self.sim.elapsed().as_micros() as u64;
        self.bury();
        // The members of a mesh do not change.
        if self.initial_members.len() > 1 {
            return;
        }
        for id in &self.up {
            self.memberships.look(&self.nodes[id]);
        }
        self.crash_if_in_between();
    }

    /// Sets whether the leader crashes once one set of voters is replacing another: a moment later, so that others may
    /// have received the change.
    pub fn crash_in_between(&mut self, whether: bool) {
        self.in_between = whether.then_some(None);
    }

    fn crash_if_in_between(&mut self) {
        let Some(moment) = self.in_between else { return };
        if !self.memberships.possible().any(MembershipSeen::is_joint) {
            return;
        }
        let moment = moment.unwrap_or_else(|| match self.random.random_bool(0.5) {
            true => Moment::At(self.now + self.random.random_range(0..IN_BETWEEN_US)),
            false => Moment::Replicated,
        });
        self.in_between = Some(Some(moment));
        let is_due = match moment {
            Moment::At(at) => self.now >= at,
            Moment::Replicated => self.up.iter().filter(|id| members::is_joint(&self.nodes[id])).count() > 1,
        };
        if is_due && let Some(leader) = self.leader().filter(|leader| self.up.contains(leader)) {
            self.in_between = None;
            self.crash(leader, false, false);
        }
    }

    /// The memberships of the cluster.
    #[must_use]
    pub fn memberships(&self) -> &Memberships {
        &self.memberships
    }

    /// Updates the counters.
    pub fn count(&mut self, count: impl FnOnce(&mut ClusterCounters)) {
        count(&mut self.counters);
    }

    /// The id of the cluster, once any node has one.
    #[must_use]
    pub fn cluster_id(&self) -> Option<u64> {
        let named = self.nodes.values().find_map(|node| node.cluster_id_file())?;
        std::str::from_utf8(&named).ok()?.trim().parse().ok()
    }

    /// Whether every initial member belongs to its cluster.
    #[must_use]
    pub fn is_founded(&self) -> bool {
        let mut members = self.initial_members.iter().flatten();
        members.all(|id| {
            self.nodes[id]
                .server()
                .is_some_and(|server| server.service().cluster_id() != 0)
        })
    }

    /// Starts the spare node `id` for the first time, as if it had just been admitted: it knows only the id of the
    /// cluster.
    pub fn start_spare(&mut self, id: u64) {
        if let Some(cluster_id) = self.cluster_id() {
            self.nodes[&id].name_cluster(cluster_id.to_string().into_bytes());
            self.restart(id);
        }
    }

    /// Starts the spare node `id` for the first time: it asks `members` for admission with `token`.
    pub fn start_joiner(&mut self, id: u64, members: &[u64], token: JoinToken) {
        let addresses = members.iter().map(|id| node::peer_address(*id));
        self.nodes[&id].join(addresses.collect(), token);
        self.restart(id);
    }

    /// Simulated time since the start, microseconds.
    #[must_use]
    pub fn now(&self) -> Time {
        self.now
    }

    /// All nodes by id, running or not.
    #[must_use]
    pub fn nodes(&self) -> &BTreeMap<u64, Arc<SimNode>> {
        &self.nodes
    }

    /// The initial nodes of each cluster.
    #[must_use]
    pub fn initial_members(&self) -> &[Vec<u64>] {
        &self.initial_members
    }

    /// The running nodes.
    #[must_use]
    pub fn up(&self) -> &BTreeSet<u64> {
        &self.up
    }

    /// The nodes that will crash at their next write.
    #[must_use]
    pub fn is_dying(&self, id: u64) -> bool {
        self.dying.contains_key(&id)
    }

    /// The state of the network.
    #[must_use]
    pub fn wire(&self) -> &Arc<Wire> {
        &self.wire
    }

    /// The bug that is planted in all nodes.
    #[must_use]
    pub fn bug(&self) -> Option<&'static PlantedBug> {
        self.settings.bug
    }

    /// The counters so far.
    #[must_use]
    pub fn counters(&self) -> ClusterCounters {
        self.counters
    }

    /// The node that most other running nodes regard as leader, of the latest term.
    #[must_use]
    pub fn leader(&self) -> Option<u64> {
        let running = self.up.iter().filter_map(|id| self.nodes[id].server());
        let leaderships = running.map(|server| server.replica().leadership());
        leaderships
            .filter_map(|leadership| leadership.leader.map(|leader| (leadership.term, leader)))
            .max()
            .map(|(_, leader)| leader)
    }

    /// Adds a line of the run itself to the trace.
    pub fn note(&self, text: impl Into<String>) {
        self.trace.add(self.now, "-", text);
    }

    /// The trace so far.
    #[must_use]
    pub fn trace(&self) -> &Trace {
        &self.trace
    }

    /// Adds an event to the picture of the run.
    pub fn mark(&self, event: Event) {
        self.trace.mark(self.now, event);
    }

    /// Crashes node `id`: at once, or in the middle of one of its next writes. Part of its unsynced data is lost.
    /// `silent`: its peers are not notified that their connections have ended.
    pub fn crash(&mut self, id: u64, torn: bool, silent: bool) {
        if !self.up.contains(&id) || self.dying.contains_key(&id) {
            return;
        }
        if torn {
            let changes = self.random.random_range(0..6);
            self.nodes[&id].disk().lose_power_after(changes);
            // A node that writes nothing crashes at this time.
            self.dying.insert(id, self.now + 300_000);
            return;
        }
        self.kill(id, "crash", silent);
    }

    /// Crashes node `id` before or after the step `point`, or soon in any case. Returns false if it is down, or about
    /// to crash.
    pub fn crash_at(&mut self, id: u64, point: Point, edge: Edge) -> bool {
        if !self.up.contains(&id) || self.dying.contains_key(&id) {
            return false;
        }
        self.nodes[&id].disk().lose_power_at(point, edge);
        self.dying.insert(id, self.now + FAILPOINT_US);
        true
    }

    /// Crashes node `id` at once if it is running, even if it was to crash later.
    pub fn stop_now(&mut self, id: u64) {
        if self.up.contains(&id) {
            self.kill(id, "crash", false);
        }
    }

    /// Starts node `id` again.
    pub fn restart(&mut self, id: u64) {
        if self.up.insert(id) {
            self.counters.restarts += 1;
            self.trace.add(self.now, self.nodes[&id].name(), "restart");
            self.mark(Event::Up { node: id });
            self.sim.bounce(self.nodes[&id].name());
        }
    }

    fn kill(&mut self, id: u64, how: &str, silent: bool) {
        let node = Arc::clone(&self.nodes[&id]);
        let others: Vec<String> = self.others(id);
        if silent {
            others
                .iter()
                .for_each(|other| self.sim.partition(node.name(), other.as_str()));
        }
        self.trace.add(
            self.now,
            node.name(),
            if silent {
                format!("{how}, silently")
            } else {
                how.to_owned()
            },
        );
        let how = node.exit().map_or_else(|| how.to_owned(), |exit| exit.reason);
        self.mark(Event::Down { node: id, how });
        self.counters.crashes += 1;
        self.counters.joint_crashes += u64::from(self.memberships.possible().any(MembershipSeen::is_joint));
        let random = &mut self.random;
        // Keep all, nothing, or each piece at random.
        let bias = [0.0, 0.5, 1.0][random.random_range(0..3)];
        node.disk().crash(&mut |choices| match random.random_bool(bias) {
            true => random.random_range(0..choices),
            false => 0,
        });
        self.sim.crash(node.name());
        node.buried();
        self.up.remove(&id);
        self.dying.remove(&id);
        if silent {
            self.links.restore(&self.sim, node.name(), &others);
        }
    }

    fn others(&self, id: u64) -> Vec<String> {
        let nodes = self.nodes.values().filter(|node| node.id() != id);
        nodes
            .map(|node| node.name().to_owned())
            .chain([CLIENTS.to_owned()])
            .collect()
    }

    /// Removes nodes that have ended.
    fn bury(&mut self) {
        let up: Vec<u64> = self.up.iter().copied().collect();
        for id in up {
            let node = Arc::clone(&self.nodes[&id]);
            if let Some(since) = self.dying.get(&id) {
                if node.disk().is_lost() || self.now >= *since {
                    match node.disk().reached() {
                        Some((point, edge)) => {
                            self.counters.failpoints += 1;
                            self.kill(id, &format!("crash {edge} {point}"), false);
                        }
                        None => {
                            self.counters.torn += u64::from(node.disk().is_lost());
                            self.kill(id, "crash in the middle of a write", false);
                        }
                    }
                }
            } else if let Some(exit) = node.exit() {
                self.counters.stops += 1;
                self.counters.refusals += u64::from(exit.is_refusal);
                self.counters.removals +=
                    u64::from(exit.membership == MembershipOnExit::Removed && node.removals() == 1);
                if exit.reason.contains("the stored state has digest") {
                    self.wrong_state = Some(format!("node {id} has ended: {}", exit.reason));
                }
                self.trace.add(self.now, node.name(), format!("ended: {}", exit.reason));
                self.kill(id, "its process is gone", false);
            }
        }
    }

    /// The report of a node whose store differs from its checkpoint. No fault changes a store, so this is a bug.
    #[must_use]
    pub fn wrong_state(&self) -> Option<&str> {
        self.wrong_state.as_deref()
    }

    /// Changes the state of links and applies it.
    pub fn change_links(&mut self, change: impl FnOnce(&mut Links)) {
        change(&mut self.links);
        for changed in self.links.apply(&self.sim) {
            self.mark(changed);
        }
    }

    /// Sets the maximum latency between two hosts.
    pub fn set_latency(&self, a: &str, b: &str, max: Duration) {
        self.sim.set_link_max_message_latency(a, b, max);
    }
}
