//! Everything that nodes send to each other. The numbers are part of released versions: never change or reuse one. 0x42 is retired.
//!
//! The crate that answers a request defines its types, in a [`Request`](crate::Request) of the same name.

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
    /// Stream of a snapshot that a member without a state has requested.
    COPY_STREAM = 0x07,
    /// Requests a read index from the leader.
    READ_INDEX = 0x40,
    /// Requests the leader to open an origin.
    OPEN_ORIGIN = 0x41,
    /// Requests a page of a list whose snapshot the receiver holds.
    PAGE = 0x43,
    /// Requests the progress that the receiver has witnessed of each node.
    WITNESSED = 0x44,
    /// Requests the status of a node, for operators.
    STATUS = 0x50,
    /// Starts or ends the drain of a node, or requests its progress.
    DRAIN = 0x51,
    /// Requests what the access rules have refused at a node.
    REFUSALS = 0x52,
    /// Requests the results of a node's password checks.
    PASSWORD_CHECKS = 0x53,
    /// Requests the status of a node's indexes.
    INDEXES = 0x54,
    /// Requests items of a view.
    CHUNK = 0x55,
    /// Requests the leader to fetch the keys of an issuer.
    ISSUER_KEYS = 0x56,
    /// Requests whether the checkpoints or compactions of a node are behind.
    STORAGE_BEHIND = 0x57,
    /// Requests the MQTT connections that have ended at a node.
    DISCONNECTS = 0x58,
    /// Requests the open MQTT connections of a node.
    CONNECTIONS = 0x59,
    /// Requests the answers that a node has of login services.
    LOGIN_ANSWERS = 0x5A,
    /// Requests the subscriptions at a node that a keep rule would send commands again.
    LISTENERS = 0x5B,
    /// A node announces that it has disconnected a client for a refused message.
    CLOSING = 0x5C,
    /// Requests the status of a node, for alarms.
    VITALS = 0x60,
    /// A node announces that it stops, because its state differs from that of the others.
    DIVERGED = 0x61,
    /// A node announces that it stops, because its data is damaged.
    DAMAGED = 0x62,
    /// Requests the settings that must be equal on all nodes.
    COMMON_SETTINGS = 0x63,
    /// Requests a membership change from the leader.
    MEMBERS = 0x70,
    /// A node announces its address.
    ADDRESS = 0x71,
    /// Requests the leader to set the cluster's time back.
    RESET_TIME = 0x72,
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
    /// As `EVENT`, but not for sinks: the sender counts it as not stored.
    UNSTORED_EVENT = 0x05,
}
