//! The recent load of all members, from the status that this node requests at intervals.
//!
//! Every node records all members itself, in memory. So the samples of a lost member remain available.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use banyan_api::history::{ClusterHistory, HistorySample, MemberHistory};
use banyan_runtime::clock::Clock;
use banyan_settings::PageOrigin;
use parking_lot::RwLock;
use tokio::time::{Instant, MissedTickBehavior};

use crate::cluster::status::{MemberStatus, NodeStatus, Status};
use crate::layers::Layers;

/// Interval between samples.
const STEP: Duration = Duration::from_secs(5);
/// Interval between requests while the first sample waits for members.
const START_POLL: Duration = Duration::from_millis(250);
/// Age at which a sample is discarded.
const SPAN: Duration = Duration::from_secs(15 * 60);

#[derive(Default)]
struct Series {
    /// The last status that the member has reported.
    latest: Option<(Instant, NodeStatus)>,
    samples: VecDeque<(Instant, HistorySample)>,
}

impl Series {
    fn record(&mut self, status: Option<NodeStatus>, now: Instant, now_us: u64) {
        self.samples.retain(|(at, _)| now - *at < SPAN);
        let Some(status) = status else { return };
        let rate = |count: fn(&NodeStatus) -> u64| {
            let (at, former) = self.latest.as_ref()?;
            let elapsed = now - *at;
            // A restart resets the counters.
            let is_continuous = status.uptime_s >= former.uptime_s && !elapsed.is_zero() && elapsed < STEP * 3 / 2;
            let added = count(&status).checked_sub(count(former))?;
            is_continuous.then(|| (added as f64 / elapsed.as_secs_f64() * 10.0).round() / 10.0)
        };
        let sample = HistorySample {
            at: now_us,
            writes_per_s: rate(|status| status.write_count),
            deliveries_per_s: rate(|status| status.delivered_count),
            write_p99_us: status.write_p99_us,
            log_fsync_p99_us: status.log_fsync_p99_us,
            client_count: status.client_count,
            memory_bytes: status.memory_bytes,
        };
        self.samples.push_back((now, sample));
        self.latest = Some((now, status));
    }
}

/// The recorded status of the current members.
pub struct LoadStatistics {
    clock: Arc<dyn Clock>,
    status: Arc<Status>,
    node_id: u64,
    members: RwLock<BTreeMap<u64, Series>>,
}

impl LoadStatistics {
    pub(crate) fn new(layers: &Layers, status: &Arc<Status>) -> Self {
        Self {
            clock: Arc::clone(&layers.components.clock),
            status: Arc::clone(status),
            node_id: layers.replica.node_id(),
            members: RwLock::default(),
        }
    }

    /// Records the status of all members.
    pub(crate) async fn keep_recording(self: Arc<Self>) -> ! {
        // The first sample should have all origins: a console may connect only to those that are known when it is loaded.
        let deadline = Instant::now() + STEP;
        while Instant::now() < deadline && !self.all_answer().await {
            tokio::time::sleep(START_POLL).await;
        }
        let mut tick = tokio::time::interval(STEP);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tick.tick().await;
            let now = Instant::now();
            let now_us = self.clock.now_us();
            self.record(self.status.of_cluster().await.members, now, now_us);
        }
    }

    async fn all_answer(&self) -> bool {
        let members = self.status.of_cluster().await.members;
        !members.is_empty() && members.iter().all(|member| member.node.is_some())
    }

    fn record(&self, members: Vec<MemberStatus>, now: Instant, now_us: u64) {
        let mut all = self.members.write();
        all.retain(|id, _| members.iter().any(|member| member.node_id == *id));
        for member in members {
            all.entry(member.node_id).or_default().record(member.node, now, now_us);
        }
    }

    /// The origins that the other members have last advertised. That of an unreachable member remains, so that its open
    /// pages can continue at this node.
    #[must_use]
    pub fn member_origins(&self) -> Vec<PageOrigin> {
        self.origins_of(|id| id != self.node_id)
    }

    /// As [`member_origins`](Self::member_origins), with the origin of this node.
    #[must_use]
    pub fn origins(&self) -> Vec<PageOrigin> {
        self.origins_of(|_| true)
    }

    fn origins_of(&self, is_wanted: impl Fn(u64) -> bool) -> Vec<PageOrigin> {
        let all = self.members.read();
        let wanted = all.iter().filter(|(id, _)| is_wanted(**id));
        let origins = wanted.filter_map(|(_, series)| series.latest.as_ref()?.1.http_origin.as_deref());
        origins.filter_map(PageOrigin::parse).collect()
    }

    /// The recorded samples.
    #[must_use]
    pub fn samples(&self) -> ClusterHistory {
        let all = self.members.read();
        let members = all.iter().map(|(id, series)| MemberHistory {
            id: *id,
            samples: series.samples.iter().map(|(_, sample)| sample.clone()).collect(),
        });
        ClusterHistory {
            node_id: self.node_id,
            step_s: STEP.as_secs(),
            members: members.collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_samples_are_discarded_and_a_restart_has_no_rate() {
        let (mut series, start) = (Series::default(), Instant::now());
        for (step, uptime_s) in (0..).zip((0..1_000).step_by(5).chain([1, 6])) {
            let status = NodeStatus {
                uptime_s,
                write_count: 3 * uptime_s,
                ..NodeStatus::default()
            };
            series.record(Some(status), start + STEP * step, 0);
        }
        let rates: Vec<_> = series.samples.iter().map(|(_, sample)| sample.writes_per_s).collect();
        assert_eq!(rates[177..], [Some(3.0), None, Some(3.0)]);
    }
}
