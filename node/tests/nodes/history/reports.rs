//! A report is complete, or the command fails.

use banyan_testing::cluster::Cluster;
use banyan_testing::{banyanctl, wait};
use serde_json::{Value, json};

use super::{TIMEOUT, assert_refused, column, get, run, run_with_code, start, write};

fn fails(cluster: &Cluster, options: &str) -> bool {
    let ran = banyanctl::run(cluster, &[0], &format!("history show plant/a {options}"));
    let is_incomplete = ran.stderr.contains("values may be missing");
    assert_eq!(ran.code, i32::from(is_incomplete), "{ran:?}");
    is_incomplete
}

/// Bounds the history to `changes`, and returns its horizon once it has dropped the others.
fn trim(cluster: &Cluster, changes: u64) -> Value {
    run(cluster, &format!("history set plant --keep-changes {changes} --yes"));
    wait::until("the trimming", TIMEOUT, || {
        let history = get(cluster, 0, "/v1/histories/plant");
        (history["changes"] == changes).then(|| history["horizon"].clone())
    })
}

#[test]
fn range_that_begins_before_the_oldest_kept_value_is_marked() {
    let cluster = start(1, &[]);
    let revisions = [9, 1, 2, 3, 4].map(|value| write(&cluster, &format!("put plant/a {value}")));
    assert!(!fails(&cluster, &format!("--since {}", revisions[0])));
    let horizon = trim(&cluster, 2);

    for options in [
        "--from -30d",
        "--from -30d --step 30d",
        "--from -30d --csv",
        "--from -30d -o json",
        "--to -30d",
        &format!("--since {}", revisions[0]),
        &format!("--until {}", revisions[0]),
    ] {
        assert!(fails(&cluster, options), "{options}");
    }
    let since_horizon = format!("--since {}", horizon["revision"]);
    for options in ["", &since_horizon, &format!("{since_horizon} --from -30d")] {
        assert!(!fails(&cluster, options), "{options}");
    }
    let from = |time_us: u64| get(&cluster, 0, &format!("/v1/history?topic=plant/a&from={time_us}"));
    let time_us = horizon["time"].as_u64().unwrap();
    assert_eq!(from(time_us - 1)["truncated"], true);
    assert_eq!(from(time_us)["truncated"], Value::Null);

    let stream = ureq::get(cluster.url(0, "/v1/history?topic=plant/a&from=60"))
        .header("accept", "application/x-ndjson")
        .call();
    let text = stream.unwrap().body_mut().read_to_string().unwrap();
    assert!(text.lines().last().unwrap().contains(r#""truncated":true"#), "{text}");
}

#[test]
fn later_page_that_has_lost_items_is_marked() {
    let cluster = start(1, &[]);
    for value in 1..=6 {
        write(&cluster, &format!("put plant/a {value}"));
    }
    let next = |page: &Value| {
        let cursor = page["next"].as_str().unwrap();
        get(&cluster, 0, &format!("/v1/history?limit=1&cursor={cursor}"))
    };
    let second = next(&get(&cluster, 0, "/v1/history?topic=plant/a&limit=1"));
    assert_eq!(
        (column(&second, "payload"), &second["truncated"]),
        (json!(["2"]), &Value::Null)
    );
    trim(&cluster, 1);
    let third = next(&second);
    assert_eq!(
        (column(&third, "payload"), &third["truncated"]),
        (json!(["5"]), &json!(true))
    );
    assert_eq!(next(&third)["truncated"], true);
}

#[test]
fn csv_has_whole_values_and_no_formulas() {
    let cluster = start(1, &[]);
    let long = "x".repeat(500);
    let values = ["-1.5", "2.5", "=1+1", r#"{"a":"b,c"}"#, &long];
    let revisions = Vec::from_iter(
        (60..)
            .zip(values)
            .map(|(second, value)| write(&cluster, &format!("put plant/a --timestamp {second} -- {value}"))),
    );
    run(&cluster, "delete plant/a");

    let csv = banyanctl::ok(&cluster, &[0], "history show plant/a --csv");
    let lines = Vec::from_iter(csv.lines());
    assert_eq!(
        lines[0],
        concat!(
            "\u{feff}",
            r#""topic","timestamp","revision","writer","user","deleted","value""#
        )
    );
    let cells = [
        "-1.5",
        "2.5",
        r#""'=1+1""#,
        r#""{""a"":""b,c""}""#,
        &format!("\"{long}\""),
    ];
    for ((line, cell), revision) in lines[1..].iter().zip(cells).zip(revisions) {
        assert!(line.starts_with(r#""plant/a","1970-01-01T00:01:0"#), "{line}");
        assert!(line.contains(&format!(",{revision},")), "{line}");
        assert!(line.ends_with(&format!(r#","false",{cell}"#)), "{line}");
    }
    assert!(lines.len() == 7 && lines[6].ends_with(r#","true","""#), "{csv}");

    let steps = banyanctl::ok(&cluster, &[0], "history show plant/a --step 1m --csv");
    assert!(steps.trim_end().ends_with(",2,-1.5,0.5,2.5,2.5,1,0.5,4,0,3"), "{steps}");
    assert_refused(&cluster, "history show plant/a --csv -o json", "either");
}

#[test]
fn csv_of_days_has_local_dates_and_no_day_before_the_range() {
    let cluster = start(1, &[]);
    // 23:00 on 10 January 1970 in UTC+2, and 01:00 on the next day.
    for (value, second) in [(9, 853_200), (1, 860_400)] {
        write(&cluster, &format!("put plant/a {value} --timestamp {second}"));
    }
    let line = "history show plant/a --from 1970-01-11T00:00+02:00 --to 1970-01-11T02:00+02:00 --step 1d --step-offset -2h --csv";
    assert_eq!(
        Vec::from_iter(banyanctl::run(&cluster, &[0], line).stdout.lines().skip(1)),
        [r#""plant/a","1970-01-11T00:00:00+02:00",1,1,1,9,1,1,5,0.5,1,0"#]
    );
}

#[test]
fn one_step_covers_exactly_the_range() {
    let cluster = start(1, &[]);
    for (value, second) in [(9, 119), (1, 121), (2, 419), (9, 420)] {
        write(&cluster, &format!("put plant/a {value} --timestamp {second}"));
    }
    let line = "history show plant/a --from 1970-01-01T00:02Z --to 1970-01-01T00:07Z --step all";
    let step = json!({
        "topic": "plant/a", "at": 120_000_000, "ends_at": 420_000_000, "from": "1970-01-01T00:02:00Z",
        "count": 2, "sum": 3.0, "mean": 1.5, "min": 1.0, "max": 9.0, "last": 2.0, "average": 309.0 / 300.0,
        "increase": 8.5, "resets": 1, "mismatched": 0,
    });
    // The range begins before the history.
    assert_eq!(run_with_code(&cluster, line, 1)["steps"], json!([step]));
    assert_eq!(
        run_with_code(&cluster, &format!("{line} --limit 1"), 1)["steps"],
        json!([step])
    );
    let wrong_path = banyanctl::run(&cluster, &[0], &format!("{line} --path $.state.bar"));
    assert!(
        wrong_path.stderr.contains("has a number at $.state.bar"),
        "{wrong_path:?}"
    );
    assert_refused(&cluster, "history show plant/a --from -1d --step all", "--to");
    assert_refused(&cluster, &format!("{line} --step-offset 1m"), "omit --step-offset");
}

#[test]
fn a_bill_has_the_local_days_of_each_customer() {
    let cluster = start(1, &[]);
    for (meter, kwh, time) in [
        ("acme/1", "149", "10-26T12:00+01:00"),
        ("acme/1", "100", "10-24T12:00+02:00"),
        // A wrong reading is corrected, and the correction is taken back.
        ("acme/2", "5", "10-25T09:00+01:00"),
        ("acme/2", "\"1\"", "10-25T08:00+01:00"),
        ("acme/2", "2", "10-25T08:00+01:00"),
        ("acme/2", "\"1\"", "10-25T08:00+01:00"),
        ("bolt/1", "\"off\"", "10-25T08:00+01:00"),
    ] {
        let line = format!(r#"put plant/{meter} {{"kwh":{kwh}}} --timestamp 2026-{time}"#);
        banyanctl::ok(&cluster, &[0], &line);
    }
    let line = "history show plant/+/+ --path $.kwh --from 2026-10-25 --to 2026-10-27 --zone Europe/Berlin --group-by topic[1]";
    let days = banyanctl::run(&cluster, &[0], &format!("{line} --step 1d --csv"));
    assert_eq!(
        Vec::from_iter(days.stdout.lines().skip(1)),
        [
            r#""acme","2026-10-25T00:00:00+02:00",2,2,1,3,100,5,6,52.375,29,0,0"#,
            r#""acme","2026-10-26T00:00:00+01:00",2,1,5,149,149,149,149,64.75,12,0,0"#,
            r#""bolt","2026-10-25T00:00:00+02:00",1,0,"","","","",0,"",0,0,1"#,
        ]
    );
    let month = run_with_code(&cluster, &format!("{line} --step 1mo"), 1);
    assert_eq!(
        (&month["steps"][0]["increase"], &month["mismatched"]),
        (&json!(41.0), &json!(1))
    );
    let doubt = json!({ "topic": "plant/bolt/1", "cause": "`$.kwh` finds a string, but needs a number" });
    assert_eq!(month["doubts"], json!([doubt]));

    let first_step =
        |query: &str| get(&cluster, 0, &format!("/v1/history?topic=plant/acme/1&limit=1&{query}"))["steps"][0].take();
    assert_eq!(first_step("step_s=7d&path=$.kwh")["from"], "2026-10-19T00:00:00Z");
    let step = first_step("step_s=1d&path=number($.kwh)&from=2026-10-24T00:00+05:30");
    assert_eq!(
        (&step["from"], &step["sum"]),
        (&json!("2026-10-24T00:00:00+05:30"), &json!(100.0))
    );
    for (options, advice) in [
        ("--step 1d --zone Berlin", "IANA"),
        ("--from 2026-10-01", "give a `zone`"),
        ("--step 0", "1mo"),
        ("--step 1mo --step-offset 1h", "cannot be combined"),
        ("--step 1d --group-by $.site", "topic[1]"),
        ("--step 1d --path time($)", "not available here"),
    ] {
        assert_refused(&cluster, &format!("history show plant/# {options}"), advice);
    }
}

#[test]
fn set_creates_a_history_and_changes_its_bounds() {
    let cluster = start(1, &[]);
    assert_refused(&cluster, "history set yard --keep 1d", "write its filter");
    run(&cluster, "history set yard yard/# --keep 1d --keep-bytes 1M");
    run(&cluster, "history set yard yard/# --keep 2d");
    assert_refused(&cluster, "history set yard yard/+ --keep 3d", "cannot be changed");
    let yard = get(&cluster, 0, "/v1/histories/yard");
    assert_eq!(
        json!([yard["filter"], yard["keep_s"], yard["keep_bytes"]]),
        json!(["yard/#", 172_800, 1 << 20])
    );
}
