//! Views with a function. The limits of the engine are tested in `crates/function`.

use std::sync::Arc;

use banyan_function::{Engine, EngineError, Function, InPlace, Purpose};
use banyan_service::components::Components;

use super::*;
use crate::in_process;

#[test]
fn the_example_of_couchdb_works_unchanged() {
    let nodes: [Node; 3] = Node::cluster();
    for (topic, document) in [
        ("qr01", r#"{"type":"message","topic":"Posting"}"#),
        ("ab02", r#"{"type":"message","topic":"Posting"}"#),
        ("ab01", r#"{"type":"stuff","topic":"Posting"}"#),
        ("cd11", r#"{"hello":"world"}"#),
        ("aa01", r#"{"type":"message","topic":"Query"}"#),
    ] {
        nodes[0].put(topic, document);
    }
    let map = "function(doc) { if (doc.type == 'message') emit([doc.topic, doc._id], null) }";
    nodes[0].define("v", &json!({ "filter": "+", "map": map }));
    let keys = [["Posting", "ab02"], ["Posting", "qr01"], ["Query", "aa01"]];
    for node in &nodes {
        assert_eq!(column(&node.view("v/rows"), "key"), json!(keys));
        assert_eq!(
            column(
                &node.view(r#"v/rows?startkey=["Posting",""]&endkey=["Posting","zzzz"]"#),
                "key"
            ),
            json!(keys[..2])
        );
    }
}

#[test]
fn a_dry_run_shows_the_rows_and_errors_that_the_view_gets() {
    let node = Node::start();
    node.put("a", "{}");
    node.put_all((1..200).map(|number| format!("b{number}")), r#"{"name":"X"}"#);
    let definition =
        json!({ "filter": "+", "map": "(doc, meta) => { log(meta.topic)\n emit(doc.name.toLowerCase(), 1) }" });
    let trial = node.put_view("v?dry_run=true", &definition).json();
    assert_eq!(
        (&trial["log"][0], &trial["errors"][0]["line"]),
        (&json!("a"), &json!(2))
    );
    assert_eq!(
        (&trial["estimate"]["records"], &trial["estimate"]["rows"]),
        (&json!(200), &json!(198))
    );
    node.get(&path("v")).is_problem(404, "view-not-found");
    node.define("v", &definition);
    assert_eq!(node.view("v/errors")["items"], trial["errors"]);
    assert_eq!(node.view("v/rows?limit=99")["items"], trial["rows"]);
}

/// Reports at once what the real engine reports after a minute.
struct Impatient;

impl Engine for Impatient {
    fn start(&self, source: &str, purpose: Purpose) -> Result<Box<dyn Function>, EngineError> {
        match purpose {
            Purpose::Index if source.contains("hang") => Err(EngineError::Silent),
            _ => InPlace.start(source, purpose),
        }
    }
}

#[test]
fn a_function_that_is_silent_on_one_node_stops_the_view_on_all() {
    let engines: [Arc<dyn Engine>; 2] = [Arc::new(InPlace), Arc::new(Impatient)];
    let components = |at: usize| Components {
        functions: Arc::clone(&engines[at]),
        ..in_process::components()
    };
    let [node, _other] = in_process::Node::cluster_on(|_| {}, components).map(Node::of);
    node.put("t", "1");
    node.put_view("v", &json!({ "filter": "t", "map": "function hang() {}" }));
    wait::until("alarm", PATIENCE, || {
        node.get("/v1/cluster")
            .text()
            .contains("view v is failed")
            .then_some(())
    });
    node.get(&path("v/rows")).is_problem(409, "view-failed");
    node.define("v", &json!({ "filter": "t", "map": "doc => emit(doc)" }));
    assert_eq!(column(&node.view("v/rows"), "key"), json!([1]));
}
