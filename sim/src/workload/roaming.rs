//! Sends requests over HTTP, at changing nodes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IteratorRandom;
use serde_json::Value;

use crate::client::http::HttpClient;
use crate::history::{ProtocolError, Time};
use crate::workload::Context;
use crate::workload::calls::percent;
use crate::workload::plan::around;

const TIMEOUT: Duration = Duration::from_millis(1_500);

pub(super) struct Client {
    pub(super) number: u32,
    pub(super) rng: StdRng,
    /// The node of the next request.
    pub(super) node: u64,
    pub(super) context: Context,
    connections: BTreeMap<u64, HttpClient>,
}

impl Client {
    pub(super) fn new(number: u32, context: Context, rng: StdRng) -> Self {
        let nodes = context.nodes.iter();
        let connections = nodes
            .map(|node| {
                (
                    node.node,
                    HttpClient::new(Arc::clone(&context.net), &node.http, &context.login),
                )
            })
            .collect();
        // Every cluster begins with at least three nodes.
        let node = u64::from(number % 3 + 1);
        Self {
            number,
            rng,
            node,
            context,
            connections,
        }
    }

    /// Returns the lines of a successful answer, or else the status if there is one. After a failure the client uses another node.
    pub(super) async fn send(&mut self, method: &str, target: &str, body: &Value) -> Result<Vec<Value>, Option<u16>> {
        self.send_with(method, target, &[], body).await
    }

    /// The same with headers.
    pub(super) async fn send_with(
        &mut self,
        method: &str,
        target: &str,
        headers: &[(&str, String)],
        body: &Value,
    ) -> Result<Vec<Value>, Option<u16>> {
        let http = self.connections.get_mut(&self.node).expect("a node of the cluster");
        let status = match http.request_lines(method, target, headers, body, TIMEOUT).await {
            Some((200 | 201, lines)) => return Ok(lines),
            Some((status @ (400 | 422 | 500), lines)) if status != 500 || method == "GET" => {
                self.context.recorder.protocol_error(ProtocolError {
                    at: self.now(),
                    client: self.number,
                    node: self.node,
                    invariant: ProtocolError::ID,
                    what: format!("answered {method} {target} with {}", Value::from(lines)),
                });
                Some(status)
            }
            answer => answer.map(|(status, _)| status),
        };
        self.roam(100);
        self.pause(100).await;
        Err(status)
    }

    pub(super) async fn get(&mut self, target: &str) -> Option<Value> {
        self.send("GET", target, &Value::Null).await.ok()?.pop()
    }

    /// Moves to another node with a probability of `share` percent.
    pub(super) fn roam(&mut self, share: u32) {
        if percent(&mut self.rng, share) {
            let others = self
                .connections
                .keys()
                .filter(|node| **node != self.node && self.context.ending.is_served_by(**node));
            self.node = others.choose(&mut self.rng).copied().unwrap_or(self.node);
        }
    }

    pub(super) async fn pause(&mut self, mean_ms: u64) {
        tokio::time::sleep(around(Duration::from_millis(mean_ms), &mut self.rng)).await;
    }

    pub(super) fn now(&self) -> Time {
        (self.context.now)()
    }
}

pub(super) fn revision(answer: &Value) -> u64 {
    answer["revision"].as_u64().unwrap_or_default()
}
