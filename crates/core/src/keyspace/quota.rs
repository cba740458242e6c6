//! The quotas of subtrees (kind 0x0D).
//!
//! | key | value |
//! |---|---|
//! | stored topic | version 1 u8; the [`Quota`] as in its command; bytes u64; topics u64; refusals u64; the first key that is not counted yet, to the end |

use bytes::Bytes;

use super::record::read_versioned;
use super::sync::Table;
use super::topic::{key_of_root, topic_of_stored};
use super::{DefinitionKind, DefinitionRow, FormatError, KeyKind};
use crate::command::Quota;
use crate::wire::put_numbers;

const VERSION: u8 = 1;

/// A quota and its use.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct QuotaRow {
    /// The limits.
    pub quota: Quota,
    /// Bytes of the topics, payloads and properties that are counted, and of what their documents store beside them.
    pub bytes: u64,
    /// The number of values that are counted.
    pub topics: u64,
    /// The number of writes that the quota has refused.
    pub refusals: u64,
    /// While the values and then the documents from before the quota are being counted: the key of the next.
    pub uncounted: Option<Bytes>,
}

impl QuotaRow {
    /// Whether the use includes the row with `key`.
    pub(crate) fn has_counted(&self, key: &[u8]) -> bool {
        self.uncounted.as_ref().is_none_or(|next| key < &next[..])
    }
}

// One key marks the progress through all kinds of rows.
const _: () = assert!((KeyKind::Topic as u8) < KeyKind::Sync as u8 && (Table::Document as u8) < Table::Local as u8);

impl DefinitionRow for QuotaRow {
    const KIND: DefinitionKind = DefinitionKind::Quota;
    const PREFIX: &[u8] = &[KeyKind::Quota as u8];

    fn key(root: &str) -> Bytes {
        key_of_root(KeyKind::Quota, root)
    }

    fn encode(&self) -> Bytes {
        let mut out = vec![VERSION];
        self.quota.encode(&mut out);
        put_numbers(&mut out, &[self.bytes, self.topics, self.refusals]);
        out.extend_from_slice(self.uncounted.as_deref().unwrap_or_default());
        out.into()
    }

    fn parse(key: &[u8], value: &Bytes) -> Result<(String, Self), FormatError> {
        let topic = key.get(1..).and_then(topic_of_stored);
        let topic = topic.ok_or(FormatError::new("quota", "has a malformed key"))?;
        let row = read_versioned(value, VERSION, "quota", |reader| {
            Ok(Self {
                quota: Quota::decode(reader)?,
                bytes: reader.u64()?,
                topics: reader.u64()?,
                refusals: reader.u64()?,
                uncounted: Some(Bytes::copy_from_slice(&reader.rest())).filter(|key| !key.is_empty()),
            })
        })?;
        Ok((topic.as_str().to_owned(), row))
    }
}
