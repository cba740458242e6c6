//! Planted bugs, which prove that the simulator finds them. Released programs never contain them.
//!
//! Most bugs are planted outside of the product: in the simulator's disks, stores and network, and in the entries that
//! nodes apply ([`altered`](crate::state::altered())). The simulator lists each bug with its effect and the promise that it must break
//! (`sim/src/bugs/mod.rs`).
//!
//! [`Bug`] contains the others, which only the node's own code can have. Each is one line there.
//!
//! Without the feature `planted-bugs`, [`planted`] is always `false`, and the compiler removes the code of the bugs.
//! With it, [`plant`] selects one for the calling thread.

/// A bug in the node's code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Bug {
    /// A vote is stored with an older term than the entries that came with it.
    P04,
    /// A leader reports the commit index without verifying its leadership through a quorum.
    P05,
    /// Reads are served before committed entries are applied.
    P06,
    /// A lagging reader silently loses changes.
    P17,
    /// A node that has lost its data is readmitted under its id.
    P20,
    /// Listed nodes found a cluster although one of them has not answered.
    Unanswered,
    /// A request to another node has no deadline.
    P28,
    /// A client still receives messages that were queued before it lost the right to read them.
    P14,
    /// Wills are published without the right to do so.
    P27,
    /// An index misses the deletions whose tombstones the state has dropped.
    P33,
    /// The value of a removed row stays in the sum.
    P34,
    /// A query does not wait for the index.
    P36,
    /// A lagging follower of a view does not receive deletions.
    P37,
    /// A node answers by a replacement as soon as it has built it.
    P38,
    /// An interrupted step of an index is not repeated.
    P39,
    /// The last revision to arrive becomes the value of the topic.
    P41,
    /// A merge discards a branch that loses.
    P42,
    /// The id of a value does not depend on its parent.
    P43,
    /// The time of a value may be earlier than that of another branch.
    P44,
    /// A checkpoint is written before its documents are committed.
    P45,
    /// Checkpoints survive a restore.
    P46,
    /// The history of a revision is cut before the merge instead of after it.
    P47,
    /// A merge does not revise first, and overwrites the value of a device.
    P48,
    /// The right to read is checked for the database, and not for each document.
    P49,
    /// A connection keeps the decisions of former rules.
    P50,
    /// Stored values are selected by the filter of a client instead of by its rights.
    P51,
    /// The answer to a writer without the right to read depends on the stored value.
    P53,
    /// A member of a shared subscription keeps it without the right to read its topics.
    P54,
    /// A batch that was authorized by older rules is applied.
    P56,
    /// After a restart or an installed snapshot, the rules do not apply until they change.
    P57,
    /// A `deny` whose placeholder has no value matches nothing.
    P58,
    /// A session is resumed by another user.
    P59,
    /// A leader accepts a batch although one before it is missing.
    Gap,
    /// A change of voters that a previous leader began is not finished.
    Joint,
    /// A gap is not stored in its session before the notice is sent.
    Notice,
    /// Only the highest number of a writer is recognised as a repetition.
    Sequence,
    /// A history misses the deletions that are not the first change of their revision.
    Unrecorded,
    /// The horizon stays before the last change that a trim has dropped.
    Overtrim,
    /// A revert replaces a change that its client has not seen.
    Clobber,
    /// A term begins at the time of its leader's clock, and keeps that offset.
    LeaderClock,
    /// A node takes part on an earlier copy of its disk.
    Rollback,
    /// A clone is taken for a node that has moved.
    Duplicate,
    /// An ordered group gives keys to a new member while others still have messages of them.
    Handover,
    /// A sink moves its cursor before its target has confirmed the batch.
    Unconfirmed,
    /// Messages of QoS 0 are not stored for sinks.
    Unstored,
    /// A keep rule stores a value although a quota is full.
    KeepOverQuota,
    /// A full quota refuses a dead letter, whose message is lost.
    LetterOverQuota,
    /// Keep rules do not apply to the messages of a source.
    UnkeptImport,
    /// A dead letter is sent again to the group of that name in another tenant.
    RetryAcrossTenants,
    /// A message is not authorized if a keep rule needs the placeholders of its client.
    UnauthorizedCopy,
    /// A keep rule stores an event under a topic that a `deny` excludes for its publisher.
    KeepDespiteDeny,
    /// Alerts count an outage of the cluster as the silence of devices.
    OutageAsSilence,
    /// An expired value clears the alert that it has raised.
    ExpiryAsEvidence,
    /// The duration of an alert goes on after a short state that ends its condition.
    UnseenInterruption,
    /// Alerts that follow a table do not judge a changed row.
    UnjudgedRow,
    /// A record replaces a cell that also comes from other topics.
    PatchedSharedCell,
    /// A node that takes over an alert starts the durations of its pending objects again.
    RestartedDuration,
    /// An alert does not notice that a client has written its topic.
    UnseenForgery,
    /// Each connection numbers its messages from 1.
    RestartedIdentifiers,
    /// A session that has not acknowledged its unrecorded messages counts as idle.
    IdleInFlight,
    /// A message counts as delivered in each command that names it.
    CountedTwice,
    /// A session does not note that a lost connection may have sent unrecorded messages.
    UnmarkedRepetition,
    /// A client's write loses against a greater payload with the same timestamp.
    UnbrokenTie,
    /// A group without a limit of deliveries repeats a failing message for ever.
    EndlessFailures,
    /// A value that a keep rule has made is replayed although the rule does not say so.
    ReplayedCommand,
    /// A value replaces a document together with its attachments.
    DroppedAttachments,
    /// The presence of an offline user expires.
    ExpiringPresence,
}

#[cfg(all(feature = "planted-bugs", not(debug_assertions)))]
compile_error!(
    "planted bugs are for tests and the simulator: they cannot be compiled without debug assertions, as in a release build"
);

#[cfg(feature = "planted-bugs")]
mod chosen {
    use std::cell::Cell;

    use super::Bug;

    thread_local! {
        static PLANTED: Cell<Option<Bug>> = const { Cell::new(None) };
    }

    /// Plants `bug` for this thread, in place of the previous one.
    pub fn plant(bug: Option<Bug>) {
        PLANTED.set(bug);
    }

    /// Whether `bug` is planted on this thread.
    #[must_use]
    pub fn planted(bug: Bug) -> bool {
        PLANTED.get() == Some(bug)
    }
}

#[cfg(not(feature = "planted-bugs"))]
mod chosen {
    use super::Bug;

    /// Does nothing: this program contains no planted bugs.
    #[inline(always)]
    pub const fn plant(_: Option<Bug>) {}

    /// Always false: this program contains no planted bugs.
    #[inline(always)]
    #[must_use]
    pub const fn planted(_: Bug) -> bool {
        false
    }
}

pub use chosen::{plant, planted};
