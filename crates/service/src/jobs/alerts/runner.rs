//! The task that runs the alerts of this node.
//!
//! A turn begins with a linearizable read, so a node that is behind takes no device for silent. It ends when its commands have taken effect
//! or never will, so the next turn sees their result.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use banyan_api::alert::AlertProgress;
use banyan_api::job::JobState;
use banyan_core::command::{JobChange, Transition, Transitions};
use banyan_core::feature::RECORDS_LAPSES;
use banyan_core::keyspace::job::alert::AlertJob;
use banyan_core::keyspace::job::lapse::Lapses;
use banyan_core::limits::OUTAGE_MIN_US;
use banyan_core::state::{Definitions, Outcome, StateSnapshot};
use banyan_origin::ProposeError;
use banyan_runtime::blocking;
use futures_util::future::join_all;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::interruptions::Between;
use super::judge::Turn;
use super::kind::AlertReport;
use super::monitor::{Assigned, Monitor};
use super::{AlertKind, Alerts};
use crate::jobs::{JobKind, encode};
use crate::layers::Layers;
use crate::objects::Columns;
use crate::read::reader::{Consistency, Reader};
use crate::write::writer::Writer;

/// The shortest time between two turns, unless work is left. The changes within it cost each object one judgement.
const TURN_INTERVAL: Duration = Duration::from_millis(50);
/// The time between two looks at the definitions and the reports, and between two attempts.
const INTERVAL: Duration = Duration::from_millis(500);
/// The shortest time between two reports of the same alerts.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// The most transitions in one command, and their approximate size in bytes.
const COMMAND_TRANSITIONS_MAX: usize = 512;
const COMMAND_BYTES_MAX: usize = 128 * 1024;
/// A clock that has gone back by less than this stands still, microseconds.
const CLOCK_SLACK_US: u64 = 1_000_000;

struct Runner<'a> {
    layers: &'a Layers,
    reader: &'a Reader,
    writer: &'a Writer,
    columns: &'a Arc<Columns>,
    monitor: Monitor,
    /// The log time of the last turn, microseconds.
    now_us: u64,
    /// The state at the last turn, while an alert has a duration.
    former: Option<StateSnapshot>,
    /// Below [`RECORDS_LAPSES`], the log does not show a lack of disk space. These are the start of a refusal of writes that still
    /// lasts, and the log time at which the last long one has ended.
    refuses_since: Option<Instant>,
    refused_until_us: u64,
    /// The error of the last turn.
    error: Option<String>,
    reported_at: Instant,
}

/// When the next turn follows.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Next {
    AtOnce,
    OnChange,
    Later,
}

impl Alerts {
    pub(crate) async fn keep_running(self: Arc<Self>) -> ! {
        let mut runner = Runner {
            layers: &self.layers,
            reader: &self.reader,
            writer: &self.writer,
            columns: &self.columns,
            monitor: Monitor::default(),
            now_us: 0,
            former: None,
            refuses_since: None,
            refused_until_us: 0,
            error: None,
            reported_at: Instant::now(),
        };
        let (replica, recent) = (&self.layers.replica, self.layers.broker.recent());
        let mut checked_at = Instant::now();
        loop {
            let (begun_at, revision) = (Instant::now(), replica.applied().revision);
            let outcome = runner.take_turn().await;
            let has_durations = runner.monitor.has_durations();
            runner.former.take_if(|_| !has_durations);
            recent.keep(has_durations);
            self.bytes
                .store((runner.monitor.bytes() + recent.bytes()) as u64, Ordering::Relaxed);
            if begun_at >= checked_at + INTERVAL {
                checked_at = begun_at;
                runner.report().await;
            }
            let mut next_at = begun_at;
            while outcome != Next::AtOnce && next_at < begun_at + INTERVAL {
                next_at += if outcome == Next::OnChange {
                    TURN_INTERVAL
                } else {
                    INTERVAL
                };
                sleep_until(next_at).await;
                if replica.applied().revision != revision || runner.monitor.is_due(replica.log_time_us()) {
                    break;
                }
            }
        }
    }
}

impl Runner<'_> {
    async fn take_turn(&mut self) -> Next {
        self.advance_clock(self.layers.replica.log_time_us());
        let is_refused = self.follow_refusal();
        let assigned = self.assigned(&self.layers.replica.definitions());
        let revision = self.layers.replica.applied().revision;
        if assigned.is_empty() {
            self.monitor = Monitor::default();
            self.error = None;
            return Next::Later;
        }
        if !self.monitor.has_work(&assigned, revision, self.now_us) {
            self.monitor.rest(self.now_us);
            return Next::OnChange;
        }
        self.layers.broker.recent().keep(true);
        // Until then, a command of this node's former process can still take effect.
        if !*self.layers.origin.is_open().borrow() {
            return Next::Later;
        }
        let Ok(snapshot) = self.reader.read(Consistency::Linearizable).await else {
            return Next::Later;
        };
        if snapshot.log_time_us > self.now_us || self.layers.replica.log_time_us() + CLOCK_SLACK_US < self.now_us {
            self.advance_clock(snapshot.log_time_us);
        }
        let assigned = self.assigned(snapshot.definitions());
        let revision = snapshot.revision;
        // The end of a refusal is in the log a moment later, and only then do ages leave it out.
        let may_judge = !is_refused && snapshot.definitions().lapses.refused_since_us == 0;
        let between = self.between(&snapshot).await;
        let tables = match may_judge {
            true => Some(self.monitor.tables_at(self.columns, &snapshot).await),
            false => None,
        };
        let mut turn = Turn {
            lapses: lapses_at(&snapshot, &assigned),
            snapshot,
            now_us: self.now_us,
            transitions: BTreeMap::new(),
            bytes: 0,
        };
        // After an error the monitor is void, and the next turn begins with a new one.
        let mut monitor = std::mem::take(&mut self.monitor);
        let (worked, assigned) = blocking::run(move || {
            let worked = monitor.work(&assigned, &mut turn, tables.as_ref(), between.as_ref());
            (worked.map(|()| (monitor, turn.transitions)), assigned)
        })
        .await;
        match worked {
            Ok((monitor, transitions)) => {
                self.monitor = monitor;
                self.error = None;
                let is_complete = self.commit(&assigned, transitions).await;
                match self.monitor.has_work(&assigned, revision, self.now_us) {
                    _ if !is_complete || !may_judge => Next::Later,
                    true => Next::AtOnce,
                    false => Next::OnChange,
                }
            }
            Err(error) => {
                if self.error.is_none() {
                    tracing::error!(%error, "alerts cannot read the state");
                }
                self.error = Some(error.to_string());
                Next::Later
            }
        }
    }

    /// The writes from the last turn to `snapshot`; `None` if this node does not have them all.
    async fn between(&mut self, snapshot: &StateSnapshot) -> Option<Between> {
        let former = self.former.replace(snapshot.clone())?;
        let taken = self.layers.broker.recent().take(former.revision, snapshot.revision);
        let entries = timeout(INTERVAL, taken).await.ok()??;
        Some(Between { former, entries })
    }

    /// After a reset of the cluster's time, the schedules are void.
    fn advance_clock(&mut self, now_us: u64) {
        if now_us + CLOCK_SLACK_US < self.now_us {
            self.monitor = Monitor::default();
            self.now_us = now_us;
            self.refused_until_us = self.refused_until_us.min(now_us);
        }
        self.now_us = self.now_us.max(now_us);
    }

    /// Returns whether this node refuses writes.
    fn follow_refusal(&mut self) -> bool {
        if self.layers.alarms.refusal().is_some() {
            self.refuses_since.get_or_insert_with(Instant::now);
            return true;
        }
        if let Some(since) = self.refuses_since.take()
            && since.elapsed() >= Duration::from_micros(OUTAGE_MIN_US)
            && self.layers.replica.feature_level() < RECORDS_LAPSES
        {
            self.refused_until_us = self.now_us;
        }
        false
    }

    fn assigned(&self, definitions: &Definitions) -> Assigned {
        let own = (definitions.alerts.iter()).filter(|(_, alert)| alert.node_id == self.layers.replica.node_id());
        let mut assigned = Assigned::from_iter(own.map(|(name, alert)| (name.clone(), alert.clone())));
        for AlertJob { input, .. } in assigned.values_mut() {
            // The next transitions store it.
            input.ages_from_us = input.ages_from_us.max(self.refused_until_us);
        }
        assigned
    }

    /// Returns whether no command has failed. The objects of the others are due again.
    async fn commit(
        &mut self,
        assigned: &Assigned,
        transitions: BTreeMap<String, BTreeMap<String, Transition>>,
    ) -> bool {
        // The time of a turn is an estimate. In a quiet cluster, it does not show that a new leader has a clock that is behind.
        if !transitions.is_empty() && !self.is_time_logged() {
            self.pass_barrier(assigned).await;
        }
        let is_timely = self.is_time_logged();
        let mut writes = Vec::new();
        let mut is_complete = true;
        let mut is_unknown = false;
        for (name, objects) in transitions {
            let Some(alert) = assigned.get(&name) else { continue };
            for objects in commands_of(objects.into_values()) {
                let roots = Vec::from_iter(objects.iter().map(|object| object.root.clone()));
                if is_timely {
                    let write = self.writer.write_as_node(self.command(&name, alert, objects).into());
                    writes.push(async move { (alert, roots, write.await) });
                } else {
                    self.monitor.retry(alert, &roots, self.now_us);
                    is_complete = false;
                }
            }
        }
        for (alert, roots, reply) in join_all(writes).await {
            let count = match reply {
                Ok(Outcome::Counted { count }) => count,
                _ => 0,
            };
            self.monitor
                .retry(alert, roots.get(count..).unwrap_or_default(), self.now_us);
            is_complete &= count > 0;
            is_unknown |= matches!(reply, Err(ProposeError::Unknown(_)));
        }
        // A command with an unknown outcome must not take effect after the snapshot of the next turn.
        while is_unknown {
            sleep(INTERVAL).await;
            is_unknown = !self.pass_barrier(assigned).await;
        }
        is_complete
    }

    /// Whether the log has about reached the time of the last turn.
    fn is_time_logged(&self) -> bool {
        self.layers.replica.applied().log_time_us + CLOCK_SLACK_US >= self.now_us
    }

    /// Returns whether a barrier was applied, so that no earlier command of this node can still take effect.
    async fn pass_barrier(&self, assigned: &Assigned) -> bool {
        let Some(name) = assigned.keys().next() else {
            return true;
        };
        let barrier = Transitions::barrier(name, self.layers.replica.node_id());
        self.writer.write_as_node(barrier.into()).await.is_ok()
    }

    fn command(&self, name: &str, alert: &AlertJob, objects: Vec<Transition>) -> Transitions {
        Transitions {
            name: name.to_owned(),
            revision: alert.revision,
            node_id: self.layers.replica.node_id(),
            ages_from_us: alert.input.ages_from_us,
            objects,
        }
    }

    /// Stores the reports that have changed. The end of a start is reported at once.
    async fn report(&mut self) {
        let is_due = self.reported_at.elapsed() >= REPORT_INTERVAL;
        let mut writes = Vec::new();
        let definitions = self.layers.replica.definitions();
        let assigned = self.assigned(&definitions);
        for (name, alert) in assigned.iter().filter(|(_, alert)| !alert.input.is_deleted) {
            let stored = AlertKind::shown(alert).1;
            let progress = match &self.error {
                Some(error) => AlertProgress {
                    state: JobState::Waiting,
                    error: Some(error.clone()),
                    ..stored.progress.clone()
                },
                None => self.monitor.progress(name, alert, &stored.progress, self.now_us),
            };
            if progress != stored.progress && (is_due || progress.starting != stored.progress.starting) {
                let report = JobChange::Report(
                    self.layers.replica.node_id(),
                    encode(&AlertReport { progress, ..stored }),
                );
                writes.push(
                    self.writer
                        .write_as_node(AlertKind::command(name, alert, report).into()),
                );
            }
        }
        if !join_all(writes).await.is_empty() {
            self.reported_at = Instant::now();
        }
    }
}

/// The lapses of the cluster. Below [`RECORDS_LAPSES`], only the alerts have the end of a refusal of writes.
fn lapses_at(snapshot: &StateSnapshot, assigned: &Assigned) -> Lapses {
    let lapses = &snapshot.definitions().lapses;
    if snapshot.feature_level >= RECORDS_LAPSES {
        return lapses.clone();
    }
    let ends_us = assigned.values().map(|alert| alert.input.ages_from_us);
    Lapses::ending_at(ends_us.fold(lapses.end_us, u64::max))
}

fn commands_of(objects: impl Iterator<Item = Transition>) -> Vec<Vec<Transition>> {
    let mut commands = Vec::<Vec<_>>::new();
    let mut bytes = 0;
    for object in objects {
        bytes += object.bytes();
        match commands.last_mut() {
            Some(last) if last.len() < COMMAND_TRANSITIONS_MAX && bytes <= COMMAND_BYTES_MAX => last.push(object),
            _ => {
                bytes = object.bytes();
                commands.push(vec![object]);
            }
        }
    }
    commands
}
