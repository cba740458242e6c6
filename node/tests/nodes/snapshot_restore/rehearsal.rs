//! The manual's test of a backup.

use banyan_testing::client::{Client, ConnectOptions};
use banyan_testing::cluster::Cluster;
use banyan_testing::{banyanctl, wait};
use serde_json::Value;

use super::TIMEOUT;

fn data_digest(cluster: &Cluster, line: &str) -> String {
    let summary: Value = banyanctl::ok(cluster, &[0], &format!("-o json snapshot {line}"))
        .parse()
        .unwrap();
    summary["data_digest"].as_str().unwrap().to_owned()
}

#[test]
fn a_backup_with_a_connected_device_has_the_digest_of_its_restored_cluster() {
    let (old, new, folder) = (
        Cluster::start(1, &[]),
        Cluster::new(1, &[]),
        tempfile::tempdir().unwrap(),
    );
    let file = folder.path().join("backup");
    let save = format!("save {} --overwrite", file.display());
    for line in [
        "presence set fleet/%c/presence",
        "alert set away fleet/+ --where $.presence.online==false",
        r#"put fleet/door/state {"online":true}"#,
    ] {
        banyanctl::ok(&old, &[0], line);
    }
    let _device = Client::connect_soon(old.mqtt(0), &ConnectOptions::v5("door"));
    let saved = data_digest(&old, &save);

    let (file, directory, peer) = (file.display(), new.data_dir(0), new.peer(0));
    let restore = format!(
        "restore {file} --data-dir {} --node-id 1 --member 1@{peer}",
        directory.display()
    );
    assert_eq!(data_digest(&old, &restore), saved);
    new.start_all();
    wait::until("the alert about the lost device", TIMEOUT, || {
        let (status, _) = new.get(0, "/v1/topics/fleet/door/alerts/away")?;
        (status == 200).then_some(())
    });
    assert_eq!(data_digest(&new, &save), saved);

    // A value of a client counts, even if it looks like one of presence.
    banyanctl::ok(&new, &[0], r#"put fleet/door/state {"online":false}"#);
    assert_ne!(data_digest(&new, &save), saved);
}
