//! The digest by which an operator compares a restored cluster with its backup.
//!
//! It leaves out the topics of presence and of alerts. A restored cluster rewrites them by itself, because its clients are gone.

use banyan_core::keyspace::KeyKind;
use banyan_core::keyspace::presence::{PRESENCE_KEY, PresenceRow};
use banyan_core::keyspace::record::TopicRecord;
use banyan_core::keyspace::topic::topic_of_key;
use banyan_core::state::ImageSum;
use banyan_core::topic::TopicFilter;
use bytes::Bytes;

/// The beginning of every value of presence.
const PRESENCE_PAYLOAD: &[u8] = br#"{"online":"#;

/// The rows that the cluster writes by itself.
#[derive(Debug, Default)]
pub(crate) struct OwnTopics {
    /// Sum of the digests of the topics of alerts.
    of_alerts: u128,
    /// Key and digest of each value that may be one of presence. The setting that decides follows the topics.
    candidates: Vec<(Bytes, u128)>,
    presence: Vec<TopicFilter>,
}

impl OwnTopics {
    /// Examines the next row. A row that this version cannot read stays in the digest.
    pub(crate) fn add(&mut self, key: &Bytes, value: &Bytes) {
        if key == PRESENCE_KEY
            && let Ok(row) = PresenceRow::parse(value)
        {
            for setting in row.setting.iter().chain(&row.former) {
                self.presence.extend(setting.filter());
                self.presence
                    .extend(setting.filter_of_tenant("+").map(|(filter, _)| filter));
            }
        }
        if KeyKind::of_key(key) == Some(KeyKind::Topic)
            && let Ok(record) = TopicRecord::parse(value.clone())
        {
            if record.alert().is_some() {
                self.of_alerts = self.of_alerts.wrapping_add(digest_of(key, value));
            } else if record.payload_bytes().starts_with(PRESENCE_PAYLOAD) {
                self.candidates
                    .push((Bytes::copy_from_slice(key), digest_of(key, value)));
            }
        }
    }

    /// The digest of the other topics and the tombstones in `sum`, which has the same rows.
    pub(crate) fn digest_of_others(&self, sum: &ImageSum) -> u128 {
        let mut digest = sum.data_digest().as_u128().wrapping_sub(self.of_alerts);
        for (key, of_row) in &self.candidates {
            if topic_of_key(key).is_some_and(|topic| self.presence.iter().any(|filter| filter.matches(&topic))) {
                digest = digest.wrapping_sub(*of_row);
            }
        }
        digest
    }
}

/// The part of one row in a digest, which is a sum.
fn digest_of(key: &Bytes, value: &Bytes) -> u128 {
    let mut sum = ImageSum::default();
    sum.add_any(key, value).map_or(0, |()| sum.data_digest().as_u128())
}
