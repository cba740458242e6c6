//! Writes documents and definitions.

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::index::sample;
use serde_json::{Value, json};

use super::client::{Client, revision};
use super::{ELEMENT_END, query};
use crate::history::{Consistency, ViewSelection};
use crate::model::{DOCUMENT_PREFIX, REPLACED_VIEW, ViewDefinition};
use crate::workload::calls::percent;

const DOCUMENTS: usize = 64;
const TRANSACTIONS: &str = "/v1/transactions";

/// Lets a few writes fill a segment of the log, so that absent nodes need a snapshot.
const PADDING_BYTES: usize = 500;

/// Writes all documents.
pub(super) async fn fill(mut client: Client) {
    let steps: Vec<_> = (0..DOCUMENTS)
        .map(|number| put(number, &document(0, &mut client.rng)))
        .collect();
    let request = json!({ "then": steps });
    while !attempt(&mut client, "POST", TRANSACTIONS, &request).await {}
}

/// Puts and deletes documents, singly and in transactions.
pub(super) async fn write(mut client: Client) {
    loop {
        let rng = &mut client.rng;
        let target = format!("/v1/topics/{}", topic(rng.random_range(0..DOCUMENTS)));
        let (method, target, body) = match rng.random_range(0..10) {
            0..4 => ("PUT", &*target, document(PADDING_BYTES, rng)),
            4..6 => ("DELETE", &*target, Value::Null),
            _ => ("POST", TRANSACTIONS, transaction(rng)),
        };
        if attempt(&mut client, method, target, &body).await {
            client.pause(250).await;
        }
    }
}

pub(super) async fn create(mut client: Client, (view, definition): (&str, ViewDefinition)) {
    define(&mut client, view, definition).await;
}

/// Replaces one view repeatedly, at times before the previous replacement is active, and queries it around the change-over.
pub(super) async fn replace(mut client: Client) {
    let selection = ViewSelection {
        view: REPLACED_VIEW,
        group_level: Some(1),
        ..ViewSelection::default()
    };
    for definition in [ViewDefinition::ByShelf, ViewDefinition::ByKind].into_iter().cycle() {
        tokio::time::sleep(std::time::Duration::from_secs(client.rng.random_range(0..10))).await;
        define(&mut client, REPLACED_VIEW, definition).await;
        for _ in 0..4 {
            query::read(&mut client, selection, Consistency::Linearizable, 5).await;
        }
    }
}

async fn define(client: &mut Client, view: &str, definition: ViewDefinition) {
    while !attempt(client, "PUT", &format!("/v1/views/{view}"), &definition.json()).await {}
}

/// Returns whether the write was acknowledged. The log shows the outcome of the others.
async fn attempt(client: &mut Client, method: &str, target: &str, body: &Value) -> bool {
    let Ok(lines) = client.send(method, target, body).await else {
        return false;
    };
    client.history(|history| history.writes.push((client.now(), revision(&lines[0]))));
    true
}

fn transaction(rng: &mut StdRng) -> Value {
    let steps = sample(rng, DOCUMENTS, 4)
        .into_iter()
        .map(|number| match percent(rng, 25) {
            true => json!({ "delete": { "topic": topic(number) } }),
            false => put(number, &document(PADDING_BYTES, rng)),
        });
    json!({ "then": Vec::from_iter(steps) })
}

fn put(number: usize, document: &Value) -> Value {
    json!({ "put": { "topic": topic(number), "json": document } })
}

fn topic(number: usize) -> String {
    format!("{DOCUMENT_PREFIX}{:02}/{}", number / 2, number % 2)
}

fn document(padding_bytes: usize, rng: &mut StdRng) -> Value {
    let tags: Vec<_> = (0..rng.random_range(0..24))
        .map(|_| rng.random_range(0..ELEMENT_END))
        .collect();
    let [kind, shelf] = [(); 2].map(|()| rng.random_range(0..ELEMENT_END));
    let mut document = json!({ "kind": kind, "shelf": shelf, "tags": tags, "padding": ".".repeat(padding_bytes) });
    if percent(rng, 90) {
        document["size"] = rng.random_range(0..100).into();
    }
    document
}
