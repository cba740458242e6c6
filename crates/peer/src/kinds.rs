//! Everything that nodes send to each other. The numbers are part of released versions: never change or reuse one.

/// Defines a constant for each kind. Two equal numbers do not compile, because they are also the discriminants of an enum.
macro_rules! kinds {
    ($set:ident: $($(#[$doc:meta])+ $name:ident = $number:literal,)+) => {
        #[expect(non_camel_case_types, clippy::upper_case_acronyms, reason = "the variants are named as their constants")]
        enum $set {
            $($name = $number,)+
        }
        $($(#[$doc])+ pub const $name: u8 = $set::$name as u8;)+
    };
}

kinds! {
    RequestsAndStreams:
    /// Raft's request for a vote.
    VOTE = 0x01,
    /// The same before an election; it changes no term.
    PRE_VOTE = 0x02,
    /// The leader names its successor.
    TRANSFER_LEADER = 0x03,
    /// One AppendEntries with its response: heartbeats.
    APPEND = 0x04,
    /// Stream of AppendEntries.
    APPEND_STREAM = 0x05,
    /// Stream of a snapshot.
    SNAPSHOT_STREAM = 0x06,
    /// Requests a read index from the leader. Response: a log index (u64, big-endian).
    READ_INDEX = 0x40,
    /// Requests the leader to open an origin: nonce (u64, big-endian). The response is empty and is sent once the leader
    /// has submitted the opening.
    OPEN_ORIGIN = 0x41,
    /// [`STATUS_REQUEST`] of version 0.1, answered by a `FirstStatus`.
    FIRST_STATUS_REQUEST = 0x42,
    /// Request for a page of a list whose view the receiver holds.
    PAGE_REQUEST = 0x43,
    /// Request for a node's `NodeStatus` as JSON. Unknown fields are ignored, and missing ones have
    /// the values of `NodeStatus::default`. Fields are only added, and never change their meaning.
    STATUS_REQUEST = 0x50,
    /// Request by which a node is asked to drain: a `DrainOrder` as JSON, answered by a `DrainAnswer`.
    DRAIN_REQUEST = 0x51,
    /// Request for the refusals of a node, as JSON.
    REFUSALS_REQUEST = 0x52,
    /// Request for the results of a node's password checks after a `PasswordCacheCursor`.
    VERDICTS_REQUEST = 0x53,
    /// Request for the status of a node's indexes, as JSON.
    INDEXES_REQUEST = 0x54,
    /// Request for items of a view.
    CHUNK_REQUEST = 0x55,
    /// Request for a node's `Vitals`.
    VITALS_REQUEST = 0x60,
    /// Request with which a node announces that it stops, because its state differs from the others'.
    /// Contains the reason.
    DIVERGED_REQUEST = 0x61,
    /// Request for a membership change, sent to the leader.
    MEMBERS_REQUEST = 0x70,
    /// Request with which a node announces its address (UTF-8). The response is empty.
    ADDRESS_REQUEST = 0x71,
}

kinds! {
    OneWayMessages:
    /// One-way message with a batch for the leader: term (u64, big-endian), then the encoded batch.
    BATCH = 0x01,
    /// One-way message that requests a resend. No body.
    REJECT = 0x02,
    /// An event of QoS 0 for the receiver's own subscribers: a batch with a single command and no origin.
    EVENT = 0x03,
    /// An event of QoS 0 for one connection of the receiver, selected by a shared subscription: its fence (u64,
    /// big-endian), subscription identifier (u32, big-endian; 0: none), then as `EVENT`.
    SHARED_EVENT = 0x04,
}
