//! Writes the protected topics, whose names and values are marks, and publishes marked events with QoS 0.

use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use serde_json::json;
use tokio::time::timeout;

use super::plan::around;
use super::{Context, NodeAddresses};
use crate::client::Login;
use crate::client::http::{HttpClient, Listing};
use crate::history::{Answer, Call, Condition, KILLED, Operation, Serial, Transport};

/// Time limit for a write, since the node may be down.
const WRITE_TIMEOUT: Duration = Duration::from_millis(500);
/// Length of a payload with padding behind its mark.
const MARK_BYTES: usize = 16;
/// Topics of events with QoS 0, which are not in the log.
pub const WHISPER_TOPICS: &str = "whisper/";
/// Their number.
pub(super) const WHISPERS: u32 = 4;

pub(super) struct MarkWriter {
    pub(super) client: u32,
    /// Mean time between two writes.
    pub(super) pause: Duration,
    pub(super) vault: Vec<String>,
    pub(super) login: Login,
    pub(super) context: Context,
    pub(super) rng: StdRng,
    pub(super) counter: u32,
    /// The node that has served last.
    pub(super) node: Option<NodeAddresses>,
}

impl MarkWriter {
    /// Writes until the end of the run.
    pub(super) async fn run(mut self) {
        let stop = self.context.stop.requests.clone();
        while timeout(around(self.pause, &mut self.rng), stop.cancelled())
            .await
            .is_err()
        {
            self.write().await;
        }
    }

    /// Writes a protected topic, or publishes an event with QoS 0.
    async fn write(&mut self) {
        self.counter += 1;
        let serial = Serial {
            client: self.client,
            counter: self.counter,
        };
        // Events go to all nodes, so that they meet different rules.
        let Some(node) = self.any_node() else { return };
        let is_event = self.rng.random_bool(0.7);
        let call = if is_event {
            let topic = format!("{WHISPER_TOPICS}{}", self.rng.random_range(0..WHISPERS));
            Call::Event { topic, serial }
        } else {
            let topic = self.vault[self.rng.random_range(0..self.vault.len())].clone();
            let (timestamp_us, condition, expiry_s) = (None, Condition::None, None);
            Call::Put {
                topic,
                serial,
                timestamp_us,
                condition,
                expiry_s,
            }
        };
        let id = self.context.recorder.begin(Operation {
            client: self.client,
            node: node.node,
            transport: Transport::Http,
            call: call.clone(),
            invoked_at: (self.context.now)(),
            returned_at: None,
            answer: None,
        });
        let mut http = HttpClient::new(Arc::clone(&self.context.net), &node.http, &self.login);
        self.node = Some(node);
        let answer = if let Call::Event { topic, serial } = &call {
            let message =
                json!({ "topic": topic, "qos": 0, "payload": String::from_utf8_lossy(&serial.payload(MARK_BYTES)) });
            let sent = http.request("POST", "/v1/publish", &[], &message, WRITE_TIMEOUT);
            // It may arrive or not.
            sent.await;
            Answer::Unknown(KILLED.to_owned())
        } else {
            http.call(&call, MARK_BYTES, Listing::Stream, WRITE_TIMEOUT).await
        };
        if matches!(answer, Answer::Refused(_)) {
            self.node = None;
        }
        self.context.recorder.finish(id, (self.context.now)(), answer);
    }

    /// The node that has served last, or as often any other.
    fn any_node(&mut self) -> Option<NodeAddresses> {
        let is_kept = self.rng.random_bool(0.5);
        let kept = self.node.take().filter(|_| is_kept);
        kept.or_else(|| self.context.nodes.choose(&mut self.rng).cloned())
    }
}
