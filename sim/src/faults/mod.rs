//! The faults of a run. Each class is one file, switched on or off for each seed, with its own random numbers.
//!
//! | class | fault | how |
//! |---|---|---|
//! | [`latency`] N1 | slow links, spikes | turmoil's latency of a link |
//! | [`loss`] N2 | messages in flight on a link are lost | a partition of zero length: turmoil's TCP does not retransmit, so the connections break too |
//! | N3 | a request or message of another node is delivered again later | [`banyan_runtime::simulation::enable_fault_points`] |
//! | [`reorder`] N4 | a link is held for some milliseconds | its messages arrive after later ones on other links |
//! | [`partition`] N5 | groups of nodes cannot reach each other | messages are dropped, or held as if TCP retransmitted them |
//! | [`oneway`] N6 | one direction is lost, or one pair of nodes | messages are dropped |
//! | [`clog`] N7 | links are blocked for seconds | messages are held, and released in random order |
//! | [`crash`] N8, P1, P3, D1, D2 | power loss of one node or all, also undetected by peers, also during a write | unsynced bytes are lost in part |
//! | [`flip`] N9 | bytes between nodes flip | the network component |
//! | [`slow`] N10, D8 | a slow node, a slow disk | latency of links and of the log's disk |
//! | [`pause`] P4 | a node is paused | turmoil cannot pause a host: its links are held and its clock is stopped |
//! | [`disk_errors`] D3, D4 | writes and syncs fail | the disk component |
//! | [`failpoint`] P2 | power loss just before or after a named step of a node's storage | the disk and the store |
//! | [`damage`] D5, D6, D7, D9 | synced data is flipped, truncated, overwritten or lost | while a node is down, within the damage budget |
//! | [`copies`] D10, P5 | a node returns with an earlier copy of its disk, or a clone starts beside it | within the damage budget; on a host of its own |
//! | [`rot`] D11 | a bit flips in the state of a running node | the store's scrub reports it; within the damage budget |
//! | [`clocks`] C1, C2 | wrong, jumping and stopped clocks | the clock component |
//! | [`churn`] M1 | members are added, promoted, demoted, removed and replaced; leadership is transferred, elections are forced | requests that an operator may send to any node; openraft's own elections |
//! | B1 | small settings; rare but valid behaviour | knobs of [`plan`], [`banyan_runtime::simulation::enable_fault_points`] |

pub mod churn;
pub mod clocks;
pub mod clog;
pub mod copies;
pub mod crash;
pub mod damage;
pub mod damage_budget;
pub mod disk_errors;
pub mod episode;
pub mod failpoint;
pub mod flip;
pub mod latency;
pub mod loss;
pub mod oneway;
pub mod partition;
pub mod pause;
pub mod plan;
pub mod reorder;
pub mod rot;
pub mod slow;

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;
use rand::rngs::StdRng;

use self::damage_budget::DamageBudget;
use self::episode::{Episodes, Fault, World};
use self::plan::{Class, Healing, Plan};
use crate::cluster::links::{Links, host};
use crate::cluster::{CLIENTS, Cluster};
use crate::components::random::stream;
use crate::history::{MembershipSeen, Time};
use crate::trace::event::Event;

/// All faults of a run.
pub struct Faults {
    faults: Vec<Box<dyn Fault>>,
    damage_budget: DamageBudget,
    random: StdRng,
    /// When stopped nodes are restarted.
    restarts: BTreeMap<u64, Time>,
    healing: Healing,
}

impl Faults {
    /// The faults that `plan` has switched on.
    #[must_use]
    pub fn new(plan: &Plan) -> Self {
        let mut faults: Vec<Box<dyn Fault>> = Vec::new();
        for class in &plan.classes {
            let random = stream(plan.seed, class.name());
            faults.extend(match class {
                Class::Latency => Episodes::start(*class, random, latency::Latency::new(plan)),
                Class::Loss => Episodes::start(*class, random, loss::Loss),
                Class::Reorder => Episodes::start(*class, random, reorder::Reorder),
                Class::Partition => Episodes::start(*class, random, partition::Partition),
                Class::OneWay => Episodes::start(*class, random, oneway::OneWay),
                Class::Clog => Episodes::start(*class, random, clog::Clog),
                Class::Flip => Episodes::start(*class, random, flip::Flip),
                Class::SlowNode => Episodes::start(*class, random, slow::SlowNode::new(plan)),
                Class::SlowDisk => Episodes::start(*class, random, slow::SlowDisk),
                Class::Crash => Episodes::start(*class, random, crash::Crash::new(plan)),
                Class::CrashAll => Episodes::start(*class, random, crash::CrashAll::new(plan)),
                Class::Pause => Episodes::start(*class, random, pause::Pause),
                Class::SyncError => Episodes::start(*class, random, disk_errors::SyncErrors),
                Class::WriteError => Episodes::start(*class, random, disk_errors::WriteErrors),
                Class::Damage => Episodes::start(*class, random, damage::Damage::Flip),
                Class::Cut => Episodes::start(*class, random, damage::Damage::Cut),
                Class::Misdirected => Episodes::start(*class, random, damage::Damage::Misdirected),
                Class::Lost => Episodes::start(*class, random, damage::Damage::Lost),
                Class::Rollback => Episodes::start(*class, random, copies::Rollback),
                Class::Rot => Episodes::start(*class, random, rot::Rot),
                Class::Clone => Episodes::start(*class, random, copies::Cloning),
                Class::Failpoint => Episodes::start(*class, random, failpoint::Failpoint),
                Class::Churn => Episodes::start(*class, random, churn::Churn::default()),
                Class::ClockOffset => Episodes::start(*class, random, clocks::Offset::new(plan)),
                Class::ClockJump => Episodes::start(*class, random, clocks::Jump),
                // These change the behaviour of other classes.
                Class::HalfOpen | Class::Torn | Class::Knobs | Class::Repeat => None,
            });
        }
        if plan.cluster_count() > 1 && plan.classes.contains(&Class::Partition) {
            let random = stream(plan.seed, "between clusters");
            faults.extend(Episodes::start(Class::Partition, random, partition::BetweenClusters));
        }
        if plan.links().is_some_and(|links| links.fills_disks) && plan.classes.contains(&Class::WriteError) {
            let random = stream(plan.seed, "full cluster");
            faults.extend(Episodes::start(Class::WriteError, random, disk_errors::FullCluster));
        }
        Self {
            faults,
            damage_budget: DamageBudget::new(plan.node_count + 1..=plan.node_count + plan.spare_count()),
            random: stream(plan.seed, "restarts"),
            restarts: BTreeMap::new(),
            healing: plan.healing,
        }
    }

    /// Injects the faults that are due, and restarts nodes.
    pub fn tick(&mut self, cluster: &mut Cluster) {
        for fault in &mut self.faults {
            fault.tick(cluster, &mut self.damage_budget);
        }
        self.restart(cluster, false);
    }

    /// The permanently damaged nodes.
    #[must_use]
    pub fn damage_budget(&self) -> &DamageBudget {
        &self.damage_budget
    }

    /// Number of injected faults of each class.
    #[must_use]
    pub fn injected(&self) -> BTreeMap<Class, u64> {
        let mut injected = BTreeMap::new();
        for fault in &self.faults {
            *injected.entry(fault.class()).or_default() += fault.injected();
        }
        injected
    }

    /// Ends all faults. Enough nodes keep running for a quorum of any membership that is or may become effective; the
    /// others stay down. Returns the core: the running nodes that are members in all of these memberships.
    pub fn heal(&mut self, cluster: &mut Cluster) -> Vec<u64> {
        for fault in &mut self.faults {
            fault.heal(cluster, &mut self.damage_budget);
        }
        cluster.crash_in_between(false);
        cluster.change_links(Links::heal);
        let (alive, core) = match self.healing {
            Healing::Whole => self.survivors(cluster),
            Healing::AllNodes => cluster.nodes().keys().map(|id| (*id, *id)).unzip(),
            Healing::WithoutLeader => without_leader(cluster),
        };
        let others: Vec<u64> = cluster
            .nodes()
            .keys()
            .copied()
            .filter(|id| !alive.contains(id))
            .collect();
        for id in others {
            self.damage_budget.keep_down(id);
            cluster.crash(id, false, false);
        }
        cluster.note(format!("healed; core {core:?}"));
        cluster.mark(Event::Healed { core: core.clone() });
        self.restart(cluster, true);
        core
    }

    /// The nodes that keep running: enough for a quorum of any membership that is or may become effective. The core
    /// consists of those that are members in all of them.
    fn survivors(&mut self, cluster: &Cluster) -> (BTreeSet<u64>, Vec<u64>) {
        let possible: Vec<_> = cluster.memberships().possible().cloned().collect();
        let settled = possible.iter().map(MembershipSeen::settled);
        let planned = self.damage_budget.planned().iter().cloned();
        let all: Vec<_> = possible.iter().cloned().chain(settled).chain(planned).collect();
        let sound = cluster
            .nodes()
            .keys()
            .copied()
            .filter(|id| self.damage_budget.is_intact(*id));
        let mut alive: BTreeSet<u64> = sound.collect();
        let core = |alive: &BTreeSet<u64>| -> Vec<u64> {
            let is_member = |id: &&u64| all.iter().all(|membership| membership.members().contains(id));
            alive.iter().filter(is_member).copied().collect()
        };
        for _ in 0..self.random.random_range(0..=alive.len()) {
            let one = alive.iter().nth(self.random.random_range(0..alive.len())).copied();
            let fewer: BTreeSet<u64> = alive.iter().copied().filter(|id| Some(*id) != one).collect();
            if all.iter().all(|membership| membership.is_quorum(&fewer)) && !core(&fewer).is_empty() {
                alive = fewer;
            }
        }
        let core = core(&alive);
        (alive, core)
    }

    /// Restarts nodes that should keep running but have stopped by themselves.
    pub fn keep_up(&mut self, cluster: &mut Cluster) {
        self.restart(cluster, true);
    }

    fn restart(&mut self, cluster: &mut Cluster, now: bool) {
        let down: Vec<u64> = cluster
            .nodes()
            .keys()
            .copied()
            .filter(|id| !cluster.up().contains(id) && !self.damage_budget.stays_down(*id))
            .collect();
        for id in down {
            let random = &mut self.random;
            let at = *self.restarts.entry(id).or_insert_with(|| {
                let long = random.random_bool(0.2);
                let wait_us = if long {
                    random.random_range(10_000_000..40_000_000)
                } else {
                    random.random_range(100_000..5_000_000)
                };
                cluster.now() + wait_us
            });
            if now || cluster.now() >= at {
                self.restarts.remove(&id);
                cluster.restart(id);
            }
        }
        self.damage_budget.update_refusals(cluster);
    }
}

/// Leaves the leader a connection to only one voter. Returns the nodes that keep running, including the leader, and the
/// quorum without it.
fn without_leader(cluster: &mut Cluster) -> (BTreeSet<u64>, Vec<u64>) {
    let leader = cluster.leader().unwrap_or(1);
    let mut core: Vec<u64> = cluster.nodes().keys().copied().filter(|id| *id != leader).collect();
    core.pop();
    let unreachable = core.iter().skip(1).map(|id| host(*id)).chain([CLIENTS.to_owned()]);
    let unreachable: Vec<String> = unreachable.collect();
    cluster.note(format!("leader n{leader} reaches only n{}", core[0]));
    cluster.change_links(|links| {
        for other in &unreachable {
            links.cut(&host(leader), other);
            links.cut(other, &host(leader));
        }
    });
    (core.iter().copied().chain([leader]).collect(), core)
}

/// Everything that a fault can use.
impl World<'_> {
    /// A random running node.
    pub fn any_up(&mut self) -> Option<u64> {
        let up: Vec<u64> = self.cluster.up().iter().copied().collect();
        (!up.is_empty()).then(|| up[self.random.random_range(0..up.len())])
    }

    /// A random node.
    pub fn any_node(&mut self) -> u64 {
        self.random.random_range(1..=self.cluster.nodes().len() as u64)
    }

    /// Two different random hosts; one of them may be the clients'.
    pub fn any_link(&mut self) -> (String, String) {
        let a = self.any_node();
        let count = self.cluster.nodes().len() as u64;
        let b = (a + self.random.random_range(0..count)) % (count + 1);
        let name = |id: u64| match id {
            0 => crate::cluster::CLIENTS.to_owned(),
            id => crate::cluster::links::host(id),
        };
        let b = if b == a { 0 } else { b };
        (name(a), name(b))
    }
}
