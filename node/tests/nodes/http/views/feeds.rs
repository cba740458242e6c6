//! Feeds of rows and groups.

use std::io::{BufRead, BufReader};

use super::*;

#[test]
fn a_stream_has_the_present_rows_then_only_the_differences_in_its_range() {
    let node = cities();
    let mut lines = node.json_lines(&path(r#"cities/changes?feed=continuous&prefix=["DE"]"#));
    let mut next = || lines.next().map(|line| json!([line["topic"], line["rows"]])).unwrap();
    assert_eq!(next(), json!(["c/Berlin", [{ "key": ["DE", "Berlin"], "value": 34 }]]));
    assert_eq!(next()[0], "c/Bonn");
    assert_eq!(next(), json!([null, null]), "progress");
    put_city(&node, "Lyon", "FR", 5);
    put_city(&node, "Berlin", "DE", 34);
    put_city(&node, "Bonn", "FR", 3);
    assert_eq!(next(), json!(["c/Bonn", []]));
    node.call("DELETE", "/v1/views/cities", &[], b"");
    assert!(lines.all(|line| line["progress"] == true));
}

#[test]
fn a_long_poll_reports_a_group_that_has_gone() {
    let node = cities();
    let first = node.view("cities/changes?group_level=1");
    assert_eq!(column(&first, "sum"), json!([1, 37, 21]));
    let poll = format!(
        "cities/changes?group_level=1&feed=longpoll&since={}",
        first["next"].as_str().unwrap()
    );
    assert_eq!(node.view(&format!("{poll}&timeout=0"))["items"], json!([]));
    let page = std::thread::scope(|scope| {
        scope.spawn(|| put_city(&node, "Bern", "FR", 1));
        node.view(&poll)
    });
    assert_eq!(
        (column(&page, "key"), column(&page, "count")),
        (json!([["CH"], ["FR"]]), json!([0, 2]))
    );
}

#[test]
fn a_replacement_makes_followers_begin_again() {
    let node = cities();
    let cursor = node.view("cities/changes")["next"].as_str().unwrap().to_owned();
    let open = || {
        node.send(
            "GET",
            &path("cities/changes?feed=eventsource&limit=1"),
            &[("Last-Event-ID", &cursor)],
            b"",
        )
    };
    let during = open();
    node.define("cities", &json!({ "filter": "c/Bern", "key": "$.people" }));
    for since in [&cursor, "999999"] {
        node.get(&path(&format!("cities/changes?since={since}")))
            .is_problem(410, "since-too-old");
    }
    for response in [during, open()] {
        let lines = BufReader::new(response.into_body().into_reader())
            .lines()
            .map(Result::unwrap);
        let after_reset: String = lines.skip_while(|line| line != "event: reset").collect();
        assert!(
            after_reset.contains(r#""rows":[{"key":1,"value":null}]"#),
            "{after_reset}"
        );
    }
}

#[test]
fn event_stream_ends_with_a_reset_when_its_view_is_deleted() {
    let node = cities();
    let response = node.send("GET", &path("cities/changes?feed=eventsource"), &[], b"");
    node.call("DELETE", &path("cities"), &[], b"");
    let lines = BufReader::new(response.into_body().into_reader()).lines();
    assert!(lines.map(Result::unwrap).any(|line| line == "event: reset"));
}
