//! Creates the stored data directories. Run it with the program of the version whose data is to be stored, before the
//! next version changes the format; `node/tests/data/README.md` describes when.
//!
//! ```text
//! BANYAN_PROGRAM=…/banyan BANYAN_ARCHIVE=level-1 cargo test -p banyan-node --test nodes compatibility::make -- --ignored
//! ```

use std::ffi::OsStr;
use std::process::Command;

use banyan_core::feature::{HAS_HISTORY, HAS_SINKS, HAS_SYNC, HAS_TENANTS};
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::{banyanctl, wait};

use super::{SETTINGS, archive, contents, level_3, level_4, level_5, level_6};

/// The level that introduced join tokens and membership changes.
const MEMBERS_LEVEL: u16 = 2;

/// A node of `program`, once it has reached its highest feature level, and that level. The first program had no levels.
fn start(program: &OsStr, settings: &[(&str, &str)]) -> (Cluster, Option<u16>) {
    let cluster = Cluster::new(1, settings);
    cluster.use_program(0, program);
    cluster.start_all();
    let level = wait::until("the highest feature level of the program", READY_TIMEOUT, || {
        let member = cluster.member(0)?;
        (member.feature_level == member.feature_level_max).then_some(member.feature_level)
    });
    (cluster, level)
}

#[test]
#[ignore = "writes node/tests/data, with the program of another version"]
fn make() {
    let program = std::env::var_os("BANYAN_PROGRAM").expect("set BANYAN_PROGRAM to the program that writes the data");
    let name = std::env::var("BANYAN_ARCHIVE").expect("set BANYAN_ARCHIVE to the name of the archives");
    let (_, level) = start(&program, SETTINGS);
    let is_level_6 = level >= Some(HAS_TENANTS.number());
    let settings = [SETTINGS, if is_level_6 { level_6::SETTINGS } else { &[] }].concat();
    for is_stopped in [true, false] {
        let (cluster, _) = start(&program, &settings);
        if level >= Some(MEMBERS_LEVEL) {
            // Stores a join token: this level introduced its kind of row.
            banyanctl::ok(&cluster, &[0], "member add --no-wait");
        }
        if level >= Some(HAS_HISTORY.number()) {
            level_4::write(&cluster);
        }
        if level >= Some(HAS_SINKS.number()) {
            level_5::write(&cluster);
        }
        if level >= Some(HAS_SYNC.number()) {
            level_3::write(&cluster);
        }
        if is_level_6 {
            level_6::write(&cluster);
        }
        let written = contents::write(cluster.mqtt(0));
        if is_stopped {
            assert!(cluster.stop(0).success());
        } else {
            cluster.kill(0);
        }
        drop(written);
        let how = if is_stopped { "stopped" } else { "killed" };
        let packed = Command::new("tar")
            .args(["--sort=name", "--owner=0", "--group=0", "--exclude=./lock"])
            .args(["-I", "gzip -9n", "-cf"])
            .arg(archive(&format!("{name}-{how}")))
            .arg("-C")
            .arg(cluster.data_dir(0))
            .arg(".")
            .status();
        assert!(packed.expect("tar runs").success());
    }
}
