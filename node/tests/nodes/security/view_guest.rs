//! The requests of a [`Guest`] to views. Keys and values of their rows contain the tokens of the records.

use std::collections::BTreeMap;

use banyan_mqtt::packet::ProtocolVersion;
use banyan_testing::client::{Client, SubscribeOptions};
use banyan_testing::packets::topic_of;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use serde_json::Value;

use super::guest::Guest;

/// Names and filters.
pub(crate) const VIEWS: [(&str, &str); 2] = [("all", "#"), ("part", "a/#")];

/// The values of rows by their topics.
pub(crate) type ViewCopy = BTreeMap<String, Value>;

impl Guest {
    /// Reads some pages of a query or a feed, each from any node. The request is refused exactly if the shadow forbids it.
    pub(crate) fn query_view(&self, random: &mut StdRng) {
        let (name, filter) = VIEWS.choose(random).expect("views");
        // Only rules that cover the filter permit this topic.
        let reads_all = self.rights.permits("read", &filter.replace('#', "other"));
        let queries = [
            ("rows?records=true", true),
            ("rows?order=desc", true),
            ("changes?feed=normal", true),
            ("rows?count=true", true),
            ("rows?group_level=all", true),
            ("changes?group_level=1", reads_all),
            ("errors?consistency=local", false),
        ];
        let (query, is_permitted) = *queries.choose(random).expect("queries");
        let limit = if query.contains("count") { "" } else { "&limit=3" };
        let mut path = format!("/v1/views/{name}/{query}{limit}");
        for _ in 0..4 {
            let (status, text) = self.ask(random.random_range(0..3), "GET", &path, &[], &[]);
            // The index is not built yet, or the groups cannot be continued at this node.
            if matches!(status, 503 | 410) {
                return;
            }
            let expected: &[u16] = if is_permitted { &[200] } else { &[401, 403] };
            assert!(expected.contains(&status), "{path} {:?}: {text}", self.rights);
            let page: Value = text.parse().expect("JSON");
            path = match page["next"].as_str() {
                Some(next) if query.starts_with("rows") => format!("/v1/views/{name}/rows?cursor={next}{limit}"),
                Some(next) => format!("/v1/views/{name}/{query}&since={next}{limit}"),
                None => return,
            };
        }
    }

    /// Checks that a query, and the `copy` of a persistent session, contain exactly the readable part of the page `all`.
    pub(crate) fn check_view(&self, round: usize, all: &Value, copy: &mut ViewCopy) {
        let mut expected = rows_of(all);
        expected.retain(|topic, _| self.rights.permits("read", topic));
        let (_, page) = self.ask(round, "GET", "/v1/views/all/rows", &[], &[]);
        assert_eq!(rows_of(&page.parse().expect("JSON")), expected, "{:?}", self.rights);

        let mut options = self.options(ProtocolVersion::V5, &format!("view-{}", self.name));
        (options.connect.clean_start, options.connect.session_expiry_s) = (false, Some(3_600));
        let mut client = Client::connect_soon(self.mqtt[round % 3], &options);
        client.subscribed(&SubscribeOptions::new("$view/all/rows/#").property("banyan-marker", "on"));
        loop {
            let message = client.next();
            let rows = serde_json::from_slice::<Value>(&message.payload);
            match (topic_of(&message).trim_start_matches("$view/all/rows/"), rows) {
                ("$SYS/marker", _) => break,
                ("$SYS/reset", _) => copy.clear(),
                (topic, Ok(rows)) => drop(copy.insert(topic.to_owned(), rows[0]["value"].clone())),
                (topic, Err(_)) => drop(copy.remove(topic)),
            }
        }
        client.disconnect();
        assert_eq!(*copy, expected, "{:?}", self.rights);
    }
}

fn rows_of(page: &Value) -> ViewCopy {
    let rows = page["items"].as_array().expect("rows").iter();
    rows.map(|row| (row["topic"].as_str().expect("a topic").to_owned(), row["value"].clone()))
        .collect()
}
