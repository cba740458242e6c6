//! The operations that clients request.

use super::header::{DELETE_FLAGS, Header, PUT_FLAGS};
use super::{
    CaughtUp, ChangeGroup, ChangeHistory, ChangeSecurity, ChangeSink, ChangeSync, ChangeView, Connect, Delete,
    DeleteFilter, Disconnect, Event, Kick, Progress, Put, Redirect, Release, Revert, SetDefaults, SetPresence, Step,
    Subscribe, SyncChange, Transaction, Unsubscribe,
};
use crate::feature::{
    BOUNDS_WORK, DELAYS_WILLS, DELIVERS_EMPTY_RETAINED, FeatureLevel, HAS_CAUSES, HAS_CONDITIONAL_KICKS,
    HAS_GROUP_POLICIES, HAS_GROUP_WINDOWS, HAS_HISTORY, HAS_NEVER_EXPIRES, HAS_SECURITY, HAS_SINKS, HAS_TRANSACTIONS,
    HAS_VIEWS, STORES_GAPS,
};
use crate::wire::{DecodeError, FieldReader};

const PUT: u8 = 1;
const DELETE: u8 = 2;
const DELETE_FILTER: u8 = 3;
const EVENT: u8 = 4;
const CONNECT: u8 = 5;
const DISCONNECT: u8 = 6;
const SUBSCRIBE: u8 = 7;
const UNSUBSCRIBE: u8 = 8;
const RELEASE: u8 = 9;
const PROGRESS: u8 = 10;
const CAUGHT_UP: u8 = 11;
const KICK: u8 = 12;
const SECURITY: u8 = 13;
const BLIND: u8 = 14;
const DELETE_UNCHANGED: u8 = 15;
const TRANSACTION: u8 = 16;
const SET_DEFAULTS: u8 = 17;
const CHANGE_VIEW: u8 = 18;
const SYNC: u8 = 19;
const REDIRECT: u8 = 20;
const CHANGE_HISTORY: u8 = 21;
const REVERT: u8 = 22;
const SET_PRESENCE: u8 = 23;
const CHANGE_GROUP: u8 = 24;
const CHANGE_SINK: u8 = 25;

/// A SUBSCRIBE or UNSUBSCRIBE of this size can take milliseconds to apply, bytes.
const MANY_FILTERS_BYTES: usize = 8 * 1024;

/// One request of a client, or of a node on behalf of its clients. Each operation has its own outcome: a batch is not
/// atomic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Operation {
    /// Write a topic.
    Put(Put),
    /// Delete a topic.
    Delete(Delete),
    /// Delete all topics that match a filter.
    DeleteFilter(DeleteFilter),
    /// Deliver a message without storing it.
    Event(Event),
    /// A client connects.
    Connect(Connect),
    /// A connection ends.
    Disconnect(Disconnect),
    /// A connection is about to be redirected to another node.
    Redirect(Redirect),
    /// A session subscribes.
    Subscribe(Subscribe),
    /// A session unsubscribes.
    Unsubscribe(Unsubscribe),
    /// Release the packet identifier of a QoS 2 message from the client.
    Release(Release),
    /// Record the progress of a session with its messages.
    Progress(Progress),
    /// Record that no messages wait for these sessions.
    CaughtUp(CaughtUp),
    /// End a session and its connection.
    Kick(Kick),
    /// Change users, roles, tokens, or whether the rules apply.
    Security(Box<ChangeSecurity>),
    /// A [`Put`](Self::Put) or [`Delete`](Self::Delete) of a client that may not read the topic. It always takes a
    /// revision, and its outcome does not depend on the value. In a [`Transaction`](Self::Transaction), this applies to
    /// every put and delete.
    Blind(Box<Self>),
    /// Read and write several topics at one revision.
    Transaction(Box<Transaction>),
    /// Set the defaults of a subtree.
    SetDefaults(SetDefaults),
    /// Define, replace or remove a view.
    ChangeView(ChangeView),
    /// Change a database or a document.
    Sync(Box<ChangeSync>),
    /// Create, change or delete a history.
    ChangeHistory(ChangeHistory),
    /// Give topics their earlier values.
    Revert(Revert),
    /// Switch presence on or off.
    SetPresence(SetPresence),
    /// Set the policy of a group, or take a message from it.
    ChangeGroup(Box<ChangeGroup>),
    /// Set or remove a sink, or store its progress.
    ChangeSink(Box<ChangeSink>),
}

impl Operation {
    /// The level that the cluster must have before this operation is proposed, so that every member can decode it.
    #[must_use]
    pub fn feature_level(&self) -> FeatureLevel {
        match self {
            Self::Put(put) if put.never_expires => HAS_NEVER_EXPIRES.max(put.metadata.feature_level()),
            Self::Put(put) => put.metadata.feature_level(),
            Self::Event(event) => event.metadata.feature_level(),
            Self::Delete(delete) if delete.is_publish => DELIVERS_EMPTY_RETAINED.max(delete.metadata.feature_level()),
            Self::Delete(delete) => delete.metadata.feature_level(),
            Self::Connect(connect) => {
                let will = connect.will.as_ref().map(|will| will.metadata.feature_level());
                let credential = connect.credential.as_ref().map(|_| HAS_SECURITY);
                will.max(credential).unwrap_or(FeatureLevel::FIRST)
            }
            Self::Security(security) => security.change.feature_level(),
            Self::Blind(operation) => HAS_SECURITY.max(operation.feature_level()),
            Self::Transaction(transaction) if transaction.steps().any(|step| step.found().is_some()) => BOUNDS_WORK,
            Self::Transaction(transaction) => transaction
                .writes()
                .map(Self::feature_level)
                .fold(HAS_TRANSACTIONS, Ord::max),
            Self::SetDefaults(_) => HAS_TRANSACTIONS,
            Self::ChangeView(_) => HAS_VIEWS,
            Self::Sync(sync) => sync.feature_level(),
            Self::Redirect(_) => DELAYS_WILLS,
            Self::ChangeGroup(_) => HAS_GROUP_POLICIES,
            Self::ChangeSink(_) => HAS_SINKS,
            Self::Unsubscribe(unsubscribe) if !unsubscribe.sending.is_empty() => HAS_GROUP_POLICIES,
            Self::ChangeHistory(_) | Self::Revert(_) | Self::SetPresence(_) => HAS_HISTORY,
            Self::DeleteFilter(delete) if delete.found.is_some() => BOUNDS_WORK,
            Self::DeleteFilter(delete) if delete.unchanged_since.is_some() => HAS_TRANSACTIONS,
            Self::Progress(progress) if progress.window.is_some() => HAS_GROUP_WINDOWS,
            Self::Progress(progress) if progress.gap.or(progress.noticed).is_some() => STORES_GAPS,
            Self::Disconnect(disconnect) if disconnect.cause.is_some() => HAS_CAUSES,
            Self::Kick(kick) if kick.fence.is_some() => HAS_CONDITIONAL_KICKS,
            Self::DeleteFilter(_)
            | Self::Disconnect(_)
            | Self::Subscribe(_)
            | Self::Unsubscribe(_)
            | Self::Release(_)
            | Self::Progress(_)
            | Self::CaughtUp(_)
            | Self::Kick(_) => FeatureLevel::FIRST,
        }
    }

    /// Removes optional fields that members of a cluster at `level` cannot decode, so that they can apply the rest.
    pub fn lower_to(&mut self, level: FeatureLevel) {
        match self {
            Self::Put(put) => {
                put.never_expires &= level >= HAS_NEVER_EXPIRES;
                put.metadata.lower_to(level);
            }
            Self::Blind(operation) => operation.lower_to(level),
            Self::Transaction(transaction) => {
                for step in transaction.then.iter_mut().chain(&mut transaction.otherwise) {
                    match step {
                        Step::Write(write) => write.lower_to(level),
                        Step::List(list) => drop(list.found.take_if(|_| level < BOUNDS_WORK)),
                        Step::Get(_) | Step::Patch(_) => {}
                    }
                }
            }
            Self::Event(event) => event.metadata.lower_to(level),
            Self::Delete(delete) => {
                delete.is_publish &= level >= DELIVERS_EMPTY_RETAINED;
                delete.metadata.lower_to(level);
            }
            Self::Connect(connect) => {
                connect.credential.take_if(|_| level < HAS_SECURITY);
                if let Some(will) = &mut connect.will {
                    will.metadata.lower_to(level);
                }
            }
            Self::Progress(progress) => {
                progress.window.take_if(|_| level < HAS_GROUP_WINDOWS);
                progress.gap.take_if(|_| level < STORES_GAPS);
                progress.noticed.take_if(|_| level < STORES_GAPS);
            }
            Self::DeleteFilter(delete) => drop(delete.found.take_if(|_| level < BOUNDS_WORK)),
            Self::Disconnect(disconnect) => drop(disconnect.cause.take_if(|_| level < HAS_CAUSES)),
            Self::Unsubscribe(unsubscribe) if level < HAS_GROUP_POLICIES => unsubscribe.sending.clear(),
            Self::Subscribe(_)
            | Self::Unsubscribe(_)
            | Self::ChangeGroup(_)
            | Self::ChangeSink(_)
            | Self::Release(_)
            | Self::CaughtUp(_)
            | Self::Kick(_)
            | Self::Redirect(_)
            | Self::Security(_)
            | Self::SetDefaults(_)
            | Self::ChangeHistory(_)
            | Self::Revert(_)
            | Self::SetPresence(_)
            | Self::ChangeView(_)
            | Self::Sync(_) => {}
        }
    }

    /// Size of the topics, filters, metadata and payloads of a write or event, bytes; 0 for other operations.
    #[must_use]
    pub fn written_bytes(&self) -> usize {
        match self {
            Self::Put(put) => put.topic.len() + put.payload.len() + put.metadata.as_bytes().len(),
            Self::Delete(delete) => delete.topic.len() + delete.metadata.as_bytes().len(),
            Self::DeleteFilter(delete) => delete.filter.as_str().len(),
            Self::Event(event) => event.topic.len() + event.payload.len() + event.metadata.as_bytes().len(),
            Self::Blind(operation) => operation.written_bytes(),
            Self::Transaction(transaction) => transaction.content_bytes(),
            Self::Sync(sync) => sync.bytes(),
            Self::Revert(revert) => revert.content_bytes(),
            _ => 0,
        }
    }

    /// The writes and their bytes that count against the [limits](crate::security::Limits) of a user. A will counts at CONNECT, and a
    /// delete by filter as one write.
    #[must_use]
    pub fn usage(&self) -> (usize, usize) {
        let of_branch = |steps: &[Step]| steps.iter().filter(|step| !step.is_read()).count();
        let writes = match self {
            Self::Put(_) | Self::Delete(_) | Self::DeleteFilter(_) | Self::Event(_) => 1,
            Self::Blind(operation) => return operation.usage(),
            Self::Connect(Connect { will: Some(will), .. }) => return (1, will.content_bytes()),
            Self::Transaction(transaction) => match of_branch(&transaction.then).max(of_branch(&transaction.otherwise))
            {
                0 => return (0, 0),
                writes => writes,
            },
            Self::Revert(revert) => revert.topics.len(),
            Self::Sync(sync) => usize::from(matches!(
                sync.change,
                SyncChange::Write { .. } | SyncChange::PutLocal { .. }
            )),
            _ => 0,
        };
        (writes, self.written_bytes())
    }

    /// Whether the encoded operation of `kind` is a delete by filter, a transaction, a revert, about documents, or has many filters.
    pub(super) fn may_take_long(kind: u8, mut reader: FieldReader<'_>) -> bool {
        let kind = if kind == BLIND { reader.u8() } else { Ok(kind) };
        matches!(kind, Ok(DELETE_FILTER | DELETE_UNCHANGED | TRANSACTION | SYNC | REVERT))
            || matches!(kind, Ok(SUBSCRIBE | UNSUBSCRIBE)) && reader.rest().len() >= MANY_FILTERS_BYTES
    }

    /// The topic of the encoded operation of `kind`, unchecked, if it is a put or a delete.
    pub(super) fn peek_topic(kind: u8, mut reader: FieldReader<'_>) -> Option<&[u8]> {
        let flags = match kind {
            PUT => PUT_FLAGS,
            DELETE => DELETE_FLAGS,
            _ => return None,
        };
        Header::decode(&mut reader, flags).ok()?;
        reader.borrowed_field().ok()
    }

    /// Appends the encoding.
    ///
    /// # Panics
    /// If a put has no payload, a QoS is above 2, or a publisher is longer than 65,535 bytes. The code that creates an
    /// operation checks these.
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.kind());
        match self {
            Self::Put(put) => put.encode(out),
            Self::Delete(delete) => delete.encode(out),
            Self::DeleteFilter(delete_filter) => delete_filter.encode(out),
            Self::Event(event) => event.encode(out),
            Self::Connect(connect) => connect.encode(out),
            Self::Disconnect(disconnect) => disconnect.encode(out),
            Self::Subscribe(subscribe) => subscribe.encode(out),
            Self::Unsubscribe(unsubscribe) => unsubscribe.encode(out),
            Self::Release(release) => release.encode(out),
            Self::Progress(progress) => progress.encode(out),
            Self::CaughtUp(caught_up) => caught_up.encode(out),
            Self::Kick(kick) => kick.encode(out),
            Self::Redirect(redirect) => redirect.encode(out),
            Self::Security(change) => change.encode(out),
            Self::Blind(operation) => operation.encode(out),
            Self::Transaction(transaction) => transaction.encode(out),
            Self::SetDefaults(set) => set.encode(out),
            Self::ChangeView(change) => change.encode(out),
            Self::Sync(sync) => sync.encode(out),
            Self::ChangeHistory(operation) => operation.encode(out),
            Self::Revert(operation) => operation.encode(out),
            Self::SetPresence(operation) => operation.encode(out),
            Self::ChangeGroup(change) => change.encode(out),
            Self::ChangeSink(change) => change.encode(out),
        }
    }

    const fn kind(&self) -> u8 {
        match self {
            Self::Put(_) => PUT,
            Self::Delete(_) => DELETE,
            Self::DeleteFilter(delete) if delete.unchanged_since.is_some() => DELETE_UNCHANGED,
            Self::DeleteFilter(_) => DELETE_FILTER,
            Self::Event(_) => EVENT,
            Self::Connect(_) => CONNECT,
            Self::Disconnect(_) => DISCONNECT,
            Self::Subscribe(_) => SUBSCRIBE,
            Self::Unsubscribe(_) => UNSUBSCRIBE,
            Self::Release(_) => RELEASE,
            Self::Progress(_) => PROGRESS,
            Self::CaughtUp(_) => CAUGHT_UP,
            Self::Kick(_) => KICK,
            Self::Redirect(_) => REDIRECT,
            Self::Security(_) => SECURITY,
            Self::Blind(_) => BLIND,
            Self::Transaction(_) => TRANSACTION,
            Self::SetDefaults(_) => SET_DEFAULTS,
            Self::ChangeView(_) => CHANGE_VIEW,
            Self::Sync(_) => SYNC,
            Self::ChangeHistory(_) => CHANGE_HISTORY,
            Self::Revert(_) => REVERT,
            Self::SetPresence(_) => SET_PRESENCE,
            Self::ChangeGroup(_) => CHANGE_GROUP,
            Self::ChangeSink(_) => CHANGE_SINK,
        }
    }

    /// Decodes a write within a transaction.
    pub(super) fn decode_step(mut reader: FieldReader<'_>) -> Result<Self, DecodeError> {
        match reader.u8()? {
            kind @ (PUT | DELETE | DELETE_FILTER | EVENT) => Self::decode(kind, reader),
            other => Err(DecodeError::Kind(other)),
        }
    }

    /// Decodes one operation of `kind`, which must use all bytes of `reader`.
    pub(super) fn decode(kind: u8, mut reader: FieldReader<'_>) -> Result<Self, DecodeError> {
        match kind {
            PUT => Put::decode(&mut reader).map(Self::Put),
            DELETE => Delete::decode(&mut reader).map(Self::Delete),
            DELETE_FILTER => DeleteFilter::decode(None, &mut reader).map(Self::DeleteFilter),
            DELETE_UNCHANGED => DeleteFilter::decode(Some(reader.u64()?), &mut reader).map(Self::DeleteFilter),
            TRANSACTION => Transaction::decode(&mut reader).map(Self::from),
            SET_DEFAULTS => SetDefaults::decode(&mut reader).map(Self::SetDefaults),
            CHANGE_VIEW => ChangeView::decode(&mut reader).map(Self::ChangeView),
            SYNC => ChangeSync::decode(&mut reader).map(Self::from),
            CHANGE_HISTORY => ChangeHistory::decode(&mut reader).map(Self::ChangeHistory),
            REVERT => Revert::decode(&mut reader).map(Self::Revert),
            SET_PRESENCE => SetPresence::decode(&mut reader).map(Self::SetPresence),
            CHANGE_GROUP => ChangeGroup::decode(&mut reader).map(Self::from),
            CHANGE_SINK => ChangeSink::decode(&mut reader).map(Self::from),
            EVENT => Event::decode(&mut reader).map(Self::Event),
            CONNECT => Connect::decode(&mut reader).map(Self::Connect),
            DISCONNECT => Disconnect::decode(&mut reader).map(Self::Disconnect),
            SUBSCRIBE => Subscribe::decode(&mut reader).map(Self::Subscribe),
            UNSUBSCRIBE => Unsubscribe::decode(&mut reader).map(Self::Unsubscribe),
            RELEASE => Release::decode(&mut reader).map(Self::Release),
            PROGRESS => Progress::decode(&mut reader).map(Self::Progress),
            CAUGHT_UP => CaughtUp::decode(&mut reader).map(Self::CaughtUp),
            REDIRECT => Redirect::decode(&mut reader).map(Self::Redirect),
            KICK => Kick::decode(&mut reader).map(Self::Kick),
            SECURITY => ChangeSecurity::decode(&mut reader).map(|change| Self::Security(Box::new(change))),
            BLIND => match reader.u8()? {
                kind @ (PUT | DELETE | TRANSACTION) => {
                    Self::decode(kind, reader).map(|operation| Self::Blind(Box::new(operation)))
                }
                other => Err(DecodeError::Kind(other)),
            },
            other => Err(DecodeError::Kind(other)),
        }
    }
}

/// Implements `From` for the variants that wrap a type of the same name.
macro_rules! from_operations {
    ($($operation:ident)*) => {
        $(impl From<$operation> for Operation {
            fn from(operation: $operation) -> Self {
                Self::$operation(operation)
            }
        })*
    };
}

from_operations!(Put Delete DeleteFilter Event Connect Disconnect Redirect Subscribe Unsubscribe Release Progress CaughtUp Kick SetDefaults ChangeView);
from_operations!(ChangeHistory Revert SetPresence);

impl From<Transaction> for Operation {
    fn from(transaction: Transaction) -> Self {
        Self::Transaction(Box::new(transaction))
    }
}

impl From<ChangeGroup> for Operation {
    fn from(change: ChangeGroup) -> Self {
        Self::ChangeGroup(Box::new(change))
    }
}

impl From<ChangeSink> for Operation {
    fn from(change: ChangeSink) -> Self {
        Self::ChangeSink(Box::new(change))
    }
}

impl From<ChangeSync> for Operation {
    fn from(sync: ChangeSync) -> Self {
        Self::Sync(Box::new(sync))
    }
}
