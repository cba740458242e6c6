//! Requests that the connection itself has refused, for the node's log: 3.1.1 clients receive no reason, and many
//! clients do not display the reason that 5.0 sends.

use bytes::Bytes;

/// What refuses a topic filter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FilterLimit {
    /// [`ConnectionSettings::filters_per_packet_max`](super::ConnectionSettings::filters_per_packet_max)
    PerPacket,
    /// [`ConnectionSettings::subscriptions_max`](super::ConnectionSettings::subscriptions_max)
    Subscriptions,
    /// [`ConnectionSettings::wildcards_max`](super::ConnectionSettings::wildcards_max)
    Wildcards,
    /// [`ConnectionSettings::refuse_wildcards`](super::ConnectionSettings::refuse_wildcards)
    NoWildcards,
    /// [`ConnectionSettings::refuse_root_wildcard`](super::ConnectionSettings::refuse_root_wildcard)
    NoRootWildcard,
    /// [`ConnectionSettings::refuse_shared`](super::ConnectionSettings::refuse_shared)
    NoShared,
    /// The rules and limits of the client, which are no setting.
    Rules,
}

/// Topic filters of SUBSCRIBE packets refused since the driver last took them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusedFilters {
    /// The first refused filter as sent, truncated to [`TEXT_BYTES_MAX`] bytes.
    pub first: Bytes,
    /// The setting that refused the first filter; `None` if the filter itself is invalid.
    pub limit: Option<FilterLimit>,
    /// The reason why the first filter was refused.
    pub detail: String,
    /// Number of refused filters.
    pub count: u64,
}

/// Maximum length of the stored text of a refused filter, bytes. A filter that is too long can have 65,535.
pub const TEXT_BYTES_MAX: usize = 256;

impl RefusedFilters {
    pub(super) fn add(refused: &mut Option<Box<Self>>, filter: &Bytes, limit: Option<FilterLimit>, detail: &str) {
        let refused = refused.get_or_insert_with(|| {
            let first = Bytes::copy_from_slice(filter.get(..TEXT_BYTES_MAX).unwrap_or(filter));
            Box::new(Self {
                first,
                limit,
                detail: detail.to_owned(),
                count: 0,
            })
        });
        refused.count += 1;
    }
}

/// Messages of the client that were refused since the driver last took them, without reaching the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusedMessages {
    /// The topic of the first, truncated to [`TEXT_BYTES_MAX`] bytes.
    pub topic: String,
    /// The reason why the first was refused.
    pub detail: String,
    /// Their number.
    pub count: u64,
}

/// The first [`TEXT_BYTES_MAX`] bytes of `topic`.
pub(super) fn excerpt(topic: &[u8]) -> String {
    String::from_utf8_lossy(topic.get(..TEXT_BYTES_MAX).unwrap_or(topic)).into_owned()
}

impl RefusedMessages {
    pub(super) fn add(refused: &mut Option<Box<Self>>, topic: &[u8], detail: &str) {
        let first = || Self {
            topic: excerpt(topic),
            detail: detail.to_owned(),
            count: 0,
        };
        refused.get_or_insert_with(|| Box::new(first())).count += 1;
    }
}
