//! `banyanctl view`, and `--where`.

use std::fs;

use banyan_testing::cluster::Cluster;
use banyan_testing::cluster::READY_TIMEOUT;
use banyan_testing::wait;
use serde_json::{Value, json};

use super::support::{Running, assert_contains, numbered, run};

#[test]
fn queries_select_page_and_group() {
    let cluster = Cluster::start(1, &[]);
    let ok = |line: &str| run(&cluster, line, "", 0).stdout;
    let items = |options: &str| {
        let mut page: Value = serde_json::from_str(&ok(&format!("view query n -o json {options}"))).unwrap();
        serde_json::from_value::<Vec<Value>>(page["items"].take()).unwrap()
    };
    let values = |options| Vec::from_iter(items(options).iter().map(|row| row["value"].as_u64().unwrap()));
    run(&cluster, "import", &numbered(1_100), 0);
    let put = ok("view set n --filter n/# --where $>0 --key topic[2] --key $ --value $");
    assert_contains(&put, "n: 1,099 rows, no errors, built by 1 of 1 node in");
    assert_contains(&ok("view list"), "n     n/#     1,099");
    assert_contains(&ok("view show n"), r#"key     ["topic[2]","$"]"#);

    let all = Vec::from_iter((2..1_100).step_by(2).chain((1..1_100).step_by(2)));
    assert_eq!(values("--startkey -1"), all);
    assert_eq!(values("--limit 1001"), all[..1_001]);
    assert_eq!(values(r#"--key ["b",3] --key ["a",2]"#), [3, 2]);
    assert_eq!(values(r#"--endkey ["a",6] --exclude-end --reverse"#), [4, 2]);
    assert_eq!(items("--group-level all")[1_098]["count"], 1);
    assert_eq!(ok(r#"view query n --prefix ["b"] --count"#), "550\n");
    assert_contains(&ok("view query n --records --limit 1"), "2      n/0002/a  2\n1 row at");
    assert_contains(
        &ok("view query n --group-level 1"),
        "550    302500  1    1099\n2 groups",
    );
    assert_eq!(
        ok("view watch n --group-level 0 --from-start --limit 1"),
        "null\t1099\t604450\t1\t1099\n"
    );

    assert_eq!(ok("list --where $>=50").lines().skip(1).count(), 1_050);
    assert_contains(&ok("watch --where $==7 --from-start --limit 1"), "\tn/0007/b\t7");

    for (line, code) in [
        ("list --where $>", 2),
        ("view query n --key text", 2),
        ("view show n/rows", 2),
        ("view set n --filter # --key name", 2),
        ("view set n --filter # --key $ --if-absent", 1),
        ("view delete n --if-revision 1", 1),
        ("view delete n", 0),
        ("view query n", 3),
        ("view watch n", 3),
    ] {
        run(&cluster, line, "", code);
    }
}

#[test]
fn functions_are_tried_out_and_report_their_errors() {
    const FUNCTION: &str = "function (doc) {\n  log(doc._id)\n  emit(doc.a.b)\n}";
    let cluster = Cluster::start(1, &[]);
    let put = |options: &str, function: &str, code| {
        run(
            &cluster,
            &format!("view set f --filter + --map - {options}"),
            function,
            code,
        )
    };
    run(&cluster, r#"put good {"a":{"b":7}}"#, "", 0);
    run(&cluster, "put bad {}", "", 0);
    let trial = put("--dry-run", FUNCTION, 0).stdout;
    for part in ["log: good", "7    null   good", "1 row and 1 error from 2 records"] {
        assert_contains(&trial, part);
    }
    run(&cluster, "view show f", "", 3);
    assert_contains(&put("", "function (doc) {\n  emit(,)\n}", 2).stderr, "line 2");
    assert_contains(&put("", "fun\0", 2).stderr, "UTF-8");

    assert_contains(&put("", FUNCTION, 0).stdout, "1 row, 1 error");
    assert_contains(&run(&cluster, "view errors f", "", 0).stdout, "TypeError");
    let from_windows = format!("\u{feff}{FUNCTION}\n").replace('\n', "\r\n");
    assert_eq!(
        put("--no-wait", FUNCTION, 0).stdout,
        put("--no-wait", &from_windows, 0).stdout
    );
}

#[test]
fn watch_and_put_survive_the_loss_of_a_node() {
    let (cluster, file) = (Cluster::start(3, &[]), tempfile::NamedTempFile::new().unwrap());
    let ok = |line: &str| run(&cluster, line, "", 0).stdout;
    let watched = |end: &str| {
        wait::until(end, READY_TIMEOUT, || {
            fs::read_to_string(&file).ok().filter(|text| text.ends_with(end))
        })
    };
    ok("put a 1");
    ok("put b 2");
    ok("view set v --filter + --key $");
    let _watch = Running::with_output(&cluster, "view watch v --from-start", file.reopen().unwrap());
    watched("\tb\t2\tnull\n");

    cluster.kill(0);
    // Unlike `delete`, a transaction is repeated during an election.
    run(
        &cluster,
        "txn",
        &json!({"then": [{"delete": {"topic": "a"}}]}).to_string(),
        0,
    );
    assert!(!watched("\ta\t(no rows)\n").contains("(reset)"));

    assert_contains(&ok("view set v --filter + --key topic"), "! node 1 does not answer");
    assert_contains(&ok("view query v"), "\"b\"  null");
    assert_eq!(watched("\tb\t\"b\"\tnull\n").lines().nth_back(1), Some("(reset)"));
}

#[test]
fn imported_views_see_the_documents_of_their_database() {
    let cluster = Cluster::start(1, &[]);
    let ok = |line: &str| run(&cluster, line, "", 0).stdout;
    let keys = |view: &str| {
        let page: Value = serde_json::from_str(&ok(&format!("view query {view} -o json"))).unwrap();
        Value::from_iter(page["items"].as_array().unwrap().iter().map(|row| row["key"].clone()))
    };
    let map = "function (doc) { if (doc._id.indexOf('order:') === 0) emit(doc._id) };";
    let design = json!({"views": {"byId": {"map": map, "reduce": "_count"}}, "validate_doc_update": "function () {}"});
    let records = [
        ("_design/orders", design),
        ("order:1%2B", json!({"_id": "x"})),
        ("order:2", json!(7)),
        ("user", json!({})),
    ];
    let lines =
        records.map(|(id, payload)| json!({"topic": format!("shop/{id}"), "payload": payload.to_string()}).to_string());
    run(&cluster, "import", &lines.join("\n"), 0);
    run(&cluster, "view import --database shop", "", 3);
    ok("sync set shop");

    assert_contains(&ok("view import --database shop --dry-run"), "2 rows and no errors");
    run(&cluster, "view show shop-orders-byid", "", 3);
    let report = ok("view import --database shop");
    assert_contains(&report, "for _count, query with group_level");
    assert_contains(&report, "`validate_doc_update` is not imported");
    assert_eq!(keys("shop-orders-byid"), json!(["order:1+", "order:2"]));
    ok("view import --database shop --design orders");
    ok("view set ids --database shop --key $._id");
    assert_eq!(keys("ids"), json!(["order:1+", "order:2", "user"]));
    for (options, advice) in [("shops", "sync set"), ("shop --filter +", "begin it with shop/")] {
        assert_contains(
            &run(&cluster, &format!("view set ids --key $ --database {options}"), "", 2).stderr,
            advice,
        );
    }

    let [of_rev, with_module] = ["doc => emit(doc._rev)", "doc => require('a')"].map(|map| json!({"map": map}));
    let views = json!({"byId": of_rev, "A": of_rev, "a": of_rev, "b": with_module, "c": {"map": "("}});
    let file = json!({"_id": "_design/orders", "views": views}).to_string();
    let partial = run(&cluster, "view import --database shop --no-wait -", &file, 1);
    assert_contains(&partial.stderr, "4 of 5 views");
    for part in [
        "--overwrite",
        "the same name",
        "require()",
        "doc._rev is always undefined",
    ] {
        assert_contains(&partial.stdout, part);
    }
}
