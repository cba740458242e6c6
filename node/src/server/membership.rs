//! How a running node handles its own membership: it announces its address, and stops when it is removed.
//!
//! A leaving node finds its goal in its own state, disconnects its clients, and stops when the others refuse its handshake.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use banyan_consensus::Replica;
use banyan_peer::{Channel, Peers};
use banyan_service::cluster::members::ADDRESS;
use banyan_settings::Entry;
use tokio::time::Instant;

/// Interval at which a node checks whether it must leave.
const LOOK_INTERVAL: Duration = Duration::from_millis(200);
/// Time without contact after which a node checks with the others whether it was removed.
const SILENCE_MAX: Duration = Duration::from_secs(2);
/// Pause between two rounds of such checks.
const ASK_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout of one check.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// Updates the addresses of the peers when the membership changes.
pub(super) async fn follow_members(replica: Arc<Replica>, peers: Peers) {
    let mut changes = replica.follow_members();
    let mut known: BTreeMap<u64, String> = BTreeMap::new();
    loop {
        let members: BTreeMap<_, _> = changes
            .borrow_and_update()
            .iter()
            .map(|member| (member.node_id, member.peer_address.clone()))
            .collect();
        for (id, address) in &members {
            if *id != replica.node_id() && known.get(id) != Some(address) {
                peers.set_address(*id, address.clone());
            }
        }
        for removed in known.keys().filter(|id| !members.contains_key(id)) {
            peers.remove(*removed);
        }
        known = members;
        if changes.changed().await.is_err() {
            return;
        }
    }
}

/// Announces this node's address whenever the membership contains a different one.
pub(super) async fn announce_address(replica: Arc<Replica>, peers: Peers, address: String, entry: Entry) {
    let mut changes = replica.follow_members();
    loop {
        let members = Arc::clone(&changes.borrow_and_update());
        let own = members.iter().find(|member| member.node_id == replica.node_id());
        let Some(own) = own.filter(|own| own.peer_address != address) else {
            if changes.changed().await.is_err() {
                return;
            }
            continue;
        };
        // The copy of a single node is a cluster of its own, and disturbs no other.
        if members.len() > 1 && peers.has_original_at(&own.peer_address).await {
            return replica.data_loss_check().on_duplicate();
        }
        if !replica.has_contact().await {
            find_moved_members(&peers, &entry).await;
        }
        if replica.is_leader() {
            // The loop retries after a failure.
            let _ = replica.set_address(replica.node_id(), &address).await;
        }
        let others = members.iter().filter(|member| member.node_id != replica.node_id());
        let told = others.map(|member| ADDRESS.send(&peers, member.node_id, &address, ANSWER_TIMEOUT));
        futures_util::future::join_all(told).await;
        tokio::time::sleep(ASK_INTERVAL).await;
    }
}

/// The peer addresses in the settings.
pub(super) fn configured_addresses(entry: &Entry) -> Vec<String> {
    match entry {
        Entry::None => Vec::new(),
        Entry::Bootstrap(members) => members.iter().map(|member| member.address.to_string()).collect(),
        Entry::Join(addresses, _) => addresses.iter().map(ToString::to_string).collect(),
        Entry::Listed(list) => list.nodes.addresses().map(ToString::to_string).collect(),
    }
}

/// Searches for unreachable members at the addresses in the settings. If all have moved, none could announce its address otherwise.
pub(super) async fn find_moved_members(peers: &Peers, entry: &Entry) {
    let searches = configured_addresses(entry).into_iter().map(async |address| {
        if let Ok(node) = peers.identify(&address, ANSWER_TIMEOUT).await
            && peers.address(node).is_some_and(|known| known != address)
            && !peers.is_connected(node, Channel::Control)
        {
            tracing::info!(peer = node, address, "member found at a new address");
            peers.set_address(node, address);
        }
    });
    futures_util::future::join_all(searches).await;
}

/// Waits until this node must leave the cluster according to its own state, or learns that it was removed.
pub(super) async fn leaving(replica: &Replica, peers: &Peers) {
    let removed = peers.removed();
    let mut contact = Instant::now();
    loop {
        if *removed.borrow() || replica.member_goals().is_leaving(replica.node_id()) {
            return;
        }
        if replica.has_contact().await {
            contact = Instant::now();
        } else if contact.elapsed() > SILENCE_MAX {
            check_removed(replica, peers).await;
        }
        tokio::time::sleep(LOOK_INTERVAL).await;
    }
}

/// Waits until another node reports that this one was removed.
pub(super) async fn removed(replica: &Replica, peers: &Peers) {
    let removed = peers.removed();
    while !*removed.borrow() {
        check_removed(replica, peers).await;
        if *removed.borrow() {
            return;
        }
        tokio::time::sleep(ASK_INTERVAL).await;
    }
}

/// Opens a connection to each known member. A member that has applied the removal refuses it, and [`Peers::removed`]
/// reports that.
async fn check_removed(replica: &Replica, peers: &Peers) {
    let members = replica.members();
    let others = members.iter().filter(|member| member.node_id != replica.node_id());
    let asked = others.map(|member| {
        let address = peers.address(member.node_id);
        let address = address.unwrap_or_else(|| member.peer_address.clone());
        async move { peers.identify(&address, ANSWER_TIMEOUT).await }
    });
    futures_util::future::join_all(asked).await;
}
