//! The clock that openraft runs on. It can be slowed down, and all timings of consensus become longer with it.
//!
//! openraft takes its timings as constants when it starts: the interval of heartbeats, the lease, election timeouts, time limits of
//! requests. Nodes on two continents need longer ones than nodes in one rack, but the same ratios between them. So the
//! constants stay, and the clock runs at half speed where they should be twice as long. This takes effect at once, without
//! a restart of consensus.
//!
//! A clock belongs to the tasks of one `Raft`, which inherit it when they are spawned. All other tasks run on real time.
//!
//! Safety does not depend on this clock: reads confirm the leadership with a round of heartbeats instead of a lease, and a lease
//! only delays elections. Nodes whose clocks differ in speed hold elections earlier or later than others.

use std::cmp::Ordering;
use std::future::Future;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use tokio::time::Instant;

/// How many times longer than configured the timings are, in thousandths. At least 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stretch(u32);

impl Stretch {
    /// Timings as configured.
    pub const NONE: Self = Self(1_000);

    /// Timings that are `wanted / configured` times as long, within 1 and `max`.
    #[must_use]
    pub fn of(wanted: Duration, configured: Duration, max: Self) -> Self {
        let thousandths = wanted.as_micros().saturating_mul(1_000) / configured.as_micros().max(1);
        let thousandths = u32::try_from(thousandths).unwrap_or(u32::MAX);
        Self(thousandths).clamp(Self::NONE, max)
    }

    /// Timings that are `times` as long.
    #[must_use]
    pub const fn times(times: u32) -> Self {
        Self(1_000 * times)
    }

    /// Whether timings with stretch `current` should get this one. They grow when a quarter is missing and shrink when half is too
    /// much, so that a round trip that varies does not change them all the time. A near cluster gets the configured timings.
    #[must_use]
    pub fn should_replace(self, current: Self) -> bool {
        let grows = self.0 > current.0 + current.0 / 4;
        let shrinks = self.0 < current.0 / 2 || self == Self::NONE && current != Self::NONE;
        grows || shrinks
    }

    /// Real time that passes while the slowed clock advances by `duration`.
    #[must_use]
    pub fn lengthen(self, duration: Duration) -> Duration {
        duration.saturating_mul(self.0) / 1_000
    }

    /// How far the slowed clock advances in `duration` of real time.
    fn shorten(self, duration: Duration) -> Duration {
        duration.saturating_mul(1_000) / self.0
    }
}

impl std::fmt::Display for Stretch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:.1}", f64::from(self.0) / 1_000.0)
    }
}

/// The clock of one node's consensus.
#[derive(Debug)]
pub struct RaftClock(RwLock<Pace>);

/// The speed of a clock since it was last changed.
#[derive(Debug, Clone, Copy)]
struct Pace {
    stretch: Stretch,
    since: RaftInstant,
}

impl Pace {
    fn now(&self) -> RaftInstant {
        let real = Instant::now();
        let passed = real.saturating_duration_since(self.since.real);
        RaftInstant {
            raft: self.since.raft + self.stretch.shorten(passed),
            real,
        }
    }
}

impl RaftClock {
    /// A clock that shows real time.
    #[must_use]
    pub fn new() -> Arc<Self> {
        let pace = Pace {
            stretch: Stretch::NONE,
            since: RaftInstant::real_now(),
        };
        Arc::new(Self(RwLock::new(pace)))
    }

    /// How much longer than configured the timings are.
    #[must_use]
    pub fn stretch(&self) -> Stretch {
        self.0.read().stretch
    }

    /// Changes the speed. Sleeps that have begun end as they would have before.
    pub fn set_stretch(&self, stretch: Stretch) {
        let mut pace = self.0.write();
        // The clock continues from its current value, so it never steps.
        let since = pace.now();
        *pace = Pace { stretch, since };
    }

    /// Sets the clock forward. Sleeps that have begun end as they would have before.
    pub fn advance(&self, duration: Duration) {
        let mut pace = self.0.write();
        let mut since = pace.now();
        since.raft += duration;
        pace.since = since;
    }

    /// Runs `future`, and all tasks that openraft spawns from it, on this clock.
    pub fn scope<F: Future>(self: &Arc<Self>, future: F) -> impl Future<Output = F::Output> + use<F> {
        CLOCK.scope(Arc::clone(self), future)
    }
}

tokio::task_local! {
    static CLOCK: Arc<RaftClock>;
}

/// The clock of the running task; `None` outside of openraft's tasks.
pub(crate) fn current() -> Option<Arc<RaftClock>> {
    CLOCK.try_with(Arc::clone).ok()
}

/// Real time that a sleep of `duration` takes in the running task.
pub(crate) fn real_duration(duration: Duration) -> Duration {
    CLOCK
        .try_with(|clock| clock.stretch().lengthen(duration))
        .unwrap_or(duration)
}

/// A moment on the clock of the task that took it. Instants compare, and take durations, on that clock.
#[derive(Debug, Clone, Copy)]
pub struct RaftInstant {
    raft: Instant,
    /// The same moment in real time: exact as long as no duration was added.
    real: Instant,
}

impl RaftInstant {
    fn real_now() -> Self {
        let now = Instant::now();
        Self { raft: now, real: now }
    }

    /// The real time at which the clock of the running task reaches this moment.
    pub(crate) fn to_real(self) -> Instant {
        CLOCK
            .try_with(|clock| {
                let pace = *clock.0.read();
                let now = pace.now();
                let left = pace.stretch.lengthen(self.raft.saturating_duration_since(now.raft));
                // Conversions round down. Rounding up here ensures that a deadline has passed when a sleep until it ends.
                let rounding = if pace.stretch == Stretch::NONE { 0 } else { 1 };
                now.real + left + Duration::from_micros(rounding)
            })
            .unwrap_or(self.raft)
    }
}

impl openraft_rt::Instant for RaftInstant {
    fn now() -> Self {
        CLOCK
            .try_with(|clock| clock.0.read().now())
            .unwrap_or_else(|_| Self::real_now())
    }

    fn checked_add(&self, duration: Duration) -> Option<Self> {
        Some(Self {
            raft: self.raft.checked_add(duration)?,
            real: self.real.checked_add(duration)?,
        })
    }

    fn checked_sub(&self, duration: Duration) -> Option<Self> {
        Some(Self {
            raft: self.raft.checked_sub(duration)?,
            real: self.real.checked_sub(duration)?,
        })
    }

    /// Real time since then, in any task: openraft reports such values, for example the last response of a follower, to
    /// tasks outside its clock.
    fn elapsed(&self) -> Duration {
        self.real.elapsed()
    }
}

impl PartialEq for RaftInstant {
    fn eq(&self, other: &Self) -> bool {
        self.raft == other.raft
    }
}

impl Eq for RaftInstant {}

impl PartialOrd for RaftInstant {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for RaftInstant {
    fn cmp(&self, other: &Self) -> Ordering {
        self.raft.cmp(&other.raft)
    }
}

impl Add<Duration> for RaftInstant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self {
            raft: self.raft + duration,
            real: self.real + duration,
        }
    }
}

impl Sub<Duration> for RaftInstant {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self {
            raft: self.raft - duration,
            real: self.real - duration,
        }
    }
}

impl Sub for RaftInstant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.raft - earlier.raft
    }
}

impl AddAssign<Duration> for RaftInstant {
    fn add_assign(&mut self, duration: Duration) {
        *self = *self + duration;
    }
}

impl SubAssign<Duration> for RaftInstant {
    fn sub_assign(&mut self, duration: Duration) {
        *self = *self - duration;
    }
}

#[cfg(test)]
mod tests {
    use openraft::AsyncRuntime;
    use openraft_rt::Instant as _;

    use super::*;
    use crate::runtime::Runtime;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn stretch_is_bounded() {
        let of = |wanted| {
            Stretch::of(
                Duration::from_millis(wanted),
                Duration::from_millis(100),
                Stretch::times(10),
            )
        };
        assert_eq!(of(0), Stretch::NONE);
        assert_eq!(of(250).lengthen(SECOND), Duration::from_millis(2_500));
        assert_eq!(of(5_000), Stretch::times(10));
        assert_eq!(of(250).to_string(), "2.5");
        let replaces = |wanted, current| of(wanted).should_replace(of(current));
        assert!(replaces(300, 200) && replaces(200, 500) && replaces(100, 110));
        assert!(!replaces(240, 200) && !replaces(200, 300) && !replaces(110, 100) && !replaces(100, 100));
    }

    #[tokio::test(start_paused = true)]
    async fn spawned_tasks_inherit_the_clock_and_others_run_on_real_time() {
        let clock = RaftClock::new();
        clock.set_stretch(Stretch::times(3));
        let started = Instant::now();
        let inside = clock.scope(async {
            let spawned = Runtime::spawn(async {
                let before = RaftInstant::now();
                Runtime::sleep(SECOND).await;
                Runtime::sleep_until(RaftInstant::now() + SECOND).await;
                assert!(Runtime::timeout(SECOND, std::future::pending::<()>()).await.is_err());
                (RaftInstant::now() - before, before.elapsed())
            });
            spawned.await.unwrap()
        });
        let (raft, real) = inside.await;
        let close = |a: Duration, b: Duration| a.abs_diff(b) < Duration::from_millis(10);
        assert!(close(raft, 3 * SECOND) && close(real, 9 * SECOND), "{raft:?} {real:?}");
        assert!(close(started.elapsed(), 9 * SECOND));
        Runtime::sleep(SECOND).await;
        assert!(close(started.elapsed(), 10 * SECOND));
    }

    #[tokio::test(start_paused = true)]
    async fn a_change_of_speed_does_not_move_the_clock() {
        let clock = RaftClock::new();
        clock
            .scope(async {
                let before = RaftInstant::now();
                for stretch in [2, 10, 1] {
                    clock.set_stretch(Stretch::times(stretch));
                    tokio::time::advance(10 * SECOND).await;
                }
                assert_eq!(RaftInstant::now() - before, 16 * SECOND);
                assert_eq!(before.elapsed(), 30 * SECOND);
            })
            .await;
    }
}
