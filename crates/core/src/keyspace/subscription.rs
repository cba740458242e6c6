//! Subscriptions of sessions (kind 0x21).
//!
//! | key | value |
//! |---|---|
//! | client identifier, 0x00, text of the filter | format version 1, since u64, subscription as in [commands](crate::command) |
//!
//! Neither part of the key contains U+0000, so the first 0x00 separates them.

use bytes::Bytes;

use super::KeyKind;
use super::record::FormatError;
use crate::command::SessionSubscription;
use crate::wire::FieldReader;

const VERSION: u8 = 1;

/// A subscription of a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubscriptionRow {
    /// The subscription, and the progress of its replay.
    pub subscription: SessionSubscription,
    /// Revision of the state when the filter was first subscribed: only later messages are delivered.
    pub since: u64,
}

impl SubscriptionRow {
    /// The text of its filter.
    #[must_use]
    pub fn text(&self) -> &Bytes {
        self.subscription.filter.as_bytes()
    }

    /// The stored form.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(128);
        out.push(VERSION);
        out.extend_from_slice(&self.since.to_be_bytes());
        self.subscription.encode(&mut out);
        // Kept in memory for every subscription of the cluster, so without spare room.
        Bytes::copy_from_slice(&out)
    }

    /// Reads the stored form. Variable fields are slices of it.
    ///
    /// # Errors
    /// The bytes are not a subscription: storage is damaged, or a newer version wrote it.
    pub fn parse(bytes: &Bytes) -> Result<Self, FormatError> {
        if bytes.first() != Some(&VERSION) {
            return Err(FormatError::new("subscription", "has an unknown version"));
        }
        let mut reader = FieldReader::new(bytes, 1..bytes.len());
        let read = |reader: &mut FieldReader<'_>| {
            let since = reader.u64()?;
            let subscription = SessionSubscription::decode(reader)?;
            reader.finish()?;
            Ok::<_, crate::wire::DecodeError>(Self { subscription, since })
        };
        read(&mut reader).map_err(|_| FormatError::new("subscription", "is malformed"))
    }
}

/// Key of a client's subscription.
#[must_use]
pub fn subscription_key(client_id: &[u8], filter: &[u8]) -> Bytes {
    Bytes::from([&[KeyKind::Subscription as u8], client_id, &[0], filter].concat())
}

/// Client identifier and text of the filter of a key of kind 0x21: slices of it.
///
/// # Errors
/// The key is malformed.
pub fn subscription_of_key(key: &Bytes) -> Result<(Bytes, Bytes), FormatError> {
    let end = key.iter().position(|byte| *byte == 0);
    match (KeyKind::of_key(key), end) {
        (Some(KeyKind::Subscription), Some(end)) if end > 1 => Ok((key.slice(1..end), key.slice(end + 1..))),
        _ => Err(FormatError::new("subscription", "has a malformed key")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{ReplayFrom, StoredOptions};
    use crate::topic::SubscriptionFilter;

    fn row() -> SubscriptionRow {
        let options = StoredOptions {
            qos: 2,
            no_local: true,
            retain_as_published: false,
        };
        let subscription = SessionSubscription {
            filter: SubscriptionFilter::parse("a/#").unwrap(),
            options,
            latest: true,
            subscription_id: Some(1),
            replay: Some(ReplayFrom::Topics { after: None }),
        };
        SubscriptionRow { subscription, since: 9 }
    }

    #[test]
    fn rows_and_keys_come_back_as_they_went() {
        let bytes = row().encode();
        assert_eq!(SubscriptionRow::parse(&bytes), Ok(row()));
        for length in 0..bytes.len() {
            assert!(SubscriptionRow::parse(&bytes.slice(..length)).is_err());
        }
        let key = subscription_key(b"probe", b"a/#");
        assert_eq!(key[..], *b"\x21probe\0a/#");
        let parts = (Bytes::from_static(b"probe"), Bytes::from_static(b"a/#"));
        assert_eq!(subscription_of_key(&key), Ok(parts));
        assert!(subscription_of_key(&key.slice(..6)).is_err());
        assert!(subscription_of_key(&key.slice(1..)).is_err());
    }
}
