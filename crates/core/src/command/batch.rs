//! The unit in which a node sends its clients' commands to the leader.

use bytes::Bytes;

use super::Command;
use crate::feature::FeatureLevel;
use crate::limits::BATCH_COMMANDS_MAX;
use crate::wire::{DecodeError, FieldReader, put_block};

const VERSION: u8 = 1;
/// The rules follow the commands.
const VERSION_JUDGED: u8 = 2;
const HEADER_BYTES: usize = 1 + 4 * 8 + 4;

/// Identifies a batch by its node, the node's incarnation, and a sequence number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct BatchId {
    /// The node whose clients sent the commands.
    pub node_id: u64,
    /// The node's incarnation, counted by [`super::Item::OpenOrigin`].
    pub incarnation: u64,
    /// Number of the batch in that incarnation, from 1 without gaps.
    pub sequence: u64,
}

/// Collects commands into the bytes of a batch.
#[derive(Debug, Clone)]
pub struct BatchBuilder {
    bytes: Vec<u8>,
    count: u32,
}

impl BatchBuilder {
    /// An empty batch.
    #[must_use]
    pub fn new() -> Self {
        Self::with_capacity(0)
    }

    /// An empty batch with room for commands of `bytes`.
    #[must_use]
    pub fn with_capacity(bytes: usize) -> Self {
        let mut bytes = Vec::with_capacity(HEADER_BYTES + bytes);
        bytes.resize(HEADER_BYTES, 0);
        Self { bytes, count: 0 }
    }

    /// Appends a command.
    ///
    /// # Panics
    /// If the batch already has [`BATCH_COMMANDS_MAX`] commands, a put has no payload, a QoS is above 2, a field is
    /// longer than 65,535 bytes, or the operation does not allow the sender.
    pub fn push(&mut self, command: &Command) {
        assert!(
            self.len() < BATCH_COMMANDS_MAX,
            "a batch takes at most {BATCH_COMMANDS_MAX} commands"
        );
        put_block(&mut self.bytes, |out| command.encode(out));
        self.count += 1;
    }

    /// Number of commands.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.count as usize
    }

    /// Whether the batch has no commands.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Encoded length, bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// The encoded batch. It is immutable: a node resends the same bytes.
    ///
    /// `deadline_us`: log time after which the commands must not be applied.
    #[must_use]
    pub fn finish(self, id: BatchId, deadline_us: u64) -> Bytes {
        self.finish_authorized(id, deadline_us, 0)
    }

    /// As [`finish`](Self::finish), for commands that were authorized when `rules` was the revision of the last change that took
    /// rights away ([`crate::security::Directory::revoked`]).
    #[must_use]
    pub fn finish_authorized(mut self, id: BatchId, deadline_us: u64, rules: u64) -> Bytes {
        self.bytes[0] = if rules == 0 { VERSION } else { VERSION_JUDGED };
        for (at, number) in [
            (1, id.node_id),
            (9, id.incarnation),
            (17, id.sequence),
            (25, deadline_us),
        ] {
            self.bytes[at..at + 8].copy_from_slice(&number.to_be_bytes());
        }
        self.bytes[33..37].copy_from_slice(&self.count.to_be_bytes());
        if rules > 0 {
            self.bytes.extend_from_slice(&rules.to_be_bytes());
        }
        Bytes::from(self.bytes)
    }
}

impl Default for BatchBuilder {
    fn default() -> Self {
        Self::new()
    }
}

/// An encoded batch with a decoded header.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    bytes: Bytes,
    id: BatchId,
    deadline_us: u64,
    count: u32,
    rules: u64,
}

impl Batch {
    /// Decodes the header. Only [`commands`](Self::commands) decodes the commands.
    ///
    /// # Errors
    /// The header is truncated, has an unknown version, or announces too many commands.
    pub fn parse(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut reader = FieldReader::new(&bytes, 0..bytes.len());
        let is_authorized = match reader.u8()? {
            VERSION => false,
            VERSION_JUDGED => true,
            other => return Err(DecodeError::Version(other)),
        };
        let id = BatchId {
            node_id: reader.u64()?,
            incarnation: reader.u64()?,
            sequence: reader.u64()?,
        };
        let deadline_us = reader.u64()?;
        let count = reader.u32()?;
        if count as usize > BATCH_COMMANDS_MAX {
            return Err(DecodeError::TooManyOperations(count));
        }
        let rules = match (is_authorized, bytes[HEADER_BYTES..].last_chunk()) {
            (false, _) => 0,
            (true, None) => return Err(DecodeError::Truncated),
            (true, Some(rules)) => match u64::from_be_bytes(*rules) {
                0 => return Err(DecodeError::Security("judged by no rules")),
                rules => rules,
            },
        };
        Ok(Self {
            id,
            deadline_us,
            count,
            rules,
            bytes,
        })
    }

    /// Decodes the whole batch once. A leader does this before it appends the batch to the log. Returns the feature
    /// level that the cluster must have.
    ///
    /// # Errors
    /// The first command that is malformed.
    pub fn validate(&self) -> Result<FeatureLevel, DecodeError> {
        self.commands().try_fold(FeatureLevel::FLOOR, |level, command| {
            Ok(level.max(command?.operation.feature_level()))
        })
    }

    /// Whether a command is a delete by filter or a transaction.
    #[must_use]
    pub fn may_take_long(&self) -> bool {
        self.encoded_commands().any(Command::may_take_long)
    }

    /// The topics of its puts and deletes, unchecked. Much cheaper than [`commands`](Self::commands).
    pub fn peek_topics(&self) -> impl Iterator<Item = &[u8]> {
        self.encoded_commands().filter_map(Command::peek_topic)
    }

    /// A reader of each command, up to the first that is truncated.
    fn encoded_commands(&self) -> impl Iterator<Item = FieldReader<'_>> {
        let mut reader = self.reader();
        (0..self.count).map_while(move |_| reader.block().ok().map(|range| reader.within(range)))
    }

    /// Identifier of the batch.
    #[must_use]
    pub const fn id(&self) -> BatchId {
        self.id
    }

    /// Log time after which the commands must not be applied, microseconds.
    #[must_use]
    pub const fn deadline_us(&self) -> u64 {
        self.deadline_us
    }

    /// The revision of the last change that took rights away when the commands were authorized; 0: none had.
    #[must_use]
    pub const fn rules(&self) -> u64 {
        self.rules
    }

    fn reader(&self) -> FieldReader<'_> {
        let rules = if self.rules == 0 { 0 } else { size_of::<u64>() };
        FieldReader::new(&self.bytes, HEADER_BYTES..self.bytes.len() - rules)
    }

    /// Number of commands.
    #[must_use]
    pub const fn count(&self) -> usize {
        self.count as usize
    }

    /// The encoded batch.
    #[must_use]
    pub const fn as_bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// The commands, in order. Ends after the first error. Their fields are slices of the batch's bytes.
    #[must_use]
    pub fn commands(&self) -> Commands<'_> {
        Commands {
            reader: self.reader(),
            left: self.count,
            done: false,
        }
    }
}

/// Iterator over the commands of a [`Batch`].
#[derive(Debug, Clone)]
pub struct Commands<'a> {
    reader: FieldReader<'a>,
    left: u32,
    done: bool,
}

impl Commands<'_> {
    fn read(&mut self) -> Result<Option<Command>, DecodeError> {
        if self.left == 0 {
            self.reader.finish()?;
            return Ok(None);
        }
        self.left -= 1;
        let body = self.reader.block()?;
        Command::decode(self.reader.within(body)).map(Some)
    }
}

impl Iterator for Commands<'_> {
    type Item = Result<Command, DecodeError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.done {
            return None;
        }
        let command = self.read().transpose();
        self.done = !matches!(command, Some(Ok(_)));
        command
    }
}
