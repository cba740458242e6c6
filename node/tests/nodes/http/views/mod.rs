//! `/v1/views`.

mod cluster;
mod definitions;
mod feeds;
mod functions;
mod restarts;
mod rows;

use std::time::Duration;

use banyan_testing::wait;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use serde_json::{Value, json};

use super::support::{Answer, Endpoint, Node};

/// Indexes are built at a low priority, so other tests delay them.
const PATIENCE: Duration = Duration::from_secs(600);

/// The URL of `rest`, whose JSON is not encoded yet.
fn path(rest: &str) -> String {
    const ENCODED: &AsciiSet = &CONTROLS.add(b'"').add(b' ').add(b'{').add(b'}');
    format!("/v1/views/{}", utf8_percent_encode(rest, ENCODED))
}

impl Endpoint {
    fn put_view(&self, name: &str, definition: &Value) -> Answer {
        self.call("PUT", &path(name), &[], definition.to_string().as_bytes())
    }

    /// Defines a view, and waits until all members answer by this definition.
    fn define(&self, name: &str, definition: &Value) -> Value {
        let answer = self.put_view(name, definition);
        assert!(answer.status < 300, "{answer:?}");
        self.wait_until_built(name)
    }

    fn wait_until_built(&self, name: &str) -> Value {
        wait::until("complete build", PATIENCE, || {
            let view = self.get(&path(name)).json();
            let is_built = view["nodes"].as_array()?.iter().all(|node| node["state"] == "active");
            (is_built && view["replacement"].is_null()).then_some(view)
        })
    }

    #[track_caller]
    fn view(&self, rest: &str) -> Value {
        let answer = self.get(&path(rest));
        assert_eq!(answer.status, 200, "{rest}: {}", answer.text());
        answer.json()
    }
}

/// One member of each item of a page.
fn column(page: &Value, member: &str) -> Value {
    page["items"]
        .as_array()
        .expect("items")
        .iter()
        .map(|item| item[member].clone())
        .collect()
}

/// A node with the view `cities`: population by country and name.
fn cities() -> Node {
    let node = Node::start();
    for (name, country, people) in [
        ("Bonn", "DE", 3),
        ("Berlin", "DE", 34),
        ("Paris", "FR", 21),
        ("Bern", "CH", 1),
    ] {
        put_city(&node, name, country, people);
    }
    node.define(
        "cities",
        &json!({ "filter": "c/+", "key": ["$.country", "topic[1]"], "value": "$.people" }),
    );
    node
}

fn put_city(node: &Endpoint, name: &str, country: &str, people: u32) -> u64 {
    node.put(
        &format!("c/{name}"),
        &json!({ "country": country, "people": people }).to_string(),
    )
}
