//! A result is exact, or the command prints what it has and exits with 1.

use std::collections::BTreeMap;

use banyan_api::url::encode;
use banyan_testing::client::{Client, ConnectOptions};
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::packets::event;
use banyan_testing::wait;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::support::{assert_contains, records, run};

/// A cluster with `count` objects `d/+`, whose `state.n` counts from 0.
fn devices(count: usize) -> Cluster {
    let cluster = Cluster::start(1, &[]);
    let line = |n| json!({ "topic": format!("d/{n}/state"), "json": { "n": n } }).to_string();
    run(&cluster, "import", &Vec::from_iter((0..count).map(line)).join("\n"), 0);
    cluster
}

fn json_of(cluster: &Cluster, line: &str, code: i32) -> Value {
    serde_json::from_str(&run(cluster, &format!("-o json {line}"), "", code).stdout).unwrap()
}

#[test]
fn an_ordered_patch_changes_all_matches_unless_it_has_a_limit() {
    let cluster = devices(1_500);
    let patched = |options: &str| {
        let line = format!(r#"query d/+ --order-by $.state.n {options} --patch config {{"a":1}} --yes"#);
        json_of(&cluster, &line, 0)["patched"].take()
    };
    assert_eq!(patched("--reverse --limit 1"), 1);
    run(&cluster, "get d/1499/config", "", 0);
    let after = json_of(&cluster, "query d/+ --order-by $.state.n --limit 100", 0)["after"].take();
    assert_eq!(patched(&format!("--after {}", after.as_str().unwrap())), 1_400);
    assert_eq!(patched("--reverse"), 1_500);
    assert_eq!(run(&cluster, "list d/+/config --count", "", 0).stdout, "1500\n");
}

#[test]
fn an_ordered_query_prints_more_than_one_page() {
    let cluster = devices(10_050);
    for (options, count) in [("", 10_050), ("--limit 10001", 10_001)] {
        let result = json_of(&cluster, &format!("query d/+ --order-by $.state.n {options}"), 0);
        let numbers = result["items"]
            .as_array()
            .unwrap()
            .iter()
            .map(|item| &item["json"]["state"]["n"]);
        assert!(numbers.map(|n| n.as_u64().unwrap()).eq(0..count), "{options}");
    }
}

#[test]
fn a_query_fails_if_an_object_is_too_large_to_judge() {
    let cluster = devices(3);
    let query = "query d/+ --where $.state.n>0";
    assert_eq!(run(&cluster, &format!("{query} --count"), "", 0).stdout, "2\n");
    run(&cluster, "put d/text/state", r#"{"n":"high"}"#, 0);
    assert_contains(&run(&cluster, query, "", 0).stderr, "d/text");

    let large = json!({ "n": 7, "log": "x".repeat(1_100_000) });
    run(&cluster, "put d/large/state", &large.to_string(), 0);
    let counted = run(&cluster, &format!("{query} --count"), "", 1);
    assert_eq!(counted.stdout, "2\n");
    assert_contains(&counted.stderr, "d/large");
    assert_eq!(json_of(&cluster, query, 1)["items"][1]["topic"], "d/2");
    let patch = format!(r#"{query} --patch config {{"a":1}} --yes"#);
    assert_eq!(json_of(&cluster, &patch, 1)["patched"], 2);
}

#[test]
fn a_read_of_the_past_fails_if_topics_have_no_history() {
    let (cluster, folder) = (Cluster::start(1, &[]), tempfile::tempdir().unwrap());
    run(&cluster, "history set kept d/kept/# --keep-bytes 1M", "", 0);
    run(&cluster, "put d/other/a 1", "", 0);
    let revision = json_of(&cluster, "put d/kept/a 2", 0)["revision"].take();
    for line in [
        "export",
        "export --format csv",
        "export --format tree",
        "list",
        "children d",
        "query d/+",
    ] {
        let ran = run(&cluster, &format!("{line} --as-of {revision}"), "", 1);
        assert_contains(&ran.stdout, "kept");
        assert_contains(&ran.stderr, "without a history");
    }
    let file = folder.path().join("export");
    run(
        &cluster,
        &format!("export {} --as-of {revision}", file.display()),
        "",
        1,
    );
    assert_contains(&std::fs::read_to_string(file).unwrap(), r#""partial":true"#);
    run(&cluster, &format!("export --filter d/kept/# --as-of {revision}"), "", 0);

    assert_contains(&run(&cluster, "history show d/#", "", 1).stdout, "d/kept/a");
    assert_contains(
        &run(&cluster, "history show d/kept/a --from -1d --csv", "", 1).stdout,
        "d/kept/a",
    );
    run(&cluster, "put d/kept/a 3", "", 0);
    run(&cluster, &format!("history revert d/# --to {revision} --yes"), "", 1);
    assert_eq!(run(&cluster, "get d/kept/a", "", 0).stdout, "2");
}

#[test]
fn a_list_of_clients_fails_if_a_node_is_silent() {
    let cluster = Cluster::start(3, &[]);
    let follower = (cluster.wait_for_leader() + 1) % 3;
    cluster.kill(follower);
    for line in ["session ends", "-o json session ends", "security refusals"] {
        let silence = format!("node {} has not answered", cluster.id(follower));
        assert_contains(&run(&cluster, line, "", 1).stderr, &silence);
    }
}

#[test]
fn an_import_fails_if_it_skips_a_changed_row() {
    let cluster = Cluster::start(1, &[]);
    let (import, table) = ("import --topic d/{id}", "id,limit,name\n1,5,a\n2,6,b\n1,7,a\n");
    run(&cluster, import, table, 0);
    // Neither the earlier row of a topic nor the order of columns is a change.
    run(&cluster, import, table, 0);
    run(&cluster, import, "id,name,limit\n2,b,6\n", 0);

    let corrected = "id,limit,name\n1,7,a\n2,60,b\n3,1,c\n";
    let ran = run(&cluster, import, corrected, 1);
    assert_contains(&ran.stdout, "1 imported");
    assert_contains(&ran.stderr, "1 changed row without a timestamp, such as row 3 (d/2)");
    run(&cluster, &format!("{import} --if-absent"), corrected, 0);
    run(&cluster, &format!("{import} --overwrite"), corrected, 0);
    run(&cluster, import, corrected, 0);

    let large = json!("x".repeat(3_500_000));
    for (topic, first, second) in [
        ("version", json!({ "payload": "1.1" }), json!({ "payload": "1.10" })),
        (
            "code",
            json!({ "payload": "1" }),
            json!({ "payload": "1", "expires_at": 4_000_000_000_u64 }),
        ),
        ("large", json!({ "payload": large }), json!({ "json": large })),
    ] {
        for (mut line, code) in [(first.clone(), 0), (first, 0), (second, 1)] {
            line["topic"] = topic.into();
            run(&cluster, "import", &line.to_string(), code);
        }
    }
}

#[test]
fn a_value_that_never_expires_stays_so_after_an_import_and_a_patch() {
    let (source, target) = (Cluster::start(1, &[]), Cluster::start(1, &[]));
    run(&source, "put n/lasting {}", "", 0);
    run(&source, "put n/passing {} --expiry 9000", "", 0);
    run(&target, "defaults set n --expiry 600", "", 0);
    run(&target, "import", &run(&source, "export", "", 0).stdout, 0);
    run(
        &target,
        "import",
        r#"{"topic":"n/typed","payload":"1","expires_at":null}"#,
        0,
    );
    run(&target, r#"patch n/lasting {"a":1}"#, "", 0);
    run(&target, r#"query n --patch lasting {"b":1} --yes"#, "", 0);
    let lasts = records(&target, 0)
        .into_iter()
        .map(|record| record["expires_at"].is_null());
    assert_eq!(Vec::from_iter(lasts), [true, false, false]);
}

/// Neighbours have the same double. The last three exceed 64 bits.
const SIMS: [&str; 8] = [
    "-8949020000123456789",
    "-8949020000123456788",
    "8949020000123456787",
    "8949020000123456788",
    "8949020000123456789",
    "89490200001234567891",
    "89490200001234567892",
    "89490200001234567893",
];

/// The texts of the members `name` in the list `list` of the answer to `target`.
fn texts(cluster: &Cluster, target: &str, list: &str, name: &str) -> Vec<String> {
    type Members = BTreeMap<String, Box<RawValue>>;
    let (status, body) = cluster.get(0, target).expect("an answer");
    assert_eq!(status, 200, "{body}");
    let answer: Members = serde_json::from_str(&body).unwrap();
    let items: Vec<Members> = serde_json::from_str(answer[list].get()).unwrap();
    Vec::from_iter(items.iter().map(|item| item[name].get().to_owned()))
}

#[test]
fn long_integers_are_exact_in_orders_groups_and_views() {
    let cluster = Cluster::start(1, &[]);
    // The order of the topics is the opposite one.
    let topics = ["h", "g", "f", "e", "d", "c", "b", "a"].map(|name| format!("sim/{name}"));
    for (topic, sim) in topics.iter().zip(SIMS) {
        let value = format!(r#"{{"id":{sim},"ids":[{sim}],"text":"{sim}"}}"#);
        run(&cluster, &format!("put {topic}"), &value, 0);
    }
    let quoted = topics.map(|topic| format!("\"{topic}\""));
    // The second round reads columns.
    for field in ["$.id", "number($.text)", "$.ids", "$.id"] {
        let query = |parameter: &str| format!("/v1/objects?filter=sim/%2B&{parameter}={}", encode(field));
        assert_eq!(texts(&cluster, &query("order_by"), "items", "topic"), quoted, "{field}");
        let first = texts(&cluster, &(query("order_by") + "&limit=3"), "items", "topic");
        assert_eq!(first, quoted[..3], "{field}");
        let keys = texts(&cluster, &query("group_by"), "groups", "key");
        let keys = Vec::from_iter(keys.iter().map(|key| key.trim_matches(['[', ']'])));
        assert_eq!(keys, SIMS, "{field}");
    }
    for (name, definition) in [
        ("declared", json!({ "filter": "sim/+", "key": "$.id" })),
        ("computed", json!({ "filter": "sim/+", "map": "doc => emit(doc.id)" })),
    ] {
        let url = cluster.url(0, &format!("/v1/views/{name}"));
        ureq::put(url).send(definition.to_string()).expect("a view");
        let rows = format!("/v1/views/{name}/rows");
        wait::until("the index", READY_TIMEOUT, || {
            cluster.get(0, &rows).filter(|(status, _)| *status == 200)
        });
        assert_eq!(texts(&cluster, &rows, "items", "key"), SIMS, "{name}");
        for sim in SIMS {
            assert_eq!(
                texts(&cluster, &format!("{rows}?key={sim}"), "items", "key"),
                [sim],
                "{name}"
            );
        }
    }
}

#[test]
fn an_export_replaces_no_later_change_of_its_timestamp() {
    let (cluster, other) = (Cluster::start(1, &[]), Cluster::start(1, &[]));
    let export_after = |payload: &str| {
        run(&cluster, &format!("put door {payload} --timestamp 1700000000"), "", 0);
        run(&cluster, "export", "", 0).stdout
    };
    let (first, second) = (export_after("open"), export_after("closed"));
    let edited = second.replace("closed", "ajar");
    for (target, file, expected) in [
        (&cluster, &first, "closed"),
        (&other, &first, "open"),
        (&other, &second, "closed"),
        (&other, &first, "closed"),
        (&other, &edited, "ajar"),
    ] {
        run(target, "import", file, 0);
        assert_eq!(run(target, "get door", "", 0).stdout, expected, "{file}");
    }
}

#[test]
fn a_kept_command_is_not_replayed_after_it_was_written_back() {
    let (cluster, folder) = (Cluster::start(1, &[]), tempfile::tempdir().unwrap());
    let ok = |line: &str, input: &str| run(&cluster, line, input, 0).stdout;
    ok("keep set k plant/#", "");
    ok("history set h plant/#", "");
    let mut operator = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("operator"));
    operator.put(event("plant/pump", r#"{"dose":5}"#));
    let (export, snapshot) = (ok("export", ""), folder.path().join("backup").display().to_string());
    let revision = json_of(&cluster, "list", 0)["revision"].take();
    ok(&format!("snapshot save {snapshot}"), "");
    ok("put plant/valve open", "");
    for (line, input) in [
        ("import --overwrite", export.as_str()),
        (&format!("import {snapshot} --filter plant/pump --overwrite"), ""),
        (&format!("history revert plant/pump --to {revision} --yes"), ""),
        (r#"patch plant/pump {"note":1}"#, ""),
    ] {
        operator.put(event("plant/pump", r#"{"dose":9}"#));
        ok(line, input);
        let mut pump = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("pump"));
        pump.follow("plant/#");
        assert_eq!(pump.next().payload, "open", "{line}");
    }
}

#[test]
fn a_merging_rule_keeps_a_value_without_expiry_so() {
    let cluster = Cluster::start(1, &[]);
    for line in [
        "defaults set d --expiry 1h",
        "put d/a {} --expiry never",
        "keep set k d/# --merge",
    ] {
        run(&cluster, line, "", 0);
    }
    let mut device = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("device"));
    for topic in ["d/a", "d/b", "d/b"] {
        device.put(event(topic, r#"{"n":1}"#));
    }
    let expire = records(&cluster, 0)
        .into_iter()
        .map(|record| record["expires_at"].is_u64());
    assert_eq!(Vec::from_iter(expire), [false, true]);
}
