//! The topics beneath `$SYS/broker/alarms`: one for each kind of alarm, with the ids of the affected nodes, or `none`;
//! and `count`, the number of active alarms. They are updated at once when this node raises or clears an alarm, and
//! within a second when another node does.

use std::collections::BTreeMap;
use std::time::Duration;

use banyan_alarms::AlarmKind;

use super::publish;
use crate::layers::Layers;

/// Interval for checking the alarms of other nodes.
const INTERVAL: Duration = Duration::from_secs(1);

/// Updates the topics.
pub(super) async fn run(layers: &Layers) {
    let mut changes = layers.alarms.changes();
    let mut published = BTreeMap::new();
    loop {
        let now = values(layers);
        for (name, value) in &now {
            if published.get(name) != Some(value) {
                publish(layers, &format!("alarms/{name}"), value.clone());
            }
        }
        published = now;
        tokio::select! {
            changed = changes.changed() => if changed.is_err() {
                return;
            },
            () = tokio::time::sleep(INTERVAL) => {}
        }
    }
}

fn values(layers: &Layers) -> BTreeMap<&'static str, String> {
    let mut alarms = layers.alarms.all();
    alarms.retain(|raised| !raised.alarm.kind.is_notice());
    let kinds = AlarmKind::ALL.iter().filter(|kind| !kind.is_notice());
    let mut values: BTreeMap<_, _> = kinds.map(|kind| (kind.name(), String::new())).collect();
    for raised in &alarms {
        let nodes = values.entry(raised.alarm.kind.name()).or_default();
        if !nodes.is_empty() {
            nodes.push(',');
        }
        nodes.push_str(&raised.alarm.node_id.to_string());
    }
    for nodes in values.values_mut().filter(|nodes| nodes.is_empty()) {
        nodes.push_str("none");
    }
    values.insert("count", alarms.len().to_string());
    values
}
