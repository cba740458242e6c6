//! Snapshots through pipes.

use std::process::Command;

use banyan_testing::banyanctl;
use banyan_testing::cluster::Cluster;

#[test]
fn a_pipe_gets_the_snapshot_and_stays_a_pipe() {
    let cluster = Cluster::start(1, &[]);
    banyanctl::ok(&cluster, &[0], "put kept 1");
    let folder = tempfile::tempdir().expect("a directory");
    for script in [
        r#""$0" snapshot save - | gzip | "$0" snapshot verify -"#,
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
