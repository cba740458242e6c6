//! Writes the archives of one release, with its programs. `node/tests/data/README.md` describes when.
//!
//! ```text
//! BANYAN_RELEASED=… BANYAN_LEVEL=7 cargo test --workspace --test nodes compatibility::make -- --ignored
//! ```

use std::fs;

use banyan_mqtt::packet::Packet;
use banyan_testing::client::{Client, ConnectOptions};
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::packets::state;
use banyan_testing::wait;

use super::archives::{self, folder_of, pack};
use super::clusters::{ACKNOWLEDGED, AHEAD, BEHIND, CURRENT, UNCOMMITTED, acknowledged_topic};
use super::level_3::ADMIN;
use super::releases::{self, Release, await_level, own_status};
use super::{SETTINGS, contents, conversions, level_3, level_4, level_5, level_6, level_7};

/// A node with these settings takes few checkpoints and purges no log, so that every entry can be replayed.
const WHOLE_LOG: &[(&str, &str)] = &[("checkpoint_bytes", "1 GiB"), ("log_keep_bytes", "1 GiB")];

#[test]
#[ignore = "writes node/tests/data, with released programs"]
fn make() {
    let level = std::env::var("BANYAN_LEVEL").expect("set BANYAN_LEVEL to the highest feature level of the release");
    let release = Release::of(level.parse().expect("BANYAN_LEVEL is a number"));
    three_nodes(&release);
    single_node(&release, "stopped");
    single_node(&release, "killed");
    if conversions::LEVELS.contains(&release.level) {
        let cluster = release.start(1, SETTINGS);
        conversions::write(&cluster);
        assert!(cluster.stop(0).success());
        pack(&archives::path(release.level, "meanings"), &cluster.data_dir(0), &["."]);
    }
}

/// Writes the contents of levels 2 to 5, as far as the release has them.
fn write_definitions(release: &Release, cluster: &Cluster) {
    // Stores a join token.
    release.ok(cluster, "member add --no-wait");
    if release.level >= 4 {
        level_4::write(release, cluster);
    }
    if release.level >= 5 {
        level_5::write(release, cluster);
    }
    if release.level >= 3 {
        level_3::write(cluster);
    }
}

fn single_node(release: &Release, ending: &str) {
    let settings = match release.level {
        ..6 => SETTINGS.to_vec(),
        6.. => [SETTINGS, WHOLE_LOG, level_6::SETTINGS].concat(),
    };
    let cluster = release.start(1, &settings);
    write_definitions(release, &cluster);
    if release.level >= 6 {
        level_6::write(&cluster);
    }
    if release.level >= 7 {
        level_7::write(&cluster);
    }
    let _connected = contents::write(cluster.mqtt(0));
    if ending == "stopped" {
        backups(release, &cluster);
        assert!(cluster.stop(0).success());
    } else {
        cluster.kill(0);
    }
    pack(&archives::path(release.level, ending), &cluster.data_dir(0), &["."]);
}

/// Packs the files that `banyanctl` writes for later use.
fn backups(release: &Release, cluster: &Cluster) {
    let folder = tempfile::tempdir().expect("a directory");
    let file = |name| folder.path().join(name);
    let login = match release.level {
        ..3 => String::new(),
        3.. => format!("--login {} ", ADMIN.0),
    };
    let run = |line: &str| releases::run(&release.ctl, cluster, &format!("{login}{line}"), ADMIN.1);
    let saved = run(&format!("-o json snapshot save {}", file("snapshot").display()));
    let mut saved: serde_json::Value = saved.parse().expect("JSON");
    fs::write(file("digest"), saved["digest"].take().as_str().expect("a digest")).expect("written");
    if release.level >= 3 {
        run(&format!("export {} --filter old/#", file("export.ndjson").display()));
    }
    if release.level >= 6 {
        fs::write(file("dump.toml"), run("dump")).expect("written");
    }
    pack(&archives::path(release.level, "backups"), folder.path(), &["."]);
}

/// Packs three killed nodes, as [`clusters`](super::clusters) describes them.
fn three_nodes(release: &Release) {
    // Nodes that open the archive first look for their peers at these addresses. No test listens there.
    let peer = |index: usize| format!("127.7.{}.{}:10000", release.level, index + 1);
    let members = [0, 1, 2]
        .map(|index| format!("{}@{}", index + 1, peer(index)))
        .join(",");
    let founding = [("bootstrap", "true"), ("members", &members)];
    let cluster = Cluster::new(3, &[SETTINGS, WHOLE_LOG, &founding].concat());
    for index in cluster.indexes() {
        cluster.use_program(index, &release.node);
        cluster.spawn_moved(index, &peer(index));
    }
    cluster.indexes().for_each(|index| cluster.wait_until_ready(index));
    await_level(&cluster, release.level);
    let take_checkpoint = |index| {
        assert!(cluster.stop(index).success());
        cluster.spawn_moved(index, &peer(index));
        cluster.wait_until_ready(index);
    };
    let is_leader = || own_status(&cluster, AHEAD).is_some_and(|status| status["role"] == "leader");
    if !is_leader() {
        release.ok(&cluster, &format!("leader transfer --to {}", cluster.id(AHEAD)));
    }

    write_definitions(release, &cluster);
    take_checkpoint(CURRENT);
    if release.level >= 7 {
        level_7::write(&cluster);
    }
    let _connected = contents::write(cluster.mqtt(AHEAD));
    take_checkpoint(BEHIND);

    let mut writer = Client::connect_soon(cluster.mqtt(AHEAD), &ConnectOptions::v5("last-writer"));
    for number in 0..ACKNOWLEDGED {
        if number == ACKNOWLEDGED / 2 {
            cluster.kill(BEHIND);
        }
        writer.write(&acknowledged_topic(number), "acknowledged");
    }
    assert!(is_leader(), "an election has disturbed the run: repeat it");

    // A paused follower keeps its connections, so the leader still appends the next write.
    cluster.pause(CURRENT);
    let mut uncommitted = state(UNCOMMITTED, "never acknowledged");
    uncommitted.packet_id = Some(writer.next_packet_id());
    writer.send(&Packet::Publish(Box::new(uncommitted))).expect("a socket");
    wait::until("the write in the leader's log", READY_TIMEOUT, || {
        let files = fs::read_dir(cluster.data_dir(AHEAD).join("log")).ok()?;
        let mut contents = files.filter_map(|file| fs::read(file.ok()?.path()).ok());
        contents.find(|bytes| String::from_utf8_lossy(bytes).contains(UNCOMMITTED))
    });
    cluster.kill_all();
    let archive = archives::path(release.level, "cluster");
    pack(&archive, &folder_of(&cluster), &["node-1", "node-2", "node-3"]);
}
