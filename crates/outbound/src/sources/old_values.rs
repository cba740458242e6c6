//! A source that was stored without fingerprints has had the broker's values, but cannot compare them. So its first refresh
//! takes the values that answer its SUBSCRIBE as unchanged, and must tell them from retained messages that are published meanwhile.

use banyan_core::timestamp::parse_timestamp_us;
use banyan_mqtt::ProtocolVersion;
use banyan_mqtt::packet::Publish;

use crate::link::Session;

/// The Subscription Identifier of a SUBSCRIBE that a second one replaces at once. Only its answers have it.
pub(super) const ANSWER_ID: u32 = 1;

/// The retained messages that count as received before.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum OldValues {
    /// The source has fingerprints. Or it uses 3.1.1, and has always written the answers again.
    #[default]
    None,
    /// Those of another Banyan from before this time of its cluster, microseconds.
    Before(u64),
    /// Those with [`ANSWER_ID`].
    Identified,
    /// All, because the broker has no Subscription Identifiers.
    All,
}

impl OldValues {
    /// For a source without fingerprints.
    pub(super) fn of(session: &Session) -> Self {
        let mut properties = session.ack.user_properties.iter();
        let time = properties.find(|(name, _)| name == "time" && session.peer.is_some());
        match time.and_then(|(_, text)| parse_timestamp_us(str::from_utf8(text).ok()?).ok()?) {
            Some(time_us) => Self::Before(time_us),
            None if session.version == ProtocolVersion::V3 => Self::None,
            None if session.ack.subscription_identifiers_available == Some(false) => Self::All,
            None => Self::Identified,
        }
    }

    pub(super) fn include(self, publish: &Publish) -> bool {
        match self {
            Self::None => false,
            Self::Before(end_us) => {
                let time = publish.metadata.user_property("banyan-time");
                let time_us = time.and_then(|text| parse_timestamp_us(text).ok()?);
                time_us.is_some_and(|time_us| time_us < end_us)
            }
            Self::Identified => publish.subscription_ids.contains(&ANSWER_ID),
            Self::All => true,
        }
    }
}
