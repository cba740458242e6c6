//! Snapshots through pipes, and the record of the last one.

use std::process::Command;

use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::{banyanctl, wait};

#[test]
fn a_pipe_gets_the_snapshot_and_stays_a_pipe() {
    let cluster = Cluster::start(1, &[]);
    banyanctl::ok(&cluster, &[0], "put kept 1");
    let folder = tempfile::tempdir().expect("a directory");
    for script in [
        r#"echo stale > ./-; "$0" snapshot save - | gzip | "$0" snapshot verify -"#,
        r#""$0" snapshot save /dev/fd/1 > file && "$0" snapshot verify file"#,
        r#"mkfifo pipe; timeout 60 "$0" snapshot verify pipe & "$0" snapshot save pipe --overwrite; wait $! && test -p pipe"#,
    ] {
        let mut shell = Command::new("bash");
        shell.args(["-o", "pipefail", "-c", script]).arg(banyanctl::program());
        let ran = shell
            .env("BANYAN_ENDPOINT", cluster.url(0, ""))
            .current_dir(&folder)
            .output()
            .expect("bash runs");
        assert!(
            ran.status.success() && String::from_utf8_lossy(&ran.stdout).contains("topics 1 "),
            "{script}: {ran:?}"
        );
    }
}

#[test]
fn the_last_backup_is_shown_by_all_nodes_and_survives_a_restart() {
    let cluster = Cluster::start(2, &[]);
    let health = || banyanctl::run(&cluster, &[0], "health").stdout;
    assert!(!health().contains("last backup"));
    banyanctl::ok(&cluster, &[1], "snapshot save /dev/null");
    cluster.restart(1);
    wait::until("the last backup", READY_TIMEOUT, || health().find("last backup: "));
}
