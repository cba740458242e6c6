//! The duties for the jobs of all kinds: the leader assigns them to nodes and raises their alarms, and each node shows their metrics.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use banyan_alarms::{AlarmKind, Alarms};
use banyan_consensus::Replica;
use banyan_core::command::{JobChange, Operation};
use banyan_core::state::{Definitions, StateSnapshot};
use banyan_runtime::metrics::Families;
use futures_util::future::join_all;
use tokio::time::Instant;

use crate::cluster::drain::Drain;
use crate::cluster::readiness::Readiness;
use crate::counts::summary;
use crate::jobs::alerts::AlertKind;
use crate::jobs::links::Links;
use crate::jobs::sinks::{SinkKind, Sinks};
use crate::jobs::sources::SourceKind;
use crate::jobs::sync_jobs::SyncKind;
use crate::jobs::{JobKind, Scrape};
use crate::layers::Layers;
use crate::write::writer::Writer;

/// All kinds of jobs.
const KINDS: [Duties; 4] = [
    Duties::of::<SyncKind>(),
    Duties::of::<SinkKind>(),
    Duties::of::<SourceKind>(),
    Duties::of::<AlertKind>(),
];

/// Interval at which the leader checks the nodes of the jobs.
const SPREAD_INTERVAL: Duration = Duration::from_millis(200);
/// Interval at which the alarms of jobs are updated.
const ALARM_INTERVAL: Duration = Duration::from_secs(1);
/// A node that has not answered for so long loses its jobs. Members request each other's status every second.
const SILENCE_MAX: Duration = Duration::from_secs(3);
/// A node that is further behind the leader loses its jobs, or gets none: it runs them only once it has caught up.
const LAG_MAX: Duration = Duration::from_secs(10);
/// The most jobs that the notice about a restore names.
const RESTORED_NAMED_MAX: usize = 10;

/// The functions of this module for one kind of job.
struct Duties {
    has_jobs: fn(&Definitions) -> bool,
    assignments: fn(&Definitions, &Links, &[u64]) -> Vec<Operation>,
    alarm_kinds: &'static [AlarmKind],
    alarms: fn(&StateSnapshot, u64) -> Vec<(AlarmKind, String)>,
    resume_commands: fn(&Definitions) -> Vec<String>,
    gather: fn(&Scrape<'_>, &mut Families),
}

impl Duties {
    const fn of<K: JobKind>() -> Self {
        Self {
            has_jobs: |definitions| !K::all(definitions).is_empty(),
            assignments: assignments::<K>,
            alarm_kinds: K::ALARMS,
            alarms: alarms::<K>,
            resume_commands: resume_commands::<K>,
            gather: K::gather,
        }
    }
}

/// Assigns the jobs to nodes, and observes them.
pub(crate) struct Scheduler {
    replica: Arc<Replica>,
    alarms: Alarms,
    writer: Writer,
    readiness: Arc<Readiness>,
    drain: Arc<Drain>,
    sinks: Arc<Sinks>,
}

impl Scheduler {
    pub(crate) fn new(layers: &Layers, readiness: &Arc<Readiness>, drain: &Arc<Drain>, sinks: &Arc<Sinks>) -> Self {
        Self {
            replica: Arc::clone(&layers.replica),
            alarms: layers.alarms.clone(),
            writer: Writer::new(layers),
            readiness: Arc::clone(readiness),
            drain: Arc::clone(drain),
            sinks: Arc::clone(sinks),
        }
    }

    /// While this node leads, spreads the jobs of each kind over the nodes that are ready.
    pub(crate) async fn keep_spreading(self: Arc<Self>) -> ! {
        let replica = &self.replica;
        // The applied index at each of the last checks. The first is `LAG_MAX` old.
        let mut applied = VecDeque::from(vec![0; LAG_MAX.div_duration_f64(SPREAD_INTERVAL) as usize]);
        let mut led_since = Instant::now();
        loop {
            tokio::time::sleep(SPREAD_INTERVAL).await;
            if !replica.is_leader() || self.readiness.is_cut_off() {
                led_since = Instant::now();
            }
            applied.push_back(replica.applied().index);
            let index_min = applied.pop_front().unwrap_or(0);
            let definitions = replica.definitions();
            if has_jobs(&definitions) && replica.is_leader() {
                let ready = self.ready_nodes(index_min, led_since);
                let links = Links::of(&definitions);
                let mut changes = links.assignments(&definitions, &ready);
                for kind in &KINDS {
                    changes.extend((kind.assignments)(&definitions, &links, &ready));
                }
                // The next check finds the changes that have failed.
                join_all(changes.into_iter().map(|change| self.writer.write_as_node(change))).await;
            }
        }
    }

    /// The nodes that can run jobs. This node has led with a quorum since `led_since`.
    fn ready_nodes(&self, index_min: u64, led_since: Instant) -> Vec<u64> {
        // Such a node cannot write for a job. Just after an election, its status may still be that from before.
        let is_cut_off = |node_id| led_since.elapsed() > SILENCE_MAX && self.alarms.is_cut_off(node_id);
        let is_ready = |node_id: &u64| match *node_id == self.replica.node_id() {
            true => !self.drain.is_draining(),
            false => self.alarms.is_serving(*node_id, SILENCE_MAX, index_min) && !is_cut_off(*node_id),
        };
        let members = self.replica.members();
        members.iter().map(|member| member.node_id).filter(is_ready).collect()
    }

    /// Raises and clears the alarms about jobs.
    pub(crate) async fn keep_watching(self: Arc<Self>) -> ! {
        loop {
            tokio::time::sleep(ALARM_INTERVAL).await;
            self.update_alarms();
        }
    }

    fn update_alarms(&self) {
        let replica = &self.replica;
        let mut details = BTreeMap::<AlarmKind, Vec<String>>::new();
        let mut commands = Vec::new();
        // All nodes would find the same, so only the leader raises the alarms.
        if replica.is_leader() && has_jobs(&replica.definitions()) {
            let snapshot = replica.snapshot();
            for kind in &KINDS {
                for (alarm, detail) in (kind.alarms)(&snapshot, replica.log_time_us()) {
                    details.entry(alarm).or_default().push(detail);
                }
                commands.extend((kind.resume_commands)(snapshot.definitions()));
            }
        }
        let set = |alarm, detail| self.alarms.set(alarm, replica.node_id(), detail);
        for alarm in KINDS.iter().flat_map(|kind| kind.alarm_kinds) {
            set(*alarm, details.get(alarm).and_then(|details| summary(details)));
        }
        set(AlarmKind::PausedByRestore, restored_detail(commands));
    }

    /// Adds the samples of all kinds of jobs.
    pub(crate) fn gather(&self, families: &mut Families) {
        let scrape = Scrape {
            definitions: &self.replica.definitions(),
            now_us: self.replica.log_time_us(),
            sinks: &self.sinks,
        };
        for kind in &KINDS {
            (kind.gather)(&scrape, families);
        }
    }
}

fn has_jobs(definitions: &Definitions) -> bool {
    KINDS.iter().any(|kind| (kind.has_jobs)(definitions))
}

/// Moves the jobs whose node is not `ready`, or has two more than another. Links with one identifier are left to `links`.
fn assignments<K: JobKind>(definitions: &Definitions, links: &Links, ready: &[u64]) -> Vec<Operation> {
    let active = || K::all(definitions).iter().filter(|(_, job)| !job.is_paused);
    let count_of = |node_id| active().filter(|(_, job)| job.node_id == node_id).count();
    let mut counts: BTreeMap<_, _> = ready.iter().map(|node_id| (*node_id, count_of(*node_id))).collect();
    let mut changes = Vec::new();
    for (name, job) in active().filter(|(name, _)| !K::link_name(name).is_some_and(|link| links.is_bound(&link))) {
        let Some((&least_busy, &least)) = counts.iter().min_by_key(|(_, count)| **count) else {
            break;
        };
        if counts.get(&job.node_id).is_none_or(|count| *count > least + 1) {
            counts.entry(job.node_id).and_modify(|count| *count -= 1);
            counts.insert(least_busy, least + 1);
            changes.push(K::command(name, job, JobChange::Assign(least_busy)).into());
        }
    }
    changes
}

fn alarms<K: JobKind>(snapshot: &StateSnapshot, now_us: u64) -> Vec<(AlarmKind, String)> {
    let jobs = K::all(snapshot.definitions()).iter();
    jobs.flat_map(|(name, job)| K::alarms(snapshot, name, job, now_us))
        .collect()
}

/// The commands that resume the jobs that a restore has paused.
fn resume_commands<K: JobKind>(definitions: &Definitions) -> Vec<String> {
    let restored = K::all(definitions).iter().filter(|(_, job)| K::is_restored(job));
    restored
        .map(|(name, _)| format!("banyanctl {} {name}", K::RESUME_COMMAND))
        .collect()
}

fn restored_detail(mut commands: Vec<String>) -> Option<String> {
    if commands.len() > RESTORED_NAMED_MAX {
        let others = commands.split_off(RESTORED_NAMED_MAX);
        commands.push(format!("and {} more", others.len()));
    }
    (!commands.is_empty()).then(|| {
        format!(
            "paused since a restore or recovery; to continue: {}",
            commands.join("; ")
        )
    })
}
