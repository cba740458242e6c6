//! `/couch` and `/v1/sync`.

mod attachments;
mod conflicts;
mod databases;
mod documents;
mod feeds;
mod jobs;
mod lists;
mod replicator;
mod unreliable;

use std::time::Duration;

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use serde_json::{Value, json};

use super::support::{Answer, Endpoint, Node};

const PATIENCE: Duration = Duration::from_secs(60);

/// A node with the database `home`.
fn home() -> Node {
    let node = Node::start();
    node.create("home", &json!({}));
    node
}

/// The same in memory.
fn home_in_memory() -> Endpoint {
    let node = Endpoint::in_memory();
    node.create("home", &json!({}));
    node
}

/// The URL of `rest`, whose JSON is not encoded yet.
fn path(rest: &str) -> String {
    const ENCODED: &AsciiSet = &CONTROLS.add(b'"').add(b'{').add(b'}');
    format!("/couch/{}", utf8_percent_encode(rest, ENCODED))
}

impl Endpoint {
    pub(crate) fn send_json(&self, method: &str, path: &str, body: &Value) -> Answer {
        self.call(method, path, &[], body.to_string().as_bytes())
    }

    /// Creates or sets a database.
    pub(crate) fn create(&self, name: &str, settings: &Value) -> Value {
        self.send_json("PUT", &format!("/v1/sync/databases/{name}"), settings)
            .ok()
    }

    #[track_caller]
    fn couch(&self, rest: &str) -> Value {
        self.get(&path(rest)).ok()
    }

    fn couch_call(&self, method: &str, rest: &str, body: &Value) -> Answer {
        self.send_json(method, &path(rest), body)
    }

    /// Writes a document, and returns its revision.
    #[track_caller]
    fn edit(&self, rest: &str, document: &Value) -> String {
        text(&self.couch_call("PUT", rest, document).ok()["rev"]).to_owned()
    }

    /// Pushes revisions to `home` as a replicator does, and returns the refusals.
    #[track_caller]
    fn push(&self, documents: &Value) -> Value {
        self.couch_call(
            "POST",
            "home/_bulk_docs",
            &json!({"docs": documents, "new_edits": false}),
        )
        .ok()
    }

    fn payload(&self, topic: &str) -> Option<String> {
        let answer = self.get(&format!("/v1/topics/{topic}"));
        (answer.status == 200).then(|| answer.text().to_owned())
    }

    fn delete(&self, topic: &str) {
        self.call("DELETE", &format!("/v1/topics/{topic}"), &[], b"").ok();
    }
}

impl Answer {
    #[track_caller]
    fn ok(&self) -> Value {
        assert!(self.status < 300, "{}: {}", self.status, self.text());
        self.json()
    }

    /// Asserts that this is CouchDB's error `name`, and returns its reason.
    #[track_caller]
    fn is_error(&self, status: u16, name: &str) -> String {
        assert_eq!(
            (self.status, &self.json()["error"]),
            (status, &json!(name)),
            "{}",
            self.text()
        );
        text(&self.json()["reason"]).to_owned()
    }
}

#[track_caller]
fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is not a text"))
}

/// One member of each of `rows`.
#[track_caller]
fn column(rows: &Value, member: &str) -> Value {
    rows.as_array()
        .expect("rows")
        .iter()
        .map(|row| row[member].clone())
        .collect()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    std::io::Write::write_all(&mut encoder, bytes).unwrap();
    encoder.finish().unwrap()
}
