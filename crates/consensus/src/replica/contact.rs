//! Contact with the cluster: with a leader that a quorum confirms, and that commits its entries.
//!
//! Heartbeats prove only that a leader runs. A leader without a quorum still sends them, in search of one. So each node, the leader too,
//! requests a *confirmation* several times a second. It is a read index that the leader takes from its lease, so it costs no heartbeat.
//!
//! A leader that commits nothing refuses it. Readiness, the alarm `no-quorum`, the progress of feeds and the placement of jobs all rest on
//! confirmations.

use std::sync::Weak;
use std::time::Duration;

use banyan_peer::{Channel, PeerError};
use banyan_runtime::{blocking, tasks};
use openraft::async_runtime::Instant as _;
use openraft::raft::linearizable_read::LinearizerOption;
use tokio::time::Instant;

use super::{Leadership, READ_INDEX_TIMEOUT, Replica};
use crate::raft_state;
use crate::requests::CONFIRM;
use crate::types::NodeId;

/// Pause between two confirmations.
const INTERVAL: Duration = Duration::from_millis(200);
/// A confirmation, and a message of the leader, count for this long. Stretched like the timings of consensus.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(1);
/// A leader whose entries have waited this long for their commit confirms nothing, unless they are still on their way.
const COMMIT_WAIT_MAX: Duration = Duration::from_secs(5);
/// The reason of a leader without a lease.
const NO_QUORUM: &str = "no quorum answers it";

/// The leader's word that a state with the log up to `index` has every write that was acknowledged before `at`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Confirmation {
    /// A log index.
    pub index: u64,
    /// The time of the request.
    pub at: Instant,
}

/// The results of a node's requests for confirmations.
#[derive(Debug, Default)]
pub(super) struct Contact {
    /// The last confirmation, and the time of its arrival.
    latest: Option<(Confirmation, Instant)>,
    /// The leader's reason, if it has refused the last request.
    refusal: Option<String>,
    /// At a leader with uncommitted entries: its term and committed index, and the time since which they are unchanged.
    uncommitted: Option<((u64, u64), Instant)>,
}

impl Replica {
    /// Whether this node has [contact](Self::contact) with the cluster.
    pub async fn has_contact(&self) -> bool {
        self.contact().await.is_ok()
    }

    /// The last confirmation, if it is recent, and if this node and its leader reach each other. Waits for the consensus task, so a
    /// blocked task counts as no contact.
    ///
    /// # Errors
    /// The reason why this node has no contact, as readable text.
    pub async fn contact(&self) -> Result<Confirmation, String> {
        let leader = self.leadership().leader.filter(|_| !self.is_stopping());
        let leader = leader.ok_or("no leader is known")?;
        let timeout = self.stretched(CONTACT_TIMEOUT);
        let is_linked = leader == self.node_id || self.is_linked_with(leader, timeout).await;
        // The timings fit the nearest quorum, and the leader may be further away.
        let round_trip = self.peers.round_trip(leader).unwrap_or_default();
        let contact = self.contact.lock();
        match (contact.latest, &contact.refusal) {
            (Some((confirmation, arrived)), _) if is_linked && arrived.elapsed() < timeout + INTERVAL + round_trip => {
                Ok(confirmation)
            }
            (_, reason) if leader == self.node_id => {
                let reason = reason.as_deref().unwrap_or(NO_QUORUM);
                Err(format!("this node is the leader, but {reason}"))
            }
            (_, Some(reason)) => Err(format!("node {leader} is the leader, but {reason}")),
            (_, None) => Err(format!("no contact with the leader, node {leader}")),
        }
    }

    /// Whether this node's reads and writes reach `leader`, and that has sent a heartbeat or entries within `timeout`.
    async fn is_linked_with(&self, leader: NodeId, timeout: Duration) -> bool {
        let is_open = |channel| self.peers.is_connected(leader, channel);
        if !is_open(Channel::Control) || !is_open(Channel::Origin) {
            return false;
        }
        let heard = raft_state::read(&self.raft, openraft::RaftState::vote_last_modified);
        matches!(tokio::time::timeout(timeout, heard).await, Ok(Some(Some(at))) if at.elapsed() < timeout)
    }

    /// Answers a request for a confirmation, as leader. The error continues "node 1 is the leader, but".
    pub(crate) async fn confirm(&self) -> Result<u64, String> {
        if self.is_stopping() {
            return Err("it is stopping".to_owned());
        }
        let within_lease = self.raft.get_read_linearizer(LinearizerOption::new(None, true));
        let confirmed = tokio::time::timeout(READ_INDEX_TIMEOUT, within_lease).await;
        let linearizer = confirmed.ok().and_then(Result::ok).ok_or(NO_QUORUM)?;
        match self.commit_stall() {
            Some(stall) => Err(format!("it has committed nothing for {} s", stall.as_secs())),
            None => Ok(linearizer.read_log_id().index()),
        }
    }

    /// The time for which this leader has committed none of its entries, if that is too long.
    fn commit_stall(&self) -> Option<Duration> {
        let (progress, term) = (self.progress(), self.leadership().term);
        let position = (progress.last_log_index > progress.committed_index).then_some((term, progress.committed_index));
        let since = {
            let uncommitted = &mut self.contact.lock().uncommitted;
            if uncommitted.map(|(position, _)| position) != position {
                *uncommitted = position.map(|position| (position, Instant::now()));
            }
            uncommitted.filter(|(_, since)| since.elapsed() >= COMMIT_WAIT_MAX)?.1
        };
        // On a thin link, pings wait behind a large entry. Each further leader would have to begin with it again.
        let is_receiving = |voter: NodeId| {
            let received_until = self.peers.received_until(voter, Channel::Append);
            received_until.is_some_and(|until| until < since + COMMIT_WAIT_MAX / 2)
        };
        let members = self.members();
        let is_on_its_way = members
            .iter()
            .any(|member| member.voter && is_receiving(member.node_id));
        (!is_on_its_way).then(|| since.elapsed())
    }

    async fn request_confirmation(&self, leader: NodeId) {
        let at = Instant::now();
        let answer = match leader == self.node_id {
            true => self.confirm().await.map_err(PeerError::Failed),
            false => CONFIRM.send(&self.peers, leader, &(), READ_INDEX_TIMEOUT).await,
        };
        let now_us = self.log_time_us();
        if answer.is_ok() && (self.shared.availability).record_contact(now_us, self.applied().log_time_us) {
            let file = self.contact_file.clone();
            // A slow disk must not delay the next confirmation, and a full one is no reason to stop.
            tasks::spawn(async move {
                if let Err(error) = blocking::run_in_background(move || file.save(now_us)).await {
                    tracing::debug!(%error, "the time of the last contact was not saved");
                }
            });
        }
        let mut contact = self.contact.lock();
        contact.refusal = None;
        match answer {
            Ok(index) => contact.latest = Some((Confirmation { index, at }, Instant::now())),
            Err(PeerError::Failed(reason)) => contact.refusal = Some(reason),
            Err(_) => {}
        }
    }
}

/// Requests confirmations, at once from each new leader. Runs until consensus stops.
pub(super) async fn keep(replica: Weak<Replica>, mut leadership: tokio::sync::watch::Receiver<Leadership>) {
    loop {
        let leader = leadership.borrow_and_update().leader;
        let round = async {
            if let Some((replica, leader)) = replica.upgrade().zip(leader) {
                replica.request_confirmation(leader).await;
            }
            tokio::time::sleep(INTERVAL).await;
        };
        tokio::select! {
            biased;
            changed = leadership.changed() => if changed.is_err() {
                return;
            },
            () = round => {}
        }
    }
}
