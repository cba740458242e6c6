//! `_changes`.

use banyan_testing::wait;

use super::*;

fn ids(node: &Endpoint, query: &str) -> Value {
    column(&node.couch(&format!("home/_changes?{query}"))["results"], "id")
}

#[test]
fn pages_continue_at_any_node() {
    let nodes = Node::cluster::<3>();
    nodes[0].create("home", &json!({}));
    let expected: Vec<_> = (0..700).map(|number| format!("{number:03}")).collect();
    nodes[0].put_all(expected.iter().map(|id| format!("home/{id}")), "1");
    assert_ne!(nodes[0].couch("home/_changes?limit=256")["pending"], 0);
    let (mut since, mut seen) = (json!("0"), Vec::new());
    for node in nodes.iter().cycle().take(8) {
        let mut page = node.couch(&format!("home/_changes?limit=99&since={}", text(&since)));
        seen.append(column(&page["results"], "id").as_array_mut().unwrap());
        since = page["last_seq"].take();
    }
    assert_eq!(seen, expected);
    assert_eq!(nodes[1].couch("home")["update_seq"], since);
    assert_eq!(ids(&nodes[2], "descending=true&limit=2"), json!(["699", "698"]));
}

#[test]
fn live_feed_gets_values_and_losing_revisions_from_other_nodes() {
    let [writer, reader] = Node::cluster();
    writer.create("home", &json!({}));
    writer.put("home/hall/old", "1");
    let mut lines =
        reader.json_lines("/couch/home%2Fhall/_changes?feed=continuous&since=now&style=all_docs&include_docs=true");
    writer.put("home/kitchen/lamp", "1");
    writer.put("home/hall/lamp", "{\"levels\":[1,\n2]}");
    assert_eq!(lines.next().unwrap()["doc"]["levels"], json!([1, 2]));
    writer.push(&json!([{"_id": "hall/lamp", "_rev": "1-0"}]));
    assert_eq!(lines.next().unwrap()["changes"][1]["rev"], "1-0");
    writer.couch_call("DELETE", "home", &json!({})).ok();
    assert!(
        lines.next().unwrap()["last_seq"].is_string(),
        "the client gets no deletions"
    );
}

#[test]
fn long_poll_sends_heartbeats_until_a_change() {
    let node = home();
    assert_eq!(ids(&node, "feed=longpoll&timeout=1"), json!([]));
    let mut waiting = node.send("GET", "/couch/home/_changes?feed=longpoll&heartbeat=1", &[], b"");
    node.put("home/lamp", "1");
    assert_eq!(
        waiting.body_mut().read_json::<Value>().unwrap()["results"][0]["id"],
        "lamp"
    );
}

#[test]
fn value_that_waits_for_its_pace_is_offered_later() {
    let node = home();
    for number in 0..260 {
        node.put("home/lamp", &number.to_string());
        node.couch("home/lamp");
    }
    let mut lines = node.json_lines("/couch/home/_changes?feed=continuous&include_docs=true");
    assert_eq!(lines.next().unwrap()["doc"]["$mqtt"]["payload"], "249");
    assert_eq!(node.get("/v1/topics/home/lamp?view=record").json()["rev"], Value::Null);
    node.create("home", &json!({"pace": 3}));
    assert_eq!(lines.next().unwrap()["doc"]["$mqtt"]["payload"], "259");
}

#[test]
fn filters_select_documents_and_deletions_pass_selectors() {
    let node = home_in_memory();
    for (id, on) in [
        ("a%2Flamp", true),
        ("a%2Ffan", false),
        ("_design/x", false),
        ("b%2Flamp", false),
    ] {
        node.edit(&format!("home/{id}"), &json!({"on": on}));
    }
    node.delete("home/b/lamp");
    assert_eq!(
        ids(&node, "filter=banyan/topic&topic=+/lamp"),
        json!(["a/lamp", "b/lamp"])
    );
    assert_eq!(ids(&node, "filter=_design"), json!(["_design/x"]));
    assert_eq!(ids(&node, r#"filter=_doc_ids&doc_ids=["a/fan","_"]"#), json!(["a/fan"]));
    let selected = node.couch_call(
        "POST",
        "home/_changes?filter=_selector",
        &json!({"selector": {"on": true}}),
    );
    assert_eq!(column(&selected.ok()["results"], "id"), json!(["a/lamp", "b/lamp"]));

    let since = node.couch("home/_changes?active_only=true&limit=1")["last_seq"].take();
    node.delete("home/a/lamp");
    let rest = ids(&node, &format!("active_only=true&since={}", text(&since)));
    assert_eq!(
        rest,
        json!(["a/fan", "_design/x", "a/lamp"]),
        "only deletions from before its start are left out"
    );
}

#[test]
fn selector_tests_each_branch_and_fields_shorten_documents() {
    let node = home_in_memory();
    let branch = |rev, room| json!({"_id": "lamp", "_rev": rev, "room": {"name": room, "floor": 1}, "on": true});
    node.push(&json!([branch("1-a", "hall"), branch("1-b", "Kitchen")]));
    let select = |query: &str, body| {
        let rest = format!("home/_changes?filter=_selector&{query}");
        node.couch_call("POST", &rest, &body).ok()["results"].take()
    };
    let in_hall = json!({"selector": {"room.name": {"$lt": "i"}}});
    assert_eq!(select("", in_hall.clone()), json!([]));
    assert_eq!(select("style=all_docs", in_hall)[0]["changes"], json!([{"rev": "1-a"}]));
    let shortened = select(
        "include_docs=true",
        json!({"selector": {}, "fields": ["_id", "room.floor", "absent.x"]}),
    );
    assert_eq!(shortened[0]["doc"], json!({"_id": "lamp", "room": {"floor": 1}}));
}

#[test]
fn parameters_mean_what_they_do_in_couchdb() {
    let node = home();
    node.put("home/lamp", "1");
    assert_eq!(
        [ids(&node, "filter="), ids(&node, "last-event-id=now")],
        [json!(["lamp"]), json!([])]
    );
    node.get("/couch/home/_changes?style=all").is_error(400, "bad_request");
    let mut events = node.send(
        "GET",
        "/couch/home/_changes?feed=eventsource&since=now&heartbeat=1",
        &[],
        b"",
    );
    let first = std::io::BufRead::lines(std::io::BufReader::new(events.body_mut().as_reader())).next();
    assert_eq!(first.unwrap().unwrap(), "event: heartbeat");
}

#[test]
fn number_of_ids_is_limited() {
    let node = home_in_memory();
    let post = |ids: Vec<&str>| node.couch_call("POST", "home/_changes?filter=_doc_ids", &json!({"doc_ids": ids}));
    post(vec!["a,\",b"; 100_000]).ok();
    assert_eq!(post(vec!["a"; 100_001]).status, 413);
}

#[test]
fn only_a_reader_that_missed_a_dropped_deletion_is_refused() {
    let node = home();
    node.create("home", &json!({"keep_deletions": 1}));
    node.put_all(["home/a", "home/b", "home/c"].map(String::from).into_iter(), "1");
    let absent = node.couch("home")["update_seq"].take();
    node.delete("home/c");
    wait::until("the dropped deletion", PATIENCE, || {
        (node.couch("home")["doc_del_count"] == 0).then_some(())
    });
    node.get(&format!("/couch/home/_changes?since={}", text(&absent)))
        .is_error(410, "gone");
    let new = node.couch("home/_changes?limit=1")["last_seq"].take();
    assert_eq!(ids(&node, &format!("since={}", text(&new))), json!(["b"]));
}

#[test]
fn subtree_costs_the_rows_of_its_own_documents() {
    const DOCUMENTS: usize = 100;
    let node = home();
    let write = |root: &str, count, payload| node.put_all((0..count).map(|id| format!("{root}/{id}")), payload);
    write("home/b", 50 * DOCUMENTS, "1");
    node.couch("home?digest=true");
    let mut since = json!("0");
    for (count, payload) in [(DOCUMENTS, "1"), (10, "2")] {
        write("home/a", count, payload);
        write("home/b", 20 * DOCUMENTS, payload);
        let rows = node.rows_read_by(|| {
            let mut page = node.couch(&format!("home%2Fa/_changes?since={}", text(&since)));
            assert_eq!(page["results"].as_array().unwrap().len(), count);
            since = page["last_seq"].take();
        });
        let per_change = rows / count as f64;
        assert!((1.0..30.0).contains(&per_change), "{rows} rows for {count} changes");
    }
}
