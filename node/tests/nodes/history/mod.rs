//! Histories and presence, through `banyanctl`, HTTP and MQTT.

mod copies;
mod erase;
mod large_values;
mod many;
mod presence;
mod reads;
mod reports;
mod revert;

use std::time::Duration;

use banyan_testing::banyanctl;
use banyan_testing::cluster::Cluster;
use serde_json::Value;

const TIMEOUT: Duration = Duration::from_secs(120);

/// A cluster in which `plant/#` has a history.
fn start(size: usize, settings: &[(&str, &str)]) -> Cluster {
    let cluster = Cluster::start(size, settings);
    run(&cluster, "history set plant plant/# --keep-bytes 50M");
    cluster
}

/// The JSON that a successful command prints.
#[track_caller]
fn run(cluster: &Cluster, line: &str) -> Value {
    run_with_code(cluster, line, 0)
}

/// The JSON that a command prints before it exits with `code`.
#[track_caller]
fn run_with_code(cluster: &Cluster, line: &str, code: i32) -> Value {
    let ran = banyanctl::run_quietly(cluster, &Vec::from_iter(cluster.indexes()), &format!("-o json {line}"));
    assert_eq!(ran.code, code, "{line}: {ran:?}");
    serde_json::from_str(&ran.stdout).expect("JSON")
}

/// The revision of a command that writes.
#[track_caller]
fn write(cluster: &Cluster, line: &str) -> u64 {
    run(cluster, line)["revision"].as_u64().expect("a revision")
}

#[track_caller]
fn assert_refused(cluster: &Cluster, line: &str, reason: &str) {
    let ran = banyanctl::run(cluster, &[0], line);
    assert!(ran.code != 0 && ran.stderr.contains(reason), "{line}: {ran:?}");
}

#[track_caller]
fn get(cluster: &Cluster, node: usize, path: &str) -> Value {
    // Histories are read at a low priority, so other tests delay them.
    let mut answer = banyan_testing::http_client(Some(5 * TIMEOUT))
        .get(cluster.url(node, path))
        .call()
        .expect("an answer");
    let (status, text) = (answer.status(), answer.body_mut().read_to_string().expect("a body"));
    assert_eq!(status, 200, "{path}: {text}");
    serde_json::from_str(&text).expect("JSON")
}

/// One member of each item of `page`.
fn column(page: &Value, name: &str) -> Value {
    page["items"]
        .as_array()
        .expect("items")
        .iter()
        .map(|item| item[name].clone())
        .collect()
}

fn import(cluster: &Cluster, values: impl Iterator<Item = Value>) {
    let lines = Vec::from_iter(values.map(|value| value.to_string())).join("\n");
    let ran = banyanctl::run_with_input(&cluster.url(0, ""), ["import"], &lines);
    assert_eq!(ran.code, 0, "{ran:?}");
}

/// One node with a backup of `old`, and its digest. `saving` and `restoring` are options of the two commands.
fn restored(old: &Cluster, saving: &str, restoring: &str) -> (Cluster, Value) {
    let new = Cluster::new(1, &[]);
    let (directory, file) = (new.data_dir(0), new.data_dir(0).with_file_name("backup"));
    let (directory, file, peer) = (directory.display(), file.display(), new.peer(0));
    let saved = run(old, &format!("snapshot save {file} {saving}"));
    run(
        old,
        &format!("snapshot restore {file} --data-dir {directory} --node-id 1 --member 1@{peer} {restoring}"),
    );
    new.start_all();
    (new, saved["digest"].clone())
}
