//! All sessions, with indexes of connected and due ones.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use hashbrown::HashTable;
use imbl::OrdMap;

use super::SessionForm;
use crate::keyspace::Session;
use crate::security::Credential;
use crate::store::{SearchKey, TreeKey};

/// The sessions in memory. All indexes are derived from the sessions.
#[derive(Debug, Default)]
pub(in crate::state) struct Sessions {
    /// By client identifier. Shared with snapshots.
    by_client: OrdMap<TreeKey, SessionForm>,
    /// Fences of current connections, with their clients: looked up for every message.
    by_fence: HashTable<(u64, Bytes)>,
    /// Fences from which only the end of the connection is still accepted.
    late: BTreeSet<u64>,
    /// Node and fence of each current connection.
    by_node: BTreeSet<(u64, u64)>,
    /// Due times of sessions without a connection.
    due: BTreeSet<(u64, Bytes)>,
    /// Numbers of sessions by [`Credential::user_key`]. Shared with snapshots.
    by_user: OrdMap<u128, u64>,
}

/// Fences are consecutive: multiplying by an odd number spreads them over all bits.
const fn hash(fence: u64) -> u64 {
    fence.wrapping_mul(0x9E37_79B9_7F4A_7C15)
}

impl Sessions {
    /// All sessions, by client identifier. O(1).
    pub(in crate::state) fn by_client(&self) -> OrdMap<TreeKey, SessionForm> {
        self.by_client.clone()
    }

    /// The numbers of sessions by [`Credential::user_key`].
    pub(in crate::state) const fn by_user(&self) -> &OrdMap<u128, u64> {
        &self.by_user
    }

    pub(in crate::state) fn get(&self, client_id: &[u8]) -> Option<Arc<Session>> {
        let (client_id, kept) = self.by_client.get_key_value(&SearchKey::new(client_id))?;
        Some(kept.session(client_id.as_bytes()))
    }

    /// For changes that do not affect the indexes.
    pub(super) fn get_mut(&mut self, client_id: &Bytes) -> Option<&mut Session> {
        let kept = self.by_client.get_mut(&SearchKey::new(client_id))?;
        if let SessionForm::Packed(_) = kept {
            *kept = SessionForm::Open(kept.session(client_id));
        }
        match kept {
            SessionForm::Open(session) => Some(Arc::make_mut(session)),
            SessionForm::Packed(_) => unreachable!("it was just unpacked"),
        }
    }

    /// The client whose current connection has this fence.
    pub(in crate::state) fn client_of(&self, fence: u64) -> Option<&Bytes> {
        let entry = self.by_fence.find(hash(fence), |(other, _)| *other == fence);
        entry.map(|(_, client_id)| client_id)
    }

    /// Whether only the end of the connection is still accepted.
    pub(in crate::state) fn is_late(&self, fence: u64) -> bool {
        self.late.contains(&fence)
    }

    /// Number of current connections.
    pub(in crate::state) fn connection_count(&self) -> usize {
        self.by_fence.len()
    }

    /// Fences of the connections that a node holds, ascending.
    pub(in crate::state) fn fences_of(&self, node_id: u64) -> impl DoubleEndedIterator<Item = u64> {
        let all = self.by_node.range((node_id, 0)..=(node_id, u64::MAX));
        all.map(|(_, fence)| *fence)
    }

    /// The session that is due first, with its time.
    pub(super) fn first_due(&self) -> Option<(u64, &Bytes)> {
        self.due.first().map(|(due_us, client_id)| (*due_us, client_id))
    }

    /// Replaces the session `old` of a client by `new`.
    pub(super) fn replace(&mut self, old: Option<&Session>, new: Option<&Arc<Session>>) {
        let is_due = |session: &Session| session.due_us().map(|due_us| (due_us, session.client_id.clone()));
        let (due, new_due) = (old.and_then(is_due), new.and_then(|new| is_due(new)));
        if due != new_due {
            due.map(|due| self.due.remove(&due));
            self.due.extend(new_due);
        }
        self.replace_connection(old, new.map(Arc::as_ref));
        self.replace_user(old, new.map(Arc::as_ref));
        match (old, new) {
            (Some(_), Some(new)) if let Some(kept) = self.by_client.get_mut(&SearchKey::new(&new.client_id)) => {
                *kept = SessionForm::of(new);
            }
            (_, Some(new)) => drop(
                self.by_client
                    .insert(TreeKey::new(new.client_id.clone()), SessionForm::of(new)),
            ),
            (Some(old), None) => drop(self.by_client.remove(&SearchKey::new(&old.client_id))),
            (None, None) => {}
        }
    }

    fn replace_user(&mut self, old: Option<&Session>, new: Option<&Session>) {
        let [old, new] = [old, new].map(|session| session?.credential.as_ref().map(Credential::user_key));
        if old == new {
            return;
        }
        if let Some(user) = old {
            match self.by_user.get_mut(&user) {
                Some(count) if *count > 1 => *count -= 1,
                count => {
                    debug_assert!(count.is_some(), "a session of a user without sessions has ended");
                    self.by_user.remove(&user);
                }
            }
        }
        if let Some(user) = new {
            *self.by_user.entry(user).or_default() += 1;
        }
    }

    fn replace_connection(&mut self, old: Option<&Session>, new: Option<&Session>) {
        let (connection, new_connection) = (
            old.and_then(|session| session.connection),
            new.and_then(|session| session.connection),
        );
        if connection == new_connection {
            return;
        }
        if let Some(connection) = connection {
            let fence = connection.fence;
            if let Ok(entry) = self.by_fence.find_entry(hash(fence), |(other, _)| *other == fence) {
                entry.remove();
            }
            self.late.remove(&fence);
            self.by_node.remove(&(connection.node_id, fence));
        }
        if let (Some(connection), Some(new)) = (new_connection, new) {
            let entry = (connection.fence, new.client_id.clone());
            self.by_fence
                .insert_unique(hash(connection.fence), entry, |(fence, _)| hash(*fence));
            if connection.is_late {
                self.late.insert(connection.fence);
            }
            self.by_node.insert((connection.node_id, connection.fence));
        }
    }
}

#[cfg(test)]
impl Sessions {
    /// The whole contents, in order.
    pub(in crate::state) fn contents(&self) -> impl PartialEq + std::fmt::Debug + use<> {
        let mut by_fence: Vec<_> = self.by_fence.iter().cloned().collect();
        by_fence.sort();
        (
            self.by_client
                .iter()
                .map(|(client_id, kept)| Session::clone(&kept.session(client_id.as_bytes())))
                .collect::<Vec<_>>(),
            by_fence,
            self.late.clone(),
            self.by_node.clone(),
            self.due.clone(),
            self.by_user.clone(),
        )
    }
}
