//! Logins with passwords need no slow hash after a restart of all nodes, but wrong guesses do.

use std::path::Path;

use banyan_runtime::random::SystemRandom;
use banyan_security::generate_password;
use banyan_testing::client::{ANSWER_TIMEOUT, Client};
use banyan_testing::cluster::Cluster;
use banyan_testing::wait::until;
use serde_json::{Value, json};

use super::former_passwords::IMPORTED;
use super::program::Shell;
use super::{ADMIN, By, PASSWORD, ask_at, basic, enforce, login, put, secured, secured_cluster};
use crate::in_process::Node;

const KEY_FILE: &str = "password_cache_key_file";

#[derive(Debug, PartialEq, Eq)]
enum Login {
    Fast,
    Slow,
    Refused,
}

fn set_user(cluster: &Cluster, name: &str, user: &Value) {
    ask_at(
        cluster.http(0),
        ADMIN,
        "PUT",
        &format!("/v1/security/users/{name}"),
        &[],
        user,
    )
    .ok();
}

fn hash_count(cluster: &Cluster, index: usize) -> u64 {
    let (_, metrics) = cluster.get(index, "/metrics").unwrap();
    let count = |line: &str| {
        line.strip_prefix("banyan_password_hashes_total ")?
            .strip_suffix(".0")?
            .parse()
            .ok()
    };
    metrics.lines().find_map(count).unwrap()
}

/// Logs in at the node `index`. A refusal must have cost a slow hash.
#[track_caller]
fn log_in(cluster: &Cluster, index: usize, name: &str, password: &str) -> Login {
    let (before, headers) = (hash_count(cluster, index), [("authorization", &*basic(name, password))]);
    let answer = ask_at(
        cluster.http(index),
        By::Nobody,
        "GET",
        "/v1/security/me",
        &headers,
        &Value::Null,
    );
    match (answer.status, hash_count(cluster, index) - before) {
        (200, 0) => Login::Fast,
        (200, 1) => Login::Slow,
        (401, 1) => Login::Refused,
        other => panic!("status and hashes: {other:?}"),
    }
}

/// Waits until the file of each node has `count` checks.
fn wait_until_stored(cluster: &Cluster, count: usize) {
    let count_in = |index| {
        let bytes = std::fs::read(cluster.data_dir(index).join("password-cache")).unwrap_or_default();
        let (mut rest, mut count) = (&bytes[..], 0);
        while let Some((length, more)) = rest.split_first_chunk()
            && let Some((frame, more)) = more.split_at_checked(u32::from_be_bytes(*length) as usize)
        {
            (rest, count) = (more, count + frame.len() / 40);
        }
        count
    };
    let is_stored = || cluster.indexes().all(|index| count_in(index) >= count).then_some(());
    until("the stored checks", 6 * ANSWER_TIMEOUT, is_stored);
}

fn restart(cluster: &Cluster) {
    cluster.kill_all();
    cluster.start_all();
    cluster.wait_until_equal();
}

/// The first login replaces the slow hash of a generated password, shortly after its answer.
#[track_caller]
fn assert_becomes_fast(cluster: &Cluster, name: &str, password: &str) {
    assert_eq!(log_in(cluster, 0, name, password), Login::Slow);
    until("the fast hash", 6 * ANSWER_TIMEOUT, || {
        cluster.stop(0);
        restart(cluster);
        (log_in(cluster, 0, name, password) == Login::Fast).then_some(())
    });
}

fn write_key(folder: &Path, key: &str) -> String {
    let path = folder.join("key");
    std::fs::write(&path, format!("{key}\n")).unwrap();
    path.to_str().unwrap().to_owned()
}

#[test]
fn right_passwords_are_fast_at_every_node_after_all_were_killed() {
    let folder = tempfile::tempdir().unwrap();
    let key = write_key(folder.path(), "sixteen or more characters");
    let cluster = secured_cluster(3, &[(KEY_FILE, &key)]);
    let generated = generate_password(&SystemRandom);
    for (name, password) in [("gen", &*generated), ("chosen", "stolen"), ("chosen", "heron")] {
        set_user(&cluster, name, &json!({ "password": password }));
    }
    set_user(&cluster, "moved", &json!({ "password_hash": IMPORTED }));
    assert_eq!(log_in(&cluster, 0, "moved", "secret"), Login::Slow);
    // The administrator, two chosen passwords, the imported hash and its successor.
    wait_until_stored(&cluster, 5);
    restart(&cluster);
    for index in cluster.indexes() {
        for (name, password) in [("gen", &*generated), ("chosen", "heron"), ("moved", "secret")] {
            assert_eq!(log_in(&cluster, index, name, password), Login::Fast, "{name}");
        }
    }
    let guess = generate_password(&SystemRandom);
    for (name, password) in [
        ("gen", &*guess),
        ("gen", "heron"),
        ("chosen", "stolen"),
        ("eve", &guess),
    ] {
        assert_eq!(log_in(&cluster, 1, name, password), Login::Refused, "{name}");
    }
}

#[test]
fn another_key_a_missing_key_or_a_damaged_file_cost_one_slow_hash() {
    let folder = tempfile::tempdir().unwrap();
    let key = write_key(folder.path(), "sixteen or more characters");
    let cluster = secured_cluster(1, &[(KEY_FILE, &key)]);
    let after_restart = || {
        restart(&cluster);
        log_in(&cluster, 0, "admin", PASSWORD)
    };
    wait_until_stored(&cluster, 1);
    std::fs::remove_file(&key).unwrap();
    assert_eq!(after_restart(), Login::Slow);
    assert!(cluster.log(0).contains("password_cache_key_file cannot be used"));
    write_key(folder.path(), "sixteen or more characters");
    assert_eq!(after_restart(), Login::Fast, "the file has outlasted the missing key");
    write_key(folder.path(), "another key that is long enough");
    assert_eq!(after_restart(), Login::Slow);
    cluster.kill_all();
    std::fs::write(cluster.data_dir(0).join("password-cache"), "damaged").unwrap();
    assert_eq!(after_restart(), Login::Slow);
    wait_until_stored(&cluster, 1);
    assert_eq!(after_restart(), Login::Fast);
}

#[test]
fn a_recovered_password_is_generated_and_replaces_the_former_one() {
    let cluster = secured_cluster(1, &[]);
    set_user(&cluster, "ana", &json!({ "password": "stolen" }));
    let data_dir = cluster.data_dir(0);
    let words = ["user", "recover", "ana", "--data-dir", data_dir.to_str().unwrap()];
    let recovered = Shell::at(cluster.http(0)).run(&words, "");
    let is_recovered = || cluster.log(0).contains("administrator recovered").then_some(());
    until("the recovery", 6 * ANSWER_TIMEOUT, is_recovered);
    let (path, stolen) = (
        "/v1/security/users/ana?unless_replaced=true",
        json!({ "password": "stolen" }),
    );
    ask_at(cluster.http(0), ADMIN, "PUT", path, &[], &stolen).problem(409);
    assert_becomes_fast(&cluster, "ana", recovered.stdout.trim());
    assert!(!data_dir.join("password-cache").exists(), "there is no key");
}

#[test]
fn connections_outlast_rotations_between_chosen_and_generated_passwords() {
    let node = Node::start();
    enforce(&node);
    super::add_user(&node, "ana", &["allow write #"]);
    let mut ana = Client::connect_soon(node.mqtt(), &login("a", By::User("ana")));
    let [one, other] = [(); 2].map(|()| generate_password(&SystemRandom));
    let set = |query: &str, password: &str| {
        let user = json!({ "roles": ["ana"], "password": password });
        put(&node, ADMIN, &format!("/v1/security/users/ana{query}"), &user).ok();
    };
    for password in [&one, "chosen", &other] {
        set("?keep_connections=true", password);
        set("", password);
        ana.write("a", password);
    }
    set("", &one);
    assert_eq!(ana.end_reason(), banyan_mqtt::reason::ReasonCode::NotAuthorized);
}

#[test]
fn every_command_that_generates_a_password_makes_a_fast_one() {
    let (node, folder) = (secured(), tempfile::tempdir().unwrap());
    let shell = Shell::of(&node);
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let read = |name: &str| std::fs::read_to_string(path(name)).unwrap();
    let assert_fast = |name: &str, password: &str| {
        let count = || node.service().authenticator().passwords().slow_check_count();
        let (before, mut options) = (count(), login(name, By::User(name)));
        options.connect.password = Some(password.trim().to_owned().into());
        node.connect(&options);
        assert_eq!(count(), before, "{name}");
    };
    assert_fast("ana", &shell.admin(&["user", "set", "ana", "--generate"]));
    let changed = shell.admin(&["-o", "json", "user", "password", "ana", "--generate"]);
    let changed: Value = serde_json::from_str(&changed).unwrap();
    assert_fast("ana", changed["password"].as_str().unwrap());

    std::fs::write(path("users.csv"), "name\nbob\n").unwrap();
    shell.admin(&[
        "user",
        "import",
        &path("users.csv"),
        "--generate-passwords",
        &path("made.csv"),
    ]);
    assert_fast("bob", read("made.csv").rsplit(',').next().unwrap());

    std::fs::write(
        path("a.toml"),
        "[users.cy]\npassword = { file = 'cy', generate = true }\n",
    )
    .unwrap();
    shell.admin(&["apply", &path("a.toml")]);
    assert_fast("cy", &read("cy"));
}
