//! The options of `banyanctl` and the files of an import take the same spellings of times and durations.

use std::time::UNIX_EPOCH;

use banyan_api::timestamp::format_utc;
use banyan_testing::cluster::Cluster;
use serde_json::{Value, json};

use super::support::{assert_contains, run};

fn record(cluster: &Cluster, topic: &str) -> Value {
    serde_json::from_str(&run(cluster, &format!("-o json get {topic}"), "", 0).stdout).unwrap()
}

#[test]
fn every_option_takes_every_duration() {
    let cluster = Cluster::start(1, &[]);
    for duration in ["5400", "5400s", "90m", "1h30m", "1.5h"] {
        run(&cluster, &format!("put a 1 --expiry {duration}"), "", 0);
        let record = record(&cluster, "a");
        let life_us = record["expires_at"].as_u64().unwrap() - record["timestamp"].as_u64().unwrap();
        assert!(life_us.abs_diff(5_400_000_000) < 60_000_000, "{record}");
        for line in [
            "defaults set d --expiry",
            "keep set k k/# --expiry",
            "presence set --keep",
            "history set h h/# --keep-bytes 1M --keep",
            "group set g --ack-timeout",
            "sync set s --pace",
            "member add --learner --dry-run --expires",
            "member add --learner --dry-run --timeout",
        ] {
            run(&cluster, &format!("{line} {duration}"), "", 0);
        }
        assert_contains(&run(&cluster, "defaults show d", "", 0).stdout, "5400");
    }
    for wrong in ["soon", "1500ms", "9999999999d"] {
        run(&cluster, &format!("put a 1 --expiry {wrong}"), "", 2);
    }
}

#[test]
fn every_option_and_an_import_take_every_time() {
    let cluster = Cluster::start(1, &[]);
    run(&cluster, "history set h h/# --keep-bytes 1M", "", 0);
    run(&cluster, "put h/a first", "", 0);
    // A whole second after the first write, and before the second.
    let first_s = record(&cluster, "h/a")["timestamp"].as_u64().unwrap() / 1_000_000;
    let time_s = first_s + 2;
    banyan_testing::wait::until("a later second", std::time::Duration::from_secs(60), || {
        (UNIX_EPOCH.elapsed().unwrap().as_secs() > time_s).then_some(())
    });
    run(&cluster, "put h/a second", "", 0);
    let time_us = time_s * 1_000_000;
    for time in [
        time_s.to_string(),
        format!("{time_s}000"),
        format!("{time_s}.0"),
        format_utc(time_us),
    ] {
        assert_eq!(run(&cluster, &format!("get h/a --as-of {time}"), "", 0).stdout, "first");
        let preview = run(&cluster, &format!("history revert h/a --to {time} --dry-run"), "", 0);
        assert_contains(&preview.stdout, "1 to write");
        let shown = run(&cluster, &format!("history show h/a --from {time} --to +1h"), "", 0);
        assert_contains(&shown.stdout, "second");

        run(&cluster, &format!("put put/{time} 1 --timestamp {time}"), "", 0);
        let line = json!({ "topic": format!("import/{time}"), "payload": "1", "timestamp": time, "expires_at": "2099-01-01T00:00Z" });
        run(&cluster, "import", &line.to_string(), 0);
        for topic in [format!("put/{time}"), format!("import/{time}")] {
            assert_eq!(record(&cluster, &topic)["timestamp"], time_us);
        }
    }
    assert_contains(
        &run(&cluster, "delete h/a --timestamp -1h", "", 0).stdout,
        "not deleted",
    );
    run(&cluster, "put a 1 --timestamp 2026-12-01", "", 2);
}
