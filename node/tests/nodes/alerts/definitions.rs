//! Changes of definitions, their refusals and their warnings.

use banyan_testing::cluster::Cluster;
use serde_json::json;

use super::{assert_refused, await_raised, run};
use crate::security::{self, ADMIN, secured, set_role};

#[test]
fn a_changed_definition_keeps_the_alerts_that_still_hold() {
    let cluster = Cluster::start(1, &[]);
    for line in ["put c/x/a/state 9", "put c/x/b/state 12", "put c/y/a/state 12"] {
        run(&cluster, line);
    }
    let tried = run(&cluster, "alert set warm c/+/+ --where $.state>10 --dry-run");
    assert_eq!(tried["items"].as_array().unwrap().len(), 2);
    assert_refused(&cluster, "alert show warm", "No alert has the name");
    run(&cluster, "alert set warm c/+/+ --where $.state>8");
    await_raised(
        &cluster,
        &["c/x/a/alerts/warm", "c/x/b/alerts/warm", "c/y/a/alerts/warm"],
    );
    let record = run(&cluster, "get c/x/b/alerts/warm");

    run(&cluster, "alert set warm c/x/+ --where $.state>10");
    await_raised(&cluster, &["c/x/b/alerts/warm"]);
    assert_eq!(run(&cluster, "get c/x/b/alerts/warm"), record);
    run(&cluster, "alert set warm c/x/+ --where $.state>10 --topic alarm");
    assert_eq!(
        await_raised(&cluster, &["c/x/b/alarm"])[0]["since"],
        record["json"]["since"]
    );
    run(&cluster, "alert delete warm");
    await_raised(&cluster, &[]);
    assert_refused(&cluster, "alert delete warm", "No alert has the name");
}

#[test]
fn an_alert_shares_its_topics_with_no_other_writer() {
    let cluster = Cluster::start(1, &[]);
    let source = |name: &str, filter: &str| format!("source set {name} {filter} --from mqtt://127.0.0.1:1 --no-try");
    for line in [
        "put c/a/state 9",
        "sync set d",
        &source("s", "e/#"),
        "alert set first c/+ --where $.state>8",
    ] {
        run(&cluster, line);
    }
    for (line, reason) in [
        (
            "alert set x c/+ --where $.a --topic state",
            "would delete the value of c/a/state",
        ),
        (
            "alert set x +/b --where $.a --topic alerts/first",
            "The alert first writes",
        ),
        ("alert set x d/+ --where $.a", "Sync can write d/+/alerts/x"),
        ("alert set x e/+ --where $.a --dry-run", "The source s can write"),
        ("sync set c", "Add c/+/alerts/first to the `skip`"),
        (&source("t", "c/#"), "the topics of the alert first"),
        ("alert set x c/# --where $.a", "without `#`"),
        ("alert set x $SYS/+ --where $.a", "outside of $SYS"),
        ("alert set x c/+ --where $.a --topic a/+", "without wildcards"),
        ("alert set x c/+ --where $.a --until $.a<", "until: "),
        ("alert set x c/+ --where $.a>:limit", "no parameters"),
        ("alert set x c/+ --where $.alerts.x", "do not see alert topics"),
        ("alert set x c/+ --where $.alerts.first --for 0", "such as alerts/first"),
        ("presence set c/%u/alerts/first", "Presence could write"),
        ("alert raised x", "No alert has the name"),
    ] {
        assert_refused(&cluster, line, reason);
    }
    run(&cluster, "sync set c --skip c/+/alerts/+");
}

#[test]
fn select_warns_of_a_role_that_reads_the_alert_but_not_its_values() {
    let node = secured();
    set_role(&node, "whole", &["allow read c/%{site}/#"]);
    set_role(&node, "pager", &["allow read c/+/+/alerts/+"]);
    let warnings = |select: &[&str]| {
        let alert = json!({ "filter": "c/+/+", "where": "$.state.c > 8", "select": select });
        security::put(&node, ADMIN, "/v1/alerts/x", &alert).ok().json()["warnings"].to_string()
    };
    assert_eq!(warnings(&[]), "null");
    let warned = warnings(&["$.state.c"]);
    assert!(
        warned.contains("the role `pager` may read the alert") && !warned.contains("whole"),
        "{warned}"
    );
}
