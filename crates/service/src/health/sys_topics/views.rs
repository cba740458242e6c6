//! `$SYS/broker/views/NAME`: this node's index of each view, as JSON; an empty message once the view is deleted.

use std::collections::BTreeMap;
use std::time::Duration;

use banyan_views::Views;

use super::publish;
use crate::layers::Layers;

const INTERVAL: Duration = Duration::from_secs(1);

/// Updates the topics.
pub(super) async fn run(layers: &Layers, views: &Views) {
    let mut published = BTreeMap::new();
    loop {
        let indexes = views.own_indexes();
        for (name, index) in &indexes {
            if published.remove(name).as_ref() != Some(index) {
                publish(
                    layers,
                    &format!("views/{name}"),
                    serde_json::to_vec(index).unwrap_or_default(),
                );
            }
        }
        for deleted in std::mem::replace(&mut published, indexes).keys() {
            publish(layers, &format!("views/{deleted}"), Vec::new());
        }
        tokio::time::sleep(INTERVAL).await;
    }
}
