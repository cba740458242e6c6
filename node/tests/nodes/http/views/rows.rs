//! Queries.

use super::*;

#[test]
fn parameters_select_rows() {
    let node = cities();
    for (query, people) in [
        ("", json!([1, 34, 3, 21])),
        (r#"key=["DE","Bonn"]"#, json!([3])),
        (r#"key=["DE"]"#, json!([])),
        (r#"keys=[["FR","Paris"],0,["CH","Bern"]]"#, json!([21, 1])),
        ("keys=[]", json!([])),
        (&format!("startkey={}", json!(vec![0; 8_000])), json!([1, 34, 3, 21])),
        (r#"prefix=["DE"]&order=desc"#, json!([3, 34])),
        (r#"prefix=["DE"]&startkey=["DE","Bo"]"#, json!([3])),
        (r#"startkey=["D"]&endkey=["DE","Bonn"]"#, json!([34, 3])),
        (r#"endkey=["DE","Bonn"]&inclusive_end=false&order=desc"#, json!([34, 1])),
    ] {
        assert_eq!(
            column(&node.view(&format!("cities/rows?{query}")), "value"),
            people,
            "{query}"
        );
        assert_eq!(
            node.view(&format!("cities/rows?{query}&count=true"))["count"],
            people.as_array().unwrap().len()
        );
    }
    for query in [
        "key=DE",
        "keys=1",
        "key=1&keys=[1]",
        "prefix=1",
        "startkey=2&endkey=1",
        "group_level=x",
        "group_level=1&records",
        "count&limit=1",
    ] {
        node.get(&path(&format!("cities/rows?{query}")))
            .is_problem(400, "invalid-parameter");
    }
    node.get(&path("cities/rows?cursor=x"))
        .is_problem(400, "invalid-cursor");
}

#[test]
fn groups_have_count_sum_and_extremes() {
    let node = cities();
    node.put("c/Atlantis", r#"{"country":null,"people":"many"}"#);
    let groups = |query| node.view(&format!("cities/rows?group_level={query}"));
    assert_eq!(
        groups("0")["items"],
        json!([{ "key": null, "count": 5, "sum": 59, "min": 1, "max": 34 }])
    );
    assert_eq!(column(&groups("1"), "key"), json!([[null], ["CH"], ["DE"], ["FR"]]));
    assert_eq!(column(&groups("1&order=desc"), "sum"), json!([21, 37, 1, null]));
    assert_eq!(
        (&groups("1&count")["count"], &groups("all&count")["count"]),
        (&json!(4), &json!(5))
    );
}

#[test]
fn pages_are_of_one_revision_at_any_node() {
    let nodes: [Node; 3] = Node::cluster();
    nodes[0].put_all((0..1_500).map(|number| format!("t/{number:04}")), "old");
    nodes[0].define("v", &json!({ "filter": "t/+", "key": "topic[1]" }));
    let streamed = nodes[1].call(
        "GET",
        &path("v/rows?records"),
        &[("Accept", "application/x-ndjson")],
        b"",
    );
    let mut lines: Vec<Value> = streamed.text().lines().map(|line| line.parse().unwrap()).collect();
    assert_eq!(
        lines.pop(),
        Some(json!({ "revision": 1_501, "definition": 1_501, "end": true }))
    );
    assert_eq!(lines[1_499]["record"]["payload"], "old");

    let mut page = nodes[0].view("v/rows?records&limit=500");
    assert_eq!(page["items"], json!(lines[..500]));
    nodes[0].call("DELETE", "/v1/topics?filter=t/%23", &[], b"");
    for (node, expected) in nodes[1..].iter().zip(lines[500..].chunks(500)) {
        let next = format!("v/rows?limit=500&cursor={}", page["next"].as_str().unwrap());
        node.get(&path(&format!("{next}&order=desc")))
            .is_problem(400, "invalid-parameter");
        page = node.view(&next);
        assert_eq!((&page["revision"], &page["items"]), (&json!(1_501), &json!(expected)));
    }
    assert_eq!(page["next"], Value::Null);
}
