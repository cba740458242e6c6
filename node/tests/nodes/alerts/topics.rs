//! When an alert topic is written and deleted.

use banyan_testing::banyanctl;
use banyan_testing::cluster::Cluster;
use serde_json::{Value, json};

use super::{await_count, await_raised, run};
use crate::sinks::hook::Hook;

#[test]
fn a_webhook_gets_each_alert_once_although_its_node_is_killed_within_the_duration() {
    let (cluster, hook) = (Cluster::start(3, &[]), Hook::start());
    run(&cluster, &format!("sink set pager cold/+/alerts/+ --to {}", hook.url));
    run(
        &cluster,
        "alert set warm cold/+ --where $.state>8 --for 6s --until $.state<6 --select $.state",
    );
    for line in ["put cold/a/state 9", "put cold/b/state 9", "put cold/c/state 5"] {
        run(&cluster, line);
    }
    let node = await_count(&cluster, "warm", "pending", 2)["node"].as_u64().unwrap();
    let begun_before = run(&cluster, "alert list")["now"].as_u64().unwrap();
    cluster.kill(cluster.indexes().find(|index| cluster.id(*index) == node).unwrap());
    run(&cluster, "put cold/a/state 9.5");
    let raised = await_raised(&cluster, &["cold/a/alerts/warm", "cold/b/alerts/warm"]);
    let since_us = banyan_api::timestamp::parse_date(raised[0]["since"].as_str().unwrap()).unwrap();
    assert!(since_us <= begun_before, "{raised:?}");
    assert_eq!(
        (&raised[1]["object"], &raised[1]["values"]),
        (&json!("cold/b"), &json!({ "state": 9 }))
    );

    run(&cluster, "put cold/a/state 7");
    run(&cluster, "put cold/b/state 5");
    await_raised(&cluster, &["cold/a/alerts/warm"]);
    run(&cluster, "put cold/c/alerts/end 1");
    let items = hook.take_through("topic", "cold/c/alerts/end");
    let mut sent = Vec::from_iter(
        items
            .iter()
            .map(|item| (item["topic"].as_str().unwrap(), item["kind"] == "deletion")),
    );
    sent[..2].sort_unstable();
    let [a, b] = ["cold/a/alerts/warm", "cold/b/alerts/warm"];
    assert_eq!(sent, [(a, false), (b, false), (b, true), ("cold/c/alerts/end", false)]);
}

#[test]
fn an_alert_corrects_its_topics_and_is_exempt_from_the_rules_of_their_subtree() {
    let cluster = Cluster::start(1, &[]);
    for line in [
        "history set h cold/#",
        "put cold/a/state 9",
        "put cold/b/state 1",
        "keep set k cold/+/alerts/+ --to copies/%2 --yes",
    ] {
        run(&cluster, line);
    }
    run(&cluster, "defaults set cold --expiry 3600");
    let before = run(&cluster, "put cold/a/meta 1")["revision"].clone();
    run(&cluster, "quota set cold/a --topics 1");
    assert_eq!(run(&cluster, "alert set warm cold/+ --where $.state>8")["raised"], 1);
    let record = run(&cluster, "get cold/a/alerts/warm");
    assert_eq!(
        (&record["publisher"], &record["expires_at"]),
        (&json!("$alert/warm"), &Value::Null)
    );
    assert_eq!(run(&cluster, "list copies/#")["items"], json!([]));
    let revert = run(&cluster, &format!("history revert cold/# --to {before} --dry-run"));
    assert_eq!(revert["deleted"], 0);

    run(&cluster, "delete cold/a/alerts/warm");
    run(&cluster, "put cold/b/alerts/warm forged");
    assert_eq!(
        await_raised(&cluster, &["cold/a/alerts/warm"])[0]["since"],
        record["json"]["since"]
    );
    run(&cluster, "delete cold/a/state");
    await_raised(&cluster, &[]);
}

#[test]
fn each_of_many_objects_is_judged_at_the_start_and_when_its_time_comes() {
    let cluster = Cluster::start(1, &[]);
    let lines = (0..700).map(|number| json!({ "topic": format!("f/{number}/state"), "json": number }).to_string());
    let imported = banyanctl::run_with_input(&cluster.url(0, ""), ["import"], &Vec::from_iter(lines).join("\n"));
    assert_eq!(imported.code, 0, "{imported:?}");
    run(&cluster, "alert set low f/+ --where $.state<300 --for 1s");
    // The conditions of alerts do not see alert topics.
    run(&cluster, "alert set chained f/+ --where $.alerts");
    await_count(&cluster, "low", "raised", 300);
    let first = run(&cluster, "alert raised --limit 2");
    assert_eq!(
        (&first["count"], first["items"].as_array().unwrap().len()),
        (&json!(300), 2)
    );

    run(&cluster, "alert set low f/+/state --where $>=500 --topic alarm");
    await_count(&cluster, "low", "raised", 200);
    assert_eq!(run(&cluster, "query f/+ --where $.alerts --count")["count"], 0);
    run(&cluster, "alert delete low");
    await_raised(&cluster, &[]);
}
