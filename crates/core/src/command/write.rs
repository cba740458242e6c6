//! Writes and deletes topics, and delivers messages that are not stored.

use bytes::Bytes;

use super::Condition;
use super::Found;
use super::body::Body;
use super::header::{DELETE_FLAGS, EVENT_FLAGS, Header, PUT_FLAGS};
use crate::metadata::Metadata;
use crate::topic::{TopicFilter, TopicName};
use crate::wire::{DecodeError, FieldReader, put_field};

/// Sets a topic's value: a retained PUBLISH with a payload, or HTTP PUT.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Put {
    /// The topic.
    pub topic: TopicName,
    /// The value, at least one byte.
    pub payload: Bytes,
    /// The publisher's metadata of the payload.
    pub metadata: Metadata,
    /// Client identifier or principal of the writer, UTF-8.
    pub publisher: Bytes,
    /// Time at which the value was true, microseconds since the Unix epoch; `None`: the cluster assigns the timestamp.
    pub timestamp_us: Option<u64>,
    /// The value is deleted this many seconds after the commit.
    pub expiry_s: Option<u32>,
    /// Without `expiry_s`: the default expiry of the subtree does not apply.
    pub never_expires: bool,
    /// Condition that the topic must meet.
    pub condition: Condition,
    /// QoS of the PUBLISH, 0 to 2: the maximum QoS of deliveries.
    pub qos: u8,
}

impl Body for Put {
    fn encode(&self, out: &mut Vec<u8>) {
        assert!(!self.payload.is_empty(), "a put must have a payload");
        let Self {
            timestamp_us,
            expiry_s,
            never_expires,
            condition,
            qos,
            ..
        } = *self;
        Header {
            timestamp_us,
            expiry_s,
            never_expires,
            condition,
            qos,
            is_publish: false,
        }
        .encode(out);
        put_field(out, self.topic.as_bytes());
        put_field(out, &self.publisher);
        put_field(out, self.metadata.as_bytes());
        out.extend_from_slice(&self.payload);
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let Header {
            timestamp_us,
            expiry_s,
            never_expires,
            condition,
            qos,
            is_publish: _,
        } = Header::decode(reader, PUT_FLAGS)?;
        let topic = reader.topic()?;
        let publisher = reader.publisher()?;
        let metadata = reader.metadata()?;
        let payload = reader.rest();
        if payload.is_empty() {
            return Err(DecodeError::EmptyPayload);
        }
        Ok(Self {
            topic,
            payload,
            metadata,
            publisher,
            timestamp_us,
            expiry_s,
            never_expires,
            condition,
            qos,
        })
    }

    fn held_bytes(&self) -> usize {
        self.topic.len() + self.payload.len() + self.metadata.as_bytes().len()
    }

    fn subject(&self) -> String {
        self.topic.to_string()
    }
}

/// Deletes a topic's value: an empty retained PUBLISH, or HTTP DELETE.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Delete {
    /// The topic.
    pub topic: TopicName,
    /// Client identifier or principal of the writer, UTF-8.
    pub publisher: Bytes,
    /// Time at which the value ceased to be true, microseconds since the Unix epoch; `None`: the cluster assigns the
    /// timestamp.
    pub timestamp_us: Option<u64>,
    /// Condition that the topic must meet.
    pub condition: Condition,
    /// The publisher's metadata; delivered with the deletion, not stored.
    pub metadata: Metadata,
    /// QoS of the PUBLISH, 0 to 2: the maximum QoS of deliveries.
    pub qos: u8,
    /// Whether this is a PUBLISH: subscribers receive it even if the topic holds no value [MQTT-3.3.1-10 of 3.1.1].
    pub is_publish: bool,
}

impl Body for Delete {
    fn encode(&self, out: &mut Vec<u8>) {
        let Self {
            timestamp_us,
            condition,
            qos,
            is_publish,
            ..
        } = *self;
        Header {
            timestamp_us,
            expiry_s: None,
            never_expires: false,
            condition,
            qos,
            is_publish,
        }
        .encode(out);
        put_field(out, self.topic.as_bytes());
        put_field(out, &self.publisher);
        put_field(out, self.metadata.as_bytes());
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let Header {
            timestamp_us,
            condition,
            qos,
            is_publish,
            ..
        } = Header::decode(reader, DELETE_FLAGS)?;
        let topic = reader.topic()?;
        let publisher = reader.publisher()?;
        let metadata = reader.metadata()?;
        reader.finish()?;
        Ok(Self {
            topic,
            publisher,
            timestamp_us,
            condition,
            metadata,
            qos,
            is_publish,
        })
    }

    fn held_bytes(&self) -> usize {
        self.topic.len() + self.metadata.as_bytes().len()
    }

    fn subject(&self) -> String {
        self.topic.to_string()
    }
}

/// Deletes matching topics, in key order and at one revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteFilter {
    /// The filter.
    pub filter: TopicFilter,
    /// At most this many; capped at [`crate::limits::DELETE_FILTER_TOPICS_MAX`], and by [`crate::limits::DELETE_WORK_MAX`].
    pub limit: u32,
    /// Topics that were written after this revision are kept.
    pub unchanged_since: Option<u64>,
    /// Client identifier or principal of the writer, UTF-8.
    pub publisher: Bytes,
    /// The first matches, including those that are kept.
    pub found: Option<Box<Found>>,
}

impl Body for DeleteFilter {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend(self.unchanged_since.into_iter().flat_map(u64::to_be_bytes));
        out.extend_from_slice(&self.limit.to_be_bytes());
        put_field(out, self.filter.as_bytes());
        put_field(out, &self.publisher);
        self.found.iter().for_each(|found| found.encode(out));
    }

    /// Leaves `unchanged_since` to the caller, which has read the number of the kind.
    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let limit = reader.u32()?;
        let filter = reader.filter()?;
        let publisher = reader.publisher()?;
        let found = (!reader.is_at_end()).then(|| Found::decode(reader)).transpose()?;
        reader.finish()?;
        Ok(Self {
            filter,
            limit,
            unchanged_since: None,
            publisher,
            found,
        })
    }

    fn held_bytes(&self) -> usize {
        self.filter.as_str().len() + self.found.as_deref().map_or(0, Found::bytes)
    }

    fn subject(&self) -> String {
        self.filter.to_string()
    }
}

/// A PUBLISH without RETAIN. It takes a revision, so that events and state changes have one common order, and stores
/// nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// The topic.
    pub topic: TopicName,
    /// The payload, may be empty.
    pub payload: Bytes,
    /// The publisher's metadata of the payload.
    pub metadata: Metadata,
    /// Client identifier or principal of the publisher, UTF-8.
    pub publisher: Bytes,
    /// QoS of the PUBLISH, 0 to 2: the maximum QoS of deliveries.
    pub qos: u8,
    /// Message Expiry Interval, seconds from the commit.
    pub expiry_s: Option<u32>,
}

impl Body for Event {
    fn encode(&self, out: &mut Vec<u8>) {
        let header = Header {
            timestamp_us: None,
            expiry_s: self.expiry_s,
            never_expires: false,
            condition: Condition::None,
            qos: self.qos,
            is_publish: false,
        };
        header.encode(out);
        put_field(out, self.topic.as_bytes());
        put_field(out, &self.publisher);
        put_field(out, self.metadata.as_bytes());
        out.extend_from_slice(&self.payload);
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let Header { expiry_s, qos, .. } = Header::decode(reader, EVENT_FLAGS)?;
        let topic = reader.topic()?;
        let publisher = reader.publisher()?;
        let metadata = reader.metadata()?;
        let payload = reader.rest();
        Ok(Self {
            topic,
            payload,
            metadata,
            publisher,
            qos,
            expiry_s,
        })
    }

    fn held_bytes(&self) -> usize {
        self.topic.len() + self.payload.len() + self.metadata.as_bytes().len()
    }

    fn subject(&self) -> String {
        self.topic.to_string()
    }
}
