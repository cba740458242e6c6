//! The work of a drain: hands over the clients and the leadership to other nodes.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use banyan_broker::Outbox;
use banyan_runtime::tasks;
use tokio::time::Instant;

use super::Drainer;
use super::remaining::RemainingCluster;
use crate::cluster::drain::{DrainOptions, Draining};
use crate::cluster::status::{MemberRole, MemberStatus};

/// How often clients are handed over.
const PACE: Duration = Duration::from_millis(50);
/// Interval at which the nodes that can take clients and the leadership are checked.
const UPDATE_INTERVAL: Duration = Duration::from_secs(1);
/// No member is ready during an election, which takes less than this.
const ELECTION_TIME: Duration = Duration::from_secs(2);
/// Share of a time limit in which clients are redirected. The last of them need the rest to finish.
const PACED_SHARE: f64 = 0.75;
/// Time limit for handing over the leadership.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(2);

impl Drainer {
    /// Drains this node because it is about to stop. Returns within `limit`, and early if no other node can take the clients.
    pub async fn drain_within(self: &Arc<Self>, limit: Duration) {
        let drain = async {
            let give_up_at = Instant::now() + self.replica.stretched(ELECTION_TIME);
            let remaining = loop {
                let remaining = RemainingCluster::new(self.replica.node_id(), &self.status.of_cluster().await);
                if !remaining.neighbours.is_empty() {
                    break remaining;
                }
                if Instant::now() >= give_up_at {
                    return tracing::info!("stopping without a drain: no other member is ready to take the clients");
                }
                tokio::time::sleep(PACE).await;
            };
            let under_way = self.drain.state.borrow().as_ref().map(|draining| draining.options);
            let options = under_way.unwrap_or_default();
            let needed = self.broker.client_count() as f64 / (limit.as_secs_f64() * PACED_SHARE);
            let rate = Some(match self.drain_rate(&options) {
                0 => 0,
                rate => rate.max(needed.ceil() as u32),
            });
            self.begin_drain(DrainOptions { rate, ..options }, &remaining);
            // Recording the disconnects needs a quorum, so the stop has a shorter limit for that.
            while self.has_clients() {
                tokio::time::sleep(PACE).await;
            }
        };
        if self.has_clients() && tokio::time::timeout(limit, drain).await.is_err() {
            tracing::warn!(clients = self.broker.client_count(), "the drain did not end in time");
        }
    }

    fn has_clients(&self) -> bool {
        self.broker.client_count() > 0 || self.drain.streams.load(Ordering::Relaxed) > 0
    }

    /// Starts a drain, or changes the options of the current one.
    pub(super) fn begin_drain(self: &Arc<Self>, options: DrainOptions, remaining: &RemainingCluster) {
        let mut begun = None;
        self.drain.state.send_modify(|state| match state {
            Some(draining) => {
                let rate = options.rate.or(draining.options.rate);
                draining.options = DrainOptions { rate, ..options };
            }
            None => {
                let number = self.random.next_u64();
                begun = Some(number);
                *state = Some(Draining {
                    options,
                    since: Instant::now(),
                    neighbours: Arc::clone(&remaining.neighbours),
                    is_ready: false,
                    number,
                });
            }
        });
        let Some(number) = begun else { return };
        tracing::info!(
            clients = self.broker.client_count(),
            rate = self.drain_rate(&options),
            "drain started: handing clients over to other nodes"
        );
        let drainer = Arc::clone(self);
        let stopped = self.drain.stopped.clone();
        tasks::spawn(async move {
            stopped.run_until_cancelled(drainer.run_drain(number)).await;
        });
    }

    /// Hands over all clients, including those that connect later, until the drain `number` is undone.
    async fn run_drain(&self, number: u64) {
        let mut pace = tokio::time::interval(PACE);
        pace.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut updated_at: Option<Instant> = None;
        let mut has_heirs = true;
        let mut handing = HandingOver::default();
        loop {
            pace.tick().await;
            let options = match &*self.drain.state.borrow() {
                Some(draining) if draining.number == number => draining.options,
                _ => return,
            };
            if updated_at.is_none_or(|at| at.elapsed() >= UPDATE_INTERVAL) {
                has_heirs = self.update_neighbours(number).await;
                updated_at = Some(Instant::now());
            }
            handing.hand_over(self.drain_rate(&options), || self.broker.connections());
            let is_empty =
                !self.has_clients() && self.registry.is_settled() && !(self.replica.is_leader() && has_heirs);
            self.drain.state.send_if_modified(|state| match state {
                Some(draining) if draining.number == number && draining.is_ready != is_empty => {
                    draining.is_ready = is_empty;
                    match is_empty {
                        true => tracing::info!("drained: ready to stop"),
                        false => tracing::info!("no longer drained: clients have connected"),
                    }
                    true
                }
                _ => false,
            });
        }
    }

    /// Updates the nodes that can take clients, and hands over the leadership. Returns whether another node can take
    /// it.
    async fn update_neighbours(&self, number: u64) -> bool {
        let status = self.status.of_cluster().await;
        let neighbours = RemainingCluster::new(self.replica.node_id(), &status).neighbours;
        // If no node is ready now, keep the previous ones: they are the best candidates.
        if !neighbours.is_empty() {
            self.drain.state.send_if_modified(|state| match state {
                Some(draining) if draining.number == number => {
                    draining.neighbours = neighbours;
                    true
                }
                _ => false,
            });
        }
        let is_heir = |member: &&MemberStatus| {
            let is_ready = member.node.as_ref().is_some_and(|node| node.not_ready.is_none());
            member.node_id != self.replica.node_id() && member.role != MemberRole::Learner && is_ready
        };
        let heirs: BTreeSet<u64> = status
            .members
            .iter()
            .filter(is_heir)
            .map(|member| member.node_id)
            .collect();
        let has_heirs = !heirs.is_empty();
        if has_heirs && self.replica.is_leader() {
            let transfer = self.replica.transfer_leadership_to(heirs);
            let timeout = self.replica.stretched(HAND_OVER_TIMEOUT);
            if tokio::time::timeout(timeout, transfer).await.is_err() {
                tracing::warn!("the leadership was not handed over in time; retrying");
            }
        }
        has_heirs
    }
}

/// Hands connections over at a limited rate.
#[derive(Default)]
struct HandingOver {
    waiting: VecDeque<Arc<Outbox>>,
    /// The time at which the clients handed over so far are due at the rate.
    due: Option<Instant>,
}

impl HandingOver {
    /// Redirects as many connections as `rate` per second allows up to now.
    fn hand_over(&mut self, rate: u32, connections: impl FnOnce() -> Vec<Arc<Outbox>>) {
        if self.waiting.is_empty() {
            let connections = connections().into_iter();
            self.waiting = connections.filter(|outbox| !outbox.is_handed_over()).collect();
        }
        let now = Instant::now();
        let Some(interval) = Duration::from_secs(1).checked_div(rate) else {
            // The rate 0 stands for all at once.
            for outbox in self.waiting.drain(..) {
                outbox.hand_over();
            }
            return;
        };
        // Unused capacity does not accumulate.
        let mut due = self.due.unwrap_or(now).max(now.checked_sub(PACE).unwrap_or(now));
        while due <= now
            && let Some(outbox) = self.waiting.pop_front()
        {
            outbox.hand_over();
            due += interval;
        }
        self.due = Some(due);
    }
}
