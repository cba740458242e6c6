//! A running node whose surroundings change: the reader of its log, and its files.

use std::fs::File;
use std::io::Write;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Command, Stdio};

use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::{banyanctl, wait};

fn serving_node(stderr: impl Into<Stdio>) -> Cluster {
    let cluster = Cluster::new(1, &[]);
    cluster.spawn_logging_to(0, stderr.into());
    cluster.wait_until_ready(0);
    banyanctl::ok(&cluster, &[0], "put a 1");
    cluster
}

#[test]
fn lines_that_cannot_be_written_are_counted() {
    let (_, closed) = std::io::pipe().expect("a pipe");
    let full = File::options().write(true).open("/dev/full").expect("a full device");
    for cluster in [serving_node(closed), serving_node(full)] {
        wait::until("dropped lines", READY_TIMEOUT, || {
            let (_, metrics) = cluster.get(0, "/metrics")?;
            let count = metrics
                .lines()
                .find_map(|line| line.strip_prefix("banyan_log_lines_dropped_total "))?;
            count.parse::<f64>().ok().filter(|count| *count > 0.0)
        });
        assert!(cluster.stop(0).success());
    }
}

#[test]
fn a_paused_reader_of_the_log_stops_nothing() {
    let (_reader, mut writer) = UnixStream::pair().expect("sockets");
    writer.set_nonblocking(true).expect("a mode");
    while writer.write(&[0; 64]).is_ok() {}
    writer.set_nonblocking(false).expect("a mode");
    assert!(serving_node(OwnedFd::from(writer)).stop(0).success());
}

#[test]
fn a_node_stops_if_its_files_are_removed_or_replaced() {
    for (script, reason) in [
        ("rm log/*.log", ".log was removed"),
        ("mv state elsewhere", "current was removed"),
        ("cp log/vote copy && mv copy log/vote", "vote was replaced"),
        (": > node-id", "node-id was truncated"),
    ] {
        let cluster = Cluster::start(1, &[]);
        let ran = Command::new("sh")
            .args(["-c", script])
            .current_dir(cluster.data_dir(0))
            .status();
        assert!(ran.expect("a shell").success(), "{script}");
        assert_eq!(cluster.wait_for_end(0).code(), Some(3), "{script}");
        assert!(cluster.log(0).contains(reason), "{script}");
    }
}
