//! The first administrator of a node that admits no client without credentials.

use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::wait::until;

use super::program::Shell;
use super::{Node, PASSWORD};

#[test]
fn the_refusal_names_the_command_that_works() {
    let node = Node::start_with(|settings| settings.requires_credentials = true);
    let refused = Shell::of(&node).run(&["user", "add", "admin", "--role", "admin"], PASSWORD);
    assert!(
        refused.stderr.contains("banyanctl user recover admin --data-dir"),
        "{refused:?}"
    );
}

/// At feature level 2 the cluster takes writes, but cannot store users.
#[test]
fn a_node_is_not_ready_before_its_administrator_exists() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("password");
    std::fs::write(&file, PASSWORD).unwrap();
    let with_file = ("admin_password_file", file.to_str().unwrap());
    let cluster = Cluster::new(2, &[]);
    cluster.spawn_with(0, &[with_file]);
    cluster.spawn_with(1, &[("feature_level_max", "2")]);
    cluster.wait_until_ready(1);
    let shell = |index| Shell::at(cluster.http(index));
    assert_eq!(shell(1).run(&["put", "early", "1"], "").code, 0);
    let expect_waiting = || {
        until("the reason", READY_TIMEOUT, || {
            let (status, text) = cluster.get(0, "/health/ready")?;
            assert_eq!(status, 503, "{text}");
            text.contains("first administrator").then_some(())
        });
    };
    expect_waiting();
    // Neither the write nor a restart makes it an open cluster.
    cluster.stop(0);
    cluster.spawn_with(0, &[with_file]);
    expect_waiting();
    cluster.restart(1);
    cluster.wait_until_ready(0);
    let status = shell(0).run(&["--login", "admin", "security", "status"], PASSWORD);
    assert!(status.stdout.starts_with("enforce"), "{status:?}");
}
