//! Finds a sound state: the node's own if the damage has passed, else one derived from its log, else the checkpoint of any other member.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use banyan_peer::PeerError;
use banyan_runtime::blocking;
use banyan_storage::fatal::FatalError;

use super::StatelessReplica;
use super::slot::Slot;
use crate::log_store::to_entry_id;
use crate::replica::ReplicaOpenError;
use crate::snapshot::{Offer, TransferError};
use crate::types::{LogId, NodeId};

/// Pause between two rounds of requests.
const PAUSE: Duration = Duration::from_millis(250);
/// Time for the leader to send the entries up to the end of an offered copy.
const LOG_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval at which the free space is checked.
const ROOM_INTERVAL: Duration = Duration::from_millis(200);

/// The current step of the search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Phase {
    /// The node reads its own state.
    Checking,
    /// No member has sent a copy, each for its reason.
    Waiting(Vec<(NodeId, String)>),
    /// This member sends a copy.
    Copying(NodeId),
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Checking => write!(f, "it still votes, and checks its state: wait"),
            Self::Copying(from) => write!(f, "it still votes, and copies the state from node {from}: wait"),
            Self::Waiting(reasons) => {
                let reasons = Vec::from_iter(reasons.iter().map(|(id, reason)| format!("node {id}: {reason}")));
                write!(
                    f,
                    "it still votes, and waits for a copy of the state ({}): start a member that has one, or restore a backup",
                    reasons.join("; ")
                )
            }
        }
    }
}

/// The result of the search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The state has no damage.
    Sound,
    /// The state is a copy, or is empty while the log is complete.
    Replaced,
    /// The state has this damage, and no member can ever send a copy. It is unchanged.
    NoSource(String),
}

/// The reason why a member has sent no copy.
enum Failure {
    /// It runs a version before 0.6.
    Unsupported,
    Other(String),
}

impl From<TransferError> for Failure {
    fn from(error: TransferError) -> Self {
        match error {
            TransferError::Peer(PeerError::Failed(reason)) if reason.starts_with("unknown stream") => Self::Unsupported,
            TransferError::Peer(PeerError::Failed(reason)) => Self::Other(reason),
            // The causes alternate while a node is down.
            TransferError::Peer(_) => Self::Other("it does not answer".to_owned()),
            other => Self::Other(other.to_string()),
        }
    }
}

impl StatelessReplica {
    /// Searches for as long as it takes. Unless the outcome is [`Outcome::NoSource`], a normal replica can start afterwards.
    ///
    /// With `waits_for_upgrade`, the search also continues if all other members run a version that sends no copies.
    ///
    /// # Errors
    /// The disk cannot be used, or the state has a feature level that this node does not support.
    pub async fn find_state(
        &self,
        waits_for_upgrade: bool,
        report: &(dyn Fn(Phase) + Sync),
    ) -> Result<Outcome, ReplicaOpenError> {
        report(Phase::Checking);
        let Some(damage) = self.on_disk(Slot::check).await? else {
            return Ok(Outcome::Sound);
        };
        tracing::warn!(damage, "the state is still damaged");
        if self.on_disk(Slot::is_derivable).await {
            tracing::warn!("deriving the state from the log, which is complete");
            self.on_disk(Slot::clear).await?;
            return Ok(Outcome::Replaced);
        }
        if self.sources().is_empty() {
            return Ok(Outcome::NoSource(damage));
        }
        self.slot.expect_copy();
        // After a damaged copy, another member is asked first.
        let mut first = 0;
        loop {
            tokio::select! {
                biased;
                () = self.slot.installed.notified() => {}
                error = self.keep_room() => return Err(error.into()),
                () = self.request_copies(first, waits_for_upgrade, report) => return Ok(Outcome::NoSource(damage)),
            }
            match self.on_disk(Slot::check_copy).await? {
                None => return Ok(Outcome::Replaced),
                Some(damage) => tracing::error!(damage, "the copy of the state is damaged; requesting another"),
            }
            first += 1;
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn on_disk<T: Send + 'static>(&self, work: fn(&Slot) -> T) -> T {
        let slot = Arc::clone(&self.slot);
        blocking::run(move || work(&slot)).await
    }

    async fn keep_room(&self) -> FatalError {
        loop {
            tokio::time::sleep(ROOM_INTERVAL).await;
            if let Err(error) = self.on_disk(Slot::keep_room).await {
                return error;
            }
        }
    }

    /// The other members, whose addresses are set for the requests.
    fn sources(&self) -> Vec<NodeId> {
        let mut others = self.members();
        others.retain(|member| member.node_id != self.node_id);
        for member in others
            .iter()
            .filter(|member| self.peers.address(member.node_id).is_none())
        {
            self.peers.set_address(member.node_id, member.peer_address.clone());
        }
        others.iter().map(|member| member.node_id).collect()
    }

    /// Requests a copy from one member after the other. Returns only if it gives up.
    async fn request_copies(&self, first: usize, waits_for_upgrade: bool, report: &(dyn Fn(Phase) + Sync)) {
        loop {
            let sources = self.sources();
            let (mut reasons, mut is_hopeless) = (Vec::new(), !waits_for_upgrade && !sources.is_empty());
            for from in sources.iter().cycle().skip(first).take(sources.len()) {
                let reason = match self.request_copy(*from, report).await {
                    Ok(()) => std::future::pending().await,
                    Err(Failure::Unsupported) => "its version sends no copies, so upgrade it".to_owned(),
                    Err(Failure::Other(reason)) => {
                        is_hopeless = false;
                        reason
                    }
                };
                reasons.push((*from, reason));
            }
            if is_hopeless {
                return;
            }
            report(Phase::Waiting(reasons));
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn request_copy(&self, from: NodeId, report: &(dyn Fn(Phase) + Sync)) -> Result<(), Failure> {
        let offer = Offer::request(&self.peers, from, self.log.purged_index()).await?;
        let Some(end) = offer.meta.last_log_id else {
            return Err(Failure::Other("its state is empty".to_owned()));
        };
        let _ = tokio::time::timeout(LOG_TIMEOUT, self.log.wait_flushed(end.index)).await;
        if !self.has_stored(end) {
            let reason = "its copy is ahead of this node's log, which a leader must continue first";
            return Err(Failure::Other(reason.to_owned()));
        }
        let inbox = self.slot.inbox().await.map_err(Failure::Other)?;
        report(Phase::Copying(from));
        let slot = Arc::clone(&self.slot);
        let install = move |replacement| slot.install(replacement, end.index);
        match inbox.fetch(offer, install).await {
            // The leader's snapshot takes the place of this copy.
            Err(TransferError::Replaced) => Err(Failure::Other("the leader is sending its snapshot".to_owned())),
            Err(TransferError::NoRoom) => Err(Failure::Other(
                "its copy does not fit on this disk, so make room".to_owned(),
            )),
            Err(TransferError::Store(error)) => {
                self.slot.fatal.stop(FatalError::Storage(error.0.clone()));
                Err(Failure::Other(error.0))
            }
            fetched => Ok(fetched?),
        }
    }

    /// Whether the log on this node's disk has the entry `id`, or begins right after it. That entry is committed, so it stays.
    fn has_stored(&self, id: LogId) -> bool {
        let id = to_entry_id(id);
        let entries = self.log.read(id.index..id.index + 1).unwrap_or_default();
        let is_in_log = entries.first().is_some_and(|entry| entry.id == id);
        self.log.ends().0 == Some(id) || (is_in_log && self.log.flushed_index() >= id.index)
    }
}
