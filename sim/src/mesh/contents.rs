//! Reads the database of one cluster, without its feed.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::client::{Client, couch, text};
use super::topics::{self, DATABASE};
use super::tree::{FullRev, Rev, Tree};
use crate::client::http::{elements, encoded};

/// The leaves of documents, by topic.
pub(super) type Leaves = BTreeMap<String, BTreeSet<Rev>>;
/// The members of records that are equal in all clusters, by topic.
pub(super) type Records = BTreeMap<String, Value>;

/// All maps are by topic.
#[derive(Default, Clone)]
pub(super) struct Contents {
    pub(super) leaves: Leaves,
    pub(super) trees: BTreeMap<String, Tree>,
    pub(super) records: Records,
    /// The branches in `/v1/sync/conflicts`.
    pub(super) conflicts: Leaves,
}

pub(super) async fn read(mut client: Client<'_>) -> Contents {
    let ids = |topic: &String| Some(json!({ "id": topics::id_of(topic)? }));
    let wanted: Vec<_> = client.mesh.ledger.borrow().topics.keys().filter_map(ids).collect();
    let revisions = loop {
        if let Some(revisions) = client.fetch(DATABASE, wanted.clone()).await {
            break revisions;
        }
    };
    let mut contents = Contents::default();
    for (id, revision) in revisions {
        contents.add(&format!("{DATABASE}/{id}"), &revision);
    }
    for item in elements(&client.retry("GET", "/v1/sync/conflicts", &Value::Null).await["items"]) {
        let revs = elements(&item["branches"])
            .iter()
            .filter_map(|branch| Rev::parse(&branch["rev"]));
        contents
            .conflicts
            .insert(text(&item["topic"]).to_owned(), revs.collect());
    }
    contents.records = records(client, DATABASE).await;
    contents
}

impl Contents {
    pub(super) fn add(&mut self, topic: &str, leaf: &FullRev) {
        self.leaves
            .entry(topic.to_owned())
            .or_default()
            .insert(leaf.path[0].clone());
        // The ledger has the revision too, and reports contradictions.
        let _ = self.trees.entry(topic.to_owned()).or_default().add(leaf);
    }
}

/// The records beneath `root`. Reading them revises no document.
pub(super) async fn records(mut client: Client<'_>, root: &str) -> Records {
    let (mut records, mut query) = (Records::new(), format!("filter={}", encoded(&format!("{root}/#"))));
    loop {
        let page = client
            .retry("GET", &format!("/v1/topics?limit=1000&{query}"), &Value::Null)
            .await;
        for item in elements(&page["items"]) {
            let record = json!({ "payload": payload_of(item), "content_type": item["content_type"], "expires_at": item["expires_at"] });
            records.insert(text(&item["topic"]).to_owned(), record);
        }
        let Some(cursor) = page["next"].as_str() else {
            return records;
        };
        query = format!("cursor={}", encoded(cursor));
    }
}

/// The JSON in a record, with or without a content type.
pub(super) fn payload_of(record: &Value) -> Value {
    serde_json::from_str(text(&record["payload"])).unwrap_or_else(|_| record["json"].clone())
}

pub(super) async fn digest(mut client: Client<'_>) -> String {
    let database = client
        .retry("GET", &couch(DATABASE, "?digest=true"), &Value::Null)
        .await;
    database["digest"]
        .as_str()
        .expect("an administrator gets the digest")
        .to_owned()
}
