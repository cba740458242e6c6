//! The programs of released versions.
//!
//! The variable `BANYAN_RELEASED` names a folder with `level-N/banyan` and `level-N/banyanctl` for each release, where N is its highest
//! feature level. `.ci/nightly released` builds them in `target/released`.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use banyan_testing::banyanctl::Ran;
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::{launcher, programs, wait};
use serde_json::Value;

/// The highest feature level of the previous version, whose nodes can run beside today's.
pub(super) const LEVEL_BEFORE: u16 = 7;

/// A released version.
pub(super) struct Release {
    /// Its highest feature level.
    pub(super) level: u16,
    /// Its `banyan`.
    pub(super) node: PathBuf,
    /// Its `banyanctl`.
    pub(super) ctl: PathBuf,
}

impl Release {
    pub(super) fn of(level: u16) -> Self {
        let folder =
            std::env::var_os("BANYAN_RELEASED").expect("set BANYAN_RELEASED to the folder of released programs");
        let [node, ctl] = ["banyan", "banyanctl"].map(|name| {
            let path = Path::new(&folder).join(format!("level-{level}/{name}"));
            path.canonicalize()
                .unwrap_or_else(|error| panic!("{}: {error}", path.display()))
        });
        Self { level, node, ctl }
    }

    /// A new cluster of this version, at its highest level.
    pub(super) fn start(&self, size: usize, settings: &[(&str, &str)]) -> Cluster {
        let cluster = Cluster::new(size, settings);
        for index in cluster.indexes() {
            cluster.use_program(index, &self.node);
        }
        cluster.start_all();
        await_level(&cluster, self.level);
        cluster
    }

    /// Runs this version's `banyanctl` against the first node. It must succeed.
    #[track_caller]
    pub(super) fn ok(&self, cluster: &Cluster, line: &str) -> String {
        run(&self.ctl, cluster, line, "")
    }
}

/// Runs `ctl` against the first node, with `input` as its standard input. It must succeed.
#[track_caller]
pub(super) fn run(ctl: &Path, cluster: &Cluster, line: &str, input: &str) -> String {
    let mut child = launcher::command(ctl)
        .env("BANYAN_ENDPOINT", cluster.url(0, ""))
        .args(line.split(' '))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("banyanctl runs");
    let _may_not_read = child.stdin.take().expect("a pipe").write_all(input.as_bytes());
    let ran = Ran::from(child.wait_with_output().expect("banyanctl ends"));
    assert_eq!(ran.code, 0, "{line}: {ran:?}");
    ran.stdout
}

/// The status of a node of any version, which today's types need not be able to read. `None` if the node does not answer.
pub(super) fn own_status(cluster: &Cluster, index: usize) -> Option<Value> {
    let status: Value = cluster.get(index, "/v1/cluster")?.1.parse().ok()?;
    let mut members = status["members"].as_array()?.iter();
    members.find(|member| member["id"] == cluster.id(index)).cloned()
}

/// Waits until every running node has applied the raise to `level`.
#[track_caller]
pub(super) fn await_level(cluster: &Cluster, level: u16) {
    for index in cluster.indexes().filter(|index| cluster.pid(*index).is_some()) {
        let what = format!("level {level} at node {}", cluster.id(index));
        wait::until(&what, READY_TIMEOUT, || {
            cluster.assert_running(index);
            own_status(cluster, index).filter(|status| status["feature_level"] == level)
        });
    }
}

/// Stops a node, and starts it with `program`, without waiting for it.
pub(super) fn replace_program(cluster: &Cluster, index: usize, program: &Path) {
    assert!(cluster.stop(index).success());
    cluster.use_program(index, program);
    cluster.spawn(index);
}

/// Restarts a node with today's program, and waits until it is ready.
pub(super) fn upgrade(cluster: &Cluster, index: usize) {
    replace_program(cluster, index, &programs::banyan());
    cluster.wait_until_ready(index);
}
