//! The writer, the subscriber and the monitor of each node. None ever tries another node.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use banyan_api::cluster::ClusterStatus;
use banyan_api::verdict::Verdict;
use futures_util::future::join3;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::client::Login;
use crate::client::http::HttpClient;
use crate::client::mqtt::{Incoming, MqttClient, MqttError, SubscribeOptions};
use crate::cluster::links::host;
use crate::cluster::node::http_address;
use crate::components::net::{MQTT_PORT, SimNet};

const PAUSE: Duration = Duration::from_millis(500);
const TIMEOUT: Duration = Duration::from_secs(6);
/// More than fits into one packet.
const VALUE_BYTES: usize = 2_000;

/// The clients of one node.
#[derive(Debug, Default)]
pub(super) struct NodeClients {
    pub(super) acknowledged_count: Cell<u64>,
    pub(super) received_count: Cell<u64>,
    pub(super) is_subscribed: Cell<bool>,
    /// The size of the next value, if it is unusual.
    pub(super) next_bytes: Cell<Option<usize>>,
    /// The latest first line of `health`; `None` if the node gave no status.
    pub(super) health: RefCell<Option<String>>,
}

impl NodeClients {
    /// Runs until the simulation ends.
    pub(super) async fn run(&self, net: &SimNet, node: u64) {
        let subscribe = async {
            loop {
                // Every end of a connection is followed by the next one.
                let _ = self.subscribe(net, node).await;
                self.is_subscribed.set(false);
                sleep(PAUSE).await;
            }
        };
        join3(self.write(net, node), subscribe, self.monitor(net, node)).await;
    }

    pub(super) fn is_healthy(&self) -> bool {
        self.health
            .borrow()
            .as_ref()
            .is_some_and(|line| line.starts_with("healthy: "))
    }

    async fn monitor(&self, net: &SimNet, node: u64) {
        let mut http = HttpClient::new(Arc::new(net.clone()), &http_address(node), &Login::default());
        loop {
            let answer = http.request("GET", "/v1/cluster", &[], &Value::Null, TIMEOUT).await;
            let status = answer.and_then(|(_, body)| serde_json::from_value::<ClusterStatus>(body).ok());
            self.health
                .replace(status.map(|status| Verdict::of(&status).line(&status)));
            sleep(2 * PAUSE).await;
        }
    }

    async fn write(&self, net: &SimNet, node: u64) {
        let mut http = HttpClient::new(Arc::new(net.clone()), &http_address(node), &Login::default());
        for number in 0..=u64::MAX {
            let (level, bytes) = self
                .next_bytes
                .take()
                .map_or(("usual", VALUE_BYTES), |bytes| ("large", bytes));
            let (target, value) = (format!("/v1/topics/{level}/{node}/{number}"), json!("x".repeat(bytes)));
            if let Some((200..=299, _)) = http.request("PUT", &target, &[], &value, TIMEOUT).await {
                self.acknowledged_count.update(|count| count + 1);
            }
            sleep(PAUSE).await;
        }
    }

    async fn subscribe(&self, net: &SimNet, node: u64) -> Result<(), MqttError> {
        let (address, client_id) = (format!("{}:{MQTT_PORT}", host(node)), format!("subscriber-{node}"));
        let mut mqtt = MqttClient::connect(net, &address, &client_id, &Login::default(), None, TIMEOUT).await?;
        mqtt.subscribe("usual/#", SubscribeOptions::default());
        loop {
            match mqtt.next(Instant::now() + PAUSE).await {
                Ok(Incoming::SubAck(suback)) if suback.reasons.iter().any(|reason| reason.is_failure()) => {
                    return Ok(());
                }
                Ok(Incoming::SubAck(_)) => self.is_subscribed.set(true),
                Ok(Incoming::Message(publish)) => {
                    self.received_count.update(|count| count + 1);
                    publish
                        .packet_id
                        .into_iter()
                        .for_each(|packet_id| mqtt.acknowledge(packet_id));
                }
                Ok(_) => {}
                Err(MqttError::Timeout) => mqtt.ping(),
                Err(error) => return Err(error),
            }
        }
    }
}
