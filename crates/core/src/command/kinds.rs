//! The table of operations. A new operation gets a row here, and its type implements [`Body`].

use super::body::Body;
use super::{
    Attributed, CancelPending, CaughtUp, ChangeAlert, ChangeGroup, ChangeHistory, ChangeSecurity, ChangeSink,
    ChangeSource, ChangeSync, ChangeView, Connect, CountUnstored, Delete, DeleteFilter, Delivered, Disconnect,
    EraseHistory, Event, Import, Kick, Progress, Put, Redirect, Release, RetryLetters, Revert, SetDefaults, SetKeep,
    SetPresence, SetQuota, Shed, Subscribe, Transaction, Transitions, Unsubscribe, Withdraw,
};
use crate::feature::{CANCELS_PENDING, Need};
use crate::wire::{DecodeError, FieldReader};

/// The number of [`Operation::WriteOnly`], which precedes the number of the operation within.
pub(super) const WRITE_ONLY: u8 = 14;
/// The number of a [`DeleteFilter`] with `unchanged_since`.
pub(super) const DELETE_UNCHANGED: u8 = 15;

/// The proposer of an operation. It determines the [`Sender`](super::Sender) that a command may have, and its label in metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Proposer {
    /// A client, with any sender or none.
    Publisher,
    /// A client, without a packet identifier.
    Client,
    /// A client over HTTP, or a node that acts as one; without a sender.
    Operator,
    /// A node for its sessions or sinks, without a sender.
    Node,
    /// A node for one connection: with its fence, and without a packet identifier.
    Connection,
}

/// Defines [`Operation`] and [`OperationKind`] from rows of: number in the log, variant, name, proposer, and the [`Need`] of a kind
/// that is newer than the floor of the feature level.
macro_rules! operations {
    ($(
        $(#[$doc:meta])+
        $number:literal => $kind:ident($body:ident $(<$boxed:ident>)?), $name:literal, $proposer:ident $(, $need:expr)?;
    )+) => {
        /// One request of a client, or of a node on behalf of its clients. Each operation has its own outcome: a batch is not
        /// atomic.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum Operation {
            $($(#[$doc])+ $kind($body $(<$boxed>)?),)+
            /// A [`Put`](Self::Put) or [`Delete`](Self::Delete) of a client that may not read the topic. It always takes a
            /// revision, and its outcome does not depend on the value. In a [`Transaction`](Self::Transaction), this applies to
            /// every put and delete.
            WriteOnly(Box<Self>),
        }

        /// An [`Operation`] without its fields. The discriminant is its number in the log.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(u8)]
        pub enum OperationKind {
            $($(#[$doc])+ $kind = $number,)+
        }

        impl OperationKind {
            /// All kinds.
            pub const ALL: &[Self] = &[$(Self::$kind,)+];

            /// The name in traces and in the node's log.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$kind => $name,)+ }
            }

            /// The proposer of such operations.
            #[must_use]
            pub const fn proposer(self) -> Proposer {
                match self { $(Self::$kind => Proposer::$proposer,)+ }
            }

            /// The level that added this kind, or else the floor.
            #[must_use]
            pub const fn need(self) -> Need {
                match self { $(Self::$kind => operations!(@need $($need)?),)+ }
            }

            /// The kind with `number` in the log; `None` for [`WRITE_ONLY`] and for unknown numbers.
            pub(super) const fn of_number(number: u8) -> Option<Self> {
                match number {
                    $($number => Some(Self::$kind),)+
                    DELETE_UNCHANGED => Some(Self::DeleteFilter),
                    _ => None,
                }
            }

            pub(super) fn decode(self, reader: &mut FieldReader<'_>) -> Result<Operation, DecodeError> {
                match self { $(Self::$kind => <operations!(@fields $body $($boxed)?)>::decode(reader).map(Operation::from),)+ }
            }
        }

        impl Operation {
            /// Its kind; for [`WriteOnly`](Self::WriteOnly), that of the operation within.
            #[must_use]
            pub fn kind(&self) -> OperationKind {
                match self {
                    $(Self::$kind(_) => OperationKind::$kind,)+
                    Self::WriteOnly(operation) => operation.kind(),
                }
            }

            pub(super) fn body(&self) -> &dyn Body {
                match self {
                    $(Self::$kind(body) => body as &operations!(@fields $body $($boxed)?),)+
                    Self::WriteOnly(operation) => operation.body(),
                }
            }

            pub(super) fn body_mut(&mut self) -> &mut dyn Body {
                match self {
                    $(Self::$kind(body) => body as &mut operations!(@fields $body $($boxed)?),)+
                    Self::WriteOnly(operation) => operation.body_mut(),
                }
            }
        }

        $(impl From<operations!(@fields $body $($boxed)?)> for Operation {
            fn from(body: operations!(@fields $body $($boxed)?)) -> Self {
                Self::$kind(body.into())
            }
        })+

        // The numbers from 0x20 to 0x23 begin the prefixes of a command.
        const _: () = assert!($(!matches!($number, WRITE_ONLY | DELETE_UNCHANGED | 0x20..=0x23))&&+);
    };
    (@need) => { Need::NONE };
    (@need $need:expr) => { $need };
    (@fields Box $fields:ident) => { $fields };
    (@fields $fields:ident) => { $fields };
}

operations! {
    /// Write a topic.
    1 => Put(Put), "put", Publisher;
    /// Delete a topic.
    2 => Delete(Delete), "delete", Publisher;
    /// Delete all topics that match a filter.
    3 => DeleteFilter(DeleteFilter), "delete filter", Client;
    /// Deliver a message without storing it.
    4 => Event(Event), "event", Publisher;
    /// A client connects.
    5 => Connect(Box<Connect>), "connect", Node;
    /// A connection ends.
    6 => Disconnect(Disconnect), "disconnect", Connection;
    /// A session subscribes.
    7 => Subscribe(Subscribe), "subscribe", Connection;
    /// A session unsubscribes.
    8 => Unsubscribe(Unsubscribe), "unsubscribe", Connection;
    /// Release the packet identifier of a QoS 2 message from the client.
    9 => Release(Release), "release", Connection;
    /// Record the progress of a session with its messages.
    10 => Progress(Box<Progress>), "progress", Connection;
    /// Record that no messages wait for these sessions.
    11 => CaughtUp(CaughtUp), "caught up", Node;
    /// End a session and its connection.
    12 => Kick(Kick), "kick", Node;
    /// Change users, roles, tokens, or whether the rules apply.
    13 => Security(Box<ChangeSecurity>), "security", Operator;
    /// Read and write several topics at one revision.
    16 => Transaction(Box<Transaction>), "transaction", Publisher;
    /// Set the defaults of a subtree.
    17 => SetDefaults(SetDefaults), "set defaults", Operator;
    /// Define, replace or remove a view.
    18 => ChangeView(ChangeView), "change view", Operator;
    /// Change a database or a document.
    19 => Sync(Box<ChangeSync>), "sync", Operator;
    /// A connection is about to be redirected to another node.
    20 => Redirect(Redirect), "redirect", Connection;
    /// Create, change or delete a history.
    21 => ChangeHistory(ChangeHistory), "change history", Operator;
    /// Give topics their earlier values.
    22 => Revert(Revert), "revert", Operator;
    /// Switch presence on or off.
    23 => SetPresence(SetPresence), "set presence", Operator;
    /// Set the policy of a group, or take a message from it.
    24 => ChangeGroup(Box<ChangeGroup>), "change group", Operator;
    /// Set or remove a sink, or store its progress.
    25 => ChangeSink(Box<ChangeSink>), "change sink", Node;
    /// Send dead letters again.
    26 => RetryLetters(Box<RetryLetters>), "retry letters", Operator;
    /// Drop the unacknowledged messages of a session or a group.
    27 => Shed(Box<Shed>), "shed", Node;
    /// Set the quota of a subtree.
    28 => SetQuota(SetQuota), "set quota", Operator;
    /// Set a keep rule.
    29 => SetKeep(Box<SetKeep>), "set keep", Operator;
    /// A message with the placeholders of its client, for keep rules.
    30 => Attributed(Box<Attributed>), "attributed message", Publisher;
    /// Set or remove a source, or store its progress.
    31 => ChangeSource(Box<ChangeSource>), "change source", Node;
    /// Write the messages of a source.
    36 => Import(Box<Import>), "import", Node;
    /// Erase earlier values from the histories.
    37 => EraseHistory(EraseHistory), "erase history", Operator;
    /// Delete values that a keep rule has left.
    38 => Withdraw(Box<Withdraw>), "withdraw", Operator;
    /// Count the messages of QoS 0 that the log could not take.
    39 => CountUnstored(Box<CountUnstored>), "count unstored", Node;
    /// Set or delete an alert, or store its progress.
    40 => ChangeAlert(Box<ChangeAlert>), "change alert", Node;
    /// Raise and clear an alert for some of its objects.
    41 => Transitions(Box<Transitions>), "alert transitions", Node;
    /// Record the messages that these sessions have acknowledged.
    42 => Delivered(Delivered), "delivered", Node;
    /// Cancel the dead letters and alerts that would bring removed data back.
    43 => CancelPending(CancelPending), "cancel pending", Operator, Need::of(CANCELS_PENDING, "cancelling pending writes");
}

// Each write is moved about a dozen times. The larger operations are therefore boxed.
const _: () = assert!(size_of::<Operation>() <= size_of::<Put>() + 8);
