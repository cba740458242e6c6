//! What keeps an alert, and what starts its duration again.

use banyan_testing::cluster::Cluster;
use banyan_testing::{banyanctl, wait};
use serde_json::{Value, json};

use super::{TIMEOUT, await_count, await_raised, run};

fn import(cluster: &Cluster, lines: impl IntoIterator<Item = Value>) {
    let lines = Vec::from_iter(lines.into_iter().map(|line| line.to_string()));
    let imported = banyanctl::run_with_input(&cluster.url(0, ""), ["import"], &lines.join("\n"));
    assert_eq!(imported.code, 0, "{imported:?}");
}

/// With so many other objects, the alerts follow a table. Returns once they do.
fn start_with_table(alerts: &[&str]) -> Cluster {
    let cluster = Cluster::start(1, &[]);
    import(
        &cluster,
        (0..1_100).map(|number| json!({ "topic": format!("cold/other-{number}/meta"), "json": 1 })),
    );
    for alert in alerts {
        run(&cluster, &format!("alert set {alert}"));
    }
    wait::until("the columns of the alerts", TIMEOUT, || {
        run(&cluster, "put cold/other-0/meta 1");
        let metrics = cluster.get(0, "/metrics")?.1;
        (!metrics.contains("\nbanyan_query_columns 0")).then_some(())
    });
    cluster
}

fn now_us(cluster: &Cluster) -> u64 {
    run(cluster, "alert list")["now"].as_u64().unwrap()
}

#[test]
fn a_lost_value_keeps_its_alert_until_a_client_deletes_the_value_or_the_alert() {
    let cluster = start_with_table(&["warm cold/+ --where $.state.c>8"]);
    let topics = ["broken", "expired", "null", "omitted"].map(|room| format!("cold/{room}/alerts/warm"));
    let topics = topics.each_ref().map(String::as_str);
    for topic in topics {
        run(
            &cluster,
            &format!(r#"put {} {{"c":9}}"#, topic.replace("alerts/warm", "state")),
        );
    }
    await_raised(&cluster, &topics);
    for line in [
        r#"put cold/broken/state {"c":"nan"}"#,
        r#"put cold/expired/state {"c":9} --expiry 1"#,
        r#"put cold/null/state {"c":null}"#,
        "put cold/omitted/state {}",
    ] {
        run(&cluster, line);
    }
    assert_eq!(await_count(&cluster, "warm", "unknown", 4)["mismatched"], 1);
    assert!(
        await_raised(&cluster, &topics)
            .iter()
            .all(|item| item["unknown"] == true)
    );
    assert!(banyanctl::ok(&cluster, &[0], "alert raised").contains("cold/null     (unknown)"));
    let shown = banyanctl::ok(&cluster, &[0], "alert show warm");
    assert!(shown.contains("cold/broken: `$.state.c>8` finds a string"), "{shown}");
    wait::until("the notice", TIMEOUT, || {
        cluster
            .get(0, "/v1/cluster")
            .filter(|(_, body)| body.contains("alert-unknown"))
    });

    run(&cluster, "delete cold/expired/alerts/warm");
    run(&cluster, "delete cold/omitted/state");
    run(&cluster, r#"put cold/null/state {"c":4}"#);
    run(&cluster, r#"put cold/broken/state {"c":9}"#);
    await_count(&cluster, "warm", "unknown", 0);
    assert_eq!(await_raised(&cluster, &topics[..1])[0]["unknown"], false);
}

#[test]
fn only_the_deletion_of_the_value_itself_clears_its_alert() {
    let cluster = Cluster::start(1, &[]);
    run(&cluster, "alert set person cold/+ --where $.person>0");
    for line in [
        "put cold/own/person 2",
        "put cold/own/person/snapshot x",
        "put cold/child/person 2",
        "put cold/child/person/snapshot x",
        "put cold/parent 1",
        "put cold/parent/person 2",
    ] {
        run(&cluster, line);
    }
    let kept = ["cold/child/alerts/person", "cold/parent/alerts/person"];
    await_count(&cluster, "person", "raised", 3);
    run(&cluster, "put cold/child/person 2 --expiry 1");
    run(&cluster, "put cold/parent/person 2 --expiry 1");
    await_count(&cluster, "person", "unknown", 2);
    for topic in ["child/person/snapshot", "parent", "own/person"] {
        run(&cluster, &format!("delete cold/{topic}"));
    }
    await_raised(&cluster, &kept);
}

#[test]
fn a_test_of_existence_lets_an_alert_end_with_the_expiry_of_its_value() {
    let cluster = Cluster::start(1, &[]);
    run(&cluster, "alert set silent cold/+ --where age($.state)>0.1");
    run(
        &cluster,
        "alert set undone cold/+ --where $.commands&&age($.commands)>0.1",
    );
    run(&cluster, "put cold/a/commands/open 1 --expiry 4");
    run(&cluster, "put cold/a/state 1 --expiry 4");
    await_raised(&cluster, &["cold/a/alerts/silent", "cold/a/alerts/undone"]);
    await_count(&cluster, "silent", "unknown", 1);
    await_raised(&cluster, &["cold/a/alerts/silent"]);
}

#[test]
fn the_shortest_state_that_ends_the_condition_starts_the_duration_again() {
    let cluster = start_with_table(&["offline cold/+ --where $.presence.online==false --for 8s"]);
    let presence = |room: &str, online: bool| json!({ "topic": format!("cold/{room}/presence"), "json": { "online": online }, "retain": true });
    import(
        &cluster,
        [
            json!({ "topic": "cold/brief/presence", "json": { "online": false } }),
            json!({ "topic": "cold/dead/presence", "json": { "online": false } }),
            json!({ "topic": "cold/large/presence", "json": { "online": false, "log": "x".repeat(500_000) } }),
        ],
    );
    await_count(&cluster, "offline", "pending", 3);
    let pending_by_us = now_us(&cluster);
    wait::until("a later second", TIMEOUT, || {
        (now_us(&cluster) > pending_by_us + 1_000_000).then_some(())
    });
    // One request has one entry, so no snapshot shows the first of these values.
    let messages = json!([
        presence("brief", true),
        presence("brief", false),
        presence("dead", false),
        presence("dead", false),
        presence("large", true),
        presence("large", false),
    ]);
    let request = ureq::post(cluster.url(0, "/v1/publish")).content_type("application/json");
    request.send(messages.to_string()).unwrap();
    let topics = ["brief", "dead", "large"].map(|room| format!("cold/{room}/alerts/offline"));
    let raised = await_raised(&cluster, &topics.each_ref().map(String::as_str));
    let is_restarted =
        |item: &Value| banyan_api::timestamp::parse_date(item["since"].as_str().unwrap()).unwrap() > pending_by_us;
    assert_eq!(Vec::from_iter(raised.iter().map(is_restarted)), [true, false, true]);
}

#[test]
fn a_camera_with_many_pictures_gets_its_alerts() {
    let cluster = Cluster::start(1, &[]);
    let picture =
        |number| json!({ "topic": format!("cold/camera/parts/pictures/{number}"), "payload": "x".repeat(900_000) });
    import(&cluster, (0..20).map(picture));
    run(&cluster, "put cold/camera/parts/temperature 70");
    run(&cluster, "put cold/camera/parts/pictures 20");
    run(&cluster, "alert set full cold/+ --where $.parts.pictures>10");
    await_raised(&cluster, &["cold/camera/alerts/full"]);
    run(&cluster, "alert delete full");
    run(
        &cluster,
        "alert set hot cold/+ --where $.parts.temperature>60 --select $.parts.temperature",
    );
    run(&cluster, "alert set silent cold/+ --where age($)>0.1");
    let raised = await_raised(&cluster, &["cold/camera/alerts/hot", "cold/camera/alerts/silent"]);
    assert_eq!(raised[0]["values"], json!({ "parts": { "temperature": 70 } }));
    run(&cluster, "put cold/camera/parts/temperature 20");
    await_raised(&cluster, &["cold/camera/alerts/silent"]);
}

#[test]
#[ignore = "slow"]
fn a_short_restart_of_a_quiet_node_forgives_no_silence() {
    let cluster = Cluster::start(1, &[]);
    run(&cluster, "put cold/dead/state 1");
    let quiet_until_us = now_us(&cluster) + 75_000_000;
    wait::until("a quiet time", 2 * TIMEOUT, || {
        (now_us(&cluster) > quiet_until_us).then_some(())
    });
    cluster.kill(0);
    cluster.start_node(0);
    assert_eq!(
        run(&cluster, "alert set silent cold/+ --where age($.state)>70")["raised"],
        1
    );
}
