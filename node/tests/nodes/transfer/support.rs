//! Runs `banyanctl`, and reads the state of a cluster without it.

use std::process::{Child, Command, Stdio};

use banyan_core::metadata::MetadataBuilder;
use banyan_mqtt::packet::Publish;
use banyan_testing::banyanctl::{Ran, run_at, run_with_input};
use banyan_testing::client::{Client, ConnectOptions};
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::state;
use banyan_testing::programs;
use serde_json::Value;

fn endpoints(cluster: &Cluster) -> String {
    cluster
        .indexes()
        .map(|index| cluster.url(index, ""))
        .collect::<Vec<_>>()
        .join(",")
}

/// Runs `line` with `input`, and checks its exit code.
#[track_caller]
pub fn run(cluster: &Cluster, line: &str, input: &str, code: i32) -> Ran {
    let ran = run_with_input(&endpoints(cluster), line.split_whitespace(), input);
    assert_eq!(ran.code, code, "{line}: {}", ran.stderr);
    ran
}

/// A running `banyanctl`, which is killed when this is dropped.
pub struct Running(pub Child);

impl Running {
    pub fn start(cluster: &Cluster, line: &str) -> Self {
        Self::with_output(cluster, line, Stdio::inherit())
    }

    pub fn with_output(cluster: &Cluster, line: &str, output: impl Into<Stdio>) -> Self {
        // Builds the program if necessary.
        run_at(&endpoints(cluster), "--version");
        let mut command = Command::new(programs::folder().join("banyanctl"));
        command
            .env("BANYAN_ENDPOINT", endpoints(cluster))
            .args(line.split_whitespace());
        Self(command.stdout(output).spawn().unwrap())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[track_caller]
pub fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "`{part}` is not in: {text}");
}

/// Lines for the topics `n/0000/a`, `n/0001/b` and so on.
pub fn numbered(count: usize) -> String {
    let line = |n: usize| format!("{{\"topic\":\"n/{n:04}/{}\",\"payload\":\"{n}\"}}\n", ["a", "b"][n % 2]);
    (0..count).map(line).collect()
}

pub fn publish(cluster: &Cluster, messages: impl IntoIterator<Item = Publish>) {
    let mut client = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("writer"));
    for message in messages {
        client.put(message);
    }
}

/// Values that a careless copy changes. The first topic expires.
pub fn varied() -> [Publish; 4] {
    let mut all = state("a", " {\"z\": 1.0,\r\n \"a\": 123456789012345678901}\n");
    all.message_expiry_s = Some(3_600);
    all.metadata = MetadataBuilder::new()
        .payload_format(1)
        .content_type("application/json")
        .response_topic("reply")
        .correlation_data(&[0, 255])
        .user_property("k=", " two\nlines ")
        .user_property("k=", "")
        .user_property("timestamp", "1490347944.893743")
        .build()
        .unwrap();
    [
        all,
        state("b//ß %?/", (0..=255).collect::<Vec<u8>>()),
        state("c", [0; 9]),
        state("d", "null"),
    ]
}

/// All records, without the members that belong to one cluster.
pub fn records(cluster: &Cluster, index: usize) -> Vec<Value> {
    let (status, body) = cluster
        .get(index, "/v1/topics?details=true&json=false&limit=10000")
        .unwrap();
    assert_eq!(status, 200, "{body}");
    let mut page: Value = serde_json::from_str(&body).unwrap();
    assert!(page["next"].is_null());
    let mut items: Vec<Value> = serde_json::from_value(page["items"].take()).unwrap();
    for item in &mut items {
        for member in ["revision", "created_revision", "publisher"] {
            item[member].take();
        }
    }
    items
}

/// Compares all records; expiry times may differ by rounding and the time of a write.
#[track_caller]
pub fn assert_copied(source: &Cluster, target: &Cluster, ignored: &[&str]) {
    let (originals, copies) = (records(source, 0), records(target, 0));
    assert_eq!(originals.len(), copies.len());
    for (mut original, mut copy) in originals.into_iter().zip(copies) {
        for member in ignored {
            copy[member] = original[member].clone();
        }
        let expiry = |record: &mut Value| record["expires_at"].take().as_u64().unwrap_or(0);
        assert!(expiry(&mut original).abs_diff(expiry(&mut copy)) < 30_000_000);
        assert_eq!(original, copy);
    }
}

/// Enforces rules, with a user `app` that may only read and write topics below `n`. Returns its password.
pub fn enforce(cluster: &Cluster) -> &'static str {
    const PASSWORD: &str = "seven-quiet-herons-wade";
    let typed = format!("{PASSWORD}\n{PASSWORD}\n");
    run(cluster, "user set admin --ask-password --role admin", &typed, 0);
    let role = ["--login", "admin", "role", "set", "n", "allow read,write n/#"];
    assert_eq!(run_with_input(&endpoints(cluster), role, &typed).code, 0);
    run(cluster, "--login admin user set app --ask-password --role n", &typed, 0);
    run(cluster, "--login admin security enforce --yes", &typed, 0);
    PASSWORD
}
