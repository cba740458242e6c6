//! Outgoing snapshot transfers that may be resumed.
//!
//! An interrupted transfer resumes if sender and receiver still have their parts. The receiver keeps the loaded part;
//! the sender keeps the rows, and offers the same snapshot again instead of its latest for some time. It knows the
//! checksums after the last few chunks, so it can verify the receiver's report.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::apply::state_machine::CurrentSnapshot;
use crate::types::{NodeId, SnapshotMeta};

/// Both ends discard a transfer without progress after this time.
pub(crate) const UNFINISHED_TIMEOUT: Duration = Duration::from_secs(60);

/// Number of stored positions: more than can be in flight.
const POSITIONS_MAX: usize = 8;

/// Checksum and count of all pairs of a snapshot up to a position.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Sum {
    pub(crate) pairs: u64,
    pub(crate) check: u32,
}

impl Sum {
    pub(crate) fn add(&mut self, pairs: u64, encoded: &[u8]) {
        self.pairs += pairs;
        self.check = crc32c::crc32c_append(self.check, encoded);
    }
}

/// A position between two chunks.
#[derive(Debug, Clone)]
struct ChunkPosition {
    sum: Sum,
    /// First key that has not been sent; `None` at the end.
    next: Option<Bytes>,
}

struct Transfers {
    snapshot: CurrentSnapshot,
    /// By receiver.
    positions: BTreeMap<NodeId, VecDeque<ChunkPosition>>,
    progressed_at: Instant,
}

/// Outgoing transfers of this node that may be resumed.
#[derive(Default)]
pub struct Unfinished(Mutex<Option<Transfers>>);

impl Unfinished {
    /// The snapshot that is being sent, or was sent recently.
    pub(crate) fn snapshot(&self) -> Option<CurrentSnapshot> {
        let mut transfers = self.0.lock();
        if transfers
            .as_ref()
            .is_some_and(|transfers| transfers.progressed_at.elapsed() >= UNFINISHED_TIMEOUT)
        {
            *transfers = None;
        }
        transfers.as_ref().map(|transfers| transfers.snapshot.clone())
    }

    /// Records that `snapshot` was sent to `to` up to the key `next`, with the checksum `sum`.
    pub(crate) fn record(&self, to: NodeId, snapshot: &CurrentSnapshot, sum: Sum, next: Option<Bytes>) {
        let mut transfers = self.0.lock();
        let same = transfers.take().filter(|former| former.snapshot.meta == snapshot.meta);
        let transfers = transfers.insert(same.unwrap_or_else(|| Transfers {
            snapshot: snapshot.clone(),
            positions: BTreeMap::new(),
            progressed_at: Instant::now(),
        }));
        transfers.progressed_at = Instant::now();
        let positions = transfers.positions.entry(to).or_default();
        if positions.len() == POSITIONS_MAX {
            positions.pop_front();
        }
        positions.push_back(ChunkPosition { sum, next });
    }

    /// The key at which the transfer of the snapshot `meta` to `to` continues, if the receiver's part has the checksum
    /// `sum`.
    pub(crate) fn next_after(&self, to: NodeId, meta: &SnapshotMeta, sum: Sum) -> Option<Option<Bytes>> {
        let transfers = self.0.lock();
        let transfers = transfers
            .as_ref()
            .filter(|transfers| transfers.snapshot.meta == *meta)?;
        let position = transfers
            .positions
            .get(&to)?
            .iter()
            .find(|position| position.sum == sum)?;
        Some(position.next.clone())
    }

    /// Discards the transfer to `to`, which is complete or was refused.
    pub(crate) fn remove(&self, to: NodeId) {
        let mut transfers = self.0.lock();
        if let Some(present) = transfers.as_mut() {
            present.positions.remove(&to);
            if present.positions.is_empty() {
                *transfers = None;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use banyan_core::store::{MemoryStore, Store};

    use super::*;

    fn snapshot(snapshot_index: u64) -> CurrentSnapshot {
        let applied = banyan_core::state::founding_id(snapshot_index);
        let meta = SnapshotMeta {
            last_log_id: Some(crate::apply::state_machine::log_id_of(applied)),
            ..SnapshotMeta::default()
        };
        let store: Arc<dyn Store> = Arc::new(MemoryStore::new());
        CurrentSnapshot {
            meta,
            rows: store.snapshot(),
        }
    }

    fn sum(pairs: u64) -> Sum {
        Sum { pairs, check: 7 }
    }

    fn key(pairs: u64) -> Option<Bytes> {
        Some(Bytes::from(pairs.to_string()))
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_places_of_one_snapshot_are_known_until_it_is_there_or_given_up() {
        let (unfinished, old, new) = (Unfinished::default(), snapshot(1), snapshot(2));
        assert!(unfinished.snapshot().is_none());
        for pairs in 1..=20 {
            unfinished.record(5, &old, sum(pairs), key(pairs));
        }
        let meta = |snapshot: &CurrentSnapshot| snapshot.meta.clone();
        assert_eq!(unfinished.next_after(5, &meta(&old), sum(20)), Some(key(20)));
        assert_eq!(unfinished.next_after(5, &meta(&old), sum(19)), Some(key(19)));
        assert_eq!(unfinished.next_after(5, &meta(&old), sum(1)), None, "too long ago");
        assert_eq!(unfinished.next_after(5, &meta(&old), Sum { pairs: 20, check: 8 }), None);
        assert_eq!(unfinished.next_after(6, &meta(&old), sum(20)), None, "another receiver");
        assert_eq!(unfinished.next_after(5, &meta(&new), sum(20)), None, "another snapshot");

        unfinished.record(6, &old, sum(1), key(1));
        unfinished.remove(5);
        assert_eq!(unfinished.snapshot().map(|known| known.meta), Some(meta(&old)));
        unfinished.record(6, &new, sum(1), None);
        assert_eq!(unfinished.snapshot().map(|known| known.meta), Some(meta(&new)));
        unfinished.remove(6);
        assert!(unfinished.snapshot().is_none());

        unfinished.record(6, &new, sum(1), None);
        tokio::time::advance(UNFINISHED_TIMEOUT).await;
        assert!(unfinished.snapshot().is_none());
    }
}
