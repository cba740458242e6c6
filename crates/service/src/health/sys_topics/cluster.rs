//! The topics beneath `$SYS/broker/cluster`: quorum, leader, and the position of this node. Updated every second, so
//! that monitoring sees changes quickly.

use std::time::Duration;

use tokio::time::MissedTickBehavior;

use super::publish;
use crate::cluster::status::Status;
use crate::layers::Layers;

const INTERVAL: Duration = Duration::from_secs(1);

/// Updates the topics.
pub(super) async fn run(layers: &Layers, status: &Status) {
    let mut tick = tokio::time::interval(INTERVAL);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tick.tick().await;
        publish_all(layers, status);
    }
}

fn publish_all(layers: &Layers, status: &Status) {
    let summary = status.summary();
    let node = |id: Option<u64>| id.map_or_else(|| "none".to_owned(), |id| id.to_string());
    let quorum = match &summary.not_ready {
        None => "yes".to_owned(),
        Some(reason) => format!("no: {reason}"),
    };
    for (name, value) in [
        ("id", format!("{:016x}", summary.cluster_id)),
        ("node", layers.replica.node_id().to_string()),
        ("quorum", quorum),
        ("leader", node(summary.leader)),
        ("term", summary.term.to_string()),
        ("role", summary.role.to_owned()),
        ("voters", summary.voters.to_string()),
        ("learners", summary.learners.to_string()),
        ("committed", summary.committed_index.to_string()),
        ("applied", summary.applied_index.to_string()),
        (
            "lag",
            summary
                .committed_index
                .saturating_sub(summary.applied_index)
                .to_string(),
        ),
    ] {
        publish(layers, &format!("cluster/{name}"), value);
    }
}
