//! Export and import of NDJSON.

use banyan_testing::cluster::Cluster;
use banyan_testing::packets::{state, with_properties};
use serde_json::json;

use super::support::{assert_contains, assert_copied, enforce, numbered, publish, records, run, varied};

const SMALL_PACKETS: &[(&str, &str)] = &[("packet_bytes_max", "50000")];

#[test]
fn copy_keeps_payloads_properties_and_times() {
    let (source, target) = (Cluster::start(1, SMALL_PACKETS), Cluster::start(1, SMALL_PACKETS));
    publish(&source, varied());
    let mut large = with_properties(state("large", vec![0xff; 49_800]), &[("unit", "°C")]);
    large.message_expiry_s = Some(600);
    publish(&source, [large, state("quotes", "\"".repeat(49_800))]);
    run(&source, "import", &numbered(2_500), 0);
    let export = run(&source, "export", "", 0).stdout;
    assert_contains(&run(&target, "import -", &export, 0).stdout, "2,506 imported");
    assert_copied(&source, &target, &[]);
}

#[test]
fn import_keeps_qos_and_never_expires() {
    let source = Cluster::start(1, &[]);
    run(&source, "defaults set n --expiry 600", "", 0);
    let line = |qos| json!({ "topic": format!("n/{qos}"), "payload": "x", "qos": qos, "never_expires": qos != 1 });
    let lines = [0, 1, 2, 3].map(|qos| line(qos).to_string()).join("\n");
    assert_contains(&run(&source, "import", &lines, 1).stdout, "3 imported");
    for qos in 0..=2 {
        let (_, body) = source
            .get(0, &format!("/v1/topics/n/{qos}?view=record&qos=true"))
            .unwrap();
        let record: serde_json::Value = serde_json::from_str(&body).unwrap();
        assert_eq!(record["qos"], qos);
        assert_eq!(record["expires_at"].is_null(), qos != 1);
    }
}

#[test]
fn newer_values_and_deletions_win_unless_overwritten() {
    let cluster = Cluster::start(1, &[]);
    run(&cluster, "import", &numbered(2), 0);
    let export = run(&cluster, "export", "", 0).stdout;
    run(&cluster, "put n/0000/a newer", "", 0);
    run(&cluster, "delete n/0001/b", "", 0);
    assert_contains(&run(&cluster, "import", &export, 0).stdout, "2 skipped");
    assert_contains(&run(&cluster, "import", &numbered(1), 1).stdout, "1 skipped");
    assert_eq!(records(&cluster, 0)[0]["payload"], "newer");
    assert_contains(&run(&cluster, "import --overwrite", &export, 0).stdout, "2 imported");
    assert_eq!(records(&cluster, 0)[0]["payload"], "0");
}

#[test]
fn streamed_list_keeps_digits_and_order() {
    let (source, target) = (Cluster::start(1, &[]), Cluster::start(1, &[]));
    for (topic, json) in [("a", r#"{"z": 1.0,"a":123456789012345678901}"#), ("b", "null")] {
        run(
            &source,
            &format!("put {topic} --content-type application/json"),
            json,
            0,
        );
    }
    let request = ureq::get(source.url(0, "/v1/topics")).header("Accept", banyan_api::NDJSON);
    let list = request.call().unwrap().body_mut().read_to_string().unwrap();
    run(
        &target,
        "import",
        &format!("\u{feff}{}", list.replace('\n', "\r\n\r\n")),
        0,
    );
    assert_copied(&source, &target, &[]);
}

#[test]
fn missing_lines_are_reported() {
    let cluster = Cluster::start(1, &[]);
    run(&cluster, "import", &numbered(3), 0);
    let export = run(&cluster, "export", "", 0).stdout;
    let (first, rest) = export.split_once('\n').unwrap();
    for (input, reason) in [
        (first, "truncated after line 1"),
        (&export[..first.len() + 9], "line 2: EOF"),
        (rest, "3 values, but 2"),
        ("", "empty"),
    ] {
        assert_contains(&run(&cluster, "import", input, 1).stderr, reason);
    }
    run(&cluster, "import --partial", first, 0);
    run(&cluster, "import", &export.repeat(2), 0);
}

#[test]
fn dry_run_rejects_the_same_lines_as_the_import() {
    let cluster = Cluster::start(1, SMALL_PACKETS);
    let largest = "x".repeat(50_000 - 128 - 1);
    let lines = [
        json!({"topic": "a/+", "payload": "x"}),
        json!({"topic": "$SYS/a", "payload": "x"}),
        json!({"topic": "a", "payload": ""}),
        json!({"topic": "a", "payload": "x", "expiry": 5}),
        json!({"topic": "a", "payload": "x", "timestamp": 9_000_000_000_000_000_u64}),
        json!({"topic": "a", "payload": "x", "truncated": true}),
        json!({"topic": "ab", "payload": largest}),
        json!({"topic": "a", "payload": largest}),
        json!({"topic": "old", "payload": "x", "expires_at": 1_490_347_944_893_743_u64}),
    ];
    let input = lines.map(|line| line.to_string()).join("\n");
    for (line, stored) in [("import --dry-run", 0), ("import", 1)] {
        let ran = run(&cluster, line, &input, 1);
        for number in 1..=7 {
            assert_contains(&ran.stderr, &format!("line {number}: "));
        }
        assert_contains(&ran.stdout, "1 expired\n7 rejected");
        assert_eq!(records(&cluster, 0).len(), stored);
    }
}

#[test]
fn import_needs_only_rights_to_its_topics() {
    let cluster = Cluster::start(1, &[]);
    let input = format!(
        "{}\n{}{}",
        enforce(&cluster),
        numbered(2),
        json!({"topic": "other", "payload": "x"})
    );
    let ran = run(&cluster, "--login app import", &input, 1);
    assert_contains(&ran.stdout, "2 imported");
    assert_contains(&ran.stderr, "line 3: other: The rules do not permit");
    run(&cluster, "--login app import --filter n/#", &input, 0);
    assert_contains(&run(&cluster, "import", &numbered(1), 1).stderr, "--login");
}
