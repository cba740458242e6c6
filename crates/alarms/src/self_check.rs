//! The task that checks this node every second: disk space, sync times, network, applied index, and its fitness to lead.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use banyan_core::security::Mode;
use banyan_runtime::log_limit::LogLimit;
use banyan_storage::repairs::Repairs;
use tokio::time::Instant;

use crate::board::Settled;
use crate::monitor::{INTERVAL, Watched, every, judge_room};
use crate::space::SpaceWatch;
use crate::succession::Succession;
use crate::vitals::{DiskSpace, SyncTime, Vitals};
use crate::{AlarmKind, Alarms, FRESH_MAX, STATUS_AGE_MAX, repaired, slow};

/// Entries committed longer ago than this must be applied; otherwise the node lags.
const LAG_MAX: Duration = Duration::from_secs(5);
/// Sync times must exceed the bound for this long to raise the alarm, and stay below it for as long to clear it.
const SLOW_AFTER: Duration = Duration::from_secs(3);
const SLOW_UNTIL: Duration = Duration::from_secs(15);
/// The round trip must exceed the bound for this long to raise the alarm, and stay below it for as long to clear it.
const DISTANT_AFTER: Duration = Duration::from_secs(3);
const DISTANT_UNTIL: Duration = Duration::from_secs(5);
/// Shortest time between two attempts of a leader to hand over, and between two to resign.
const HAND_OVER_PAUSE: Duration = Duration::from_secs(60);
/// Time limit for handing over the leadership.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(5);

/// State of the task.
pub(crate) struct SelfCheck {
    alarms: Alarms,
    watched: Watched,
    space: Option<SpaceWatch>,
    space_errors: LogLimit,
    slow: Settled,
    distant: Settled,
    lagging: Settled,
    /// Highest committed index that any member reported, with the time of the report.
    committed: VecDeque<(Instant, u64)>,
    /// While this node leads.
    succession: Option<Succession>,
    handed_over_at: Option<Instant>,
    resigned_at: Option<Instant>,
}

impl SelfCheck {
    pub(crate) fn new(alarms: Alarms, watched: Watched) -> Self {
        let settings = &alarms.0.settings;
        Self {
            space: Some(SpaceWatch::new(
                Arc::clone(&watched.disk),
                &settings.data_dir,
                settings.space,
            )),
            space_errors: LogLimit::default(),
            slow: Settled::new(SLOW_AFTER, SLOW_UNTIL),
            distant: Settled::new(DISTANT_AFTER, DISTANT_UNTIL),
            lagging: Settled::new(Duration::ZERO, INTERVAL),
            committed: VecDeque::new(),
            succession: None,
            handed_over_at: None,
            resigned_at: None,
            alarms,
            watched,
        }
    }

    pub(crate) async fn run(mut self) {
        let mut tick = every(INTERVAL);
        loop {
            tick.tick().await;
            let disk = self.check_data_dir().await;
            self.watched.replica.set_disk_low(disk.is_some_and(|disk| disk.is_low));
            let sync = self.watched.replica.log().sync_latency().map(|latency| SyncTime {
                count: latency.count as u64,
                median_us: u64::try_from(latency.median.as_micros()).unwrap_or(u64::MAX),
            });
            let progress = self.watched.replica.progress();
            *self.alarms.0.own.lock() = Vitals {
                committed_index: progress.committed_index,
                applied_index: progress.applied_index,
                digests: self.watched.replica.digests(),
                disk,
                sync,
                ..Vitals::default()
            };
            judge_room(&self.alarms, &self.watched.replica);
            self.judge_lag(progress.committed_index);
            self.judge_distance();
            self.judge_peers();
            self.judge_disk(sync);
            self.judge_leadership().await;
        }
    }

    /// Reads the repairs, and returns the free space.
    async fn check_data_dir(&mut self) -> Option<DiskSpace> {
        let mut watch = self.space.take()?;
        let (disk, data_dir) = (Arc::clone(&self.watched.disk), self.alarms.0.settings.data_dir.clone());
        let (watch, checked, repairs) = banyan_runtime::blocking::run(move || {
            let checked = watch.check();
            (watch, checked, Repairs::read(&*disk, &data_dir))
        })
        .await;
        self.space = Some(watch);
        let detail = repaired::detail(&repairs, self.alarms.0.clock.now_us());
        *self.alarms.0.repairs.lock() = repairs;
        self.alarms.set(AlarmKind::Repaired, self.alarms.0.node_id, detail);
        checked.unwrap_or_else(|error| {
            if let Some(suppressed) = self.space_errors.pass() {
                tracing::warn!(%error, suppressed, "cannot read free disk space");
            }
            None
        })
    }

    fn judge_lag(&mut self, own_committed: u64) {
        let now = Instant::now();
        let reported = {
            let received = self.alarms.0.received.lock();
            let recent = received.values().filter(|received| now - received.at < STATUS_AGE_MAX);
            recent
                .map(|received| received.vitals.committed_index)
                .max()
                .unwrap_or(0)
        };
        self.committed.push_back((now, reported.max(own_committed)));
        // Keep the latest report that is old enough in front.
        while self.committed.get(1).is_some_and(|(at, _)| now - *at >= LAG_MAX) {
            self.committed.pop_front();
        }
        let due = self.committed.front().filter(|(at, _)| now - *at >= LAG_MAX);
        let applied = self.watched.replica.applied().index;
        let missing = due.map_or(0, |(_, index)| index.saturating_sub(applied));
        let node_id = self.watched.replica.node_id();
        let is_lagging = self.lagging.see(missing > 0 && self.is_voter());
        let detail = is_lagging.then(|| {
            format!(
                "{missing} entries that were committed {} s ago are not applied",
                LAG_MAX.as_secs()
            )
        });
        self.alarms.set(AlarmKind::Lagging, node_id, detail);
    }

    fn judge_distance(&mut self) {
        let replica = &self.watched.replica;
        let distance = replica.distance();
        let beyond = distance.filter(|distance| distance.round_trip > distance.round_trip_max);
        let is_distant = self.distant.see(beyond.is_some());
        let detail = distance.filter(|_| is_distant).map(|distance| {
            format!(
                "the round trip to a quorum takes {} ms; the heartbeat and election timeouts allow {} ms",
                distance.round_trip.as_millis(),
                distance.round_trip_max.as_millis()
            )
        });
        self.alarms.set(AlarmKind::NetworkSlow, replica.node_id(), detail);
    }

    fn judge_peers(&self) {
        let replica = &self.watched.replica;
        let directory = replica.directory();
        let has_rules = directory.mode() != Mode::Open;
        let address = self.alarms.0.settings.insecure_peer.as_ref().filter(|_| has_rules);
        let detail = address.map(|address| format!("nodes connect to {address} without TLS (insecure_peers)"));
        self.alarms.set(AlarmKind::InsecurePeers, replica.node_id(), detail);
    }

    /// A learner lags until it has caught up, and delays no one.
    fn is_voter(&self) -> bool {
        let node_id = self.watched.replica.node_id();
        let members = self.watched.replica.members();
        members.iter().any(|member| member.node_id == node_id && member.voter)
    }

    fn judge_disk(&mut self, sync: Option<SyncTime>) {
        let bound = self.alarms.0.settings.disk_slow;
        let node_id = self.watched.replica.node_id();
        // Clear only well below the bound.
        let bound_now = if self.slow.is_on() { bound / 2 } else { bound };
        let is_slow = self.slow.see(slow::is_slow(sync, bound_now));
        let detail = is_slow.then(|| match sync {
            Some(sync) => format!("syncs of its log take {sync}; the limit is {} ms", bound.as_millis()),
            None => "its log had no recent syncs".to_owned(),
        });
        self.alarms.set(AlarmKind::DiskSlow, node_id, detail);
    }

    /// If this node leads, hands the leadership over to a voter that would serve the cluster better.
    async fn judge_leadership(&mut self) {
        let replica = &self.watched.replica;
        if !replica.is_leader() {
            self.succession = None;
            return;
        }
        let members = replica.members();
        let voters = members.iter().filter(|member| member.voter);
        let voters = voters.map(|member| (member.node_id, self.alarms.vitals_within(member.node_id, FRESH_MAX)));
        let voters = voters.collect();
        let succession = self
            .succession
            .get_or_insert_with(|| Succession::new(self.alarms.0.settings.disk_slow));
        let is_due = |last: Option<Instant>| last.is_none_or(|at| at.elapsed() >= HAND_OVER_PAUSE);
        let successor = succession.successor(replica.node_id(), &voters);
        if succession.should_resign(replica.node_id(), &voters) && is_due(self.resigned_at) {
            self.resigned_at = Some(Instant::now());
            tracing::warn!("no quorum can write through this node: giving up the leadership");
            return replica.resign().await;
        }
        let Some((heir, reason)) = successor.filter(|_| is_due(self.handed_over_at)) else {
            return;
        };
        self.handed_over_at = Some(Instant::now());
        tracing::warn!(heir, "{reason}: handing the leadership over to node {heir}");
        if tokio::time::timeout(HAND_OVER_TIMEOUT, replica.hand_over_to(heir))
            .await
            .is_err()
        {
            tracing::warn!(heir, "the leadership was not handed over in time");
        }
    }
}
