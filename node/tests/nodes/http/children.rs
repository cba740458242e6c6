//! The next level below a topic, with the number of topics beneath each child.

use serde_json::{Value, json};

use super::support::{Answer, Endpoint, Node};

/// Topic, revision of its value (0: none), topics beneath it, and whether there are more.
type Child = (String, u64, u64, bool);

fn children(answer: &Answer) -> Vec<Child> {
    assert_eq!(answer.status, 200, "{answer:?}");
    let child = |item: &Value| {
        let topic = item["topic"].as_str().expect("a topic");
        assert_eq!(item["name"], topic.rsplit('/').next().expect("a level"));
        (
            topic.to_owned(),
            item["record"]["revision"].as_u64().unwrap_or(0),
            item["beneath"].as_u64().expect("a number"),
            item["beneath_is_partial"].as_bool().expect("a flag"),
        )
    };
    answer.json()["items"]
        .as_array()
        .expect("items")
        .iter()
        .map(child)
        .collect()
}

fn whole(children: &[(&str, u64, u64)]) -> Vec<Child> {
    let child = |(topic, revision, beneath): &(&str, u64, u64)| ((*topic).to_owned(), *revision, *beneath, false);
    children.iter().map(child).collect()
}

#[test]
fn children_have_their_values_and_counts() {
    let node = Endpoint::in_memory();
    for topic in ["a", "a/b", "a/b/c", "a/b/d/e", "a-b", "b/c/d", "b//e", "/x/y"] {
        let path = format!("/v1/topics?topic={topic}");
        assert_eq!(node.call("PUT", &path, &[], topic.as_bytes()).status, 201);
    }
    for (path, expected) in [
        (
            "/v1/children",
            &[("", 0, 1), ("a", 1, 3), ("a-b", 5, 0), ("b", 0, 2)][..],
        ),
        ("/v1/children/a", &[("a/b", 2, 2)]),
        ("/v1/children/a/b", &[("a/b/c", 3, 0), ("a/b/d", 0, 1)]),
        ("/v1/children?topic=a/b&start=c5", &[("a/b/d", 0, 1)]),
        ("/v1/children/b", &[("b/", 0, 1), ("b/c", 0, 1)]),
        ("/v1/children/b/", &[("b//e", 7, 0)]),
        ("/v1/children?start=b", &[("b", 0, 2)]),
        ("/v1/children/a/b/c", &[]),
        ("/v1/children/nothing", &[]),
    ] {
        assert_eq!(children(&node.get(path)), whole(expected), "{path}");
    }
    let item = |path: &str| node.get(path).json()["items"][0].clone();
    assert_eq!(item("/v1/children/a")["record"]["payload"], "a/b");
    assert!(item("/v1/children/a?values=false")["record"]["payload"].is_null());
    assert_eq!(item("/v1/children/a/b?start=d")["record"], json!(null));
    assert!(children(&node.get("/v1/children/$SYS"))[0].2 > 1, "topics of this node");
    for wrong in [
        "/v1/children/a/%23",
        "/v1/children/a?start=b/c",
        "/v1/children/a?limit=0",
        "/v1/children/a?order=desc",
        "/v1/children/a?cursor=x",
    ] {
        assert_eq!(node.get(wrong).status, 400, "{wrong}");
    }
}

#[test]
fn pages_are_of_one_revision_on_every_node() {
    let [first, second, third] = Node::cluster();
    for numbers in [0..250, 250..500, 500..750, 750..1_003] {
        let value = |number| json!({ "topic": format!("t/b/{number}"), "payload": "1", "retain": true });
        let values = Value::from_iter(numbers.map(value)).to_string();
        assert_eq!(first.call("POST", "/v1/publish", &[], values.as_bytes()).status, 200);
    }
    for topic in ["t/a", "t/a/1", "t/c/1", "t/d"] {
        first.put(topic, "1");
    }
    let page = first.get("/v1/children/t?limit=1").json();
    first.put("t/c/2", "2");
    first.call("DELETE", "/v1/topics/t/d", &[], b"");
    let mut found = Vec::new();
    let mut next = page["next"].clone();
    for node in [&second, &third, &first] {
        let cursor = next.as_str().expect("another page");
        let answer = node.get(&format!("/v1/children/t?limit=1&cursor={cursor}"));
        assert_eq!(answer.json()["revision"], page["revision"]);
        found.extend(children(&answer));
        next = answer.json()["next"].clone();
    }
    assert_eq!(next, Value::Null);
    let mut expected = whole(&[("t/b", 0, 1_000), ("t/c", 0, 1), ("t/d", 1_007, 0)]);
    expected[0].3 = true;
    assert_eq!(found, expected);
    let cursor = page["next"].as_str().expect("a cursor");
    for wrong in ["/v1/children?", "/v1/children/t/b?", "/v1/children/t?start=b&"] {
        first
            .get(&format!("{wrong}cursor={cursor}"))
            .is_problem(400, "invalid-parameter");
    }
    let topics = first.get(&format!("/v1/topics?limit=9&cursor={cursor}"));
    assert_eq!(topics.topics()[0], "t/b/0", "a list continues after the branch, too");
}

#[test]
fn the_empty_first_level_has_children() {
    let node = Endpoint::in_memory();
    for topic in ["/", "/a", "/b/c", "%20", "%20/x", "a/b"] {
        let path = format!("/v1/topics?topic={topic}");
        assert_eq!(node.call("PUT", &path, &[], b"x").status, 201);
    }
    let get = |query: &str| node.get(&format!("/v1/children?topic=&{query}"));
    let all = whole(&[("/", 1, 0), ("/a", 2, 0), ("/b", 0, 1)]);
    assert_eq!(children(&get("")), all);
    assert_eq!(children(&get("start=")), all);
    assert_eq!(children(&get("start=b")), all[2..]);
    let first = get("limit=1");
    assert_eq!(children(&first), all[..1]);
    let cursor = |page: &Answer| format!("cursor={}", page.json()["next"].as_str().expect("a cursor"));
    assert_eq!(children(&get(&cursor(&first))), all[1..]);
    node.get(&format!("/v1/children?{}", cursor(&first)))
        .is_problem(400, "invalid-parameter");
    get(&cursor(&node.get("/v1/children?limit=1"))).is_problem(400, "invalid-parameter");
}

#[test]
fn a_poll_can_count_less_and_keep_no_snapshot() {
    let node = Node::start();
    for topic in (0..40)
        .map(|index| format!("a/{index}"))
        .chain(["b/1", "c/1"].map(str::to_owned))
    {
        node.put(&topic, "x");
    }
    let page = node.get("/v1/children?beneath_max=1&snapshot=false&limit=2");
    assert_eq!(
        children(&page),
        [("a".to_owned(), 0, 1, true), ("b".to_owned(), 0, 1, false)]
    );
    assert_eq!(
        (&page.json()["next"], &page.json()["more"]),
        (&json!(null), &json!(true))
    );
    assert_eq!(node.service().lists().leases().count(), 0);
    assert_eq!(node.get("/v1/children?snapshot=false&start=b").json()["more"], false);
    node.get("/v1/children?beneath_max=0")
        .is_problem(400, "invalid-parameter");
}
