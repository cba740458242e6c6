//! Adds subscriptions to a session, and removes them.

use super::body::{Body, PART_BYTES};
use crate::position::MessagePosition;
use crate::topic::{SubscriptionFilter, TopicName};
use crate::wire::{DecodeError, FieldReader, put_count, put_field, put_position};

const QOS: u8 = 0b0000_0011;
const NO_LOCAL: u8 = 0b0000_0100;
const RETAIN_AS_PUBLISHED: u8 = 0b0000_1000;
const LATEST: u8 = 0b0001_0000;
const ID: u8 = 0b0010_0000;
const REPLAY_SHIFT: u8 = 6;

/// Greatest subscription identifier: a variable byte integer (§3.8.2.1.2).
const SUBSCRIPTION_ID_MAX: u32 = 268_435_455;

const NO_REPLAY: u8 = 0;
const ALL_TOPICS: u8 = 1;
const TOPICS_AFTER: u8 = 2;
const CHANGES: u8 = 3;

/// Adds subscriptions to the sender's session, or replaces those with an identical filter [MQTT-3.8.4-3].
///
/// For a session that ends with its connection, only shared subscriptions: its node handles the others alone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subscribe {
    /// In the order of the SUBSCRIBE.
    pub subscriptions: Vec<SessionSubscription>,
}

/// A subscription of a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionSubscription {
    /// The filter, plain or shared.
    pub filter: SubscriptionFilter,
    /// The subscription options (§3.8.3.1).
    pub options: StoredOptions,
    /// Only the latest value of each topic is delivered after an absence (`deliver=latest`).
    pub latest: bool,
    /// Subscription Identifier, 1 to 268,435,455.
    pub subscription_id: Option<u32>,
    /// Progress of the retained messages; `None`: all are sent.
    pub replay: Option<ReplayFrom>,
}

/// Subscription options that apply after the SUBSCRIBE.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoredOptions {
    /// Maximum QoS, 0 to 2.
    pub qos: u8,
    /// The subscriber's own messages are not delivered; never with a shared subscription [MQTT-3.8.3-4].
    pub no_local: bool,
    /// The RETAIN flag is delivered as it was published.
    pub retain_as_published: bool,
}

/// The position at which a replay of retained messages continues.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReplayFrom {
    /// All retained messages, ordered by topic.
    Topics {
        /// Continues after this topic; `None`: from the beginning.
        after: Option<TopicName>,
    },
    /// The latest change of each topic, ordered by position (`since`).
    Changes {
        /// Continues after this position.
        after: MessagePosition,
    },
}

impl Body for Subscribe {
    fn encode(&self, out: &mut Vec<u8>) {
        put_count(out, self.subscriptions.len());
        self.subscriptions
            .iter()
            .for_each(|subscription| subscription.encode(out));
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let subscriptions = reader.list(SessionSubscription::decode)?;
        reader.finish()?;
        Ok(Self { subscriptions })
    }

    fn held_bytes(&self) -> usize {
        let filters = self.subscriptions.iter().map(|subscription| &subscription.filter);
        filters.map(|filter| PART_BYTES + filter.as_str().len()).sum()
    }

    fn subject(&self) -> String {
        format!("{} filters", self.subscriptions.len())
    }
}

impl SessionSubscription {
    /// Appends the encoding.
    ///
    /// # Panics
    /// If the QoS is above 2, the identifier is out of its range, or a shared subscription has no local.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let StoredOptions {
            qos,
            no_local,
            retain_as_published,
        } = self.options;
        assert!(qos <= 2, "QoS {qos} does not exist");
        assert!(self.is_legal(), "{self:?}");
        let flag = |set: bool, flag: u8| if set { flag } else { 0 };
        out.push(
            qos | flag(no_local, NO_LOCAL)
                | flag(retain_as_published, RETAIN_AS_PUBLISHED)
                | flag(self.latest, LATEST)
                | flag(self.subscription_id.is_some(), ID)
                | replay_kind(self.replay.as_ref()) << REPLAY_SHIFT,
        );
        put_field(out, self.filter.as_bytes());
        if let Some(subscription_id) = self.subscription_id {
            out.extend_from_slice(&subscription_id.to_be_bytes());
        }
        encode_replay(self.replay.as_ref(), out);
    }

    pub(crate) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let flags = reader.u8()?;
        let subscription = Self {
            filter: reader.subscription_filter()?,
            options: StoredOptions {
                qos: flags & QOS,
                no_local: flags & NO_LOCAL != 0,
                retain_as_published: flags & RETAIN_AS_PUBLISHED != 0,
            },
            latest: flags & LATEST != 0,
            subscription_id: if flags & ID != 0 { Some(reader.u32()?) } else { None },
            replay: decode_replay(flags >> REPLAY_SHIFT, reader)?,
        };
        if subscription.options.qos <= 2 && subscription.is_legal() {
            Ok(subscription)
        } else {
            Err(DecodeError::Flags(flags))
        }
    }

    fn is_legal(&self) -> bool {
        let shared = matches!(self.filter, SubscriptionFilter::Shared(_));
        !(shared && self.options.no_local)
            && self
                .subscription_id
                .is_none_or(|id| (1..=SUBSCRIPTION_ID_MAX).contains(&id))
    }
}

/// The two bits that encode the kind of the replay position.
pub(super) const fn replay_kind(replay: Option<&ReplayFrom>) -> u8 {
    match replay {
        None => NO_REPLAY,
        Some(ReplayFrom::Topics { after: None }) => ALL_TOPICS,
        Some(ReplayFrom::Topics { after: Some(_) }) => TOPICS_AFTER,
        Some(ReplayFrom::Changes { .. }) => CHANGES,
    }
}

pub(super) fn encode_replay(replay: Option<&ReplayFrom>, out: &mut Vec<u8>) {
    match replay {
        None | Some(ReplayFrom::Topics { after: None }) => {}
        Some(ReplayFrom::Topics { after: Some(topic) }) => put_field(out, topic.as_bytes()),
        Some(ReplayFrom::Changes { after }) => put_position(out, *after),
    }
}

pub(super) fn decode_replay(kind: u8, reader: &mut FieldReader<'_>) -> Result<Option<ReplayFrom>, DecodeError> {
    Ok(match kind {
        NO_REPLAY => None,
        ALL_TOPICS => Some(ReplayFrom::Topics { after: None }),
        TOPICS_AFTER => Some(ReplayFrom::Topics {
            after: Some(reader.topic()?),
        }),
        CHANGES => Some(ReplayFrom::Changes {
            after: reader.position()?,
        }),
        other => return Err(DecodeError::Flags(other)),
    })
}

/// Removes subscriptions from the sender's session; unknown ones have no effect.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Unsubscribe {
    /// The exact filters of the subscriptions.
    pub filters: Vec<SubscriptionFilter>,
    /// Messages of shared subscriptions that the client has, although they are not recorded as in flight; at most 65,535. Those of an
    /// ordered group stay with the session until it acknowledges them.
    pub sending: Vec<MessagePosition>,
}

impl Body for Unsubscribe {
    fn encode(&self, out: &mut Vec<u8>) {
        put_count(out, self.filters.len());
        self.filters.iter().for_each(|filter| put_field(out, filter.as_bytes()));
        if !self.sending.is_empty() {
            put_count(out, self.sending.len());
            self.sending.iter().for_each(|position| put_position(out, *position));
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let filters = reader.list(FieldReader::subscription_filter)?;
        let has_sending = !reader.is_at_end();
        let sending = if has_sending {
            reader.list(FieldReader::position)?
        } else {
            Vec::new()
        };
        reader.finish()?;
        if has_sending && sending.is_empty() {
            return Err(DecodeError::Truncated);
        }
        Ok(Self { filters, sending })
    }

    fn held_bytes(&self) -> usize {
        let filters = self.filters.iter().map(|filter| PART_BYTES + filter.as_str().len());
        filters.sum::<usize>() + size_of_val(&self.sending[..])
    }
}
