//! Counts the [delivery outcomes](crate::delivery_outcome) of messages: in the row of their consumer, and in the results of the entry.

use std::sync::Arc;

use bytes::Bytes;

use super::Consumers;
use crate::delivery_outcome::{ConsumerKind, DeliveryCounters, DeliveryOutcome, DropCause};
use crate::security::Credential;
use crate::state::Session;
use crate::state::former::COUNTS_MESSAGES;
use crate::state::rows::Rows;
use crate::tenant::Qualified;
use crate::topic::SHARED_PREFIX;

/// The most drops of one entry that name their consumer.
const NAMED_DROPS_MAX: usize = 64;

/// The delivery outcomes that one entry has decided.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DeliveryOutcomes {
    /// By [`ConsumerKind`].
    pub counters: [DeliveryCounters; ConsumerKind::ALL.len()],
    /// The first consumers that have lost messages.
    pub drops: Vec<Dropped>,
    /// The first sessions that another user has ended.
    pub displaced: Vec<Displaced>,
}

impl DeliveryOutcomes {
    /// Whether the entry has decided none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.counters.iter().all(DeliveryCounters::is_empty) && self.displaced.is_empty()
    }
}

/// A session that has ended because another user has connected with its client identifier.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Displaced {
    /// The qualified client identifier.
    pub client_id: Bytes,
    /// The user of that session.
    pub owner: Option<Arc<str>>,
    /// The user that has connected.
    pub user: Option<Arc<str>>,
}

/// Messages that one consumer has lost for one cause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dropped {
    /// The kind of the consumer.
    pub kind: ConsumerKind,
    /// The name of a sink, the text `$share/GROUP/FILTER`, or a client identifier. For sessions that wait, their filter.
    pub name: Bytes,
    /// The cause.
    pub cause: DropCause,
    /// The number of messages.
    pub count: u64,
}

impl Dropped {
    /// The name of the consumer, and its tenant. That of a group lacks `$share/`.
    #[must_use]
    pub fn consumer(&self) -> Qualified<'_> {
        let of_group = self.name.strip_prefix(SHARED_PREFIX.as_bytes());
        Qualified::of_bytes(
            of_group
                .filter(|_| self.kind == ConsumerKind::Group)
                .unwrap_or(&self.name),
        )
    }
}

impl Rows {
    /// Whether delivery outcomes are counted at this feature level.
    pub(super) fn counts_messages(&self) -> bool {
        self.level() >= COUNTS_MESSAGES
    }
}

impl Consumers {
    /// Adds messages to the results of the entry. The caller adds them to the row of their consumer.
    pub(super) fn report_outcome(&mut self, kind: ConsumerKind, name: &[u8], outcome: DeliveryOutcome, count: u64) {
        let DeliveryOutcomes { counters, drops, .. } = &mut self.scratch.delivery_outcomes;
        counters[kind as usize].add(outcome, count);
        let (DeliveryOutcome::Dropped(cause), 1..) = (outcome, count) else {
            return;
        };
        let is_same = |other: &&mut Dropped| (other.kind, other.cause, &other.name[..]) == (kind, cause, name);
        if let Some(same) = drops.iter_mut().find(is_same) {
            same.count += count;
        } else if drops.len() < NAMED_DROPS_MAX {
            let name = Bytes::copy_from_slice(name);
            drops.push(Dropped {
                kind,
                name,
                cause,
                count,
            });
        }
    }

    /// Adds to the results of the entry that the client with `credential` ends the `session` of another user.
    pub(super) fn report_displaced(&mut self, session: &Session, credential: Option<&Credential>) {
        let [owner, user] = [session.credential.as_ref(), credential].map(|one| one.map(|one| Arc::clone(&one.user)));
        let displaced = &mut self.scratch.delivery_outcomes.displaced;
        if displaced.len() < NAMED_DROPS_MAX {
            displaced.push(Displaced {
                client_id: session.client_id.clone(),
                owner,
                user,
            });
        }
    }

    /// Counts messages of the group with `text`, which may have ended.
    pub(super) fn count_for_group(&mut self, rows: &Rows, text: &Bytes, outcome: DeliveryOutcome, count: u64) {
        if count == 0 || !rows.counts_messages() {
            return;
        }
        self.report_outcome(ConsumerKind::Group, text, outcome, count);
        if let Some(group) = self.groups.get_mut(text) {
            group.book.counters.add(outcome, count);
            self.group_marks.changed.insert(text.clone());
        }
    }

    /// Adds the messages in `counters` to the results of the entry, as those of the session of `client_id`.
    pub(super) fn report_for_session(&mut self, client_id: &[u8], counters: &DeliveryCounters) {
        let kind = ConsumerKind::Session;
        self.report_outcome(
            kind,
            client_id,
            DeliveryOutcome::Delivered,
            counters.of(DeliveryOutcome::Delivered),
        );
        for (cause, count) in counters.dropped() {
            self.report_outcome(kind, client_id, DeliveryOutcome::Dropped(cause), count);
        }
    }
}
