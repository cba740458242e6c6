//! Keeps a copy of rows or groups by pages and streams, and resumes at any node, also within a page and after a long absence.

use std::collections::BTreeMap;

use rand::RngExt;
use serde_json::Value;

use super::client::{Client, parse_item, revision};
use crate::client::http::elements;
use crate::history::{ViewContents, ViewItem, ViewSelection};
use crate::invariants::coverage::{VIEW_FEEDS_MOVED, VIEW_FEEDS_RESET, VIEW_REMOVALS};
use crate::workload::calls::percent;

pub(super) struct Follower {
    client: Client,
    selection: ViewSelection,
    /// The last cursor, with the node that has issued it.
    cursor: Option<(u64, String)>,
    /// Rows by topic, or groups by key.
    copy: BTreeMap<String, Vec<ViewItem>>,
}

impl Follower {
    pub(super) fn new(mut client: Client, view: &'static str, of_groups: bool) -> Self {
        let selection = ViewSelection {
            view,
            range: client.draw_range(),
            group_level: of_groups.then(|| client.rng.random_range(0..=2)),
            is_descending: false,
        };
        Self {
            client,
            selection,
            cursor: None,
            copy: BTreeMap::new(),
        }
    }

    pub(super) async fn run(&mut self) {
        loop {
            let rng = &mut self.client.rng;
            let feed = match rng.random_range(0..4) {
                0 => format!("feed=continuous&limit={}", rng.random_range(1..8)),
                1 => "feed=longpoll&timeout=1".to_owned(),
                _ => format!("limit={}", rng.random_range(2..40)),
            };
            let consistency = if rng.random() { "local" } else { "linearizable" };
            let items_max = if percent(rng, 15) {
                rng.random_range(1..5)
            } else {
                usize::MAX
            };
            let pause_ms = if percent(rng, 10) { 2_000 } else { 500 };
            if self.poll(format!("{feed}&consistency={consistency}"), items_max).await {
                self.client.pause(pause_ms).await;
            }
            self.client.roam(30);
        }
    }

    /// Reads until the copy contains every acknowledged write.
    pub(super) async fn catch_up(&mut self) {
        let number = self.client.number;
        self.client.history(|history| history.lagging_followers.insert(number));
        self.client.roam(100);
        while !self.poll("consistency=linearizable".to_owned(), usize::MAX).await {}
        self.client.history(|history| history.lagging_followers.remove(&number));
    }

    /// Applies one answer, of a page only `items_max` items. Returns whether the node has reported a complete copy.
    async fn poll(&mut self, options: String, items_max: usize) -> bool {
        let since = self.cursor.as_ref().map_or("0", |(_, cursor)| cursor);
        let parameters = [self.selection.parameters(), vec![options]].concat().join("&");
        let target = format!("/v1/views/{}/changes?since={since}&{parameters}", self.selection.view);
        let (invoked_at, node) = (self.client.now(), self.client.node);
        let answer = self.client.send("GET", &target, &Value::Null).await;
        let kind = usize::from(self.selection.group_level.is_some());
        if answer == Err(Some(410)) {
            self.client.count(VIEW_FEEDS_RESET[kind]);
            (self.cursor, self.copy) = (None, BTreeMap::new());
        } else if answer.is_ok() && self.cursor.as_ref().is_some_and(|(issuer, _)| *issuer != node) {
            self.client.count(VIEW_FEEDS_MOVED[kind]);
        }
        let mut was_complete = false;
        for line in answer.unwrap_or_default() {
            if self.apply_line(&line, items_max) {
                was_complete = true;
                let mut items: Vec<_> = self.copy.values().flatten().cloned().collect();
                items.sort_by(|one, other| one.key().cmp(other.key()));
                let copy = ViewContents {
                    invoked_at,
                    node,
                    selection: self.selection,
                    revision: revision(&line),
                    items,
                    has_more: false,
                };
                self.client.history(|history| history.copies.push(copy));
            }
        }
        was_complete
    }

    /// Applies a page, or a line of a stream. Returns whether the copy is complete after it.
    fn apply_line(&mut self, line: &Value, items_max: usize) -> bool {
        if line["progress"] == true {
            self.set_cursor(&line["cursor"]);
            return true;
        }
        let Some(items) = line["items"].as_array() else {
            self.apply_item(line);
            return false;
        };
        items.iter().take(items_max).for_each(|item| self.apply_item(item));
        if items.len() >= items_max {
            return false;
        }
        self.set_cursor(&line["next"]);
        line["more"] != true
    }

    fn apply_item(&mut self, item: &Value) {
        let (name, items) = match item["topic"].as_str() {
            Some(topic) => (
                topic.to_owned(),
                elements(&item["rows"])
                    .iter()
                    .map(|row| parse_item(row, Some(topic)))
                    .collect(),
            ),
            None => (
                item["key"].to_string(),
                Vec::from_iter((item["count"] != 0).then(|| parse_item(item, None))),
            ),
        };
        if !items.is_empty() {
            self.copy.insert(name, items);
        } else if self.copy.remove(&name).is_some() {
            self.client.count(VIEW_REMOVALS);
        }
        self.set_cursor(&item["cursor"]);
    }

    fn set_cursor(&mut self, cursor: &Value) {
        self.cursor = Some((
            self.client.node,
            cursor.as_str().expect("feeds contain cursors").to_owned(),
        ));
    }
}
