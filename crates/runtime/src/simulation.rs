//! Hooks for the simulator in places that no component interface reaches: the randomness of the consensus library, and
//! blocking work.
//!
//! A simulation runs on one thread. After [`begin`] was called on it, consensus draws its randomness from the given
//! seed, blocking work runs on this thread, and HTTP responses contain no date, which the library would take from the
//! machine's clock. All other threads are unaffected: there each hook costs one read of a thread-local variable, when
//! an election timeout is drawn, when work is passed to a thread, and at each [`FaultPoint`].
//!
//! Fault points are places where a node may take a rare but equally correct path: pack one command instead of many,
//! time out early, answer late. In a simulation for which they were [enabled](enable_fault_points), some of them do so
//! at random.

use std::cell::RefCell;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{Rng, RngExt, SeedableRng};

thread_local! {
    static SIMULATION: RefCell<Option<Simulation>> = const { RefCell::new(None) };
}

struct Simulation {
    random: StdRng,
    blocking_max: Duration,
    enabled: Option<EnabledFaultPoints>,
    hung_node: Option<u64>,
    sheds_early: bool,
    filled_percent: u64,
}

/// The rare behaviour that is enabled.
struct EnabledFaultPoints {
    random: StdRng,
    fault_points: [bool; FaultPoint::ALL.len()],
    /// Probability that a request or message of another node is delivered twice.
    repeat: f64,
    counts: Counts,
}

/// How often rare behaviour has occurred.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// At fault points.
    pub rare: u64,
    /// Repeated deliveries.
    pub repeats: u64,
}

/// A place where a node may take a rare but correct path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FaultPoint {
    /// A batch takes one command.
    SmallBatch,
    /// A checkpoint is written although there is little to write.
    EarlyCheckpoint,
    /// A snapshot is sent in chunks of one row.
    SmallChunk,
    /// A request to another node times out at once.
    EarlyTimeout,
    /// An outcome is delivered late to its client.
    LateAnswer,
}

impl FaultPoint {
    /// All fault points.
    pub const ALL: [Self; 5] = [
        Self::SmallBatch,
        Self::EarlyCheckpoint,
        Self::SmallChunk,
        Self::EarlyTimeout,
        Self::LateAnswer,
    ];

    /// Probability at each visit, if the fault point is enabled.
    const fn probability(self) -> f64 {
        match self {
            Self::SmallBatch | Self::SmallChunk | Self::LateAnswer => 0.25,
            Self::EarlyCheckpoint | Self::EarlyTimeout => 0.05,
        }
    }
}

/// Probability that a simulation enables a given fault point.
const FAULT_POINT_SHARE: f64 = 0.25;
/// Longest delay of a repeated request, milliseconds.
const REPEAT_AFTER_MAX_MS: u64 = 3_000;
/// Longest delay of a late answer, milliseconds.
const LATE_MAX_MS: u64 = 50;

/// Turns this thread into a simulation until [`end`]: all randomness comes from `seed`, and blocking work takes up to
/// `blocking_max` of simulated time.
pub fn begin(seed: u64, blocking_max: Duration) {
    let random = StdRng::seed_from_u64(seed);
    SIMULATION.set(Some(Simulation {
        random,
        blocking_max,
        enabled: None,
        hung_node: None,
        sheds_early: false,
        filled_percent: 0,
    }));
}

/// Enables rare behaviour in this thread's simulation until [`disable_fault_points`], drawn from `seed`: if
/// `fault_points` is set, at a quarter of the fault points; and with probability `repeat`, a request or a message of
/// another node is delivered a second time later.
pub fn enable_fault_points(seed: u64, fault_points: bool, repeat: f64) {
    let mut random = StdRng::seed_from_u64(seed);
    let fault_points = FaultPoint::ALL.map(|_| random.random_bool(FAULT_POINT_SHARE) && fault_points);
    SIMULATION.with_borrow_mut(|simulation| {
        if let Some(simulation) = simulation {
            simulation.enabled = Some(EnabledFaultPoints {
                random,
                fault_points,
                repeat,
                counts: Counts::default(),
            });
        }
    });
}

/// Disables what [`enable_fault_points`] enabled, and returns how often it has occurred.
pub fn disable_fault_points() -> Counts {
    let enabled = SIMULATION.with_borrow_mut(|simulation| simulation.as_mut()?.enabled.take());
    enabled.map_or_else(Counts::default, |enabled| enabled.counts)
}

fn with_enabled<T>(draw: impl FnOnce(&mut EnabledFaultPoints) -> Option<T>) -> Option<T> {
    SIMULATION.with_borrow_mut(|simulation| draw(simulation.as_mut()?.enabled.as_mut()?))
}

/// Whether to take the rare path at this visit. Always false outside a simulation.
pub fn is_triggered(point: FaultPoint) -> bool {
    let drawn = with_enabled(|enabled| {
        let triggered = enabled.fault_points[point as usize] && enabled.random.random_bool(point.probability());
        enabled.counts.rare += u64::from(triggered);
        Some(triggered)
    });
    drawn.unwrap_or(false)
}

/// Whether something of this `probability` happens now. Unlike a fault point, it does so in every simulation, while its faults last.
pub fn happens(probability: f64) -> bool {
    with_enabled(|enabled| Some(enabled.random.random_bool(probability))).unwrap_or(false)
}

/// Delay of the next answer, if it is late.
pub fn late_answer() -> Option<Duration> {
    if !is_triggered(FaultPoint::LateAnswer) {
        return None;
    }
    with_enabled(|enabled| Some(Duration::from_millis(enabled.random.random_range(0..=LATE_MAX_MS))))
}

/// Delay after which the current request or message of another node is delivered again, if it is.
pub fn repeated_after() -> Option<Duration> {
    with_enabled(|enabled| {
        let repeats = enabled.repeat > 0.0 && enabled.random.random_bool(enabled.repeat);
        enabled.counts.repeats += u64::from(repeats);
        repeats.then(|| Duration::from_millis(enabled.random.random_range(0..=REPEAT_AFTER_MAX_MS)))
    })
}

/// Turns this thread back into an ordinary one.
pub fn end() {
    SIMULATION.set(None);
}

/// Whether this thread is a simulation.
pub fn is_active() -> bool {
    SIMULATION.with_borrow(Option::is_some)
}

/// Makes the state of node `node_id` hang for the rest of this thread's simulation: it writes no further checkpoint.
pub fn hang_state(node_id: u64) {
    SIMULATION.with_borrow_mut(|simulation| {
        if let Some(simulation) = simulation {
            simulation.hung_node = Some(node_id);
        }
    });
}

/// Whether [`hang_state`] was called for `node_id`. Always false outside a simulation.
#[must_use]
pub fn has_hung_state(node_id: u64) -> bool {
    SIMULATION.with_borrow(|simulation| {
        simulation
            .as_ref()
            .is_some_and(|simulation| simulation.hung_node == Some(node_id))
    })
}

/// Removes the lowest bound on unacknowledged messages for the rest of this thread's simulation, so that a few of them are shed.
pub fn shed_early() {
    SIMULATION.with_borrow_mut(|simulation| {
        if let Some(simulation) = simulation {
            simulation.sheds_early = true;
        }
    });
}

/// From now on, the nodes of this thread's simulation find at least `percent` of their memory in use.
pub fn fill_memory(percent: u64) {
    SIMULATION.with_borrow_mut(|simulation| {
        if let Some(simulation) = simulation {
            simulation.filled_percent = percent;
        }
    });
}

/// The last share of [`fill_memory`]. Always 0 outside a simulation.
#[must_use]
pub fn filled_memory_percent() -> u64 {
    SIMULATION.with_borrow(|simulation| simulation.as_ref().map_or(0, |simulation| simulation.filled_percent))
}

/// Whether [`shed_early`] was called. Always false outside a simulation.
#[must_use]
pub fn sheds_early() -> bool {
    SIMULATION.with_borrow(|simulation| simulation.as_ref().is_some_and(|simulation| simulation.sheds_early))
}

/// Random bits: from the simulation on its thread, otherwise from the operating system.
pub fn random_u64() -> u64 {
    SIMULATION
        .with_borrow_mut(|simulation| simulation.as_mut().map(|simulation| simulation.random.next_u64()))
        .unwrap_or_else(rand::random)
}

/// Duration of the next blocking work, if this thread is a simulation.
pub fn blocking_delay() -> Option<Duration> {
    SIMULATION.with_borrow_mut(|simulation| {
        simulation.as_mut().map(|simulation| {
            let max_us = simulation.blocking_max.as_micros() as u64;
            Duration::from_micros(simulation.random.random_range(0..=max_us))
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_simulations_are_reproducible() {
        assert_ne!(random_u64(), random_u64());
        assert!(!is_active() && blocking_delay().is_none());
        let drawn = |seed| {
            begin(seed, Duration::from_millis(5));
            (random_u64(), blocking_delay(), random_u64())
        };
        assert_eq!(drawn(7), drawn(7));
        assert_ne!(drawn(7), drawn(8));
        end();
        assert_eq!(blocking_delay(), None);
    }

    #[test]
    fn fault_points_trigger_only_when_enabled() {
        let count = || {
            (0..1_000)
                .filter(|_| FaultPoint::ALL.into_iter().any(is_triggered))
                .count()
        };
        assert_eq!((count(), repeated_after()), (0, None));
        enable_fault_points(7, true, 1.0);
        assert_eq!(count(), 0, "this thread is not a simulation");
        let drawn = |seed| {
            begin(seed, Duration::ZERO);
            enable_fault_points(seed, true, 1.0);
            assert!(repeated_after().is_some());
            count()
        };
        assert!((0..20).any(|seed| drawn(seed) > 0));
        let drawn_7 = drawn(7);
        assert_eq!(drawn(7), drawn_7);
        let counts = disable_fault_points();
        assert!(counts.repeats == 1 && counts.rare >= drawn_7 as u64);
        assert_eq!((count(), repeated_after(), late_answer()), (0, None, None));
        end();
    }
}
