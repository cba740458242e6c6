//! `status`, `watch`, `txn`, `completion` and `man`.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::thread::JoinHandle;

use banyan_api::problem::{Problem, ProblemKind};
use banyan_testing::banyanctl::run_with_input;
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::wait;

use super::support::{assert_contains, numbered, run};

#[test]
fn status_fails_right_after_a_start_without_quorum() {
    let cluster = Cluster::start(3, &[]);
    run(&cluster, "status", "", 0);
    // Both the former leader and its followers report a leader after their start.
    for index in cluster.indexes() {
        cluster.kill_all();
        cluster.spawn(index);
        wait::until("answer", READY_TIMEOUT, || cluster.status(index));
        assert_contains(&run(&cluster, "status", "", 4).stdout, "NO QUORUM");
        run(&cluster, "status -o json", "", 4);
        run(&cluster, "health", "", 4);
    }
}

#[test]
fn watch_continues_at_the_revision_of_an_export() {
    let cluster = Cluster::start(1, &[]);
    run(&cluster, "import", &numbered(3), 0);
    let export = run(&cluster, "export", "", 0).stdout;
    let end: serde_json::Value = serde_json::from_str(export.lines().last().unwrap()).unwrap();
    run(&cluster, "put later x", "", 0);
    let watched = run(&cluster, &format!("watch --since {} --limit 1", end["revision"]), "", 0);
    assert_contains(&watched.stdout, "\tlater\tx");
}

#[test]
fn messages_fit_a_new_cluster() {
    let cluster = Cluster::start(1, &[]);
    run(&cluster, "put a 1", "", 0);
    assert_contains(&run(&cluster, "status", "", 0).stdout, "1 topic  0 sessions");
    let refused = run(&cluster, "watch --since 42", "", 1).stderr;
    assert_contains(&refused, "Revision 42 is in the future");
    assert!(!refused.contains("no longer"), "{refused}");
    assert_contains(
        &run(&cluster, "delete --filter a --yes", "", 0).stdout,
        "1 topic deleted",
    );
}

#[test]
fn problem_is_named_once() {
    let cluster = Cluster::start(1, &[("allow_anonymous", "false")]);
    let refused = run(&cluster, "get a", "", 1).stderr;
    assert_eq!(refused.matches("Credentials are required").count(), 1, "{refused}");
}

#[test]
fn completion_and_man_pages_need_no_node() {
    let (stopped, folder) = (Cluster::new(1, &[]), tempfile::tempdir().unwrap());
    for shell in ["bash", "fish", "zsh"] {
        assert_contains(
            &run(&stopped, &format!("completion {shell}"), "", 0).stdout,
            "unchanged-since",
        );
    }
    run(&stopped, &format!("man {}", folder.path().display()), "", 0);
    for page in ["banyanctl.1", "banyanctl-import.1", "banyanctl-sink-set.1"] {
        assert!(folder.path().join(page).exists(), "{page}");
    }
    assert_eq!(run_with_input(&stopped.url(0, ""), ["txn"], "{}").code, 4);
}

const TRANSACTION: &str = "{ \"then\": [] }\n";

#[test]
fn transaction_is_repeated_with_the_same_key() {
    let unknown = serde_json::to_string(&Problem::new(ProblemKind::OutcomeUnknown, "")).unwrap();
    let outcome = r#"{"succeeded":false,"revision":7,"results":[{"json":1.10}]}"#;
    let responses = [
        String::new(),
        format!("HTTP/1.0 504 Gateway Timeout\r\n\r\n{unknown}"),
        format!("HTTP/1.0 200 OK\r\n\r\n{outcome}"),
    ];
    let (endpoints, keys): (Vec<_>, Vec<_>) = responses.into_iter().map(respond_once).unzip();
    let ran = run_with_input(&endpoints.join(","), ["txn"], TRANSACTION);
    assert_eq!(ran.stdout, "a condition did not hold at revision 7\n{\"json\":1.10}\n");
    assert_eq!(ran.code, 1);
    let keys: Vec<_> = keys.into_iter().map(|key| key.join().unwrap()).collect();
    assert!(keys.iter().all(|key| *key == keys[0]), "{keys:?}");
}

/// An endpoint that answers [`TRANSACTION`] with `response`, and returns the idempotency key.
fn respond_once(response: String) -> (String, JoinHandle<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = listener.local_addr().unwrap().to_string();
    let key = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let mut request = String::new();
        while !request.ends_with(TRANSACTION) {
            let mut byte = [0];
            stream.read_exact(&mut byte).unwrap();
            request.push(byte[0].into());
        }
        stream.write_all(response.as_bytes()).unwrap();
        request
            .lines()
            .find_map(|line| line.strip_prefix("idempotency-key: "))
            .unwrap()
            .to_owned()
    });
    (endpoint, key)
}
