//! Loop detection: keeps a message from returning to a broker that it has passed.
//!
//! | way | prevented by |
//! |---|---|
//! | in by a source, and out to the same broker | the publisher of the message, which names the source |
//! | out by a sink, and in again, with MQTT 5 | a [mark](super::marks) of this cluster, also through further brokers |
//! | the same with 3.1.1, which has no properties | [`refuse_loops`] |
//!
//! A sink finds the remaining loops by their effect.

use banyan_api::link::{LinkSettings, MqttVersion};
use banyan_api::url::BrokerUrl;
use banyan_core::security::meet;
use banyan_core::topic::{SubscriptionFilter, TopicFilter};
use banyan_mqtt::packet::ConnAck;
use banyan_service::jobs::JobKind;
use banyan_service::jobs::local_node::NodeHandle;
use banyan_service::jobs::sinks::SinkKind;
use banyan_service::jobs::sources::SourceKind;
use xxhash_rust::xxh3::xxh3_64;

use super::{Renaming, Session};

/// The id of the start of another Banyan's node. A cluster without it reads no short marks.
pub(super) fn start_of(ack: &ConnAck) -> Option<u64> {
    let (_, id) = ack.user_properties.iter().find(|(name, _)| name == "banyan-start")?;
    u64::from_str_radix(str::from_utf8(id).ok()?, 16).ok()
}

impl Session {
    /// See [`start_of`].
    pub(crate) fn peer_start(&self) -> Option<u64> {
        self.peer.and(start_of(&self.ack))
    }
}

/// A hash of the login of a link. A broker may give each account its own topics.
pub(crate) fn account_of(link: &LinkSettings) -> u64 {
    let parts = [&link.user, &link.certificate].map(|part| part.as_deref().unwrap_or_default());
    xxh3_64(parts.join("\0").as_bytes())
}

/// A link with the topics that it uses at its broker.
pub(crate) struct LinkTopics {
    pub(crate) name: String,
    pub(crate) broker: BrokerUrl,
    pub(crate) filters: Vec<TopicFilter>,
    pub(crate) is_v3: bool,
    /// See [`account_of`].
    pub(crate) account: u64,
    /// For a source: the [`heard`](Self::heard) of each sink whose messages it has received.
    pub(crate) heard_sinks: Vec<u64>,
}

impl LinkTopics {
    /// The record that this source, with its present broker and account, has received a message of the sink `link_id`.
    pub(crate) fn heard(&self, link_id: u32) -> u64 {
        xxh3_64(format!("{link_id} {} {} {}", self.account, self.broker.port, self.broker.host).as_bytes())
    }

    pub(crate) fn hears(&self, link_id: u32) -> bool {
        !self.heard_sinks.is_empty() && self.heard_sinks.contains(&self.heard(link_id))
    }
}

/// The filters of a source without `$share/GROUP/`.
pub(crate) fn plain_filters(texts: &[String]) -> Vec<TopicFilter> {
    let parsed = texts.iter().filter_map(|text| SubscriptionFilter::parse(text).ok());
    parsed.map(|filter| filter.filter().clone()).collect()
}

/// The sources of this cluster.
pub(crate) fn subscribers(node: &NodeHandle) -> impl Iterator<Item = LinkTopics> + use<> {
    node.definitions().sources.into_iter().filter_map(|(name, source)| {
        let definition = SourceKind::definition(&source).ok()?;
        let (heard_sinks, settings) = (
            SourceKind::report(&source, &definition).heard_sinks,
            definition.settings,
        );
        Some(LinkTopics {
            name,
            broker: BrokerUrl::parse(&settings.from).ok()?,
            filters: plain_filters(&settings.filters),
            is_v3: settings.mqtt.version == Some(MqttVersion::V3),
            account: account_of(&settings.mqtt),
            heard_sinks,
        })
    })
}

/// The sinks of this cluster that publish to a broker.
pub(crate) fn publishers(node: &NodeHandle) -> impl Iterator<Item = LinkTopics> + use<> {
    node.definitions().sinks.into_iter().filter_map(|(name, sink)| {
        let settings = SinkKind::definition(&sink).ok()?.settings;
        let link = settings.mqtt.unwrap_or_default();
        Some(LinkTopics {
            name,
            broker: BrokerUrl::parse(&settings.to).ok()?,
            filters: Renaming::of(&link).ok()?.filters(&settings.filters).ok()?,
            is_v3: link.version == Some(MqttVersion::V3),
            account: account_of(&link),
            heard_sinks: Vec::new(),
        })
    })
}

/// # Errors
/// `source` would receive messages of `sink`, and could not recognise them.
pub(crate) fn refuse_loops(sink: &LinkTopics, source: &LinkTopics) -> Result<(), String> {
    let mut pairs = sink
        .filters
        .iter()
        .flat_map(|sent| source.filters.iter().map(move |received| (sent, received)));
    match pairs.find_map(|(sent, received)| meet(sent, received)) {
        Some(common)
            if (sink.is_v3 || source.is_v3)
                && sink.broker.is_same(&source.broker)
                && sink.account == source.account =>
        {
            Err(format!(
                "the source {} would receive the messages that the sink {} sends to `{common}`, and MQTT 3.1.1 cannot mark them; use \
             MQTT 5, or keep the topics apart with --prefix",
                source.name, sink.name
            ))
        }
        _ => Ok(()),
    }
}
