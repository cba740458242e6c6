//! Earlier values, steps, earlier states, and the feed of every change.

use std::io::{BufRead, BufReader};

use banyan_mqtt::packet::Publish;
use banyan_testing::client::{Client, ConnectOptions};
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::transaction;
use banyan_testing::{banyanctl, wait};
use serde_json::{Value, json};

use super::{TIMEOUT, assert_refused, column, get, import, run, run_with_code, start, write};

#[test]
fn values_are_listed_by_time_and_summed_up_by_steps() {
    let cluster = start(1, &[]);
    for (value, second) in [(1, 60), (5, 100), (3, 70), (3, 70), (9, 250)] {
        banyanctl::ok(&cluster, &[0], &format!("put plant/a {value} --timestamp {second}"));
    }
    run(&cluster, "delete plant/a");
    run(&cluster, "put plant/b text");
    let all = run(&cluster, "history show plant/#");
    assert_eq!(column(&all, "payload"), json!(["1", "3", "5", "9", null, "text"]));
    assert_eq!(column(&all, "late"), json!([null, true, null, null, null, null]));
    assert_eq!(all["items"][3]["replaced_by"], all["items"][4]["revision"]);
    assert_eq!(
        column(&get(&cluster, 0, "/v1/history?topic=plant/a&from=80&to=250"), "payload"),
        json!(["3", "5"])
    );
    assert_eq!(
        column(&run(&cluster, "history show plant/a --where $>4 --reverse"), "payload"),
        json!([null, "9", "5"])
    );

    for offset in ["-45s", "15s"] {
        let line = format!("history show plant/a --to 360 --step 1m --step-offset {offset}");
        // The range ends before the history begins.
        let shifted = run_with_code(&cluster, &line, 1);
        let starts = shifted["steps"]
            .as_array()
            .unwrap()
            .iter()
            .map(|step| step["at"].as_u64().unwrap());
        assert!(
            starts.len() > 1 && starts.into_iter().all(|at| at % 60_000_000 == 15_000_000),
            "{shifted}"
        );
    }
    let steps = get(&cluster, 0, "/v1/history?filter=%23&step_s=60&to=360")["steps"].take();
    let figures = |step: &Value| {
        json!(["at", "count", "min", "max", "sum", "last"].map(|name| step[name].as_f64().unwrap() as u64))
    };
    assert_eq!(
        Value::from_iter(steps.as_array().unwrap().iter().map(figures)),
        json!([
            [60_000_000, 3, 1, 5, 9, 5],
            [120_000_000, 0, 5, 5, 0, 5],
            [180_000_000, 0, 5, 5, 0, 5],
            [240_000_000, 1, 5, 9, 9, 9],
            [300_000_000, 0, 9, 9, 0, 9],
        ])
    );
    for (query, member, expected) in [("", "items", &all["items"]), ("&step_s=60&to=360", "steps", &steps)] {
        let pages = |order| {
            by_pages(
                &cluster,
                "/v1/history",
                &format!("filter=%23&order={order}{query}"),
                member,
            )
        };
        assert_eq!(Value::from(pages("asc")), *expected);
        assert_eq!(Value::from_iter(pages("desc").into_iter().rev()), *expected);
    }
    let stream = ureq::get(cluster.url(0, "/v1/history?filter=%23"))
        .header("accept", "application/x-ndjson")
        .call();
    let text = stream.unwrap().body_mut().read_to_string().unwrap();
    let mut lines: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(lines.pop().unwrap()["partial"], true);
    assert_eq!(Value::from(lines), all["items"]);

    let mut client = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("reader"));
    client.follow("replies");
    client.put(Publish {
        topic: "$db/history".into(),
        ..transaction(r#"{"topic":"plant/a","step_s":60,"to":360}"#, "replies", &[])
    });
    assert_eq!(
        serde_json::from_slice::<Value>(&client.next().payload).unwrap()["steps"],
        steps
    );

    let feed = banyanctl::ok(&cluster, &[0], "watch plant/a --every --from-start --limit 5");
    assert_eq!(
        Vec::from_iter(feed.lines().filter_map(|line| line.rsplit('\t').next())),
        ["1", "5", "(late) 3", "9", "(deleted)"]
    );
}

/// The `member` of all pages, which have one row each and come from the nodes in turn.
fn by_pages(cluster: &Cluster, path: &str, query: &str, member: &str) -> Vec<Value> {
    let (mut rows, mut query) = (Vec::new(), Some(query.to_owned()));
    while let Some(next) = query {
        let page = get(cluster, rows.len() % cluster.size(), &format!("{path}?limit=1&{next}"));
        rows.extend_from_slice(page[member].as_array().expect("rows"));
        query = page["next"].as_str().map(|cursor| format!("cursor={cursor}"));
    }
    rows
}

#[test]
fn each_read_as_of_a_revision_equals_the_read_at_that_revision() {
    let cluster = start(3, &[]);
    let [.., revision] = ["a 1", "a/b 2", "c/d 3"].map(|value| write(&cluster, &format!("put plant/{value}")));
    let reads = [
        "get plant/a/b",
        "list plant/# --values",
        "list --prefix plant --where $>1",
        "list --count",
        "children plant",
        "export --filter plant/#",
    ];
    let (then, list) = (
        reads.map(|line| banyanctl::ok(&cluster, &[0], line)),
        get(&cluster, 0, "/v1/topics"),
    );
    for line in [
        "delete --filter plant/+/+ --yes",
        "put plant/a 4",
        "put plant/b/new 5",
        "put office 6",
    ] {
        run(&cluster, line);
    }
    assert_eq!(
        reads.map(|line| banyanctl::run(&cluster, &[1], &format!("{line} --as-of {revision}")).stdout),
        then
    );
    let feed = get(&cluster, 2, &format!("/v1/changes?every=true&since={revision}"));
    assert_eq!(
        column(&feed, "topic"),
        json!(["plant/a/b", "plant/c/d", "plant/a", "plant/b/new"])
    );
    let time_us = feed["items"][0]["committed_at"].as_u64().unwrap() - 1;
    assert_eq!(
        Value::from(by_pages(
            &cluster,
            "/v1/topics",
            &format!("as_of_time={time_us}"),
            "items"
        )),
        list["items"]
    );

    assert_refused(&cluster, &format!("get office --as-of {revision}"), "history set");
    assert_refused(&cluster, &format!("list --as-of {}", revision + 99), "future");
    assert_refused(&cluster, "list --as-of -1h", "choose a later moment");
    assert_refused(&cluster, "history set plant hall/#", "cannot be changed");
    assert_refused(&cluster, "history set other +/a --keep-bytes 1M", "skip them");
    assert_refused(&cluster, "history set plant --skip vibration --yes", "first level");
    assert_refused(&cluster, "history set plant --keep-bytes 99999999G", "force");
    run(&cluster, "history set plant --keep-changes 2 --yes");
    wait::until("the trim", TIMEOUT, || {
        (column(&run(&cluster, "history list"), "changes") == json!([2])).then_some(())
    });
    assert_refused(
        &cluster,
        &format!("watch --every --since {revision}"),
        "choose a later moment",
    );
    run(&cluster, "history delete plant --yes");
    assert_refused(&cluster, "history show plant/a", "history set");
    cluster.wait_until_equal();
}

#[test]
fn a_page_ends_after_a_bounded_amount_of_work() {
    let cluster = start(1, &[]);
    import(
        &cluster,
        (1..=6_500).map(|at| json!({ "topic": format!("plant/{at:04}"), "payload": at.to_string() })),
    );
    let first = get(&cluster, 0, "/v1/history?filter=%23&where=$==6500");
    let second = get(
        &cluster,
        0,
        &format!("/v1/history?cursor={}", first["next"].as_str().unwrap()),
    );
    assert_eq!(
        [first, second].map(|page| column(&page, "payload")),
        [json!([]), json!(["6500"])]
    );
}

#[test]
fn a_stream_of_every_change_breaks_when_topics_lose_their_history() {
    let cluster = start(1, &[]);
    run(&cluster, "put plant/a 1");
    let path = "/v1/changes?every=true&filter=plant/%23";
    let stream = ureq::get(cluster.url(0, &format!("{path}&feed=continuous")))
        .call()
        .unwrap();
    let mut lines = BufReader::new(stream.into_body().into_reader())
        .lines()
        .map_while(Result::ok);
    assert!(lines.any(|line| line.contains("plant/a")));
    run(&cluster, "history set plant --skip plant/b --yes");
    run(&cluster, "put plant/c 1");
    assert!(!lines.any(|line| line.contains("plant/c")));
    assert_eq!(get(&cluster, 0, path)["partial"], true);
}
