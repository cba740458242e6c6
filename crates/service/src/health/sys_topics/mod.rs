//! The topics beneath `$SYS/broker`, which this node publishes about itself and the cluster.
//!
//! | module | topics |
//! |---|---|
//! | `broker` | clients, messages and bytes, with the names that Mosquitto gives them |
//! | `cluster` | `cluster/#`: quorum, leader, position of this node |
//! | `alarms` | `alarms/#`: the alarms of all nodes |
//! | `sync` | `$SYS/sync/#`: conflicts and jobs |
//! | `views` | `views/#`: this node's indexes |
//!
//! A value is published when it has changed. New subscribers receive the last values at once, as retained messages.

mod alarms;
mod broker;
mod cluster;
mod sync;
mod views;

use std::sync::Arc;
use std::time::Duration;

use banyan_core::topic::TopicName;
use banyan_views::Views;
use bytes::Bytes;

use crate::cluster::status::Status;
use crate::layers::Layers;

/// Publishes the topics beneath `$SYS`.
#[derive(Clone)]
pub struct SysTopics {
    layers: Layers,
    status: Arc<Status>,
    views: Arc<Views>,
}

impl SysTopics {
    pub(crate) fn new(layers: &Layers, status: &Arc<Status>, views: &Arc<Views>) -> Self {
        Self {
            layers: layers.clone(),
            status: Arc::clone(status),
            views: Arc::clone(views),
        }
    }

    /// Updates the topics: those about clients and messages every `interval`, the others at least every second.
    pub async fn run(self, interval: Duration) {
        tokio::join!(
            alarms::run(&self.layers),
            broker::run(&self.layers, interval),
            cluster::run(&self.layers, &self.status),
            sync::run(&self.layers),
            views::run(&self.layers, &self.views)
        );
    }
}

fn publish(layers: &Layers, name: &str, value: impl Into<Bytes>) {
    if let Ok(topic) = TopicName::parse(&format!("$SYS/broker/{name}")) {
        layers.broker.publish_status(&topic, value.into());
    }
}
