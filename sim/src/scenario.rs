//! Named scenarios, which adapt the plan of a seed.

use std::time::Duration;

use banyan_core::state::TombstoneBounds;

use crate::faults::plan::{Class, ClientSet, Healing, Plan};
use crate::mesh::links::{Imaging, LinksPlan};
use crate::mesh::{CLUSTERS, MeshPlan, Topology};
use crate::run::lasting::fault::Kind;

/// A named scenario.
pub struct Scenario {
    /// Its name.
    pub name: &'static str,
    /// Description.
    pub about: &'static str,
    /// Adapts the plan of a seed.
    pub turn: fn(&mut Plan),
}

/// All scenarios.
pub const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "swarm",
        about: "the seed switches each class of faults on or off",
        turn: |_| {},
    },
    Scenario {
        name: "calm",
        about: "no faults",
        turn: |plan| plan.classes.clear(),
    },
    Scenario {
        name: "everything",
        about: "all classes of faults at once",
        turn: |plan| plan.classes.extend(Class::ALL.iter().map(|(class, _)| *class)),
    },
    Scenario {
        name: "power",
        about: "nodes lose power, one by one and all at once, in the middle of writes",
        turn: |plan| {
            plan.classes = [
                Class::Crash,
                Class::CrashAll,
                Class::Torn,
                Class::HalfOpen,
                Class::Knobs,
            ]
            .into();
        },
    },
    Scenario {
        name: "partitions",
        about: "all kinds of partitions",
        turn: |plan| {
            plan.classes = [
                Class::Latency,
                Class::Partition,
                Class::OneWay,
                Class::Pause,
                Class::Clog,
            ]
            .into();
        },
    },
    Scenario {
        name: "distant",
        about: "nodes are 20, 75 or 150 ms apart, lose power, and are partitioned",
        turn: |plan| {
            plan.classes = [Class::Partition, Class::Crash, Class::HalfOpen, Class::Torn].into();
            plan.set_distance(Duration::from_millis([20, 75, 150][(plan.seed % 3) as usize]));
        },
    },
    Scenario {
        name: "without-leader",
        about: "after the faults end, the leader reaches one voter only, and the others need this voter for a quorum",
        turn: |plan| {
            plan.classes = [Class::Latency, Class::Knobs].into();
            plan.node_count = 5;
            plan.healing = Healing::WithoutLeader;
        },
    },
    Scenario {
        name: "members",
        about: "members are added and removed while nodes lose power and links fail",
        turn: |plan| {
            plan.classes = [
                Class::Latency,
                Class::Partition,
                Class::OneWay,
                Class::Crash,
                Class::Torn,
                Class::Lost,
                Class::Churn,
                Class::Knobs,
            ]
            .into();
        },
    },
    Scenario {
        name: "restored",
        about: "the swarm in a cluster that begins with a restored state: revisions begin at log time",
        turn: |plan| plan.knobs.begins_restored = true,
    },
    Scenario {
        name: "interrupted",
        about: "the swarm, while entries often leave the rest of a batch to a later one, as after too much work",
        turn: |plan| plan.knobs.interrupts_batches = true,
    },
    Scenario {
        name: "bank",
        about: "eight clients move amounts between accounts by transactions, with crashes and partitions in every seed",
        turn: |plan| {
            plan.clients = ClientSet::Bank;
            plan.classes.extend([Class::Crash, Class::Partition]);
        },
    },
    Scenario {
        name: "views",
        about: "clients write documents, and query, follow and replace views, with crashes and partitions in every seed",
        turn: views,
    },
    Scenario {
        name: "history",
        about: "clients write, read the past and revert while histories are trimmed, with crashes and partitions in every seed",
        turn: history,
    },
    Scenario {
        name: "mesh",
        about: "three clusters sync a database by jobs and roaming clients, with crashes, partitions and wrong clocks",
        turn: mesh,
    },
    Scenario {
        name: "links",
        about: "sites are linked with a centre or another broker, which forgets and refuses; clusters are cloned and rolled back",
        turn: links,
    },
    Scenario {
        name: "founding",
        about: "any number of disks are emptied, and the nodes start in any order with unchanged settings",
        turn: founding,
    },
    Scenario {
        name: "listed",
        about: "nodes with one list found a cluster, which grows, shrinks, loses disks, restarts and is recovered",
        turn: listed,
    },
    Scenario {
        name: "lasting",
        about: "one or two of five nodes stay half broken for good: large packets are lost, links are thin, cut or blocked, a disk hangs",
        turn: lasting,
    },
    Scenario {
        name: "sizes",
        about: "as lasting, with three, four or seven nodes",
        turn: |plan| {
            lasting(plan);
            plan.node_count = [3, 4, 7][(plan.seed % 3) as usize];
        },
    },
    Scenario {
        name: "fleet",
        about: "devices sleep while commands wait, and readings for workers overflow the storage",
        turn: fleet,
    },
    Scenario {
        name: "queries",
        about: "clients follow queries of objects, while transactions change those and their rights change, with crashes in every seed",
        turn: queries,
    },
    Scenario {
        name: "tenants",
        about: "as fleet, for two tenants whose devices and groups have the same names",
        turn: |plan| {
            fleet(plan);
            plan.clients = ClientSet::Tenants;
        },
    },
    Scenario {
        name: "workers",
        about: "members of a group with a key, a timeout and dead letters hang, leave, and crash on some messages",
        turn: workers,
    },
    Scenario {
        name: "sinks",
        about: "the webhooks of two sinks fail, stall and lose their answers, and readings overflow the storage",
        turn: sinks,
    },
    Scenario {
        name: "combined",
        about: "the seed chooses among all features, which work on the same topics and users, with the faults of a fleet",
        turn: combined,
    },
    Scenario {
        name: "alerts",
        about: "rooms become too warm, fall silent and expire, with crashes, partitions, jumps of clocks and outages of the whole cluster",
        turn: alerts,
    },
    Scenario {
        name: "copies",
        about: "nodes return with earlier copies of their disks, and clones start beside them, with crashes and partitions",
        turn: |plan| plan.classes = [Class::Rollback, Class::Clone, Class::Crash, Class::Partition].into(),
    },
    Scenario {
        name: "rot",
        about: "nodes replace their damaged states, with crashes at any step, partitions and changes of the members",
        turn: |plan| {
            plan.classes
                .retain(|class| !class.is_permanent() || *class == Class::Churn);
            plan.classes
                .extend([Class::Rot, Class::Crash, Class::Failpoint, Class::Partition]);
        },
    },
    Scenario {
        name: "disks",
        about: "disks fail, are slow, and lose bits",
        turn: |plan| {
            plan.classes = [
                Class::Crash,
                Class::Torn,
                Class::SyncError,
                Class::WriteError,
                Class::Damage,
                Class::SlowDisk,
                Class::Knobs,
            ]
            .into();
        },
    },
];

/// Three seeds of four keep so little of the log and of tombstones that an absence of seconds outlasts both.
pub(crate) fn views(plan: &mut Plan) {
    plan.clients = ClientSet::Views;
    plan.classes.extend([Class::Crash, Class::Partition]);
    // Idle steps and heartbeats would take most of the processor time.
    plan.tick = Duration::from_millis(5);
    plan.knobs.heartbeat_ms = 200;
    plan.after_healing_us = 1_000_000;
    if plan.seed % 4 != 3 {
        let knobs = &mut plan.knobs;
        (knobs.log_segment_bytes, knobs.log_keep_bytes, knobs.checkpoint_bytes) = (16 * 1024, 0, 8 * 1024);
        (knobs.tombstone_bounds.age_us, knobs.tombstone_bounds.revisions) = (1_500_000, 5);
    }
}

/// The faults and settings of [`views`].
pub(crate) fn history(plan: &mut Plan) {
    views(plan);
    plan.clients = ClientSet::History;
    plan.tick = Duration::from_millis(10);
    plan.minutes = 0.2;
}

/// The episodes bring their own faults.
pub(crate) fn founding(plan: &mut Plan) {
    plan.clients = ClientSet::Founding;
    plan.classes.clear();
    plan.tick = Duration::from_millis(5);
    plan.knobs.heartbeat_ms = 200;
}

/// The events bring their own faults.
pub(crate) fn listed(plan: &mut Plan) {
    founding(plan);
    plan.clients = ClientSet::Listed;
    plan.node_count = 5;
    plan.minutes = 1.0;
}

/// The run brings its own fault.
pub(crate) fn lasting(plan: &mut Plan) {
    founding(plan);
    plan.clients = ClientSet::Lasting;
    plan.node_count = 5;
    if Kind::of(plan.seed) == Kind::Absent && plan.seed % 2 == 1 {
        plan.set_distance(Duration::from_millis(150));
    }
    // The knobs of a seed include timeouts that no write over a thin link meets, and layers that take minutes to fill.
    (plan.knobs.write_timeout_ms, plan.knobs.checkpoint_bytes) = (5_000, 8 * 1024);
}

/// Every seed has crashes. Clocks do not jump, since messages would then be dropped by age.
pub(crate) fn fleet(plan: &mut Plan) {
    plan.clients = ClientSet::Fleet;
    plan.classes
        .retain(|class| !matches!(class, Class::ClockJump | Class::Churn));
    plan.classes.insert(Class::Crash);
    plan.knobs.message_keep_bytes = crate::fleet::KEEP_BYTES;
    plan.tick = Duration::from_millis(5);
    plan.knobs.heartbeat_ms = 200;
    plan.minutes = 0.5;
}

/// The faults are those of [`fleet`].
pub(crate) fn workers(plan: &mut Plan) {
    fleet(plan);
    plan.clients = ClientSet::Workers;
    // Waiting messages are dropped only if a fault stops the group for long.
    plan.knobs.message_keep_bytes *= 8;
}

/// The faults are those of [`fleet`].
pub(crate) fn sinks(plan: &mut Plan) {
    fleet(plan);
    plan.clients = ClientSet::Sinks;
    // With half of the seeds nothing is dropped, so that no gap can hide a loss.
    plan.knobs.message_keep_bytes *= if plan.seed.is_multiple_of(2) { 1_024 } else { 2 };
}

/// The faults are those of [`fleet`], and partitions.
fn queries(plan: &mut Plan) {
    fleet(plan);
    plan.clients = ClientSet::Queries;
    plan.classes.insert(Class::Partition);
    plan.minutes = 0.3;
}

/// The faults are those of [`fleet`]. The features of the seed adapt the rest.
pub(crate) fn combined(plan: &mut Plan) {
    combine(plan, ClientSet::Combined);
}

/// The faults are those of [`combined`], partitions, and jumps of clocks. The run adds an outage. Afterwards the cluster is healthy for long
/// enough to measure delays.
pub(crate) fn alerts(plan: &mut Plan) {
    combine(plan, ClientSet::Alerts);
    plan.classes.insert(Class::Partition);
    plan.classes.extend((plan.seed % 4 == 1).then_some(Class::ClockJump));
    plan.after_healing_us = 22_000_000;
}

fn combine(plan: &mut Plan, clients: ClientSet) {
    let keep_bytes = plan.knobs.message_keep_bytes;
    fleet(plan);
    plan.clients = clients;
    (plan.knobs.message_keep_bytes, plan.knobs.drain_will_delay_s) = (keep_bytes, 1);
    // All checks need the whole log, so no node may purge an entry in the step in which it applies that entry.
    plan.knobs.log_keep_bytes = plan.knobs.log_keep_bytes.max(32 * 1024);
    plan.tick = Duration::from_millis(10);
    plan.minutes = 0.3;
    plan.after_healing_us = 2_000_000;
    crate::combined::adapt(plan);
}

/// Three clusters of three nodes.
pub(crate) fn mesh(plan: &mut Plan) {
    plan.clients = ClientSet::Mesh(MeshPlan::draw(plan.seed));
    plan.node_count = 3 * CLUSTERS as u64;
    plan.healing = Healing::AllNodes;
    // The damage budget covers one cluster, and clocks that jump or stop would be too far apart.
    plan.classes
        .retain(|class| !class.is_permanent() && !matches!(class, Class::ClockJump | Class::Pause));
    plan.classes
        .extend([Class::Crash, Class::Partition, Class::ClockOffset]);
    // Idle steps and heartbeats would take most of the processor time.
    plan.tick = Duration::from_millis(5);
    plan.knobs.heartbeat_ms = 200;
    plan.minutes = 0.3;
}

pub(crate) fn links(plan: &mut Plan) {
    mesh(plan);
    let links = LinksPlan::draw(plan.seed);
    plan.node_count = links.cluster_size * CLUSTERS as u64;
    plan.classes.extend(links.fills_disks.then_some(Class::WriteError));
    if !links.drops_tombstones {
        plan.knobs.tombstone_bounds = TombstoneBounds::default();
    }
    // After a rollback, a clock that is behind would give new values older timestamps than the discarded ones had.
    if matches!(links.imaging, Imaging::RolledBack(_)) {
        plan.classes.remove(&Class::ClockOffset);
    }
    plan.clients = ClientSet::Mesh(MeshPlan {
        topology: Topology::Links(links),
        restored: None,
    });
}

/// The scenario of that name.
#[must_use]
pub fn find(name: &str) -> Option<&'static Scenario> {
    SCENARIOS.iter().find(|scenario| scenario.name == name)
}
