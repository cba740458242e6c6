//! A session in memory. Every node has those of all devices, and most devices of a large fleet sleep.

use std::sync::Arc;

use bytes::Bytes;

use super::holders::waits_for;
use crate::keyspace::{FormatError, Session, SubscriptionRow};
use crate::topic::SubscriptionFilter;
use crate::wire::{FieldReader, put_block};

/// A session with more subscriptions and unfinished messages than this would take long to unpack.
const PARTS_MAX: usize = 16;

/// A session in one of two forms.
#[derive(Debug, Clone)]
pub(in crate::state) enum SessionForm {
    Open(Arc<Session>),
    /// The row of the session, then those of its subscriptions. The session has no connection and is in no group, so it is rarely needed.
    Packed(Arc<[u8]>),
}

impl SessionForm {
    pub(super) fn of(session: &Arc<Session>) -> Self {
        let is_shared = |row: &SubscriptionRow| matches!(row.subscription.filter, SubscriptionFilter::Shared(_));
        if session.connection.is_some()
            || session.subscriptions.len() + session.in_flight.len() + session.inbound.len() > PARTS_MAX
            || session.subscriptions.values().any(is_shared)
        {
            return Self::Open(Arc::clone(session));
        }
        let mut rows = Vec::with_capacity(256);
        let subscriptions = session.subscriptions.values().map(SubscriptionRow::encode);
        for row in std::iter::once(session.encode()).chain(subscriptions) {
            put_block(&mut rows, |out| out.extend_from_slice(&row));
        }
        Self::Packed(rows.into())
    }

    /// The session, which belongs to `client_id`.
    pub(in crate::state) fn session(&self, client_id: &Bytes) -> Arc<Session> {
        let packed = match self {
            Self::Open(session) => return Arc::clone(session),
            Self::Packed(rows) => Bytes::copy_from_slice(rows),
        };
        let mut reader = FieldReader::new(&packed, 0..packed.len());
        let mut rows = std::iter::from_fn(|| reader.block().ok()).map(|range| packed.slice(range));
        let session = rows.next().map(|row| assemble(client_id.clone(), &row, rows));
        Arc::new(session.and_then(Result::ok).expect("these rows were encoded here"))
    }
}

/// The session with this `row` and these rows of `subscriptions`.
pub(super) fn assemble(
    client_id: Bytes,
    row: &Bytes,
    subscriptions: impl Iterator<Item = Bytes>,
) -> Result<Session, FormatError> {
    let mut session = Session::parse(client_id, row)?;
    for row in subscriptions {
        let row = SubscriptionRow::parse(&row)?;
        session.waits |= waits_for(&row).is_some();
        session.subscriptions.insert(row);
    }
    Ok(session)
}
