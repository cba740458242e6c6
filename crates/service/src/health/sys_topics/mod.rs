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

use std::time::Duration;

use banyan_core::topic::TopicName;
use bytes::Bytes;

use crate::Service;

/// Updates the topics: those about clients and messages every `interval`, the others at least
/// every second.
pub async fn run(service: Service, interval: Duration) {
    tokio::join!(
        alarms::run(&service),
        broker::run(&service, interval),
        cluster::run(&service),
        sync::run(&service),
        views::run(&service)
    );
}

fn publish(service: &Service, name: &str, value: impl Into<Bytes>) {
    if let Ok(topic) = TopicName::parse(&format!("$SYS/broker/{name}")) {
        service.clients().publish_status(&topic, value.into());
    }
}
