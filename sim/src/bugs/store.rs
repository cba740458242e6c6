//! Planted bugs of checkpoints: the store writes other rows than the node has passed to it, or in another way.

use banyan_core::keyspace::meta::{MEMBERSHIP_KEY, POSITION_KEY};
use banyan_core::keyspace::session::session_of_key;
use banyan_core::keyspace::{KeyKind, Session};
use banyan_core::store::{Direction, Store, WriteBatch};
use bytes::Bytes;

use super::index;

/// How a store treats checkpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StoreBug {
    /// It writes the rows first, and then the position.
    PositionLast,
    /// It loses the packet identifiers of sessions when it is opened.
    PacketIdsLost,
    /// It drops the last change of a topic.
    ChangeMissing,
    /// It keeps the first membership, also when a snapshot replaces all other rows.
    MembershipKept,
    /// It keeps the removed rows of an index.
    IndexRowsKept,
    /// It makes the position of an index durable at once, and its rows only with the next checkpoint.
    IndexPositionFirst,
}

impl StoreBug {
    /// Whether it affects the stores of indexes instead of the state's.
    #[must_use]
    pub const fn is_of_indexes(self) -> bool {
        matches!(self, Self::IndexRowsKept | Self::IndexPositionFirst)
    }

    /// The batches that are written to `store` one after the other for the checkpoint `batch`.
    #[must_use]
    pub fn write(self, store: &dyn Store, mut batch: WriteBatch) -> Vec<WriteBatch> {
        match self {
            Self::PositionLast => {
                let (position, rows) = batch.into_iter().partition(|(key, _)| key[..] == POSITION_KEY);
                vec![rows, position]
            }
            Self::IndexRowsKept => vec![index::keep_removed_rows(store, batch)],
            Self::IndexPositionFirst => index::with_undo(store, batch),
            Self::PacketIdsLost => vec![batch],
            Self::MembershipKept => {
                batch.retain(|(key, _)| key[..] != MEMBERSHIP_KEY || self.kept(store, key).is_none());
                vec![batch]
            }
            Self::ChangeMissing => {
                let is_topic = |row: &(Bytes, Option<Bytes>)| row.0.first() == Some(&(KeyKind::Topic as u8));
                if let Some(last) = batch.iter().rposition(is_topic) {
                    batch.remove(last);
                }
                vec![batch]
            }
        }
    }

    /// The value of `key` in `store` that a snapshot does not replace.
    #[must_use]
    pub fn kept(self, store: &dyn Store, key: &[u8]) -> Option<Bytes> {
        let is_kept = self == Self::MembershipKept && key == MEMBERSHIP_KEY;
        is_kept.then(|| store.get(key).expect("memory can be read")).flatten()
    }

    /// Changes the contents of `store`, which a node is about to open.
    ///
    /// # Panics
    /// If the store does not contain a valid state.
    pub fn open(self, store: &dyn Store) {
        if self == Self::IndexPositionFirst {
            index::lose_last_rows(store);
        }
        if self != Self::PacketIdsLost {
            return;
        }
        let snapshot = store.snapshot();
        let (lower, upper) = KeyKind::Session.range();
        let rows = snapshot.range(&lower, Some(&upper), Direction::Ascending).map(|row| {
            let (key, row) = row.expect("memory can be read");
            let client_id = session_of_key(&key).expect("a key of a session");
            let mut session = Session::parse(client_id, &row).expect("a session");
            session.inbound.clear();
            session.in_flight.clear();
            (key, Some(session.encode()))
        });
        store.write(rows.collect()).expect("writes to memory do not fail");
    }
}

#[cfg(test)]
mod tests {
    use banyan_core::store::MemoryStore;

    use super::*;

    #[test]
    fn checkpoints_are_split_or_lack_a_change() {
        let row = |key: &[u8]| (Bytes::copy_from_slice(key), Some(Bytes::new()));
        let [first, last] = [row(&[KeyKind::Topic as u8, 1]), row(&[KeyKind::Topic as u8, 2])];
        let position = row(&POSITION_KEY);
        let batch = vec![position.clone(), first.clone(), last.clone()];
        let store = MemoryStore::new();
        let written = |bug: StoreBug| bug.write(&store, batch.clone());
        assert_eq!(written(StoreBug::PacketIdsLost).concat(), batch);
        assert_eq!(
            written(StoreBug::ChangeMissing),
            [vec![position.clone(), first.clone()]]
        );
        assert_eq!(written(StoreBug::PositionLast), [vec![first, last], vec![position]]);
    }

    #[test]
    fn only_the_first_membership_is_written() {
        let (store, bug) = (MemoryStore::new(), StoreBug::MembershipKept);
        let membership = |number| {
            vec![(
                Bytes::from_static(&MEMBERSHIP_KEY),
                Some(Bytes::copy_from_slice(&[number])),
            )]
        };
        assert_eq!(bug.write(&store, membership(1)), [membership(1)]);
        store.write(membership(1)).unwrap();
        assert_eq!(bug.write(&store, membership(2)), [vec![]]);
        assert_eq!(bug.kept(&store, &MEMBERSHIP_KEY), membership(1)[0].1);
        assert_eq!(bug.kept(&store, &POSITION_KEY), None);
    }
}
