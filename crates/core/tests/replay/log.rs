//! Reads a recorded log. `README.md` describes the format.

use std::io::Read;
use std::sync::Arc;

use banyan_core::keyspace::meta::{POSITION_KEY, StatePosition};
use banyan_core::state::{AppliedId, State, TombstoneBounds, founding_id, founding_position};
use banyan_core::store::{MemoryStore, Store};
use bytes::{Buf, Bytes};
use flate2::read::GzDecoder;

/// The committed entries of one cluster, and the settings with which it applied them.
pub struct Log {
    tombstone_bounds: TombstoneBounds,
    begins_restored: bool,
    pub forces_interruptions: bool,
    pub forces_partitions: bool,
    /// All entries from index 0. The payload is empty if Raft itself appended the entry.
    pub entries: Vec<(AppliedId, Bytes)>,
}

impl Log {
    pub fn parse(compressed: &[u8]) -> Self {
        let mut bytes = Vec::new();
        GzDecoder::new(compressed).read_to_end(&mut bytes).expect("gzip");
        let mut rest = Bytes::from(bytes);
        let mut log = Self {
            tombstone_bounds: TombstoneBounds {
                age_us: rest.get_u64(),
                revisions: rest.get_u64(),
            },
            begins_restored: rest.get_u8() == 1,
            forces_interruptions: rest.get_u8() == 1,
            forces_partitions: rest.get_u8() == 1,
            entries: Vec::new(),
        };
        while rest.has_remaining() {
            let id = AppliedId {
                term: rest.get_u64(),
                node_id: rest.get_u64(),
                index: log.entries.len() as u64,
            };
            let payload_bytes = rest.get_u32() as usize;
            log.entries.push((id, rest.split_to(payload_bytes)));
        }
        log
    }

    /// The store of a node before the first entry.
    pub fn first_store(&self) -> MemoryStore {
        let store = MemoryStore::new();
        if self.begins_restored {
            let position = StatePosition {
                applied: None,
                ..founding_position(founding_id(0), &StatePosition::default())
            };
            let row = (Bytes::from_static(&POSITION_KEY), Some(position.encode()));
            store.write(vec![row]).expect("a write to memory");
        }
        store
    }

    /// Opens the state in `store` with the settings of the cluster.
    pub fn open(&self, store: &MemoryStore) -> State {
        State::open_bounded(Arc::new(store.clone()), self.tombstone_bounds).expect("the state opens")
    }
}
