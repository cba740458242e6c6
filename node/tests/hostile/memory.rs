//! Memory limits of the nodes, and their actual memory use.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{fmt, fs};

use banyan_testing::cluster::Cluster;
use banyan_testing::wait::let_run;

/// A control group for each node; the kernel kills a node that exceeds the limit. The groups are removed on drop:
/// declare them before the cluster, so that they are empty by then.
#[derive(Default)]
pub struct Groups(Vec<PathBuf>);

/// The monitored processes and their memory limit.
pub struct Watch {
    pids: Vec<u32>,
    bytes_max: u64,
}

/// Peak memory of each node, KiB.
pub struct Peak(Vec<u64>);

impl Groups {
    /// Puts each node of `cluster` into its own group below `parent`, a directory of the memory controller, version 1
    /// or 2.
    pub fn limit(&mut self, parent: &Path, cluster: &Cluster, bytes_max: u64) {
        for index in cluster.indexes() {
            let group = parent.join(format!("banyan-hostile-{}-{index}", std::process::id()));
            fs::create_dir(&group).expect("a control group");
            self.0.push(group.clone());
            let names = ["memory.max", "memory.limit_in_bytes"];
            let limit = names
                .map(|name| group.join(name))
                .into_iter()
                .find(|file| file.exists());
            let limit = limit.expect("the memory controller");
            fs::write(limit, bytes_max.to_string()).expect("a limit on memory");
            let pid = cluster.pid(index).expect("the node runs");
            fs::write(group.join("cgroup.procs"), pid.to_string()).expect("a node in its group");
        }
    }
}

impl Drop for Groups {
    fn drop(&mut self) {
        for group in &self.0 {
            let _left_behind = fs::remove_dir(group);
        }
    }
}

impl Watch {
    /// Monitors the nodes of `cluster`, which must be running.
    pub fn new(cluster: &Cluster, bytes_max: u64) -> Self {
        let pids = cluster.indexes().filter_map(|index| cluster.pid(index)).collect();
        Self { pids, bytes_max }
    }

    /// Samples their memory until `stop`.
    pub fn run(&self, stop: &AtomicBool) -> Peak {
        let mut peak = vec![0; self.pids.len()];
        while !stop.load(Ordering::Relaxed) {
            for (peak, pid) in peak.iter_mut().zip(&self.pids) {
                *peak = (*peak).max(status_number(*pid, "VmRSS:"));
            }
            self.assert_bounded();
            let_run(Duration::from_millis(200));
        }
        Peak(peak)
    }

    /// Returns the peak memory of the first node since the last call, MiB.
    ///
    /// # Panics
    /// As [`assert_bounded`](Self::assert_bounded).
    pub fn restart_peak(&self) -> u64 {
        self.assert_bounded();
        let peak = status_number(self.pids[0], "VmHWM:") / 1024;
        // See proc(5). Where it is refused, the peak only grows.
        let _ = fs::write(format!("/proc/{}/clear_refs", self.pids[0]), "5");
        peak
    }

    /// # Panics
    /// If a node has exceeded the limit, or has ended.
    pub fn assert_bounded(&self) {
        for (node, pid) in (1..).zip(&self.pids) {
            let most = status_number(*pid, "VmHWM:");
            assert!(
                most > 0 && most * 1024 < self.bytes_max,
                "node {node} has used {most} KiB"
            );
        }
    }
}

impl fmt::Display for Peak {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

/// A line of `/proc/PID/status`, 0 if there is none.
pub fn status_number(pid: u32, name: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix(name));
    line.and_then(|line| line.split_whitespace().next()?.parse().ok())
        .unwrap_or(0)
}
