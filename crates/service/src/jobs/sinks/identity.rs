//! The numbers by which a cluster recognises its own marks on messages. Copies of one data directory share the id of their cluster, but
//! not these: each start of a node is random, and a broker serves one client identifier only once.

use banyan_core::state::StateSnapshot;
use xxhash_rust::xxh3::xxh3_64;

use super::{SinkDefinition, SinkKind};
use crate::jobs::JobKind;

/// The user property by which a sink asks another cluster to refuse a message that came from there: [`short_id`]s, with commas.
pub const CAME_FROM: &str = "banyan-came-from";

/// The 24 bits of `id` for which a mark has room.
#[must_use]
pub fn short_id(id: u64) -> u32 {
    (xxh3_64(&id.to_be_bytes()) >> 40) as u32
}

impl SinkDefinition {
    /// The id in the marks of a sink to a broker.
    #[must_use]
    pub fn link_id(&self) -> u32 {
        let link = self.settings.mqtt.clone().unwrap_or_default();
        let parts = [link.client_id, link.user, link.strip, link.prefix].map(Option::unwrap_or_default);
        let text = [self.id.as_str(), &self.settings.to, &parts.join("\0")].join("\0");
        short_id(xxh3_64(text.as_bytes()))
    }
}

/// Whether `id` is that of a sink of this cluster, or of the last start of one of its nodes.
#[must_use]
pub fn is_own_id(state: &StateSnapshot, id: u32) -> bool {
    let is_of_sink = |sink| SinkKind::definition(sink).is_ok_and(|definition| definition.link_id() == id);
    state.start_ids().any(|start| short_id(start) == id) || state.sinks().iter().any(|(_, sink)| is_of_sink(sink))
}
