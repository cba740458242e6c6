//! Nodes join, change their address, lose their data, are replaced and removed, as an operator does it with
//! `banyanctl`.
//!
//! ```text
//! cargo test -p banyan-node --test nodes membership::session -- --include-ignored --nocapture
//! ```
//!
//! prints such a terminal session, while writers write through every node. `BANYAN_WRITES=100000` increases the number
//! of writes between two changes.

mod entering;
mod leaving;
pub(crate) mod listed;
mod session;

use std::time::Duration;

use banyan_api::cluster::Member;
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::wait;

/// Longest time without any acknowledged write.
const PATIENCE: Duration = Duration::from_secs(30);
/// Exit code of a node that the cluster refused or removed.
const REFUSED: i32 = 4;
/// Files so small that a node that joins late receives a snapshot.
const SMALL_FILES: &[(&str, &str)] = &[
    ("log_segment_bytes", "1 MiB"),
    ("log_keep_bytes", "1 MiB"),
    ("checkpoint_bytes", "1 MiB"),
];

/// The settings for a joining node, parsed from the output of `member add`.
fn entry(printed: &str) -> Vec<(String, String)> {
    let value = |name: &str| {
        let line = printed.lines().find_map(|line| line.trim().strip_prefix(name));
        let text = line.unwrap_or_else(|| panic!("no {name} in {printed}"));
        text.replace(['[', ']', '"', ' '], "")
            .trim_start_matches('=')
            .to_owned()
    };
    vec![
        ("join".to_owned(), value("join =")),
        ("join_token".to_owned(), value("join_token =")),
    ]
}

/// Starts node `index` with the settings that `member add` printed.
fn start_new(cluster: &Cluster, index: usize, printed: &str) {
    let settings = entry(printed);
    let settings: Vec<(&str, &str)> = settings
        .iter()
        .map(|(key, value)| (key.as_str(), value.as_str()))
        .collect();
    cluster.spawn_with(index, &settings);
}

fn members(cluster: &Cluster, asked: usize) -> Vec<Member> {
    cluster.status(asked).map(|status| status.members).unwrap_or_default()
}

/// Waits until node `index` has `role`, as reported by node `asked`, and is ready. A new node can become a voter before it has
/// applied anything.
fn wait_for_role(cluster: &Cluster, asked: usize, index: usize, role: &str) {
    wait::until(&format!("{role} {}", cluster.id(index)), READY_TIMEOUT, || {
        cluster.assert_running(index);
        let members = members(cluster, asked);
        members
            .iter()
            .any(|member| member.id == cluster.id(index) && member.role == role)
            .then_some(())
    });
    cluster.wait_until_ready(index);
}

fn leader(cluster: &Cluster, asked: usize) -> usize {
    let leader = wait::until("leader", READY_TIMEOUT, || cluster.status(asked)?.leader);
    usize::try_from(leader - 1).expect("an index")
}

/// Waits for the end of a node that was removed.
fn assert_removed(cluster: &Cluster, index: usize) {
    let ended = cluster.wait_for_end(index);
    let log = cluster.log(index);
    assert_eq!(ended.code(), Some(REFUSED), "{log}");
    let said: Vec<&str> = log
        .lines()
        .filter(|line| line.contains("removed from the cluster; the node stops"))
        .collect();
    assert_eq!(said.len(), 1, "{log}");
    println!("# node {} has ended with exit code {REFUSED}", cluster.id(index));
}

/// Exit code and last output of a node's process.
fn end_of(cluster: &Cluster, index: usize) -> (Option<i32>, String) {
    let ended = cluster.wait_for_end(index);
    let log = cluster.log(index);
    (ended.code(), log.lines().last().unwrap_or_default().to_owned())
}
