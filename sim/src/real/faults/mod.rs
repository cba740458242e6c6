//! The faults, and their schedule.
//!
//! Each kind has its own task that injects one fault after the other, so kinds overlap freely. All draw from the seed.
//! A fault holds the lock of a process while it changes it, so faults do not interfere with each other; faults of links
//! are counted per link. Every fault undoes itself at its end or when a calm phase begins, whichever comes first.
//!
//! | file | kinds |
//! |---|---|
//! | `process` | `kill`, `kill-all`, `pause` |
//! | `link` | `partition`, `one-way`, `cable`, `slow` |
//! | `disk` | `disk-full` |
//! | `log` | `torn-tail`, `damage` |
//! | `clock` | `clock` |

mod clock;
mod disk;
mod link;
mod log;
mod log_file;
mod process;

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::{OwnedMutexGuard, OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;

use super::error::RealError;
use super::machine::Machine;
use super::node::Process;
use super::scene::Scene;
use crate::workload::Context;

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// SIGKILL of one node, every second time of the leader.
    Kill,
    /// SIGKILL of all nodes within 0.2 s.
    KillAll,
    /// SIGSTOP, then SIGCONT.
    Pause,
    /// Links cut in both directions: one node alone, or one pair.
    Partition,
    /// Links cut in one direction.
    OneWay,
    /// One node unplugged, also from clients.
    Cable,
    /// Slow links from and to one node.
    Slow,
    /// One node's volume full.
    DiskFull,
    /// One node killed, and its log ends in a torn append.
    TornTail,
    /// One node killed, and a bit in the middle of its log flipped: it must refuse to start until the bit is restored.
    Damage,
    /// One node's clock is off.
    Clock,
}

impl Kind {
    /// All kinds.
    pub const ALL: [Self; 11] = [
        Self::Kill,
        Self::KillAll,
        Self::Pause,
        Self::Partition,
        Self::OneWay,
        Self::Cable,
        Self::Slow,
        Self::DiskFull,
        Self::TornTail,
        Self::Damage,
        Self::Clock,
    ];

    const fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::KillAll => "kill-all",
            Self::Pause => "pause",
            Self::Partition => "partition",
            Self::OneWay => "one-way",
            Self::Cable => "cable",
            Self::Slow => "slow",
            Self::DiskFull => "disk-full",
            Self::TornTail => "torn-tail",
            Self::Damage => "damage",
            Self::Clock => "clock",
        }
    }

    /// Mean time from the end of a fault of this kind to the next.
    const fn pause_mean_s(self) -> f64 {
        match self {
            Self::Kill => 12.0,
            Self::KillAll => 60.0,
            Self::Pause | Self::Clock => 10.0,
            Self::Partition | Self::OneWay => 8.0,
            Self::Slow => 6.0,
            Self::Cable | Self::TornTail => 20.0,
            Self::DiskFull | Self::Damage => 25.0,
        }
    }

    /// Whether it affects links, which a single node does not have.
    pub(super) const fn needs_links(self) -> bool {
        matches!(self, Self::Partition | Self::OneWay | Self::Slow)
    }

    /// The reason why this machine cannot inject it, if any.
    pub(super) fn missing(self, machine: &Machine) -> Option<&str> {
        let missing = match self {
            Self::Kill | Self::KillAll | Self::Pause | Self::TornTail | Self::Damage => None,
            Self::Partition | Self::OneWay | Self::Cable => machine.namespaces.as_ref().err(),
            Self::Slow => machine.slowing.as_ref().err(),
            Self::DiskFull => machine.volumes.as_ref().err(),
            Self::Clock => machine.clock.as_ref().err(),
        };
        missing.map(String::as_str)
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl FromStr for Kind {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = Self::ALL.into_iter().find(|kind| kind.name() == text);
        found.ok_or_else(|| {
            format!(
                "unknown fault `{text}`; available: {}",
                Self::ALL.map(Self::name).join(", ")
            )
        })
    }
}

/// State shared by all faults.
struct Nemesis {
    scene: Arc<Scene>,
    /// Parameters for writes.
    context: Context,
    /// Number of writes so far.
    writes: AtomicU32,
    /// Permits for nodes without a working process: all but one at a time.
    down: Arc<Semaphore>,
    /// Permits for nodes with modified files: a minority, one.
    damaged: Arc<Semaphore>,
}

/// Injects faults of `kinds` in every chaos phase, until the run is over.
pub(super) fn start(scene: &Arc<Scene>, context: &Context, kinds: &[Kind], seed: u64) -> JoinSet<()> {
    let nemesis = Arc::new(Nemesis {
        context: context.clone(),
        writes: AtomicU32::new(0),
        down: Arc::new(Semaphore::new(scene.cluster.size().saturating_sub(1).max(1))),
        damaged: Arc::new(Semaphore::new(1)),
        scene: Arc::clone(scene),
    });
    let mut tasks = JoinSet::new();
    for &kind in kinds {
        let nemesis = Arc::clone(&nemesis);
        let rng = StdRng::seed_from_u64(seed.wrapping_mul(0x9E37_79B9).wrapping_add(kind as u64));
        tasks.spawn(async move {
            if let Err(error) = nemesis.repeat(kind, rng).await {
                nemesis.scene.fail(error);
            }
        });
    }
    tasks
}

impl Nemesis {
    async fn repeat(&self, kind: Kind, mut rng: StdRng) -> Result<(), RealError> {
        while self.scene.wait_for_chaos().await {
            let pause = kind.pause_mean_s() * rng.random_range(0.3..1.7);
            if !self.scene.hold(Duration::from_secs_f64(pause)).await {
                continue;
            }
            match kind {
                Kind::Kill => self.kill(&mut rng).await?,
                Kind::KillAll => self.kill_all(&mut rng).await?,
                Kind::Pause => self.pause(&mut rng).await,
                Kind::Partition => self.partition(&mut rng).await?,
                Kind::OneWay => self.one_way(&mut rng).await?,
                Kind::Cable => self.cable(&mut rng).await?,
                Kind::Slow => self.slow(&mut rng).await?,
                Kind::DiskFull => self.disk_full(&mut rng).await?,
                Kind::TornTail => self.torn_tail(&mut rng).await?,
                Kind::Damage => self.damage(&mut rng).await?,
                Kind::Clock => self.clock(&mut rng).await?,
            }
        }
        Ok(())
    }

    /// Picks any node, every second time the leader.
    fn pick(&self, rng: &mut StdRng) -> usize {
        let any = rng.random_range(0..self.scene.cluster.size());
        if rng.random_bool(0.5) {
            self.scene.cluster.leader().unwrap_or(any)
        } else {
            any
        }
    }

    /// Locks the running process of a node, if possible the one of [`Self::pick`], with a permit to take it down.
    fn take_down(&self, rng: &mut StdRng) -> Option<(OwnedMutexGuard<Process>, OwnedSemaphorePermit)> {
        let permit = Arc::clone(&self.down).try_acquire_owned().ok()?;
        let (first, size) = (self.pick(rng), self.scene.cluster.size());
        let process = (0..size)
            .map(|offset| (first + offset) % size)
            .filter_map(|index| self.scene.cluster.try_process(index))
            .find(|process| process.is_started())?;
        Some((process, permit))
    }

    /// `node 2`, or `node 2 (leader)`.
    fn title(&self, process: &Process) -> String {
        let id = process.node().id;
        let is_leader = self
            .scene
            .cluster
            .leader()
            .is_some_and(|leader| leader as u64 + 1 == id);
        format!("node {id}{}", if is_leader { " (leader)" } else { "" })
    }
}

/// Between `min_s` and `max_s` seconds.
fn seconds(rng: &mut StdRng, min_s: f64, max_s: f64) -> Duration {
    Duration::from_secs_f64(rng.random_range(min_s..max_s))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_is_found_by_its_name() {
        for kind in Kind::ALL {
            assert_eq!(kind.to_string().parse(), Ok(kind));
        }
        let error = "kil".parse::<Kind>().unwrap_err();
        assert!(error.contains("kill-all"), "{error}");
    }
}
