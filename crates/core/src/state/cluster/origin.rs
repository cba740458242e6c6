//! Origin streams: every batch of a node is accepted once, in order.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Cluster;
use crate::command::BatchId;
use crate::keyspace::OriginRow;
use crate::keyspace::origin::origin_key_bytes;
use crate::state::rows::Rows;
use crate::state::{Disposition, OriginOpened, State, StateSnapshot};
use crate::store::StoreError;

impl Cluster {
    /// Opens the next incarnation of a node, whose batches start at 1 again. With the nonce of the current incarnation
    /// nothing changes, so that a node may repeat the request after a missed answer.
    pub(in crate::state) fn open_origin(&mut self, rows: &mut Rows, node_id: u64, nonce: u64) -> OriginOpened {
        let row = match self.origins.get(&node_id) {
            Some(row) if row.nonce == nonce => *row,
            former => {
                let incarnation = former.map_or(0, |row| row.incarnation) + 1;
                let row = OriginRow {
                    incarnation,
                    nonce,
                    next_sequence: 1,
                    applied_count: 0,
                };
                self.set_origin(rows, node_id, row);
                row
            }
        };
        let OriginRow {
            incarnation,
            next_sequence,
            ..
        } = row;
        OriginOpened {
            node_id,
            nonce,
            incarnation,
            next_sequence,
        }
    }

    /// Accepts the batch `id` if it is the next of its origin, and returns the number of its commands that are applied already.
    /// Otherwise returns the reason for skipping it.
    pub(in crate::state) fn take_batch(&mut self, rows: &mut Rows, id: BatchId) -> Result<usize, Disposition> {
        let Some(row) = self.origins.get(&id.node_id).copied() else {
            return Err(Disposition::Fenced { incarnation: 0 });
        };
        if id.incarnation != row.incarnation {
            return Err(Disposition::Fenced {
                incarnation: row.incarnation,
            });
        }
        if id.sequence < row.next_sequence {
            return Err(Disposition::Duplicate);
        }
        if id.sequence > row.next_sequence {
            return Err(Disposition::Gap {
                expected: row.next_sequence,
            });
        }
        self.set_origin(
            rows,
            id.node_id,
            OriginRow {
                next_sequence: id.sequence + 1,
                applied_count: 0,
                ..row
            },
        );
        Ok(row.applied_count.into())
    }

    /// Expects the batch `id`, which was just taken, once more, and will then skip its first `applied_count` commands.
    pub(in crate::state) fn interrupt_batch(&mut self, rows: &mut Rows, id: BatchId, applied_count: usize) {
        let row = OriginRow {
            next_sequence: id.sequence,
            applied_count: applied_count as u16,
            ..self.origins[&id.node_id]
        };
        self.set_origin(rows, id.node_id, row);
    }

    fn set_origin(&mut self, rows: &mut Rows, node_id: u64, row: OriginRow) {
        // Copies the map only while a snapshot shares it; it has one entry per node.
        let origins: &mut BTreeMap<_, _> = Arc::make_mut(&mut self.origins);
        let old = origins.insert(node_id, row).map(|old| old.encode());
        let key = origin_key_bytes(node_id);
        rows.replace_origin_hash(&key, old.as_deref(), Some(&row.encode()));
        self.changed_origins.insert(node_id);
    }
}

impl State {
    /// The position of the origin `node_id`.
    ///
    /// # Errors
    /// None at present: the rows are in memory.
    pub fn origin(&self, node_id: u64) -> Result<Option<OriginRow>, StoreError> {
        Ok(self.cluster.origins.get(&node_id).copied())
    }
}

impl StateSnapshot {
    /// A random id of the last start of each node. A copy of a data directory has another one as soon as it runs.
    pub fn start_ids(&self) -> impl Iterator<Item = u64> {
        self.origins.values().map(|row| row.nonce)
    }

    /// That of the node `node_id`.
    #[must_use]
    pub fn start_id(&self, node_id: u64) -> Option<u64> {
        self.origins.get(&node_id).map(|row| row.nonce)
    }
}
