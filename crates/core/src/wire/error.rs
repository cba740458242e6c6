//! Errors of decoding commands.

use crate::limits::{BATCH_COMMANDS_MAX, CAUGHT_UP_FENCES_MAX};
use crate::metadata::MetadataError;
use crate::topic::{TopicFilterError, TopicNameError};

/// The bytes are not an entry, batch or operation. A leader refuses them before they reach the log. In a committed
/// entry they mean damage or an unknown version, and the node stops.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The bytes end within a field.
    #[error("command ends within a field")]
    Truncated,
    /// Bytes follow the last field.
    #[error("command has bytes after its end")]
    TrailingBytes,
    /// A format version that this program does not support.
    #[error("command format version {0} is unknown; run the same version on all nodes")]
    Version(u8),
    /// A kind of item or operation that this program does not support.
    #[error("command kind {0} is unknown; run the same version on all nodes")]
    Kind(u8),
    /// Flags that contradict the kind, or QoS 3.
    #[error("command flags {0:#010b} are not defined")]
    Flags(u8),
    /// A batch with more than [`BATCH_COMMANDS_MAX`] operations.
    #[error("batch of {0} operations; at most {BATCH_COMMANDS_MAX}")]
    TooManyOperations(u32),
    /// A put without payload; an empty retained PUBLISH is a delete.
    #[error("put with an empty payload; use a delete")]
    EmptyPayload,
    /// The publisher is not UTF-8.
    #[error("publisher is not UTF-8")]
    Publisher,
    /// A client identifier that is empty, too long, not UTF-8, or holds U+0000.
    #[error("client identifier is empty, too long or not valid text")]
    ClientId,
    /// Feature level 0.
    #[error("feature level must be at least 1")]
    FeatureLevel,
    /// Packet identifier 0 [MQTT-2.2.1-3].
    #[error("packet identifier is 0")]
    PacketId,
    /// A sender that the operation does not allow, or a missing one.
    #[error("the operation does not allow this sender, or requires one")]
    Sender,
    /// More than [`CAUGHT_UP_FENCES_MAX`] connections at once.
    #[error("CaughtUp lists {0} connections; the limit is {CAUGHT_UP_FENCES_MAX}")]
    TooManyFences(usize),
    /// An invalid change of members.
    #[error("change of members: {0}")]
    Member(&'static str),
    /// An invalid change of security.
    #[error("change of security: {0}")]
    Security(&'static str),
    /// An invalid revision of a document.
    #[error("invalid revision of a document")]
    Rev,
    /// An invalid name of a `_local` document or job.
    #[error("invalid name of a local document or job")]
    Name,
    /// The topic name is invalid.
    #[error("topic name: {0}")]
    Topic(#[from] TopicNameError),
    /// The topic filter is invalid.
    #[error("topic filter: {0}")]
    Filter(#[from] TopicFilterError),
    /// The metadata is not canonical.
    #[error("metadata: {0}")]
    Metadata(#[from] MetadataError),
}
