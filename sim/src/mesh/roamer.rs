//! A client like PouchDB: it edits its own copy of a subtree, and at times syncs it with any cluster.

use std::collections::BTreeMap;

use banyan_api::record::encode_base64;
use rand::RngExt;
use rand::seq::IteratorRandom;
use serde_json::{Value, json};

use super::CLUSTERS;
use super::client::{Client, couch, text};
use super::topics::{self, Writes};
use super::tree::{FullRev, Rev, Tree};
use crate::client::http::elements;
use crate::invariants::coverage::{MESH_OFFLINE_EDITS, MESH_RESUMED_SYNCS};

const PAGE_ROWS: usize = 10;

pub(super) struct Roamer<'a> {
    pub(super) client: Client<'a>,
    database: &'static str,
    /// By id.
    pub(super) documents: BTreeMap<String, Tree>,
    /// The id of each change of the copy. Checkpoints contain its length.
    pub(super) changes: Vec<String>,
}

impl<'a> Roamer<'a> {
    pub(super) fn new(client: Client<'a>, database: &'static str) -> Self {
        Self {
            client,
            database,
            documents: BTreeMap::new(),
            changes: Vec::new(),
        }
    }

    pub(super) async fn run(&mut self) {
        loop {
            let is_long_offline = self.client.rng.random_bool(0.15);
            for _ in 0..if is_long_offline { 8 } else { 2 } {
                self.client.pause(600).await;
                self.edit();
            }
            let cluster = self.client.rng.random_range(0..CLUSTERS);
            self.client.move_to(cluster);
            self.sync().await;
        }
    }

    /// Continues the winner of a document, or deletes any of its live branches.
    fn edit(&mut self) {
        let (mesh, mut body) = (self.client.mesh, self.client.next_body());
        let rng = &mut self.client.rng;
        let (kind, id) = topics::draw(&[Writes::Merges, Writes::Edits, Writes::All], rng);
        let (topic, tree) = (
            format!("{}/{id}", self.database),
            self.documents.entry(id.clone()).or_default(),
        );
        let deleted = tree
            .live()
            .choose(rng)
            .filter(|_| kind != Writes::Merges && rng.random_bool(0.2));
        if deleted.is_some() {
            body["_deleted"] = true.into();
            mesh.ledger.borrow_mut().of(&topic).may_be_ended = true;
        } else if rng.random_bool(0.1) {
            let data = encode_base64(&rng.random::<[u8; 20]>());
            body["_attachments"] = json!({ "photo": { "content_type": "image/png", "data": data } });
        }
        let parent = deleted.or(tree.winner());
        let rev = Rev(
            parent.map_or(1, |parent| parent.0 + 1),
            format!("{:032x}", rng.random::<u128>()),
        );
        mesh.ledger.borrow_mut().of(&topic).edits.push((rev.clone(), None));
        let revision = FullRev {
            path: [rev].into_iter().chain(parent.cloned()).collect(),
            body,
        };
        self.client.record(&topic, &revision);
        self.add(id, &revision);
        mesh.count(MESH_OFFLINE_EDITS, 1);
    }

    fn add(&mut self, id: String, revision: &FullRev) {
        // The ledger has the revision too, and reports contradictions.
        let _ = self.documents.entry(id.clone()).or_default().add(revision);
        self.changes.push(id);
    }

    /// Pushes and pulls from the checkpoint in the current cluster. `None` if a request failed.
    pub(super) async fn sync(&mut self) -> Option<()> {
        let server = self.client.get("/couch/").await?;
        let target = couch(
            self.database,
            &format!("_local/{}-{}", self.client.name, text(&server["uuid"])),
        );
        let mut checkpoint = self.client.get(&target).await?;
        let is_resumed = !checkpoint.is_null();
        self.push(checkpoint["pushed"].as_u64().unwrap_or(0) as usize).await?;
        checkpoint["pushed"] = self.changes.len().into();
        checkpoint["pulled"] = self
            .pull(checkpoint["pulled"].as_str().unwrap_or("0").to_owned())
            .await?
            .into();
        self.client.send("PUT", &target, &checkpoint).await?;
        self.client.mesh.count(MESH_RESUMED_SYNCS, is_resumed.into());
        Some(())
    }

    async fn push(&mut self, pushed: usize) -> Option<()> {
        let leaves = |id: &String| Value::from_iter(self.documents[id].leaves().map(Rev::to_string));
        let offered: Value = self.changes[pushed..]
            .iter()
            .map(|id| (id.clone(), leaves(id)))
            .collect();
        let differences = self
            .client
            .send("POST", &couch(self.database, "_revs_diff"), &offered)
            .await?;
        let mut documents = Vec::new();
        for (id, difference) in differences.as_object()? {
            let missing = elements(&difference["missing"]).iter().filter_map(Rev::parse);
            documents.extend(missing.map(|rev| self.documents[id].revision(&rev).into_document(id)));
        }
        if !documents.is_empty() {
            self.client.store(self.database, documents).await?;
        }
        Some(())
    }

    /// Returns the last sequence number.
    async fn pull(&mut self, mut since: String) -> Option<String> {
        loop {
            let target = couch(
                self.database,
                &format!("_changes?style=all_docs&limit={PAGE_ROWS}&since={since}"),
            );
            let page = self.client.get(&target).await?;
            let (rows, mut wanted) = (elements(&page["results"]), Vec::new());
            for row in rows {
                let tree = self.documents.get(text(&row["id"]));
                let missing = Rev::of_change(row).filter(|rev| !tree.is_some_and(|tree| tree.contains(rev)));
                wanted.extend(missing.map(|rev| json!({ "id": row["id"], "rev": rev.to_string() })));
            }
            if !wanted.is_empty() {
                // As behind a load balancer: any node must have the revisions that another one has announced.
                self.client.move_to(self.client.cluster);
                for (id, revision) in self.client.fetch(self.database, wanted).await? {
                    self.add(id, &revision);
                }
            }
            since = page["last_seq"].as_str()?.to_owned();
            if rows.len() < PAGE_ROWS {
                return Some(since);
            }
        }
    }
}
