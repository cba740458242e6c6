//! Reads the sessions when a store is opened.

use std::sync::Arc;

use bytes::Bytes;

use super::kept::assemble;
use crate::keyspace::session::session_of_key;
use crate::keyspace::subscription::subscription_of_key;
use crate::keyspace::{FormatError, KeyKind};
use crate::state::OpenError;
use crate::state::consumers::Consumers;
use crate::store::{Direction, StoreSnapshot};

impl Consumers {
    /// Creates the sessions from the rows in `snapshot`, one after another: both kinds of rows are in the order of their clients.
    pub(in crate::state) fn open_sessions(&mut self, snapshot: &dyn StoreSnapshot) -> Result<(), OpenError> {
        let rows_of = |kind: KeyKind| {
            let (lower, upper) = kind.range();
            snapshot.range(&lower, Some(&upper), Direction::Ascending)
        };
        // A slice would keep a whole block of the store in memory.
        let copy = |bytes: &Bytes| Bytes::copy_from_slice(bytes);
        let mut subscriptions = rows_of(KeyKind::Subscription);
        let mut next = subscriptions.next().transpose()?;
        let mut own = Vec::new();
        for row in rows_of(KeyKind::Session) {
            let (key, row) = row?;
            let client_id = session_of_key(&key)?;
            while let Some((key, row)) = &next
                && subscription_of_key(key)?.0 == client_id
            {
                own.push(copy(row));
                next = subscriptions.next().transpose()?;
            }
            let session = assemble(copy(&client_id), &copy(&row), own.drain(..))?;
            let let_go = self.index_session(None, Some(&Arc::new(session)));
            debug_assert!(let_go.is_empty(), "nothing was held before");
        }
        match next {
            Some(_) => Err(FormatError::new("subscription", "belongs to no session").into()),
            None => Ok(()),
        }
    }
}
