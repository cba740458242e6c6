//! Announces damage to the other members when it has prevented the start. Their addresses then come from the settings.

use std::time::Duration;

use banyan_alarms::vitals::DAMAGED;
use banyan_peer::{ClusterIdentity, ClusterIds, PeerNet, Peers};
use banyan_settings::Settings;

/// Time for a member to identify itself, and again to take the announcement.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// The connections of a node that has not started.
pub(super) struct Announcer(Peers);

impl Announcer {
    pub(super) fn new(settings: &Settings, net: PeerNet, ids: ClusterIds) -> Self {
        let identity = ClusterIdentity::default();
        identity.set_founded(ids);
        Self(Peers::new(settings.node_id, identity, net))
    }

    /// Lets the members at `addresses` raise the alarm `damaged` with `text`. A member that misses it learns of the alarm from the others.
    pub(super) async fn announce(&self, addresses: &[String], text: &String) {
        let peers = &self.0;
        let sent = addresses.iter().map(async |address| {
            let node = peers.identify(address, ANSWER_TIMEOUT).await?;
            peers.set_address(node, address.clone());
            DAMAGED.send(peers, node, text, ANSWER_TIMEOUT).await
        });
        futures_util::future::join_all(sent).await;
    }
}
