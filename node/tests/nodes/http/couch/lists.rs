//! `_all_docs`, and the lines of all lists.

use super::*;

#[test]
fn ranges_and_order_are_those_of_the_ids() {
    let node = home();
    node.put_all(
        ["a", "a/b", "a-b", "b", "c"].map(|id| format!("home/{id}")).into_iter(),
        "1",
    );
    node.couch("home/c");
    node.delete("home/c");
    let long = format!(r#"startkey="{}""#, "a".repeat(5_000));
    for (query, ids) in [
        ("", json!(["a", "a-b", "a/b", "b"])),
        ("skip=1&limit=2&startkey=null&endkey={}", json!(["a-b", "a/b"])),
        (r#"startkey="a/"&endkey="a/%EF%BF%B0""#, json!(["a/b"])),
        (
            r#"descending=true&startkey="a/b"&endkey="a"&inclusive_end=false"#,
            json!(["a/b", "a-b"]),
        ),
        (r#"startkey="b"&endkey="a""#, json!([])),
        (r#"startkey="a/"&endkey="a0""#, json!(["a/b"])),
        (r#"startkey="a%5Cu0000"&limit=1&limit=2"#, json!(["a-b", "a/b"])),
        ("startkey_docid=a/&endkey=1", json!(["a/b", "b"])),
        (r#"key="a""#, json!(["a"])),
        (&long, json!(["b"])),
    ] {
        let page = node.couch(&format!("home/_all_docs?{query}"));
        assert_eq!(
            (column(&page["rows"], "id"), &page["total_rows"]),
            (ids, &json!(4)),
            "{query}"
        );
    }
    let rows = &node
        .couch_call(
            "POST",
            "home/_all_docs?include_docs=true",
            &json!({"keys": ["c", "d", "a"]}),
        )
        .ok()["rows"];
    let found = json!([
        rows[0]["value"]["deleted"],
        rows[1]["error"],
        rows[2]["doc"]["$mqtt"]["payload"]
    ]);
    assert_eq!(found, json!([true, "not_found", "1"]));
}

#[test]
fn pages_contain_each_id_once() {
    let node = home_in_memory();
    let ends = ["", " 2", "/lamp", "+", "$", "%2B", "\t"];
    let mut expected: Vec<_> = (0..100)
        .flat_map(|number| ends.map(|end| format!("room{number}{end}")))
        .collect();
    expected.extend(["%5Fx", "_design/x", "Z", "é"].map(String::from));
    expected.sort();
    node.push(&expected.iter().map(|id| json!({"_id": id, "_rev": "1-a"})).collect());
    let list = |options| column(&node.couch_call("POST", "home/_all_docs", &options).ok()["rows"], "id");
    let mut start = String::new();
    for page in expected.chunks(97) {
        assert_eq!(list(json!({"startkey": start, "limit": 97})), json!(page));
        start = format!("{}\0", page[page.len() - 1]);
    }
    expected.reverse();
    assert_eq!(list(json!({"descending": true})), json!(expected));
}

#[test]
fn options_count_in_the_body_and_the_url_overrides_them() {
    let node = home_in_memory();
    node.put_all(
        ["a", "b", "c", "d"].map(|id| format!("home/{id}")).into_iter(),
        r#"{"n":1}"#,
    );
    let post = |rest: &str, body| node.couch_call("POST", &format!("home/_all_docs{rest}"), &body);
    let page = post(
        "",
        json!({"keys": ["b"], "include_docs": true, "update_seq": true, "deleted": "ok"}),
    )
    .ok();
    assert!(
        page["rows"][0]["doc"]["n"] == 1 && page["update_seq"].is_string(),
        "{page}"
    );
    let page = post("?limit=2", json!({"limit": 1, "descending": true, "skip": 1})).ok();
    assert_eq!(column(&page["rows"], "id"), json!(["c", "b"]));
    let pages = post(
        "/queries?limit=1",
        json!({"queries": [{"start_key": "c"}, {"limit": 2}]}),
    )
    .ok();
    let ids = [0, 1].map(|index| column(&pages["results"][index]["rows"], "id"));
    assert_eq!(ids, [json!(["c"]), json!(["a", "b"])]);
    for invalid in [
        json!({"limit": -1}),
        json!({"include_docs": "yes"}),
        json!({"keys": [], "key": "a"}),
    ] {
        post("", invalid).is_error(400, "query_parse_error");
    }
}

#[test]
fn each_row_has_a_line_of_its_own() {
    let node = home_in_memory();
    node.put_all(["home/a", "home/b"].map(String::from).into_iter(), "{\"n\":[1,\r\n2]}");
    for (rest, body) in [
        ("_changes?include_docs=true", "{}"),
        ("_changes?feed=longpoll", "{}"),
        ("_all_docs?include_docs=true", "{}"),
        ("_all_docs", "{\"keys\":[\"a\",[1,\n2]]}"),
        ("_bulk_get", r#"{"docs":[{"id":"a"},{"id":"z"}]}"#),
        ("_bulk_docs", r#"{"docs":[{"_id":"a"},{"_id":"z"}]}"#),
    ] {
        let answer = node.call("POST", &format!("/couch/home/{rest}"), &[], body.as_bytes());
        let rows: Vec<Value> = answer
            .text()
            .lines()
            .filter_map(|line| line.trim_end_matches(',').parse().ok())
            .collect();
        let whole = answer.ok();
        let expected = whole.get("results").or(whole.get("rows")).unwrap_or(&whole);
        assert_eq!((rows.len(), &json!(rows)), (2, expected), "{rest}: {}", answer.text());
    }
}

#[test]
fn find_selects_sorts_and_pages() {
    let node = home();
    for (id, n) in [("a", 3), ("b", 1), ("c", 3), ("d", 2), ("gone", 2), ("_design/x", 2)] {
        node.put(&format!("home/{id}"), &json!({"n": n}).to_string());
    }
    node.couch("home");
    node.delete("home/gone");
    let find = |request: &Value| node.couch_call("POST", "home/_find", request).ok();
    for (sort, expected) in [
        (json!([]), json!([["a", "c"], ["d"], [], []])),
        (json!([{"_id": "desc"}]), json!([["d", "c"], ["a"], [], []])),
        (json!(["n"]), json!([["d", "a"], ["c"], [], []])),
        (json!([{"n": "desc"}]), json!([["c", "a"], ["d"], [], []])),
    ] {
        let mut request = json!({"selector": {"n": {"$gt": 1}}, "sort": sort, "limit": 2});
        let pages = [(); 4].map(|()| {
            let mut page = find(&request);
            request["bookmark"] = page["bookmark"].take();
            column(&page["docs"], "_id")
        });
        assert_eq!(json!(pages), expected, "{sort}");
    }
    let selector = json!({"_id": {"$gte": "b", "$lte": "c"}});
    let range = find(&json!({"selector": selector, "skip": 1, "fields": ["n"], "execution_stats": true}));
    assert_eq!(range["docs"], json!([{"n": 3}]));
    assert_eq!(range["execution_stats"]["total_docs_examined"], 2);
}
