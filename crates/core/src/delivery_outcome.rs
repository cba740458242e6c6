//! The delivery outcomes of messages. Each message of a sink, a group or a persistent session waits, or has exactly one [`DeliveryOutcome`].
//!
//! Apply counts the outcome in the row of that consumer. A connection names in its `Progress` each message that it has not delivered.
//! Retention finds the consumers of each message that it drops, and apply corrects that count if a node has sent the message nevertheless.

use strum::{VariantArray, VariantNames};

use crate::wire::{DecodeError, FieldReader};

/// The reason why a consumer will never get a message. The numbers are those in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, VariantArray, VariantNames)]
#[strum(serialize_all = "kebab-case")]
pub enum DropCause {
    /// It waited beyond the limits of retention.
    Retention = 0,
    /// It expired before it was sent.
    Expired = 1,
    /// It lost by its timestamp.
    Late = 2,
    /// It had QoS 0, or so had the subscription, and no receiver was ready.
    Qos0 = 3,
    /// It exceeds the client's Maximum Packet Size.
    TooLarge = 4,
    /// The receiver has refused it.
    Refused = 5,
    /// The client may no longer read its topic.
    NotAuthorized = 6,
    /// The client has unsubscribed while the message waited.
    Unsubscribed = 7,
    /// The session or the group has ended while the message waited.
    Ended = 8,
    /// Another user has connected with the client identifier, which has ended the session.
    Displaced = 9,
    /// It had QoS 0, and the log could not take it.
    NotStored = 10,
}

impl DropCause {
    /// All causes, in the order of their numbers.
    pub const ALL: [Self; <Self as VariantArray>::VARIANTS.len()] =
        *<Self as VariantArray>::VARIANTS.as_array().unwrap();

    /// The name in answers, metrics and log lines.
    #[must_use]
    pub const fn name(self) -> &'static str {
        <Self as VariantNames>::VARIANTS[self as usize]
    }

    pub(crate) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let number = reader.u8()?;
        let cause = Self::ALL.get(usize::from(number));
        cause.copied().ok_or(DecodeError::Kind(number))
    }
}

/// The end of a message for one consumer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeliveryOutcome {
    /// The receiver has acknowledged it, or it was sent with QoS 0.
    Delivered,
    /// It was stored as a dead letter.
    DeadLetter,
    /// It was discarded.
    Dropped(DropCause),
    /// A correction: retention has dropped it after its node had read it, so it has another outcome too. See [`DeliveryCounters::corrected`].
    Rescued,
}

impl DeliveryOutcome {
    const COUNT: usize = 3 + DropCause::ALL.len();

    const fn index(self) -> usize {
        match self {
            Self::Delivered => 0,
            Self::DeadLetter => 1,
            Self::Rescued => 2,
            Self::Dropped(cause) => 3 + cause as usize,
        }
    }
}

/// The kinds of consumers, for which messages wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConsumerKind {
    /// A sink.
    Sink = 0,
    /// The group of a shared subscription.
    Group = 1,
    /// A persistent session.
    Session = 2,
}

impl ConsumerKind {
    /// All kinds, in the order of their numbers.
    pub const ALL: [Self; 3] = [Self::Sink, Self::Group, Self::Session];

    /// The name in metrics, alarms and log lines.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Sink => "sink",
            Self::Group => "group",
            Self::Session => "session",
        }
    }
}

/// The number of messages of each outcome.
///
/// It is stored as a mask u16 of the numbers that are not 0, and those numbers as u64: delivered, dead letters, rescued, and then
/// the [causes](DropCause).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DeliveryCounters([u64; DeliveryOutcome::COUNT]);

impl DeliveryCounters {
    /// The number of messages with `outcome`.
    #[must_use]
    pub const fn of(&self, outcome: DeliveryOutcome) -> u64 {
        self.0[outcome.index()]
    }

    /// Adds `count` messages with `outcome`.
    pub const fn add(&mut self, outcome: DeliveryOutcome, count: u64) {
        self.0[outcome.index()] = self.of(outcome).saturating_add(count);
    }

    /// Adds all messages of `other`.
    pub fn add_all(&mut self, other: &Self) {
        for (own, other) in self.0.iter_mut().zip(other.0) {
            *own = own.saturating_add(other);
        }
    }

    /// These counts without the rescued messages among those that retention has dropped. A session with `deliver=latest` can rescue a
    /// superseded value, which never counts as dropped.
    #[must_use]
    pub fn corrected(mut self) -> Self {
        let rescued = std::mem::take(&mut self.0[DeliveryOutcome::Rescued.index()]);
        let lost = &mut self.0[DeliveryOutcome::Dropped(DropCause::Retention).index()];
        *lost = lost.saturating_sub(rescued);
        self
    }

    /// Whether it has no message.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.iter().all(|count| *count == 0)
    }

    /// The causes for which messages were dropped, with their numbers.
    pub fn dropped(&self) -> impl Iterator<Item = (DropCause, u64)> {
        let counts = DropCause::ALL.map(|cause| (cause, self.of(DeliveryOutcome::Dropped(cause))));
        counts.into_iter().filter(|(_, count)| *count > 0)
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let mask = self.0.iter().rfold(0, |mask, count| mask << 1 | u16::from(*count > 0));
        out.extend_from_slice(&mask.to_be_bytes());
        for count in self.0.iter().filter(|count| **count > 0) {
            out.extend_from_slice(&count.to_be_bytes());
        }
    }

    pub(crate) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let (mask, mut counters) = (reader.u16()?, Self::default());
        if mask >> DeliveryOutcome::COUNT != 0 {
            return Err(DecodeError::Flags(mask.to_be_bytes()[0]));
        }
        for index in (0..DeliveryOutcome::COUNT).filter(|index| mask >> index & 1 == 1) {
            counters.0[index] = reader.u64()?;
        }
        Ok(counters)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn layout_is_as_documented() {
        assert!((0..).zip(DropCause::ALL).all(|(number, cause)| cause as u8 == number));
        let (mut counters, mut out) = (DeliveryCounters::default(), Vec::new());
        counters.add(DeliveryOutcome::Delivered, 1);
        counters.add(DeliveryOutcome::Dropped(DropCause::Ended), 2);
        counters.encode(&mut out);
        assert_eq!(out, b"\x08\x01\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02");
        let decode = |bytes: Bytes| DeliveryCounters::decode(&mut FieldReader::new(&bytes, 0..bytes.len()));
        assert_eq!(decode(out.into()), Ok(counters));
        assert!(decode(Bytes::from_static(b"\x20\0")).is_err());
    }
}
