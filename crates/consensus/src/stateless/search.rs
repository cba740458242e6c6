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

/// The reason why a member has sent no copy, as readable text.
fn reason_of(error: TransferError) -> String {
    match error {
        TransferError::Peer(PeerError::Failed(reason)) => reason,
        // The causes alternate while a node is down.
        TransferError::Peer(_) => "it does not answer".to_owned(),
        other => other.to_string(),
    }
}

impl StatelessReplica {
    /// Searches for as long as it takes. Unless the outcome is [`Outcome::NoSource`], a normal replica can start afterwards.
    ///
    /// # Errors
    /// The disk cannot be used, or the state has a feature level that this node does not support.
    pub async fn find_state(&self, report: &(dyn Fn(Phase) + Sync)) -> Result<Outcome, ReplicaOpenError> {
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
                never = self.request_copies(first, report) => never,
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

    /// Requests a copy from one member after the other, until one has sent it.
    async fn request_copies(&self, first: usize, report: &(dyn Fn(Phase) + Sync)) -> ! {
        loop {
            let sources = self.sources();
            let mut reasons = Vec::new();
            for from in sources.iter().cycle().skip(first).take(sources.len()) {
                match self.request_copy(*from, report).await {
                    // The installation notifies the caller.
                    Ok(()) => std::future::pending().await,
                    Err(reason) => reasons.push((*from, reason)),
                }
            }
            report(Phase::Waiting(reasons));
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn request_copy(&self, from: NodeId, report: &(dyn Fn(Phase) + Sync)) -> Result<(), String> {
        let offer = Offer::request(&self.peers, from, self.log.purged_index())
            .await
            .map_err(reason_of)?;
        let Some(end) = offer.meta.last_log_id else {
            return Err("its state is empty".to_owned());
        };
        let _ = tokio::time::timeout(LOG_TIMEOUT, self.log.wait_flushed(end.index)).await;
        if !self.has_stored(end) {
            let reason = "its copy is ahead of this node's log, which a leader must continue first";
            return Err(reason.to_owned());
        }
        let inbox = self.slot.inbox().await?;
        report(Phase::Copying(from));
        let slot = Arc::clone(&self.slot);
        let install = move |replacement| slot.install(replacement, end.index);
        match inbox.fetch(offer, install).await {
            // The leader's snapshot takes the place of this copy.
            Err(TransferError::Replaced) => Err("the leader is sending its snapshot".to_owned()),
            Err(TransferError::NoRoom) => Err("its copy does not fit on this disk, so make room".to_owned()),
            Err(TransferError::Store(error)) => {
                self.slot.fatal.stop(FatalError::Storage(error.0.clone()));
                Err(error.0)
            }
            fetched => fetched.map_err(reason_of),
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
