//! The keys and values in the store of an index.
//!
//! | kind | rest of the key | value |
//! |---|---|---|
//! | 0 position | - | `Position` |
//! | 1 entry | topic | [`Entry`]: all rows of the topic, or its error |
//! | 2 row | encoded key, topic, number of the emission (u16) | the emitted value as JSON |
//! | 3 error | topic | [`RecordFault`] |
//! | 4 run | the place at which the run begins | `Summary` |
//!
//! The rest of a key is called its *place*. A topic has 0x01 for `/` and ends with 0x00, so topics sort as in the state and no place is
//! the prefix of another. Structures are in bincode. An index can always be built again, so a change here only needs another
//! [`VERSION`].

use banyan_api::rows::KeyValue;
use banyan_api::view::RecordError;
use banyan_core::store::{StoreError, StoreSnapshot};
use banyan_core::topic::TopicName;
use banyan_document::key;
use banyan_function::Fault;
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// The version of this format, and of the rows that a declared view makes of a record.
pub const VERSION: u32 = 4;

#[derive(Debug, Clone, Copy)]
pub(crate) enum Kind {
    Position = 0,
    Entry = 1,
    Row = 2,
    Error = 3,
    Run = 4,
}

impl Kind {
    pub(crate) fn key(self, place: &[u8]) -> Bytes {
        [&[self as u8], place].concat().into()
    }
}

/// The key and value of a row.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Emitted {
    /// Encoded by [`key::encode`].
    pub key: Bytes,
    /// JSON.
    pub value: Bytes,
}

impl Emitted {
    /// Both as JSON.
    ///
    /// # Errors
    /// The index is damaged.
    pub fn render(&self) -> Result<KeyValue, StoreError> {
        Ok(KeyValue {
            key: render_key(&self.key)?,
            value: serde_json::from_slice(&self.value).map_err(|_| damaged())?,
        })
    }

    /// Approximate memory, bytes.
    pub(crate) const fn bytes(&self) -> usize {
        size_of::<Self>() + self.key.len() + self.value.len()
    }
}

/// An encoded key, or the prefix of a group, as JSON.
pub(crate) fn render_key(encoded: &[u8]) -> Result<Box<RawValue>, StoreError> {
    key::decode(encoded)
        .and_then(|key| serde_json::value::to_raw_value(&key).ok())
        .ok_or_else(damaged)
}

/// Why the record of this revision has no rows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RecordFault {
    pub(crate) revision: u64,
    pub(crate) fault: Fault,
}

impl RecordFault {
    pub(crate) fn render(self, topic: &TopicName) -> RecordError {
        let Fault { message, line, column } = self.fault;
        RecordError {
            topic: topic.as_str().to_owned(),
            revision: self.revision,
            message,
            line,
            column,
        }
    }
}

/// The share of one topic in an index. An entry without rows is not stored.
pub(crate) type Entry = Result<Vec<Emitted>, RecordFault>;

pub(crate) fn parse_entry(stored: Option<Bytes>) -> Result<Entry, StoreError> {
    stored.map_or(Ok(Ok(Vec::new())), |bytes| decode(&bytes))
}

/// The rows of `topic`, in the order of emission.
pub(crate) fn rows_of(index: &dyn StoreSnapshot, topic: &TopicName) -> Result<Vec<Emitted>, StoreError> {
    Ok(parse_entry(index.get(&Kind::Entry.key(&topic_place(topic)))?)?.unwrap_or_default())
}

pub(crate) fn topic_place(topic: &TopicName) -> Vec<u8> {
    let bytes = topic
        .as_bytes()
        .iter()
        .map(|byte| if *byte == b'/' { 1 } else { *byte });
    bytes.chain([0]).collect()
}

/// The topic with which `place` begins.
pub(crate) fn parse_topic(place: &[u8]) -> Result<TopicName, StoreError> {
    let bytes = place.iter().take_while(|byte| **byte != 0);
    TopicName::from_utf8(bytes.map(|byte| if *byte == 1 { b'/' } else { *byte }).collect()).map_err(|_| damaged())
}

pub(crate) fn row_key(row: &Emitted, topic_place: &[u8], emission: usize) -> Vec<u8> {
    [
        &[Kind::Row as u8],
        &row.key[..],
        topic_place,
        &(emission as u16).to_be_bytes(),
    ]
    .concat()
}

/// The encoded key with which the place of a row begins.
pub(crate) fn key_of(place: &Bytes) -> Result<Bytes, StoreError> {
    key::length(place)
        .map(|length| place.slice(..length))
        .ok_or_else(damaged)
}

pub(crate) fn encode(value: &impl Serialize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(64);
    bincode::serde::encode_into_std_write(value, &mut bytes, bincode::config::standard()).expect("plain data");
    bytes
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, StoreError> {
    const BYTES_MAX: usize = 16 * 1024 * 1024;
    let decoded = bincode::serde::decode_from_slice(bytes, bincode::config::standard().with_limit::<BYTES_MAX>());
    decoded.map(|(value, _)| value).map_err(|_| damaged())
}

pub(crate) fn damaged() -> StoreError {
    StoreError("the index of a view is damaged".to_owned())
}
