//! A running node whose surroundings change: the reader of its log, its files, and the addresses of its cluster.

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

#[test]
fn all_nodes_move_at_once() {
    for is_listed in [false, true] {
        let start = |cluster: &Cluster| {
            cluster.list_nodes(3);
            for index in cluster.indexes().filter(|_| is_listed) {
                cluster.spawn_listed(index, "a secret of all these nodes");
            }
            cluster.start_all();
        };
        let mut cluster = Cluster::new(3, &[]);
        start(&cluster);
        banyanctl::ok(&cluster, &[0], "put kept 1");
        cluster.kill_all();
        let _former = cluster.move_all();
        start(&cluster);
        assert_eq!(cluster.get(2, "/v1/topics/kept"), Some((200, "1".to_owned())));
        let addresses = Vec::from_iter(cluster.indexes().map(|index| cluster.peer(index).to_string()));
        wait::until("the same members at the new addresses", READY_TIMEOUT, || {
            let members = cluster.status(0)?.members.into_iter();
            let moved = members.filter(|member| addresses.contains(&member.peer_address));
            moved.map(|member| member.id).eq(1..=3).then_some(())
        });
    }
}
