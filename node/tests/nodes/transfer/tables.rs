//! Export and import of tables and trees.

use std::fs;

use banyan_testing::banyanctl;
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::state;
use serde_json::{Value, json};

use super::support::{assert_contains, publish, records, run};

fn payloads(cluster: &Cluster) -> Vec<[Value; 3]> {
    let parts = |record: &Value| ["topic", "payload", "payload_base64"].map(|member| record[member].clone());
    records(cluster, 0).iter().map(parts).collect()
}

/// Checks that the command `import` restores all values after they have changed.
#[track_caller]
fn assert_restores(cluster: &Cluster, import: &str, input: &str) {
    let before = payloads(cluster);
    publish(
        cluster,
        before
            .iter()
            .map(|[topic, ..]| state(topic.as_str().unwrap(), "changed")),
    );
    run(cluster, &format!("{import} --overwrite"), input, 0);
    assert_eq!(payloads(cluster), before, "{import}");
}

#[test]
fn later_line_wins_but_other_values_stay() {
    let cluster = Cluster::start(1, &[("packet_bytes_max", "50000")]);
    run(&cluster, "put d/old kept", "", 0);
    let table = "id;n\na;1,5\nold;2\nb;3\na;4\nold;5\na;6,5\n";
    let preview = run(&cluster, "import --topic d/{id} --dry-run", table, 0);
    assert_contains(
        &preview.stdout,
        "B       n     number\n\nTOPIC  PAYLOAD\nd/a    {\"n\":1.5}",
    );
    assert_contains(&preview.stderr, "row 5 repeats the topic d/a");
    assert_eq!(records(&cluster, 0).len(), 1);
    for skipped in ["2 skipped", "6 skipped"] {
        assert_contains(
            &run(&cluster, "import --topic d/{id} --value n", table, 1).stdout,
            skipped,
        );
        assert_eq!(
            Vec::from_iter(payloads(&cluster).into_iter().map(|[_, text, _]| text)),
            ["6.5", "3", "kept"]
        );
    }
    // It exceeds the packet size as JSON.
    let large = "\"".repeat(49_000);
    let lines = ["first", &large].map(|payload| json!({"topic": "a", "payload": payload}).to_string());
    run(&cluster, "import", &lines.join("\n"), 0);
    assert!(records(&cluster, 0)[0]["payload"] == large);
}

#[test]
fn exported_files_restore_the_payloads() {
    let (cluster, folder) = (Cluster::start(1, &[]), tempfile::tempdir().unwrap());
    let values = [
        (
            "=a",
            r#"{"=h":"=1+1","zip":"01067","n":-1.50,"any":null,"long":12345678901234567890}"#,
        ),
        ("d", r#"{"topic":"x"}"#),
        (
            "d//1",
            r#"{"=h":" ä,\"\n","zip":"","n":2,"any":"null","list":[{"a":1}],"on":true}"#,
        ),
        ("d/2", "{}"),
        ("d-e", "-21.5"),
    ];
    publish(&cluster, values.map(|(topic, payload)| state(topic, payload)));
    let tree: Value = serde_json::from_str(&run(&cluster, "export --format tree", "", 0).stdout).unwrap();
    assert_eq!([&tree["=a"]["zip"], &tree["d"][".value"]["topic"]], ["01067", "x"]);
    assert_restores(
        &cluster,
        "import --depth 3",
        &run(&cluster, "export --depth 3", "", 0).stdout,
    );
    assert_contains(&run(&cluster, "export --depth 2", "", 1).stderr, "d//1: ");

    publish(&cluster, [state("binary", [0xfb, 1]), state("text", "@A1")]);
    assert_contains(&run(&cluster, "export --format tree", "", 1).stderr, "a binary payload");
    assert_restores(&cluster, "import", &run(&cluster, "export --format tsv", "", 0).stdout);
    let path = folder.path().join("all.csv");
    run(&cluster, &format!("export --format csv {}", path.display()), "", 0);
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 1);
    let table = fs::read_to_string(&path).unwrap();
    for part in [
        "\u{feff}\"topic\",\"'=h\"",
        r#""'=a","'=1+1","'01067",-1.50"#,
        "'@A1",
        "'+wE=",
    ] {
        assert_contains(&table, part);
    }
    let import = format!("import {}", path.display());
    fs::write(&path, Vec::from_iter(table.encode_utf16().flat_map(u16::to_le_bytes))).unwrap();
    assert_restores(&cluster, &import, "");

    // The contents of the file have precedence over its name.
    fs::write(&path, run(&cluster, "export", "", 0).stdout).unwrap();
    assert_restores(&cluster, &import, "");

    let workbook = path.with_extension("xlsx");
    fs::write(&workbook, "PK\x03\x04").unwrap();
    assert_contains(
        &run(&cluster, &format!("import {}", workbook.display()), "", 2).stderr,
        "CSV UTF-8",
    );
}

#[test]
fn table_without_a_header_is_read_and_rounded_identifiers_are_named() {
    let cluster = Cluster::start(1, &[]);
    let import = |options: &str| {
        let line = format!("import - --topic d/{{id}} {options}");
        banyanctl::run_with_input(
            &cluster.url(0, ""),
            line.split_whitespace(),
            "a;1,5E+3\nb;3,56938E+14\nc;3,5E+14\n",
        )
    };
    assert!(import("").stderr.contains("add --columns"));
    assert!(import("--columns id,imei,more").stderr.contains("has 2 cells"));
    let ran = import("--columns id,imei");
    assert_eq!(
        (ran.code, ran.stderr.matches("rounded").count()),
        (0, 1),
        "{}",
        ran.stderr
    );
    assert!(
        ran.stderr.contains("row 2: column B (imei): `3,56938E+14`"),
        "{}",
        ran.stderr
    );
    assert_eq!(cluster.get(0, "/v1/topics/d/a").map(|(status, _)| status), Some(200));
}

#[test]
fn rows_of_other_programs_become_values() {
    let cluster = Cluster::start(1, &[]);
    let rows = [r#"{"_id":{"$oid":"a"},"n":1.50}"#, r#"{"_id":{"$oid":7},"n":"x"}"#];
    let (array, stored) = (format!("[{}]", rows.join(",")), [rows[1], rows[0]]);
    let drawn = [r#"{"n":2}"#, r#"{"n":1}"#];
    for (input, options, expected) in [
        (array.clone(), "", stored),
        (rows.join("\r\n"), "", stored),
        (array.replace(',', ",\n  ").replace('[', "\u{feff}[\n"), "", stored),
        (
            format!(r#"{{"tags":["a"],"hits":{{"total":2,"hits":{array}}}}}"#),
            "",
            stored,
        ),
        (array.clone(), "--value N", ["x", "1.50"]),
        (
            " _id.$oid | n\n-----+---\n a | 1\n 7 | 2\n(2 rows)\n".to_owned(),
            "",
            drawn,
        ),
        (
            "+---+---+\n| _id.$oid | n |\n+---+---+\n| a | 1 |\n| 7 | 2 |\n+---+---+\n".to_owned(),
            "",
            drawn,
        ),
        (
            "| _id.$oid | n |\n| --- | --: |\n| a | 1 |\n| 7 | 2 |\n".to_owned(),
            "",
            drawn,
        ),
    ] {
        run(
            &cluster,
            format!("import --overwrite --topic d/{{_id.$oid}} {options}").trim_end(),
            &input,
            0,
        );
        assert_eq!(
            Vec::from_iter(payloads(&cluster).into_iter().map(|[_, text, _]| text)),
            expected,
            "{input}"
        );
    }
    let ran = run(
        &cluster,
        "import --topic e/{id}",
        r#"[{"id":"a"},{"key":[{"id":"c"}]},{"id":"a/b"},{"id":null},{"id":{}},5]"#,
        1,
    );
    for reason in [
        "row 2: it has no member `id`, only key",
        "row 3: `id` would add",
        "row 4: `id` is empty",
        "row 5: `id` is neither",
        "row 6: ",
    ] {
        assert_contains(&ran.stderr, reason);
    }
    assert_eq!(records(&cluster, 0).len(), 3);
    // Single dashes are cells, and no line of a drawn table.
    run(&cluster, "import --topic f/{id}", "id|a|b\n-|-|-\n", 0);
    assert_eq!(records(&cluster, 0).len(), 4);
}
