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
        r#""topic","timestamp","revision","writer","user","deleted","value""#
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
    assert!(steps.trim_end().ends_with(",2,-1.5,0.5,2.5,2.5,1"), "{steps}");
    assert_refused(&cluster, "history show plant/a --csv -o json", "either");
}

#[test]
fn csv_of_days_has_local_dates_and_no_day_before_the_range() {
    let cluster = start(1, &[]);
    // 23:00 on 10 January 1970 in UTC+2, and 01:00 on the next day.
    for (value, second) in [(9, 853_200), (1, 860_400)] {
        write(&cluster, &format!("put plant/a {value} --timestamp {second}"));
    }
    let line = "history show plant/a --from 1970-01-11T00:00+02:00 --step 1d --step-offset -2h --csv";
    assert_eq!(
        Vec::from_iter(banyanctl::run(&cluster, &[0], line).stdout.lines().skip(1)),
        [r#""plant/a","1970-01-11T00:00:00+02:00",1,1,1,1,1,1"#]
    );
}

#[test]
fn one_step_covers_exactly_the_range() {
    let cluster = start(1, &[]);
    for (value, second) in [(9, 119), (1, 121), (2, 419), (9, 420)] {
        write(&cluster, &format!("put plant/a {value} --timestamp {second}"));
    }
    let line = "history show plant/a --from 1970-01-01T00:02Z --to 1970-01-01T00:07Z --step all";
    let step =
        json!({"topic": "plant/a", "at": 120_000_000, "count": 2, "min": 1.0, "max": 2.0, "sum": 3.0, "last": 2.0});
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
