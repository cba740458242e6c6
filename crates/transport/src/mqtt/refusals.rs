//! Logs the client and the setting when a packet, a message or a topic filter is refused, because many clients do not show the
//! reason.

use banyan_mqtt::connection::{FilterLimit, RefusedFilters, RefusedMessages};
use banyan_runtime::log_limit::LogLimit;
use banyan_settings::keys;

/// Logs refusals on all connections of a node. For each kind it writes at most one line in ten seconds, with the number
/// of suppressed ones.
#[derive(Default)]
pub(super) struct RefusalLog {
    packets: LogLimit,
    messages: LogLimit,
    filters: LogLimit,
    idle_filters: LogLimit,
}

impl RefusalLog {
    /// Logs that a client was disconnected because of a packet of `bytes`.
    pub(super) fn packet(&self, client_id: &[u8], bytes: usize, bytes_max: u32) {
        if let Some(suppressed) = self.packets.pass() {
            tracing::warn!(
                client = %String::from_utf8_lossy(client_id),
                bytes,
                setting = keys::PACKET_BYTES_MAX.name,
                bytes_max,
                suppressed,
                "client disconnected: packet too large"
            );
        }
    }

    /// Logs that messages were refused.
    pub(super) fn messages(&self, client_id: &[u8], refused: &RefusedMessages) {
        if let Some(suppressed) = self.messages.pass() {
            tracing::warn!(
                client = %String::from_utf8_lossy(client_id),
                topic = refused.topic,
                reason = refused.detail,
                count = refused.count,
                suppressed,
                "message refused"
            );
        }
    }

    /// Logs a subscription that is granted, although no client of this node can publish a message for it.
    pub(super) fn idle_filter(&self, client_id: &[u8], filter: &str) {
        if let Some(suppressed) = self.idle_filters.pass() {
            tracing::warn!(
                client = %String::from_utf8_lossy(client_id),
                filter,
                setting = keys::ORDINARY_ROOTS.name,
                suppressed,
                "subscription to topics that no client may publish"
            );
        }
    }

    /// Logs that topic filters of a SUBSCRIBE were refused.
    pub(super) fn filters(&self, client_id: &[u8], refused: &RefusedFilters) {
        if let Some(suppressed) = self.filters.pass() {
            tracing::warn!(
                client = %String::from_utf8_lossy(client_id),
                filter = %String::from_utf8_lossy(&refused.first),
                reason = refused.detail,
                setting = refused.limit.and_then(setting_of),
                count = refused.count,
                suppressed,
                "topic filter refused"
            );
        }
    }
}

fn setting_of(limit: FilterLimit) -> Option<&'static str> {
    let key = match limit {
        FilterLimit::PerPacket => &keys::FILTERS_PER_SUBSCRIBE_MAX,
        FilterLimit::Subscriptions => &keys::SUBSCRIPTIONS_PER_SESSION_MAX,
        FilterLimit::Wildcards => &keys::WILDCARD_SUBSCRIPTIONS_PER_SESSION_MAX,
        FilterLimit::NoWildcards => &keys::REFUSE_WILDCARD_SUBSCRIPTIONS,
        FilterLimit::NoRootWildcard => &keys::REFUSE_ROOT_WILDCARD,
        FilterLimit::NoShared => &keys::REFUSE_SHARED_SUBSCRIPTIONS,
        FilterLimit::Rules => return None,
    };
    Some(key.name)
}
