//! Reads the feed of one cluster in pages, each from any node, and resumes at any row.

use rand::RngExt;
use serde_json::json;

use super::client::{Client, couch, text};
use super::contents::Leaves;
use super::topics::{self, DATABASE, JOURNAL, SHARED, Writes};
use super::tree::Rev;
use crate::client::http::elements;
use crate::invariants::coverage::{MESH_FEED_ROWS, MESH_LIMITED_ROWS};

pub(super) struct Follower<'a> {
    pub(super) client: Client<'a>,
    /// The latest row of each document.
    pub(super) leaves: Leaves,
    since: String,
}

impl<'a> Follower<'a> {
    pub(super) fn new(client: Client<'a>) -> Self {
        Self {
            client,
            leaves: Leaves::new(),
            since: "0".to_owned(),
        }
    }

    pub(super) async fn run(&mut self) {
        loop {
            self.client.pause(1_000).await;
            self.read_page("longpoll").await;
            if self.is_limited() {
                self.fetch_unreadable().await;
            }
        }
    }

    pub(super) async fn catch_up(&mut self) {
        while self.read_page("normal").await != Some(0) {}
    }

    pub(super) fn may_read(&self, topic: &str) -> bool {
        !self.is_limited() || topic.starts_with(JOURNAL)
    }

    fn is_limited(&self) -> bool {
        self.client.limited_token.is_some()
    }

    /// Returns the number of rows that it has used.
    async fn read_page(&mut self, feed: &str) -> Option<usize> {
        self.client.move_to(self.client.cluster);
        let [limit, used] = [(); 2].map(|()| self.client.rng.random_range(1..20));
        let query = format!(
            "_changes?feed={feed}&timeout=500&style=all_docs&limit={limit}&since={}",
            self.since
        );
        let page = self.client.get(&couch(DATABASE, &query)).await?;
        let rows = elements(&page["results"]);
        for row in rows.iter().take(used) {
            let topic = format!("{DATABASE}/{}", text(&row["id"]));
            self.check_right(&topic);
            self.leaves.insert(topic, Rev::of_change(row).collect());
            self.client.mesh.count(
                if self.is_limited() {
                    MESH_LIMITED_ROWS
                } else {
                    MESH_FEED_ROWS
                },
                1,
            );
        }
        self.since = rows
            .get(used - 1)
            .map_or(&page["last_seq"], |row| &row["seq"])
            .as_str()?
            .to_owned();
        Some(rows.len().min(used))
    }

    async fn fetch_unreadable(&mut self) {
        let topic = format!("{SHARED}/{}", topics::draw(&[Writes::All], &mut self.client.rng).1);
        let fetched = self
            .client
            .fetch(DATABASE, vec![json!({ "id": topics::id_of(&topic) })])
            .await;
        if fetched.is_some_and(|revisions| !revisions.is_empty()) {
            self.check_right(&topic);
        }
    }

    fn check_right(&self, topic: &str) {
        if !self.may_read(topic) {
            let message = format!(
                "node {} shows {topic} to a client that may not read it",
                self.client.node
            );
            self.client.mesh.fail("I-50", message);
        }
    }
}
