//! The task that requests the status of the other members every second, and compares it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use banyan_consensus::replica::ClusterMember;
use banyan_consensus::time::CLOCKS_APART_MAX_US;
use banyan_peer::{Channel, PeerError};
use banyan_runtime::clock::format_rough;
use banyan_storage::fatal::FatalError;
use banyan_storage::verdict::DirectoryVerdict;
use tokio::time::Instant;

use crate::board::Settled;
use crate::divergence::NodeDigests;
use crate::monitor::{INTERVAL, Watched, every, judge_room};
use crate::skew::Offset;
use crate::succession::reports;
use crate::vitals::{DIVERGED, VITALS};
use crate::{Alarm, AlarmKind, Alarms, FRESH_MAX, ReceivedStatus, STATUS_AGE_MAX, divergence, skew};

/// Time limit for the answer of a member nearby.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(900);
/// A member without an answer for this long is unreachable.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(4);
/// A clock must be wrong for this long to raise the alarm, and correct for as long to clear it.
const SKEW_AFTER: Duration = Duration::from_secs(3);

/// State of the task.
pub(crate) struct StatusExchange {
    alarms: Alarms,
    watched: Watched,
    /// Time since which each silent member has not answered.
    silent: BTreeMap<u64, Instant>,
    skewed: Settled,
    ahead: Settled,
}

impl StatusExchange {
    pub(crate) fn new(alarms: Alarms, watched: Watched) -> Self {
        Self {
            alarms,
            watched,
            silent: BTreeMap::new(),
            skewed: Settled::new(SKEW_AFTER, SKEW_AFTER),
            ahead: Settled::new(SKEW_AFTER, Duration::ZERO),
        }
    }

    pub(crate) async fn run(mut self) {
        let mut tick = every(INTERVAL);
        let mut leadership = self.watched.replica.follow_leadership();
        loop {
            tokio::select! {
                biased;
                _ = tick.tick() => {}
                // The first leader after a start writes nothing until it has read the clocks.
                Ok(()) = leadership.changed(), if self.watched.replica.agreed_time_us().is_none() => {}
            }
            let members = self.watched.replica.members();
            let others: Vec<u64> = self.others(&members);
            let answers = futures_util::future::join_all(others.iter().map(|id| self.request_status(*id))).await;
            for (node_id, answer) in others.iter().zip(answers) {
                self.handle_status(*node_id, answer, &members);
            }
            self.remove_former_members(&others);
            judge_room(&self.alarms, &self.watched.replica);
            self.judge_clock();
            self.judge_time();
            self.judge_strangers();
            if self.judge_state(&members).await {
                return;
            }
        }
    }

    fn others(&self, members: &[ClusterMember]) -> Vec<u64> {
        let ids = members.iter().map(|member| member.node_id);
        ids.filter(|id| *id != self.watched.replica.node_id()).collect()
    }

    async fn request_status(&self, node_id: u64) -> Result<ReceivedStatus, PeerError> {
        let (asked_us, asked_at) = (self.alarms.0.clock.now_us(), Instant::now());
        let peers = &self.watched.peers;
        // QoS 0 events are lost without an open connection: open it before the first event.
        let _ = peers.is_connected(node_id, Channel::Origin);
        let timeout = REQUEST_TIMEOUT + 2 * peers.round_trip(node_id).unwrap_or_default();
        let vitals = VITALS.send(peers, node_id, &(), timeout).await?;
        self.watched.replica.record_clock(node_id, vitals.now_us);
        Ok(ReceivedStatus {
            at: Instant::now(),
            offset: Offset::new(asked_us, vitals.now_us, asked_at.elapsed()),
            vitals,
        })
    }

    fn handle_status(&mut self, node_id: u64, answer: Result<ReceivedStatus, PeerError>, members: &[ClusterMember]) {
        let now = Instant::now();
        if self.watched.peers.identity().ids().is_none() {
            // No request was sent: the founding reports the members that it waits for.
            return;
        }
        let error = match answer {
            Err(error) => error,
            Ok(received) => {
                self.silent.remove(&node_id);
                let is_own_damage = |alarm: &Alarm| alarm.kind == AlarmKind::Damaged && alarm.node_id == node_id;
                let damage = received.vitals.alarms().find(is_own_damage);
                self.alarms.0.received.lock().insert(node_id, received);
                self.alarms.set(AlarmKind::Unreachable, node_id, None);
                if let Some(alarm) = damage {
                    self.alarms.on_damage(node_id, &alarm.detail);
                } else {
                    self.alarms.0.damaged.lock().remove(&node_id);
                    self.alarms.set(AlarmKind::Damaged, node_id, None);
                }
                return;
            }
        };
        let silent = now - *self.silent.entry(node_id).or_insert(now);
        // The remedy for an unreachable member is to replace it, which is wrong for one that has the only copy of the data.
        let is_unreachable = silent >= UNREACHABLE_AFTER && !self.strangers().contains(&node_id);
        let own_id = self.alarms.0.node_id;
        let successor = self.successor_of(node_id);
        let is_damaged = self.follow_damage(node_id, successor);
        // A node that is not among its members is still copying the log, and has the members of the past.
        let is_member = members.iter().any(|member| member.node_id == own_id);
        // Without a quorum, a member that is to leave may still be needed.
        let is_leaving =
            self.watched.replica.member_goals().is_leaving(node_id) && !self.alarms.is_raised(AlarmKind::NoQuorum);
        let is_expected = is_member && successor.is_none() && !is_leaving;
        let detail = (is_unreachable && is_expected).then(|| {
            let witness = self
                .reaching(node_id, members)
                .filter(|_| silent >= 2 * UNREACHABLE_AFTER && !is_damaged);
            let link = witness
                .map(|id| format!("; node {id} reaches it, so repair the link between nodes {own_id} and {node_id}"));
            let requested = self.alarms.0.requested.lock().get(&node_id).copied();
            let port = match requested.is_some_and(|at| at.elapsed() < FRESH_MAX) {
                true => "; its own connections work, so check for a firewall before its peer port",
                false => "",
            };
            format!(
                "it has not answered node {own_id} for {} s ({error}){port}{}",
                silent.as_secs(),
                link.unwrap_or_default()
            )
        });
        self.alarms.set(AlarmKind::Unreachable, node_id, detail);
    }

    /// The member that is taking the place of `node_id`, as long as it answers.
    fn successor_of(&self, node_id: u64) -> Option<u64> {
        let goals = self.watched.replica.member_goals();
        let (successor, _) = goals.rows().find(|(_, row)| row.replaces == Some(node_id))?;
        let is_silent = self
            .silent
            .get(&successor)
            .is_some_and(|since| since.elapsed() >= UNREACHABLE_AFTER);
        (!is_silent).then_some(successor)
    }

    /// Keeps the alarm about the silent member `node_id` true, if it has announced damage. Returns whether it has.
    fn follow_damage(&self, node_id: u64, successor: Option<u64>) -> bool {
        let mut damaged = self.alarms.0.damaged.lock();
        let Some(announcement) = damaged.get_mut(&node_id) else {
            return false;
        };
        if let Some(successor) = successor {
            announcement.replace_by(successor);
        }
        self.alarms
            .set(AlarmKind::Damaged, node_id, Some(announcement.detail()));
        true
    }

    /// Another voter that does not find `node_id` unreachable. A learner may not have the members yet, and a damaged node polls none.
    fn reaching(&self, node_id: u64, members: &[ClusterMember]) -> Option<u64> {
        let is_voter = |id: u64| members.iter().any(|member| member.node_id == id && member.voter);
        let received = self.alarms.0.received.lock();
        let mut fresh = received
            .iter()
            .filter(|(id, received)| is_voter(**id) && received.at.elapsed() < FRESH_MAX);
        let (id, _) = fresh.find(|(id, ReceivedStatus { vitals, .. })| {
            !reports(vitals, AlarmKind::Unreachable, node_id) && !reports(vitals, AlarmKind::Damaged, **id)
        })?;
        Some(*id)
    }

    /// Nodes of other clusters. Until this node has a cluster, the founding reports them.
    fn strangers(&self) -> Vec<u64> {
        let identity = self.watched.peers.identity();
        identity.ids().map(|_| identity.strangers()).unwrap_or_default()
    }

    fn judge_strangers(&self) {
        let strangers = self.strangers();
        let detail = match strangers.as_slice() {
            [] => None,
            [one] => Some(format!("node {one} belongs to another cluster")),
            several => Some(format!("nodes {} belong to another cluster", list(several.iter()))),
        };
        let (kind, own_id) = (AlarmKind::OtherCluster, self.alarms.0.node_id);
        if detail.is_some() && !self.alarms.is_raised(kind) {
            tracing::error!(nodes = ?strangers, "nodes of another cluster refused. {}", kind.action());
        }
        self.alarms.set(kind, own_id, detail);
    }

    /// Discards data of nodes that are no longer members.
    fn remove_former_members(&mut self, others: &[u64]) {
        self.silent.retain(|node_id, _| others.contains(node_id));
        self.alarms
            .0
            .damaged
            .lock()
            .retain(|node_id, _| others.contains(node_id));
        self.alarms
            .0
            .requested
            .lock()
            .retain(|node_id, _| others.contains(node_id));
        self.alarms
            .0
            .received
            .lock()
            .retain(|node_id, _| others.contains(node_id));
        for kind in [AlarmKind::Unreachable, AlarmKind::Divergence, AlarmKind::Damaged] {
            let about = self.alarms.0.board.lock().about(kind);
            for former in about
                .into_iter()
                .filter(|id| *id != self.alarms.0.node_id && !others.contains(id))
            {
                self.alarms.set(kind, former, None);
            }
        }
    }

    fn judge_clock(&mut self) {
        let offsets: Vec<_> = {
            let received = self.alarms.0.received.lock();
            let recent = received
                .values()
                .filter(|received| received.at.elapsed() < STATUS_AGE_MAX);
            recent.map(|received| received.offset).collect()
        };
        let skew = skew::skew(&offsets);
        let is_skewed = self.skewed.see(skew.is_some());
        let detail = is_skewed.then(|| skew.unwrap_or_else(|| "its clock differed until recently".to_owned()));
        self.alarms.set(AlarmKind::ClockSkew, self.alarms.0.node_id, detail);
    }

    fn judge_time(&mut self) {
        let replica = &self.watched.replica;
        let ahead_us = replica
            .agreed_time_us()
            .map_or(0, |agreed_us| replica.log_time_us().saturating_sub(agreed_us));
        let is_ahead = self.ahead.see(ahead_us > CLOCKS_APART_MAX_US);
        let detail =
            is_ahead.then(|| format!("the cluster's time is {} ahead of its machines", format_rough(ahead_us)));
        self.alarms.set(AlarmKind::TimeAhead, self.alarms.0.node_id, detail);
    }

    /// Compares states; returns whether this node has diverged and stops.
    async fn judge_state(&self, members: &[ClusterMember]) -> bool {
        let own_id = self.alarms.0.node_id;
        let mut reports = Vec::new();
        {
            let received = self.alarms.0.received.lock();
            for member in members {
                let digests = match received.get(&member.node_id) {
                    _ if member.node_id == own_id => self.watched.replica.digests(),
                    Some(received) if received.at.elapsed() < STATUS_AGE_MAX => received.vitals.digests.clone(),
                    _ => continue,
                };
                reports.push(NodeDigests {
                    node_id: member.node_id,
                    is_voter: member.voter,
                    digests,
                });
            }
        }
        let voter_count = members.iter().filter(|member| member.voter).count();
        let Some(found) = divergence::compare(&reports, voter_count) else {
            return false;
        };
        for node_id in &found.nodes {
            let detail = match found.is_decided {
                true => format!(
                    "its state differs from a majority of the voters at log index {}",
                    found.index
                ),
                false => format!(
                    "nodes {} differ at log index {}, and no majority shows which state is correct",
                    list(found.nodes.iter()),
                    found.index
                ),
            };
            self.alarms.set(AlarmKind::Divergence, *node_id, Some(detail));
        }
        let is_wrong = found.is_decided && found.nodes.contains(&own_id);
        if is_wrong {
            self.stop(found.index, members).await;
        }
        is_wrong
    }

    /// Marks the data directory, informs the others, and stops the node.
    async fn stop(&self, index: u64, members: &[ClusterMember]) {
        let reason = format!(
            "the state of node {} differs from a majority at log index {index}",
            self.alarms.0.node_id
        );
        let (disk, dir, text) = (
            Arc::clone(&self.watched.disk),
            self.alarms.0.settings.data_dir.clone(),
            reason.clone(),
        );
        let marked = banyan_runtime::blocking::run(move || DirectoryVerdict::Diverged.write(&*disk, &dir, &text)).await;
        if let Err(error) = marked {
            tracing::error!(%error, "could not mark the data directory; do not start a node on it again");
        }
        let tell = |node_id| DIVERGED.send(&self.watched.peers, node_id, &reason, REQUEST_TIMEOUT);
        // Members that miss this message detect the difference themselves, or find this node unreachable.
        futures_util::future::join_all(self.others(members).into_iter().map(tell)).await;
        self.watched.fatal.stop(FatalError::Diverged(reason));
    }
}

fn list<'a>(ids: impl Iterator<Item = &'a u64>) -> String {
    ids.map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
