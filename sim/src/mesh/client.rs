//! Sends requests to changing nodes of a cluster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use serde_json::{Value, json};

use super::Mesh;
use super::tree::FullRev;
use crate::client::Login;
use crate::client::http::{HttpClient, elements, encoded};
use crate::cluster::node::http_address;
use crate::components::net::SimNet;
use crate::components::random::stream;
use crate::history::ProtocolError;
use crate::workload::around;

const TIMEOUT: Duration = Duration::from_millis(1_500);

pub(super) struct Client<'a> {
    pub(super) mesh: &'a Mesh,
    pub(super) name: String,
    pub(super) rng: StdRng,
    pub(super) cluster: usize,
    /// The node of the next request.
    pub(super) node: u64,
    /// Replaces the administrator's token.
    pub(super) limited_token: Option<String>,
    /// Used until the administrator has a token.
    pub(super) login: Login,
    connections: BTreeMap<u64, HttpClient>,
    body_count: u64,
}

impl<'a> Client<'a> {
    pub(super) fn new(mesh: &'a Mesh, role: &str, cluster: usize) -> Self {
        let name = format!("{role}{cluster}");
        let mut client = Self {
            mesh,
            rng: stream(mesh.seed, &name),
            name,
            cluster,
            node: 0,
            limited_token: None,
            login: Login::default(),
            connections: BTreeMap::new(),
            body_count: 0,
        };
        client.move_to(cluster);
        client
    }

    /// Continues at any node of `cluster`.
    pub(super) fn move_to(&mut self, cluster: usize) {
        self.cluster = cluster;
        self.node = *self.mesh.members[cluster]
            .choose(&mut self.rng)
            .expect("a cluster has nodes");
    }

    /// Returns the body of a success, or `null` for 404. After any other result the client changes the node.
    pub(super) async fn send(&mut self, method: &str, target: &str, body: &Value) -> Option<Value> {
        self.send_with(method, target, Vec::new(), body).await
    }

    /// As [`send`](Self::send), with further headers.
    pub(super) async fn send_with(
        &mut self,
        method: &str,
        target: &str,
        mut headers: Vec<(&str, String)>,
        body: &Value,
    ) -> Option<Value> {
        let (mesh, node) = (self.mesh, self.node);
        let token = self.limited_token.as_ref().or(mesh.tokens[self.cluster].get());
        headers.extend(token.map(|token| ("authorization", format!("Bearer {token}"))));
        headers.extend((!body.is_null()).then(|| ("content-type", "application/json".to_owned())));
        let http = self.connections.entry(node).or_insert_with(|| {
            let net = SimNet::new(Arc::clone(&mesh.wire));
            HttpClient::new(Arc::new(net), &http_address(node), &self.login)
        });
        match http.request(method, target, &headers, body, TIMEOUT).await {
            Some((200..=299, answer)) => return Some(answer),
            Some((404, _)) => return Some(Value::Null),
            // A node that has just started may not have applied the token yet.
            None | Some((401 | 409 | 503 | 504 | 507, _)) => {}
            Some((500, _)) if method != "GET" => {}
            Some((status, answer)) => mesh.fail(
                ProtocolError::ID,
                format!("node {node} answered {method} {target} with {status} {answer}"),
            ),
        }
        self.move_to(self.cluster);
        self.pause(100).await;
        None
    }

    pub(super) async fn get(&mut self, target: &str) -> Option<Value> {
        self.send("GET", target, &Value::Null).await
    }

    /// Repeats a request until it is answered.
    pub(super) async fn retry(&mut self, method: &str, target: &str, body: &Value) -> Value {
        loop {
            if let Some(answer) = self.send(method, target, body).await {
                return answer;
            }
        }
    }

    /// Fetches revisions with their ancestors, and enters them in the ledger. Returns them with the ids of their documents.
    pub(super) async fn fetch(&mut self, database: &str, wanted: Vec<Value>) -> Option<Vec<(String, FullRev)>> {
        let target = couch(database, "_bulk_get?revs=true&latest=true&attachments=true");
        let answer = self.send("POST", &target, &json!({ "docs": wanted })).await?;
        let rows = elements(&answer["results"])
            .iter()
            .flat_map(|result| elements(&result["docs"]));
        let revisions = rows.filter_map(|row| row.get("ok")).map(|document| {
            let (id, revision) = (text(&document["_id"]), FullRev::of_document(document));
            self.record(&format!("{database}/{id}"), &revision);
            (id.to_owned(), revision)
        });
        Some(revisions.collect())
    }

    /// Stores revisions that were made elsewhere. The cluster has no reason to refuse one.
    pub(super) async fn store(&mut self, database: &str, documents: Vec<Value>) -> Option<()> {
        let request = json!({ "docs": documents, "new_edits": false });
        let refused = self.send("POST", &couch(database, "_bulk_docs"), &request).await?;
        if refused != json!([]) {
            self.mesh.fail(
                ProtocolError::ID,
                format!("node {} refused revisions: {refused}", self.node),
            );
        }
        Some(())
    }

    /// Enters `revision` in the ledger, and checks I-82.
    pub(super) fn record(&self, topic: &str, revision: &FullRev) {
        if let Err(difference) = self.mesh.ledger.borrow_mut().of(topic).tree.add(revision) {
            self.mesh
                .fail("I-82", format!("{topic} at node {}: {difference}", self.node));
        }
    }

    /// A body that no other write has.
    pub(super) fn next_body(&mut self) -> Value {
        self.body_count += 1;
        json!({ "by": format!("{}-{}", self.name, self.body_count) })
    }

    pub(super) async fn pause(&mut self, mean_ms: u64) {
        tokio::time::sleep(around(Duration::from_millis(mean_ms), &mut self.rng)).await;
    }
}

/// The target of `rest` in `database`.
pub(super) fn couch(database: &str, rest: &str) -> String {
    format!("/couch/{}/{rest}", encoded(database))
}

pub(super) fn text(string: &Value) -> &str {
    string.as_str().unwrap_or_default()
}
