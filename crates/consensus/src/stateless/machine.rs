//! The state machine of a replica without a state. The entries stay in the log, and the next start applies them.

use std::io;
use std::sync::Arc;

use banyan_core::store::{MemoryStore, Store};
use banyan_runtime::blocking;
use futures_util::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine, Snapshot};
use openraft::type_config::alias::SnapshotOf;
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};

use super::slot::Slot;
use crate::log_store::{LogHandle, to_log_id};
use crate::snapshot::SnapshotData;
use crate::types::{LogId, SnapshotMeta, StoredMembership, TypeConfig, last_index};

/// See the module.
#[derive(Clone)]
pub(super) struct Machine {
    slot: Arc<Slot>,
    log: LogHandle,
    /// The end of the purged log. openraft requires a snapshot up to there, but only a leader would read it.
    base: SnapshotMeta,
    applied: Option<LogId>,
    /// Empty until the log has a membership. Only a candidate and a leader need one.
    membership: StoredMembership,
}

impl Machine {
    pub(super) fn new(slot: Arc<Slot>, log: LogHandle) -> Self {
        let purged = log.ends().0.map(to_log_id);
        Self {
            slot,
            log,
            base: SnapshotMeta {
                last_log_id: purged,
                last_membership: StoredMembership::default(),
            },
            applied: purged,
            membership: StoredMembership::default(),
        }
    }
}

impl RaftStateMachine<TypeConfig> for Machine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        while let Some(item) = entries.next().await {
            let (entry, _) = item?;
            self.applied = Some(entry.log_id);
            if let EntryPayload::Membership(membership) = entry.payload {
                self.membership = StoredMembership::new(self.applied, membership);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotData) -> io::Result<()> {
        let SnapshotData::Received(replacement) = snapshot else {
            return Ok(());
        };
        // A truncation of the entries that the snapshot replaces must reach the disk first.
        self.log.barrier().await?;
        let (slot, index) = (Arc::clone(&self.slot), last_index(meta));
        let installed = blocking::run(move || slot.install(replacement, index)).await;
        installed.map_err(io::Error::other)?;
        self.base = meta.clone();
        self.applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<TypeConfig, SnapshotData>>> {
        self.build_snapshot().await.map(Some)
    }
}

impl RaftSnapshotBuilder<TypeConfig> for Machine {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<TypeConfig, SnapshotData>> {
        Ok(Snapshot {
            meta: self.base.clone(),
            snapshot: SnapshotData::Stored(MemoryStore::new().snapshot()),
        })
    }
}
