//! The parts that all clients of views have in common.

use rand::RngExt;
use serde_json::Value;

use super::ELEMENT_END;
use crate::client::http::elements;
use crate::history::{ViewHistory, ViewItem};
use crate::workload::calls::percent;
pub(super) use crate::workload::roaming::{Client, revision};

impl Client {
    pub(super) fn draw_range(&mut self) -> Option<(i64, i64)> {
        let low = self.rng.random_range(0..ELEMENT_END);
        let high = self.rng.random_range(low..ELEMENT_END);
        percent(&mut self.rng, 70).then_some((low, high))
    }

    pub(super) fn history<T>(&self, access: impl FnOnce(&mut ViewHistory) -> T) -> T {
        self.context.recorder.views(access)
    }

    pub(super) fn count(&self, event: &'static str) {
        self.history(|history| history.events.push(event));
    }
}

/// A row of `topic`; without one, a group.
pub(super) fn parse_item(item: &Value, topic: Option<&str>) -> ViewItem {
    let key = elements(&item["key"]).iter().filter_map(Value::as_i64).collect();
    match topic {
        Some(topic) => ViewItem::Row(key, topic.to_owned(), item["value"].as_i64()),
        None => ViewItem::Group(
            key,
            item["count"].as_u64().unwrap_or_default(),
            ["sum", "min", "max"].map(|name| item[name].as_i64()),
        ),
    }
}
