//! `/v1/sync/conflicts`, and `banyanctl sync`.

use banyan_testing::{banyanctl, wait};

use super::*;

const LAMP: &str = "/v1/sync/conflicts/home/lamp";

fn branches(node: &Node, member: &str) -> Value {
    column(
        &node.get("/v1/sync/conflicts?filter=home/%23").ok()["items"][0]["branches"],
        member,
    )
}

fn wait_for_count(node: &Node, count: &str) {
    wait::until("the count", PATIENCE, || {
        node.payload("$SYS/sync/conflicts/home").filter(|text| text == count)
    });
}

#[test]
fn merged_result_ends_all_other_branches() {
    let node = home();
    node.put("home/lamp", "device");
    node.push(&json!([{"_id": "lamp", "_rev": "1-aa", "n": 1}, {"_id": "lamp", "_rev": "1-ab", "n": 2}]));
    assert_eq!(branches(&node, "made_by"), json!(["edit", "edit", "value"]));
    assert_eq!(
        branches(&node, "payload"),
        json!([r#"{"n":2}"#, r#"{"n":1}"#, "device"])
    );
    let record = node.get("/v1/topics/home/lamp?view=record").json();
    assert_eq!(
        (text(&record["rev"]), &record["conflicts"]),
        ("1-ab", &node.couch("home/lamp?conflicts=true")["_conflicts"])
    );
    wait_for_count(&node, "1");
    for keep in ["1-a", "2-a", ""] {
        node.send_json("POST", LAMP, &json!({"keep": keep}))
            .is_problem(409, "revision-not-current");
    }
    let resolved = node
        .call("POST", LAMP, &[], br#"{"keep":"1-aa","json":{"n":3.0}}"#)
        .ok();
    assert_eq!(
        node.couch("home/lamp?conflicts=true"),
        json!({"_id": "lamp", "_rev": resolved["rev"], "n": 3.0})
    );
    wait_for_count(&node, "0");
}

#[test]
fn operator_restores_or_dismisses_an_edit_while_the_device_writes() {
    for (side, expected) in [(1, r#"{"on":true}"#), (0, "3")] {
        let node = home();
        let run = |line: &str| banyanctl::run_at(&node.url, line).stdout;
        node.put("home/lamp", "1");
        node.push(&json!([{"_id": "lamp", "_rev": "1-0", "on": true}]));
        node.put("home/lamp", "2");
        assert_eq!(branches(&node, "state"), json!(["wins", "lost"]));
        let table = run("sync conflicts home");
        let shown = table
            .split_whitespace()
            .filter(|word| word.contains('-'))
            .nth(side)
            .unwrap();
        node.put("home/lamp", "3");
        node.couch("home/lamp");
        assert!(run(&format!("sync resolve home/lamp {shown}")).ends_with(" wins\n"));
        assert_eq!(
            [node.payload("home/lamp").unwrap(), run("sync conflicts")],
            [expected, "no conflicts\n"]
        );
    }
}

#[test]
fn cached_record_shows_a_new_conflict() {
    let (node, record) = (home_in_memory(), "/v1/topics/home/lamp?view=record");
    node.put("home/lamp", "device");
    let tag = format!("\"{}.record\"", node.get(record).json()["revision"]);
    node.push(&json!([{"_id": "lamp", "_rev": "1-0"}]));
    let again = node.call("GET", record, &[("If-None-Match", &tag)], b"");
    assert_eq!(again.ok()["conflicts"], json!(["1-0"]));
}

#[test]
fn conflicts_are_listed_in_pages() {
    let node = home_in_memory();
    for rev in ["1-a", "1-b"] {
        node.push(
            &["a", "b", "c"]
                .iter()
                .map(|id| json!({"_id": id, "_rev": rev}))
                .collect(),
        );
    }
    assert_eq!(node.get("/v1/sync/conflicts?limit=2").json()["next"], "home/b");
    let last = node.get("/v1/sync/conflicts?limit=2&after=home/b");
    assert_eq!(
        (last.topics(), &last.json()["next"]),
        (vec!["home/c".to_owned()], &Value::Null)
    );
}
