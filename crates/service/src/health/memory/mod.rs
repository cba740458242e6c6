//! Keeps a node within `memory_bytes`. It measures the parts up to five times a second, and gives up in this order:
//!
//! | when | what |
//! |---|---|
//! | snapshots keep a sixteenth of the limit alive | first pages that their client has requested again |
//! | half of the limit is used | the freed memory that the allocator keeps for its speed |
//! | snapshots exceed their allowance | all cursors that were never continued; then [`Pressure::PausedReaders`] |
//! | 70 % is used | three quarters of the room for columns; half of the topic cache at each measurement, down to a 32nd of the limit; the budgets of clients shrink; [`Pressure::PausedReaders`] |
//! | 80 %, or snapshots exceed their allowance by half | [`Pressure::Writes`] |
//! | 90 % | [`Pressure::AllReaders`] |
//! | 95 % | [`Pressure::Connections`] |
//!
//! None of this changes what apply answers.

mod parts;

use std::sync::Arc;
use std::time::Duration;

use banyan_budget::{Claim, FULL_PERCENT, MemoryUsage, ORDINARY_PAUSE, Part, Pressure};
use banyan_runtime::log_limit::LogLimit;
use banyan_runtime::memory::{ControlGroup, Resident};
use banyan_runtime::metrics::Families;
use banyan_runtime::metrics::sample::gauge;
use banyan_runtime::{blocking, simulation};
use banyan_security::Authenticator;
use banyan_views::Views;
use tokio::time::{Instant, sleep};

pub use self::parts::{CONNECTION_BYTES, subscription_bytes};
use crate::jobs::alerts::Alerts;
use crate::layers::Layers;
use crate::objects::Columns;
use crate::read::lists::Lists;

/// The time between two measurements while the state changes near a threshold, and otherwise.
const BUSY_INTERVAL: Duration = Duration::from_millis(200);
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// More memory than a node fills in an [`IDLE_INTERVAL`], bytes.
const AMPLE_BYTES: u64 = 1 << 30;
/// The time between two measurements of the allocator's part, unless memory is short. No decision depends on that part.
const ALLOCATOR_INTERVAL: Duration = Duration::from_secs(10);
/// The shares of the limit from which each pressure applies, percent.
const STEPS: [(u64, Pressure); 4] = [
    (FULL_PERCENT, Pressure::Connections),
    (90, Pressure::AllReaders),
    (SLOW_PERCENT, Pressure::Writes),
    (70, Pressure::PausedReaders),
];
/// The share from which the changes of one checkpoint take at least a second, percent. Each further 2 % double that time.
const SLOW_PERCENT: u64 = 80;
/// The number of doublings if snapshots are the cause, and the most.
const SNAPSHOT_DOUBLINGS: u64 = 3;
const DOUBLINGS_MAX: u64 = 5;
/// The share from which the allocator returns freed memory at once, percent.
const THRIFTY_PERCENT: u64 = 50;
/// Snapshots may fill the memory up to this share, percent. They may always have an eighth of it, and never more than a quarter.
const SNAPSHOTS_PERCENT: u64 = 65;
/// The most that first pages keep alive after their clients have requested them again, bytes.
const REPEATED_BYTES_MAX: u64 = 64 << 20;
/// The fraction of the limit that columns may take, and the one during a shortage.
const COLUMNS_SHARE: u64 = 8;
const SHORT_COLUMNS_SHARE: u64 = 32;
/// The fraction of the limit that the answers of login services may take.
const LOGINS_SHARE: u64 = 7;
/// The time without a shortage after which the topic cache, the layers and the allocator may take more again.
const CALM_TIME: Duration = Duration::from_secs(60);

/// The parts that no pressure makes smaller.
const FIXED_PARTS: [Part; 4] = [Part::Sessions, Part::Users, Part::Connections, Part::Functions];

/// The memory of a node.
#[derive(Debug, Clone)]
pub struct MemorySettings {
    /// The setting `memory_bytes`.
    pub limit_bytes: u64,
    /// Whether that was not set, so that the limit of `group` applies also after a change.
    pub follows_group: bool,
    /// The setting `topic_cache_bytes`.
    pub topic_cache_bytes: usize,
    /// The resident memory before the node opened its data; `None` if the node has no process of its own.
    pub at_start: Option<Resident>,
    /// The control group of that process.
    pub group: Option<ControlGroup>,
}

impl MemorySettings {
    fn present_limit_bytes(&self) -> u64 {
        let followed = self.group.as_ref().filter(|_| self.follows_group);
        followed.map_or(self.limit_bytes, ControlGroup::limit_bytes)
    }

    /// The share of the limit that `usage` means, percent. Other processes and sockets count if they share a limit with the node.
    fn percent_of(&self, usage: &MemoryUsage) -> u64 {
        let of_group = self.group.as_ref().and_then(ControlGroup::used_percent);
        let own = usage.used_bytes.saturating_mul(100) / usage.limit_bytes.max(1);
        own.max(of_group.unwrap_or_else(simulation::filled_memory_percent))
    }
}

/// The memory that snapshots may keep alive.
fn snapshot_allowance(usage: &MemoryUsage) -> u64 {
    let limit = usage.limit_bytes;
    let others = usage.used_bytes.saturating_sub(usage.of(Part::Snapshots));
    let left = (limit / 100 * SNAPSHOTS_PERCENT).saturating_sub(others);
    left.clamp(limit / 8, limit / 4)
}

/// The least time for the changes of one checkpoint. It rises gradually, so that writers settle at the rate that the memory allows.
fn fill_time_s(percent: u64, of_snapshots: Pressure) -> u64 {
    let by_share = percent.checked_sub(SLOW_PERCENT).map(|excess| excess / 2);
    let doublings = by_share.max((of_snapshots >= Pressure::Writes).then_some(SNAPSHOT_DOUBLINGS));
    doublings.map_or(0, |doublings| 1 << doublings.min(DOUBLINGS_MAX))
}

/// A condition that lasts until its cause has been absent for [`CALM_TIME`].
#[derive(Default)]
struct Lasting(Option<Instant>);

impl Lasting {
    /// Returns whether the condition holds, if that has changed.
    fn update(&mut self, has_cause: bool) -> Option<bool> {
        match has_cause {
            true => self.0.replace(Instant::now()).is_none().then_some(true),
            false => self.0.take_if(|at| at.elapsed() >= CALM_TIME).map(|_| false),
        }
    }
}

/// Measures the memory of the node, and makes its parts give way.
pub struct MemoryLimiter {
    settings: MemorySettings,
    layers: Layers,
    lists: Arc<Lists>,
    views: Arc<Views>,
    columns: Arc<Columns>,
    alerts: Arc<Alerts>,
    authenticator: Arc<Authenticator>,
}

impl MemoryLimiter {
    pub(crate) fn new(
        layers: &Layers,
        settings: MemorySettings,
        lists: &Arc<Lists>,
        views: &Arc<Views>,
        columns: &Arc<Columns>,
        alerts: &Arc<Alerts>,
        authenticator: &Arc<Authenticator>,
    ) -> Self {
        Self {
            settings,
            layers: layers.clone(),
            lists: Arc::clone(lists),
            views: Arc::clone(views),
            columns: Arc::clone(columns),
            alerts: Arc::clone(alerts),
            authenticator: Arc::clone(authenticator),
        }
    }

    pub(crate) async fn keep_bounding(self: Arc<Self>) -> ! {
        let Self { layers, settings, .. } = &*self;
        let replica = &layers.replica;
        let memory = &layers.broker.budgets().memory;
        let lines = LogLimit::default();
        let [mut thrift, mut small_layers, mut shortage] = <[Lasting; 3]>::default();
        let mut applied = 0;
        let mut of_snapshots = Pressure::None;
        let mut ask_allocator_at = Instant::now();
        loop {
            let is_recent = Instant::now() < ask_allocator_at && memory.pressure() == Pressure::None;
            if !is_recent {
                ask_allocator_at = Instant::now() + ALLOCATOR_INTERVAL;
            }
            let usage = self.measure(is_recent.then(|| memory.usage().of(Part::Allocator)));
            let percent = settings.percent_of(&usage);
            if let Some(allocator) = layers.components.allocator.clone()
                && let Some(is_thrifty) = thrift.update(percent >= THRIFTY_PERCENT)
            {
                blocking::run(move || allocator.return_freed_memory(is_thrifty)).await;
                // The allocator may have returned much, so measure again.
                continue;
            }
            let step = STEPS.into_iter().find(|(from, _)| percent >= *from);
            let pressure = of_snapshots.max(step.map_or(Pressure::None, |(_, pressure)| pressure));
            if pressure >= Pressure::Writes
                && memory.pressure() < Pressure::Writes
                && let Some(suppressed) = lines.pass()
            {
                let parts = largest_parts(&usage);
                tracing::warn!(percent, parts, suppressed, "memory is short: slowing down writes");
            }
            memory.update(usage, pressure, step.is_some());
            replica.set_slowdown(fill_time_s(percent, of_snapshots));
            if layers.components.allocator.is_some() {
                blocking::set_background_urgent(pressure > Pressure::None);
            }
            if let Some(are_small) = small_layers.update(pressure > Pressure::None) {
                replica.set_small_layers(are_small);
            }
            let cached_bytes = usage.of(Part::TopicCache);
            if shortage.update(step.is_some()) == Some(false) {
                replica.resize_topic_cache(settings.topic_cache_bytes).await;
            } else if step.is_some() && cached_bytes > usage.limit_bytes / 32 {
                replica.resize_topic_cache(cached_bytes as usize / 2).await;
            }
            let share = if shortage.0.is_some() {
                SHORT_COLUMNS_SHARE
            } else {
                COLUMNS_SHARE
            };
            self.columns
                .trim(usize::try_from(usage.limit_bytes / share).unwrap_or(usize::MAX));
            let login_bytes = usize::try_from(usage.limit_bytes / LOGINS_SHARE);
            self.authenticator
                .services()
                .restrict(login_bytes.unwrap_or(usize::MAX));
            // Afterwards, since it can take long on a busy processor.
            of_snapshots = self.end_first_pages(&usage).await;
            if pressure >= Pressure::PausedReaders {
                let this = Arc::clone(&self);
                blocking::run(move || {
                    let memory = &this.layers.broker.budgets().memory;
                    this.lists.leases().end_recalled(memory);
                    this.views.leases().end_recalled(memory);
                })
                .await;
            }
            let former_applied = applied;
            applied = replica.applied().index;
            let has_changed = applied != former_applied;
            let is_busy = has_changed && is_near_a_threshold(&usage, percent) || pressure > Pressure::None;
            sleep(if is_busy { BUSY_INTERVAL } else { IDLE_INTERVAL }).await;
        }
    }

    /// Ends cursors that were never continued, as far as needed. Returns the pressure that the remaining snapshots cause.
    async fn end_first_pages(self: &Arc<Self>, usage: &MemoryUsage) -> Pressure {
        let allowance = snapshot_allowance(usage);
        let fills_disk = self.fills_disk();
        let of_repeated = REPEATED_BYTES_MAX.min(usage.limit_bytes / 16);
        if usage.of(Part::Snapshots) <= of_repeated && !fills_disk {
            return Pressure::None;
        }
        let this = Arc::clone(self);
        // Freeing a layer takes milliseconds.
        blocking::run(move || {
            for (claim, grace, bytes_max) in [
                (Claim::Repeated, ORDINARY_PAUSE, of_repeated),
                (Claim::Repeated, Duration::ZERO, allowance),
                (Claim::First, ORDINARY_PAUSE, allowance),
            ] {
                // Each round ends a cursor of both kinds.
                while this.snapshot_bytes() > bytes_max
                    && this.lists.leases().end_oldest(claim, grace) | this.views.leases().end_oldest(claim, grace)
                {
                }
            }
            match this.snapshot_bytes() {
                bytes if bytes > allowance / 2 * 3 => Pressure::Writes,
                bytes if bytes > allowance || fills_disk => Pressure::PausedReaders,
                _ => Pressure::None,
            }
        })
        .await
    }

    /// Whether the files that only snapshots keep are larger than the free space above the floor.
    fn fills_disk(&self) -> bool {
        let layers = &self.layers;
        let stores = [layers.replica.store().memory(), layers.components.indexes.memory()];
        let kept_bytes: u64 = stores.iter().map(|store| store.snapshot_disk_bytes).sum();
        let spare_bytes =
            || Some(layers.alarms.vitals().disk?).map(|disk| disk.free_bytes.saturating_sub(disk.floor_bytes));
        kept_bytes > 0 && spare_bytes().is_some_and(|spare_bytes| kept_bytes > spare_bytes)
    }

    /// The text for the alarm `running-out`, if the node uses `percent` of its memory, or if the parts that it cannot give up take two
    /// thirds of that.
    #[must_use]
    pub fn shortage(&self, percent: u64) -> Option<String> {
        let usage = self.layers.broker.budgets().memory.usage();
        let fixed_bytes: u64 = FIXED_PARTS.into_iter().map(|part| usage.of(part)).sum();
        let is_short = |bytes: u64| bytes >= usage.limit_bytes / 100 * percent;
        let own = format!(
            "it uses {} of {} MiB of memory ({})",
            usage.used_bytes >> 20,
            usage.limit_bytes >> 20,
            largest_parts(&usage)
        );
        match is_short(usage.used_bytes) || is_short(fixed_bytes / 2 * 3) {
            true => Some(own),
            false => (self.settings.percent_of(&usage) >= percent)
                .then(|| format!("{own}, and other processes or sockets fill its container or service")),
        }
    }

    #[rustfmt::skip] // one line a row
    pub(crate) fn gather(&self, families: &mut Families) {
        let usage = self.measure(None);
        families.add(usage.parts().map(|(part, bytes)| {
            gauge("banyan_memory", bytes, "Memory by its use.").bytes().label("part", part.name())
        }));
        families.add([gauge("banyan_memory_limit", usage.limit_bytes, "The most memory that the node uses.").bytes()]);
    }
}

/// Whether a node that uses `percent` of its limit may soon have to give something up.
fn is_near_a_threshold(usage: &MemoryUsage, percent: u64) -> bool {
    let spare_bytes = usage.limit_bytes / 100 * THRIFTY_PERCENT.saturating_sub(percent);
    spare_bytes < AMPLE_BYTES || usage.of(Part::Snapshots) > REPEATED_BYTES_MAX / 2
}

/// Names the three largest parts, with their sizes.
fn largest_parts(usage: &MemoryUsage) -> String {
    let mut parts = Vec::from_iter(usage.parts());
    parts.sort_by_key(|(_, bytes)| std::cmp::Reverse(*bytes));
    let texts = parts
        .iter()
        .map(|(part, bytes)| format!("{} {} MiB", part.name(), bytes >> 20));
    Vec::from_iter(texts.take(3)).join(", ")
}
