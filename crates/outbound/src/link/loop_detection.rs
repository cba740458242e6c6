//! Loop detection: keeps a message from returning to a broker that it has passed.
//!
//! | way | prevented by |
//! |---|---|
//! | in by a source, and out to the same broker | the publisher of the message, which names the source |
//! | out by a sink, and in again, with MQTT 5 | a [`Marks`] of this cluster, also through further brokers |
//! | the same with 3.1.1, which has no properties | [`refuse_loops`] |

use banyan_api::link::MqttVersion;
use banyan_api::url::BrokerUrl;
use banyan_core::metadata::{Metadata, MetadataError};
use banyan_core::security::meet;
use banyan_core::topic::{SubscriptionFilter, TopicFilter};
use banyan_service::jobs::JobKind;
use banyan_service::local_node::NodeHandle;
use banyan_service::sinks::SinkKind;
use banyan_service::sources::{PUBLISHER_PREFIX, SourceKind};
use xxhash_rust::xxh3::xxh3_64;

use super::Renaming;

/// The user property of a mark: `CLUSTER:HASH`.
const VIA: &str = "banyan-via";

/// The clusters that a message has passed. A mark has the hash of the payload, and between Banyans also the timestamp. So it does not
/// apply to a later value that has inherited the properties, as that of a patch or a revert has.
pub(crate) struct Marks {
    clusters: Vec<u64>,
    payload_hash: u64,
    is_present: bool,
}

impl Marks {
    /// The marks in `metadata` that apply to this payload and timestamp.
    pub(crate) fn of(metadata: &Metadata, payload: &[u8], timestamp_us: Option<u64>) -> Self {
        let payload_hash = xxh3_64(payload);
        let values = || metadata.user_properties().filter(|(name, _)| *name == VIA);
        let parse = |hex| u64::from_str_radix(hex, 16).ok();
        let clusters = values().filter_map(|(_, value)| {
            let (cluster, hash) = value.split_once(':')?;
            let mixed_in = parse(hash)? ^ payload_hash;
            parse(cluster).filter(|_| mixed_in == 0 || Some(mixed_in) == timestamp_us)
        });
        Self {
            clusters: clusters.collect(),
            payload_hash,
            is_present: values().next().is_some(),
        }
    }

    pub(crate) fn contain(&self, cluster: u64) -> bool {
        self.clusters.contains(&cluster)
    }

    /// `metadata` with just these marks and that of `cluster`, and with the `further` properties. The marks include `timestamp_us`.
    pub(crate) fn write(
        &self,
        metadata: &Metadata,
        cluster: u64,
        timestamp_us: Option<u64>,
        further: &[(&str, &str)],
    ) -> Result<Metadata, MetadataError> {
        let hash = self.payload_hash ^ timestamp_us.unwrap_or(0);
        let clusters = self
            .clusters
            .iter()
            .filter(|other| **other != cluster)
            .chain([&cluster]);
        let values = Vec::from_iter(clusters.map(|cluster| format!("{cluster:016x}:{hash:016x}")));
        let properties = Vec::from_iter(
            values
                .iter()
                .map(|value| (VIA, value.as_str()))
                .chain(further.iter().copied()),
        );
        match self.is_present {
            true => metadata
                .without_user_properties(|name| name == VIA)
                .with_user_properties(&properties),
            false => metadata.with_user_properties(&properties),
        }
    }
}

/// The publishers of the sources that subscribe at `broker`.
pub(crate) fn publishers_from(node: &NodeHandle, broker: &BrokerUrl) -> Vec<String> {
    let from_there = subscribers(node).filter(|source| source.broker.is_same(broker));
    from_there
        .map(|source| [PUBLISHER_PREFIX, &source.name].concat())
        .collect()
}

/// A link with the topics that it uses at its broker.
pub(crate) struct LinkTopics {
    pub(crate) name: String,
    pub(crate) broker: BrokerUrl,
    pub(crate) filters: Vec<TopicFilter>,
    pub(crate) is_v3: bool,
}

/// The filters of a source without `$share/GROUP/`.
pub(crate) fn plain_filters(texts: &[String]) -> Vec<TopicFilter> {
    let parsed = texts.iter().filter_map(|text| SubscriptionFilter::parse(text).ok());
    parsed.map(|filter| filter.filter().clone()).collect()
}

/// The sources of this cluster.
pub(crate) fn subscribers(node: &NodeHandle) -> impl Iterator<Item = LinkTopics> + use<> {
    node.definitions().sources.into_iter().filter_map(|(name, source)| {
        let settings = SourceKind::definition(&source).ok()?.settings;
        Some(LinkTopics {
            name,
            broker: BrokerUrl::parse(&settings.from).ok()?,
            filters: plain_filters(&settings.filters),
            is_v3: settings.mqtt.version == Some(MqttVersion::V3),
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
        Some(common) if (sink.is_v3 || source.is_v3) && sink.broker.is_same(&source.broker) => Err(format!(
            "the source {} would receive the messages that the sink {} sends to `{common}`, and MQTT 3.1.1 cannot mark them; use \
             MQTT 5, or keep the topics apart with --prefix",
            source.name, sink.name
        )),
        _ => Ok(()),
    }
}
