//! The work for all alerts of this node, in turns of limited size. It blocks.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use banyan_api::alert::AlertProgress;
use banyan_api::job::JobState;
use banyan_core::command::Transition;
use banyan_core::feature::FeatureLevel;
use banyan_core::keyspace::job::alert::AlertJob;
use banyan_core::position::MessagePosition;
use banyan_core::state::{ChangeScan, StateSnapshot};
use banyan_core::store::StoreError;
use banyan_core::topic::TopicFilter;
use banyan_document::columns::Table;
use banyan_runtime::simulation;

use super::fleet::Fleet;
use super::interruptions::Between;
use super::judge::{Judge, Turn};
use crate::objects::{Columns, Roots};

/// Changes that are read at a time, and their approximate size in bytes.
const CHUNK_ROWS: usize = 512;
const CHUNK_BYTES: usize = 256 * 1024;
/// The objects that a turn judges because they have changed, and those that it judges because they are due. A kibibyte counts as one more.
const CHANGED_WEIGHT: usize = 8_192;
const DUE_WEIGHT: usize = 4_096;
/// The size of the transitions at which each of the two parts ends, bytes.
const TRANSITION_BYTES: usize = 256 * 1024;
/// The objects of an earlier definition that a turn clears.
const LEFTOVERS_MAX: usize = 1_024;
/// A shorter lag is not reported, so that a healthy alert writes no reports. Microseconds.
const LAG_MIN_US: u64 = 2_000_000;
/// A fleet follows a table once it has done so much [work](Fleet::work). Each table reads all changes, so only the busiest fleets have one.
const TABLE_WORK_MIN: usize = 1_024;
const TABLES_MAX: usize = 8;

/// The alerts that a node runs, by name.
pub(super) type Assigned = BTreeMap<String, AlertJob>;

/// The tables at the snapshot of a turn, by the filters of their fleets.
pub(super) type Tables = BTreeMap<TopicFilter, Arc<Table>>;

/// See the module. Times are log times, microseconds.
#[derive(Default)]
pub(super) struct Monitor {
    /// The revision and the end of the last outage, for each alert that it follows.
    followed: BTreeMap<String, (u64, u64)>,
    /// The states of objects depend on it.
    level: FeatureLevel,
    /// Whether small fleets follow tables too. Only in a simulation.
    is_eager: bool,
    /// The fleets by their filters.
    fleets: BTreeMap<TopicFilter, Fleet>,
    /// The alerts that cannot run, with the reasons.
    errors: BTreeMap<String, String>,
    /// The alerts that may have rows of objects that belong to no fleet, with the number of levels of the others.
    leftovers: BTreeMap<String, usize>,
    /// The objects of the changes up to here were judged, or are due.
    position: MessagePosition,
    scan: ChangeScan,
    /// The revision and the time at which it last had no change left.
    caught_up_revision: u64,
    caught_up_us: u64,
}

fn version_of(alert: &AlertJob) -> (u64, u64) {
    (alert.revision, alert.input.ages_from_us)
}

impl Monitor {
    /// Whether a turn at `revision` and `now_us` would do anything.
    pub fn has_work(&self, assigned: &Assigned, revision: u64, now_us: u64) -> bool {
        let versions = assigned.iter().map(|(name, alert)| (name, version_of(alert)));
        !versions.eq(self.followed.iter().map(|(name, version)| (name, *version)))
            || !self.leftovers.is_empty()
            || !self.fleets.is_empty() && self.position < MessagePosition::end_of(revision)
            || self.is_due(now_us)
    }

    /// Whether the clock gives it work at `now_us`.
    pub fn is_due(&self, now_us: u64) -> bool {
        self.fleets().any(|fleet| fleet.schedule.earliest_us() <= now_us)
    }

    /// Whether it needs each write, and not only the latest values.
    pub fn has_durations(&self) -> bool {
        self.fleets().any(Fleet::has_durations)
    }

    /// The tables for a turn at `snapshot`.
    pub async fn tables_at(&mut self, columns: &Arc<Columns>, snapshot: &StateSnapshot) -> Tables {
        self.is_eager |= simulation::happens(0.1);
        let work_min = if self.is_eager { 0 } else { TABLE_WORK_MIN };
        let mut busy = Vec::from_iter(self.fleets.iter_mut());
        busy.retain(|(_, fleet)| fleet.work >= work_min && fleet.schedule.earliest_us() > fleet.made_us);
        busy.sort_by_key(|(_, fleet)| Reverse(fleet.work));
        let mut tables = Tables::new();
        for (filter, fleet) in busy.into_iter().take(TABLES_MAX) {
            if let Some(follower) = &mut fleet.follower {
                tables.extend(
                    follower
                        .table_at(columns, snapshot)
                        .await
                        .map(|table| (filter.clone(), table)),
                );
            }
        }
        tables
    }

    /// Records that there was no work at `now_us`.
    pub const fn rest(&mut self, now_us: u64) {
        self.caught_up_us = now_us;
    }

    /// The approximate memory of all fleets, in bytes.
    pub fn bytes(&self) -> usize {
        self.fleets().map(Fleet::bytes).sum()
    }

    fn fleets(&self) -> impl Iterator<Item = &Fleet> {
        self.fleets.values()
    }

    /// Adds the transitions of the next objects to `turn`. Without `tables` it must not judge, and only clears the objects of earlier
    /// definitions.
    ///
    /// # Errors
    /// The store cannot be read. The monitor must not be used afterwards.
    pub fn work(
        &mut self,
        assigned: &Assigned,
        turn: &mut Turn,
        tables: Option<&Tables>,
        between: Option<&Between>,
    ) -> Result<(), StoreError> {
        // Without all deletions, the changes no longer lead to the present. New fleets judge all objects.
        if !turn.snapshot.has_deletions_after(self.position) || self.level != turn.snapshot.feature_level {
            *self = Self {
                level: turn.snapshot.feature_level,
                ..Self::default()
            };
        }
        if self.fleets.is_empty() {
            self.catch_up(turn);
        }
        self.follow(assigned, turn.now_us);
        self.clear_leftovers(turn)?;
        let Some(tables) = tables else {
            self.fleets.values_mut().for_each(|fleet| fleet.table = None);
            return Ok(());
        };
        let table_count = tables.len().max(1);
        for (filter, fleet) in &mut self.fleets {
            fleet.restart_interrupted(turn, between)?;
            fleet.follow_table(turn, tables.get(filter), share(turn, CHANGED_WEIGHT, table_count))?;
        }
        if self.judge_changed(turn)? {
            self.catch_up(turn);
            for (filter, fleet) in &mut self.fleets {
                // An alert may have been added since the table was taken.
                fleet.table = tables
                    .get(filter)
                    .filter(|table| table.view(&fleet.inputs).is_some())
                    .cloned();
            }
        }
        self.judge_due(turn)
    }

    /// The transitions of `roots` have not taken effect.
    pub fn retry(&mut self, alert: &AlertJob, roots: &[String], now_us: u64) {
        if let Some(fleet) = self.fleets.get_mut(&alert.input.place.roots) {
            roots.iter().for_each(|root| fleet.defer(root, now_us));
        }
    }

    /// The progress of `alert`, whose last report is `reported`.
    pub fn progress(&self, name: &str, alert: &AlertJob, reported: &AlertProgress, now_us: u64) -> AlertProgress {
        if let Some(error) = self.errors.get(name) {
            return AlertProgress {
                state: JobState::Waiting,
                error: Some(error.clone()),
                ..reported.clone()
            };
        }
        let Some(fleet) = self.fleets.get(&alert.input.place.roots) else {
            return AlertProgress {
                state: JobState::Running,
                error: None,
                ..reported.clone()
            };
        };
        let earliest_us = fleet.schedule.earliest_us();
        let lag_us = now_us.saturating_sub(earliest_us.min(self.caught_up_us));
        let judge = fleet.judges.iter().find(|judge| judge.name == name);
        // All objects were due when the fleet was made, so the counts are complete once none of those is left.
        let judge = judge.filter(|_| earliest_us > fleet.made_us);
        AlertProgress {
            state: JobState::Running,
            error: None,
            starting: reported.starting && judge.is_none(),
            mismatched: judge.map_or(reported.mismatched, |judge| judge.mismatched.len() as u64),
            unknown: judge.map_or(reported.unknown, |judge| judge.unknown_raised.len() as u64),
            lag_s: if lag_us < LAG_MIN_US { 0 } else { lag_us / 1_000_000 },
        }
    }

    fn catch_up(&mut self, turn: &Turn) {
        self.position = MessagePosition::end_of(turn.snapshot.revision);
        self.caught_up_revision = turn.snapshot.revision;
        self.caught_up_us = turn.now_us;
    }

    /// Makes the fleets again whose alerts have changed.
    fn follow(&mut self, assigned: &Assigned, now_us: u64) {
        let is_same = |name: &String| assigned.get(name).map(version_of) == self.followed.get(name).copied();
        self.fleets
            .retain(|_, fleet| fleet.judges.iter().all(|judge| is_same(&judge.name)));
        self.errors.retain(|name, _| is_same(name));
        self.leftovers.retain(|name, _| is_same(name));
        for (name, alert) in assigned.iter().filter(|(name, _)| !is_same(name)) {
            let roots = &alert.input.place.roots;
            self.fleets.remove(roots);
            let levels = if alert.input.is_deleted {
                0
            } else {
                roots.levels().count()
            };
            self.leftovers.insert(name.clone(), levels);
        }
        let mut missing = BTreeMap::<_, Vec<_>>::new();
        for (name, alert) in assigned {
            let roots = &alert.input.place.roots;
            if !alert.input.is_deleted && !self.fleets.contains_key(roots) && !self.errors.contains_key(name) {
                match Judge::new(name, alert, now_us) {
                    Ok(judge) => missing.entry(roots).or_default().push(judge),
                    Err(error) => {
                        self.errors.insert(name.clone(), error);
                    }
                }
            }
        }
        for (filter, judges) in missing {
            if let Some(roots) = Roots::of(filter.clone()) {
                self.fleets.insert(filter.clone(), Fleet::new(roots, judges, now_us));
            }
        }
        self.followed = (assigned.iter().map(|(name, alert)| (name.clone(), version_of(alert)))).collect();
    }

    fn clear_leftovers(&mut self, turn: &mut Turn) -> Result<(), StoreError> {
        while let Some(first) = self.leftovers.first_entry() {
            let roots = turn
                .snapshot
                .other_alert_roots(first.key(), *first.get(), LEFTOVERS_MAX)?;
            if roots.is_empty() {
                first.remove();
                continue;
            }
            for root in roots {
                let cleared = Transition {
                    root,
                    state: None,
                    payload: None,
                };
                turn.push(first.key(), cleared);
            }
            break;
        }
        Ok(())
    }

    /// Returns whether it has reached the last change.
    fn judge_changed(&mut self, turn: &mut Turn) -> Result<bool, StoreError> {
        let filters = Vec::from_iter(self.fleets().flat_map(Fleet::watched));
        let mut judged = BTreeSet::new();
        let mut is_done = share(turn, CHANGED_WEIGHT, 1);
        while self.position < MessagePosition::end_of(turn.snapshot.revision) && !filters.is_empty() {
            let changes = self
                .scan
                .read(&turn.snapshot, &filters, self.position, CHUNK_ROWS, CHUNK_BYTES)?;
            for change in &changes.rows {
                let mut work = 0;
                for (fleet, at) in self.fleets.values_mut().zip(0_usize..) {
                    if let Some(root) = fleet.concerned(change, self.caught_up_revision)
                        && judged.insert((at, root.to_owned()))
                    {
                        work += fleet.judge_object(turn, root)?;
                    }
                }
                self.position = change.position;
                if is_done(turn, work) {
                    return Ok(false);
                }
            }
            let Some(next) = changes.next else { break };
            self.position = next;
            if is_done(turn, 1 + changes.passed_count / 8) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn judge_due(&mut self, turn: &mut Turn) -> Result<(), StoreError> {
        let mut fleets = Vec::from_iter(self.fleets.values_mut());
        fleets.retain(|fleet| fleet.schedule.earliest_us() <= turn.now_us);
        let fleet_count = fleets.len();
        for fleet in fleets {
            // So the start of a large fleet does not delay the others.
            let mut is_done = share(turn, DUE_WEIGHT, fleet_count);
            let mut starts = fleet.schedule.due(turn.now_us);
            starts.reverse();
            while let Some(start) = starts.pop() {
                let range = fleet.schedule.range(start);
                if let Some(rest) = fleet.review_range(turn, &range, &mut is_done)? {
                    starts.push(Some(rest));
                }
                if is_done(turn, 0) {
                    break;
                }
            }
            fleet.schedule.settle();
        }
        Ok(())
    }
}

/// One of `count` equal shares of a part of `turn`, which ends at `weight_max`. It adds the weight of some work, and tells whether the
/// share is used up.
fn share(turn: &Turn, weight_max: usize, count: usize) -> impl FnMut(&Turn, usize) -> bool + use<> {
    let (mut done, bytes_max) = (0, turn.bytes + TRANSITION_BYTES / count);
    move |turn, weight| {
        done += weight;
        done >= weight_max / count || turn.bytes >= bytes_max
    }
}
