//! `contains`, `value_contains` and `where`.

use serde_json::{Value, json};

use super::support::{Endpoint, Node};

#[test]
fn names_and_values_are_searched_ignoring_case() {
    let node = Endpoint::in_memory();
    for (topic, value) in [("a/Fern", "GRÜN"), ("a/fan", "grün"), ("b/fern", "dry")] {
        node.put(topic, value);
    }
    node.call("PUT", "/v1/topics/c", &[], b"\xffDRY\xfe");
    for (query, topics) in [
        ("contains=FERN", &["a/Fern", "b/fern"][..]),
        ("contains=fern&order=desc", &["b/fern", "a/Fern"]),
        ("contains=fern&filter=b/%23", &["b/fern"]),
        ("value_contains=r%C3%BCn&values=false", &["a/Fern", "a/fan"]),
        ("value_contains=dry", &["b/fern", "c"]),
        ("value_contains=dry&contains=fern", &["b/fern"]),
    ] {
        assert_eq!(node.get(&format!("/v1/topics?{query}")).topics(), topics, "{query}");
    }
    assert_eq!(node.get("/v1/topics").json().get("scanned"), None);
    node.get("/v1/topics?count&json=x").is_problem(400, "invalid-parameter");
    for query in ["a&count=true", "a&topic=c", &"a".repeat(257)] {
        node.get(&format!("/v1/topics?contains={query}"))
            .is_problem(400, "invalid-parameter");
    }
}

#[test]
fn cursor_continues_the_search_at_any_node() {
    let nodes = Node::cluster::<3>();
    for number in 0..6 {
        nodes[0].put(&format!("t/{number}"), ["off", "on"][number % 2]);
    }
    let mut page = nodes[0].get("/v1/topics?value_contains=ON&limit=1");
    assert_eq!(page.topics(), ["t/1"]);
    for (node, topic) in [(&nodes[1], "t/3"), (&nodes[2], "t/5")] {
        let path = format!("/v1/topics?limit=1&cursor={}", page.json()["next"].as_str().unwrap());
        node.get(&format!("{path}&value_contains=off"))
            .is_problem(400, "invalid-parameter");
        page = node.get(&path);
        assert_eq!(page.topics(), [topic]);
        assert_eq!(page.json()["scanned"], 2);
    }
    assert_eq!(page.json()["next"], Value::Null);
}

#[test]
#[ignore = "slow"]
fn page_ends_after_100_000_topics_and_a_stream_does_not() {
    let node = Node::start();
    for branch in 0..100 {
        node.put_all((0..1_000).map(|number| format!("t/{branch}/{number}")), "x");
    }
    node.put("z/last", "x");
    let first = node.get("/v1/topics?contains=last").json();
    assert_eq!((&first["items"], &first["scanned"]), (&json!([]), &json!(100_000)));
    let second = node.get(&format!("/v1/topics?cursor={}", first["next"].as_str().unwrap()));
    assert_eq!(second.topics(), ["z/last"]);
    let stream = node.call(
        "GET",
        "/v1/topics?contains=last",
        &[("Accept", "application/x-ndjson")],
        b"",
    );
    let lines: Vec<Value> = stream.text().lines().map(|line| line.parse().unwrap()).collect();
    assert_eq!(
        (&lines[0]["topic"], &lines[1]["scanned"]),
        (&json!("z/last"), &json!(100_001))
    );
}

#[test]
fn conditions_select_records_and_changes() {
    let node = Endpoint::in_memory();
    for (topic, value) in [
        ("a", r#"{"t":31}"#),
        ("b", r#"{"t":2}"#),
        ("c", "{"),
        ("d", r#"{"t":40}"#),
        ("e", "ON"),
    ] {
        node.put(topic, value);
    }
    let first = node.get("/v1/topics?where=$.t%3E30&limit=1");
    assert_eq!(first.topics(), ["a"]);
    let next = format!("/v1/topics?cursor={}", first.json()["next"].as_str().unwrap());
    assert_eq!(
        (node.get(&next).topics(), &node.get(&next).json()["scanned"]),
        (vec!["d".to_owned()], &json!(4))
    );
    node.get(&format!("{next}&where=$.t"))
        .is_problem(400, "invalid-parameter");
    assert_eq!(node.get("/v1/topics?where=$==%27ON%27").topics(), ["e"]);
    node.call("DELETE", "/v1/topics/b", &[], b"");
    assert_eq!(node.get("/v1/changes?where=$.t%3E30").topics(), ["a", "d", "b"]);
    assert!(
        node.get("/v1/changes?where=$.t%3E")
            .is_problem(400, "invalid-parameter")
            .contains("column 5")
    );
}
