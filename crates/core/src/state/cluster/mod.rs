//! The nodes of the cluster: the desired members, and the stream of batches from each.

mod members;
mod origin;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

pub use self::members::{Admission, EnterRefusal, Members};
use super::OpenError;
use super::rows::Rows;
use crate::keyspace::meta::MEMBERSHIP_KEY;
use crate::keyspace::origin::{origin_key, origin_of_key};
use crate::keyspace::{KeyKind, OriginRow};
use crate::store::{Direction, StoreSnapshot};

/// The members of the cluster and their origins.
pub(super) struct Cluster {
    /// The desired members of the cluster, and the join tokens.
    members: Arc<Members>,
    /// The incarnation and sequence of each origin, by node id. Only a checkpoint writes their rows.
    origins: Arc<BTreeMap<u64, OriginRow>>,
    /// Raft's membership, in the encoding of its adapter. Only a checkpoint writes its row.
    membership: Option<Bytes>,
    /// The origins that have changed since the last checkpoint began.
    changed_origins: BTreeSet<u64>,
    /// Whether the membership has changed since then.
    is_membership_changed: bool,
}

impl Cluster {
    pub(super) fn open(store: &dyn StoreSnapshot) -> Result<Self, OpenError> {
        let mut origins = BTreeMap::new();
        let (lower, upper) = KeyKind::Origin.range();
        for row in store.range(&lower, Some(&upper), Direction::Ascending) {
            let (key, value) = row?;
            origins.insert(origin_of_key(&key)?, OriginRow::parse(&value)?);
        }
        Ok(Self {
            members: Arc::new(Members::read(store)?),
            origins: Arc::new(origins),
            membership: store.get(&MEMBERSHIP_KEY)?,
            changed_origins: BTreeSet::new(),
            is_membership_changed: false,
        })
    }

    pub(super) fn set_membership(&mut self, encoded: Bytes) {
        (self.membership, self.is_membership_changed) = (Some(encoded), true);
    }

    /// Writes the rows of the origins and of the membership, for a checkpoint.
    pub(super) fn write_rows(&mut self, rows: &mut Rows) {
        for node_id in std::mem::take(&mut self.changed_origins) {
            match self.origins.get(&node_id) {
                Some(row) => rows.put_undigested(&origin_key(node_id), row.encode()),
                None => rows.delete_undigested(&origin_key(node_id)),
            }
        }
        if std::mem::take(&mut self.is_membership_changed)
            && let Some(membership) = &self.membership
        {
            rows.put_undigested(&MEMBERSHIP_KEY, membership.clone());
        }
    }

    pub(super) const fn members(&self) -> &Arc<Members> {
        &self.members
    }

    pub(super) const fn origins(&self) -> &Arc<BTreeMap<u64, OriginRow>> {
        &self.origins
    }

    pub(super) const fn membership(&self) -> &Option<Bytes> {
        &self.membership
    }
}
