//! The plan of a seed: classes of faults, number of nodes, settings.

use std::collections::BTreeSet;
use std::time::Duration;

use banyan_consensus::timing::timings::Timings;
use banyan_core::feature::FeatureLevel;
use banyan_core::state::TombstoneBounds;
use rand::RngExt;

use crate::cluster::node::Knobs;
use crate::combined;
use crate::components::random::stream;
use crate::mesh::links::LinksPlan;
use crate::mesh::{CLUSTERS, MeshPlan, Topology};

/// A class of faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    /// N1.
    Latency,
    /// N2.
    Loss,
    /// N3.
    Repeat,
    /// N4.
    Reorder,
    /// N5.
    Partition,
    /// N6.
    OneWay,
    /// N7.
    Clog,
    /// N8, with [`Class::Crash`].
    HalfOpen,
    /// N9.
    Flip,
    /// N10.
    SlowNode,
    /// P1, with D1.
    Crash,
    /// P3, with D1.
    CrashAll,
    /// P2.
    Failpoint,
    /// P4.
    Pause,
    /// D2, with crashes.
    Torn,
    /// D3.
    SyncError,
    /// D4.
    WriteError,
    /// D5.
    Damage,
    /// D6.
    Cut,
    /// D7.
    Misdirected,
    /// D9.
    Lost,
    /// D10.
    Rollback,
    /// D11.
    Rot,
    /// P5.
    Clone,
    /// D8.
    SlowDisk,
    /// C1.
    ClockOffset,
    /// C2.
    ClockJump,
    /// M1.
    Churn,
    /// B1: settings so small that rare paths become common, and rare behaviour at fault points.
    Knobs,
}

impl Class {
    /// All classes, with the share of seeds that use them.
    pub const ALL: [(Self, f64); 29] = [
        (Self::Latency, 1.0),
        (Self::Loss, 0.6),
        (Self::Reorder, 0.6),
        (Self::Partition, 0.6),
        (Self::OneWay, 0.5),
        (Self::Clog, 0.3),
        (Self::HalfOpen, 0.4),
        (Self::Flip, 0.2),
        (Self::SlowNode, 0.4),
        (Self::Crash, 0.8),
        (Self::CrashAll, 0.2),
        (Self::Pause, 0.5),
        (Self::Torn, 0.6),
        (Self::SyncError, 0.2),
        (Self::WriteError, 0.2),
        (Self::Damage, 0.2),
        (Self::SlowDisk, 0.3),
        (Self::ClockOffset, 0.6),
        (Self::ClockJump, 0.3),
        (Self::Knobs, 0.75),
        // The classes below were added later. They are drawn last, so that the plans of existing seeds do not change.
        (Self::Cut, 0.2),
        (Self::Misdirected, 0.05),
        (Self::Lost, 0.1),
        (Self::Failpoint, 0.8),
        (Self::Repeat, 0.5),
        (Self::Churn, 0.5),
        (Self::Rollback, 0.3),
        (Self::Clone, 0.3),
        (Self::Rot, 0.2),
    ];

    /// Whether it may keep a node down for good.
    #[must_use]
    pub const fn is_permanent(self) -> bool {
        matches!(
            self,
            Self::Damage
                | Self::Cut
                | Self::Misdirected
                | Self::Lost
                | Self::Rollback
                | Self::Rot
                | Self::Clone
                | Self::Churn
        )
    }

    /// Its name in the table of faults.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Latency => "N1 latency",
            Self::Loss => "N2 loss",
            Self::Repeat => "N3 repeat",
            Self::Reorder => "N4 reorder",
            Self::Partition => "N5 partition",
            Self::OneWay => "N6 one-way",
            Self::Clog => "N7 clog",
            Self::HalfOpen => "N8 half-open",
            Self::Flip => "N9 flip",
            Self::SlowNode => "N10 slow node",
            Self::Crash => "P1 crash",
            Self::CrashAll => "P3 crash all",
            Self::Failpoint => "P2 failpoint",
            Self::Pause => "P4 pause",
            Self::Torn => "D2 torn write",
            Self::SyncError => "D3 sync error",
            Self::WriteError => "D4 write error",
            Self::Damage => "D5 bit flip",
            Self::Cut => "D6 cut file",
            Self::Misdirected => "D7 misdirected",
            Self::Lost => "D9 disk lost",
            Self::Rollback => "D10 rollback",
            Self::Rot => "D11 damaged state",
            Self::Clone => "P5 clone",
            Self::SlowDisk => "D8 slow disk",
            Self::ClockOffset => "C1 clock offset",
            Self::ClockJump => "C2 clock jump",
            Self::Churn => "M1 churn",
            Self::Knobs => "B1 buggify",
        }
    }
}

/// The plan of a seed. The operations of clients are drawn separately ([`crate::workload`]).
#[derive(Debug, Clone)]
pub struct Plan {
    /// The seed.
    pub seed: u64,
    /// Classes that are switched on.
    pub classes: BTreeSet<Class>,
    /// Number of initial nodes.
    pub node_count: u64,
    /// Shortest and longest latency of a message on a link.
    pub latency: (Duration, Duration),
    /// Settings of the nodes.
    pub knobs: Knobs,
    /// Simulated time of one step, after which hosts exchange messages. It must divide 5 ms.
    pub tick: Duration,
    /// Duration of the faults unless the command sets one, minutes.
    pub minutes: f64,
    /// Time for which clients continue after the faults have ended, microseconds.
    pub after_healing_us: u64,
    /// Longest duration of blocking work.
    pub blocking_max: Duration,
    /// The network after the faults have ended.
    pub healing: Healing,
    /// The clients.
    pub clients: ClientSet,
}

/// The clients of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientSet {
    /// Clients of topics, sessions and rules, over both protocols.
    Mixed,
    /// The tellers of the bank test.
    Bank,
    /// Writers of documents, and readers of views.
    Views,
    /// Writers of topics with a history, and readers of their past.
    History,
    /// Clients of several clusters that sync.
    Mesh(MeshPlan),
    /// One writer and reader at each node, while disks are emptied.
    Founding,
    /// The same, while the nodes follow a changing list.
    Listed,
    /// Devices and workers with persistent sessions, and more readings than can be stored.
    Fleet,
    /// Members of a group with a policy, and their publishers.
    Workers,
    /// The clients of `Fleet`, with each receiver in two tenants.
    Tenants,
    /// Two sinks with unreliable webhooks, and their publishers.
    Sinks,
    /// One writer and one subscriber at each node, while a fault stays for good.
    Lasting,
    /// Readers of live queries, and writers of their objects and rights.
    Queries,
    /// The clients of the features that the seed chooses.
    Combined,
    /// The same for alerts, and the few features that concern them most.
    Alerts,
}

/// The network after the faults have ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Healing {
    /// All running nodes reach each other.
    Whole,
    /// All nodes run, and reach each other.
    AllNodes,
    /// One of five voters is down, and the former leader reaches only one of the others. These reach each other, and
    /// are a quorum.
    WithoutLeader,
}

const KIB: u64 = 1024;
/// Nodes that may be added while the cluster runs.
const SPARES: u64 = 3;

/// So short that tombstones expire during a run, and with some seeds before an older write arrives.
fn tombstone_bounds(seed: u64, tiny: bool) -> TombstoneBounds {
    let mut random = stream(seed, "tombstones");
    let (age_s, revisions) = match tiny {
        true => (random.random_range(1..=20), random.random_range(1..=200)),
        false => (20, 200),
    };
    TombstoneBounds {
        age_us: age_s * 1_000_000,
        revisions,
    }
}

impl Plan {
    /// Draws the plan of `seed`.
    #[must_use]
    pub fn draw(seed: u64) -> Self {
        let mut random = stream(seed, "plan");
        let mut classes = BTreeSet::new();
        for (class, share) in Class::ALL {
            // A stream of their own also keeps the settings of existing seeds.
            let is_on = match class {
                Class::Rollback | Class::Clone | Class::Rot => {
                    stream(seed, &format!("plan of {}", class.name())).random_bool(share)
                }
                _ => random.random_bool(share),
            };
            if is_on {
                classes.insert(class);
            }
        }
        let node_count = if random.random_bool(0.8) { 3 } else { 5 };
        let latency_min_ms = random.random_range(0..=2);
        let latency_max_ms = random.random_range(3..=50);
        let mut knobs = Knobs {
            log_segment_bytes: 64 * KIB,
            log_keep_bytes: 128 * KIB,
            memory_bytes: None,
            checkpoint_bytes: 64 * KIB as usize,
            change_ring_bytes: 1024 * KIB as usize,
            write_timeout_ms: 5_000,
            heartbeat_ms: 100,
            election_timeout_ms: (300, 600),
            timings_are_fixed: true,
            outbound_bytes_max: 1024 * KIB as usize,
            receive_maximum: 1024,
            tombstone_bounds: tombstone_bounds(seed, classes.contains(&Class::Knobs)),
            message_keep_bytes: KIB * KIB * KIB,
            begins_restored: false,
            interrupts_batches: false,
            first_level_max: FeatureLevel::KNOWN,
            drain_will_delay_s: 0,
        };
        if classes.contains(&Class::Knobs) {
            let mut pick = |choices: &[u64]| choices[random.random_range(0..choices.len())];
            knobs.log_segment_bytes = pick(&[16, 32, 64, 256]) * KIB;
            knobs.log_keep_bytes = pick(&[0, 8, 64, 512]) * KIB;
            knobs.checkpoint_bytes = (pick(&[2, 8, 64, 256]) * KIB) as usize;
            knobs.change_ring_bytes = (pick(&[4, 64, 1024]) * KIB) as usize;
            knobs.write_timeout_ms = pick(&[500, 2_000, 5_000]);
            knobs.outbound_bytes_max = (pick(&[64, 256, 1024]) * KIB) as usize;
            knobs.receive_maximum = pick(&[1, 4, 64, 1024]) as u16;
            knobs.heartbeat_ms = pick(&[50, 100, 200]);
        }
        Self {
            seed,
            classes,
            node_count,
            latency: (
                Duration::from_millis(latency_min_ms),
                Duration::from_millis(latency_max_ms),
            ),
            knobs,
            blocking_max: Duration::from_millis(random.random_range(0..=20)),
            tick: Duration::from_millis(1),
            minutes: 1.0,
            after_healing_us: 5_000_000,
            healing: Healing::Whole,
            clients: ClientSet::Mixed,
        }
    }

    /// Sets the one-way latency between all hosts to `latency`; nodes adapt their timings of consensus themselves.
    pub fn set_distance(&mut self, latency: Duration) {
        self.latency = (latency, latency);
        self.knobs.heartbeat_ms = 100;
        self.knobs.election_timeout_ms = (200, 400);
        self.knobs.timings_are_fixed = false;
        // A write through a follower takes two round trips, and the shortest timeout that a seed may draw is less.
        self.knobs.write_timeout_ms = 5_000;
    }

    /// Longest election timeout, for the longest round trip.
    #[must_use]
    pub fn election_timeout(&self) -> Duration {
        let ms = Duration::from_millis;
        let timings = Timings {
            heartbeat: ms(self.knobs.heartbeat_ms),
            election_min: ms(self.knobs.election_timeout_ms.0),
            election_max: ms(self.knobs.election_timeout_ms.1),
            are_fixed: self.knobs.timings_are_fixed,
        };
        timings.stretch_for(2 * self.latency.1).lengthen(timings.election_max)
    }

    /// Number of clusters that the nodes form.
    #[must_use]
    pub const fn cluster_count(&self) -> usize {
        match self.clients {
            ClientSet::Mesh(_) => CLUSTERS,
            _ => 1,
        }
    }

    /// The variant of the scenario `links`, if this is one.
    #[must_use]
    pub const fn links(&self) -> Option<LinksPlan> {
        match self.clients {
            ClientSet::Mesh(MeshPlan {
                topology: Topology::Links(links),
                ..
            }) => Some(links),
            _ => None,
        }
    }

    /// Number of nodes that may be added while the cluster runs.
    #[must_use]
    pub fn spare_count(&self) -> u64 {
        match self.classes.contains(&Class::Churn) {
            true => SPARES,
            false => 0,
        }
    }

    /// Describes the plan in one line.
    #[must_use]
    pub fn describe(&self) -> String {
        let classes: Vec<_> = self.classes.iter().map(|class| class.name()).collect();
        let variant = match self.clients {
            ClientSet::Combined | ClientSet::Alerts => format!(" with {}", combined::feature_names(self).join(", ")),
            ClientSet::Mesh(mesh) => match mesh.topology {
                Topology::Links(links) => format!(" in {CLUSTERS} clusters ({})", links.describe()),
                topology => format!(" in {CLUSTERS} clusters ({topology:?})"),
            },
            _ => String::new(),
        };
        format!(
            "{} nodes{variant}, {} to {} ms apart; {}",
            self.node_count,
            self.latency.0.as_millis(),
            self.latency.1.as_millis(),
            classes.join(", ")
        )
    }
}
