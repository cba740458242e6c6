//! What a restore does with users, roles and tokens.

use std::fs;
use std::path::Path;

use banyan_backup::offline::OfflineError;
use banyan_backup::offline::accounts::Accounts;
use banyan_backup::offline::restore::{Restore, Restored};
use banyan_settings::InitialMember;
use banyan_testing::client::Client;
use banyan_testing::cluster::Cluster;
use serde_json::json;

use super::{ADMIN, By, Node, PASSWORD, add_token, add_user, basic, login, put, secured};

/// The snapshot of a node, as its administrator gets it.
fn save(node: &Node) -> Vec<u8> {
    let uri = format!("http://{}/v1/cluster/snapshot", node.server().http_addresses()[0]);
    let answer = ureq::get(uri).header("authorization", basic("admin", PASSWORD)).call();
    answer.expect("a snapshot").body_mut().read_to_vec().expect("all of it")
}

fn restore(cluster: &Cluster, index: usize, file: &Path, accounts: &Accounts) -> Result<Restored, OfflineError> {
    let member = |index| InitialMember::parse(&format!("{}@{}", cluster.id(index), cluster.peer(index)));
    let members: Vec<_> = cluster
        .indexes()
        .map(|index| member(index).expect("a member"))
        .collect();
    let restore = Restore {
        file,
        data_dir: &cluster.data_dir(index),
        node_id: cluster.id(index),
        members: &members,
        prefix: None,
        accounts,
        rolls_back: false,
        dry_run: false,
    };
    restore.run(&mut |_, _| {})
}

/// Status of a request for the topic `a` with `authorization`.
fn ask(cluster: &Cluster, authorization: &str) -> u16 {
    let agent = banyan_testing::http_client(None);
    let request = agent
        .get(cluster.url(1, "/v1/topics/a"))
        .header("authorization", authorization);
    request.call().expect("an answer").status().as_u16()
}

#[test]
fn accounts_are_restored_or_left_out() {
    let node = secured();
    add_user(&node, "ann", &["allow read #"]);
    let (_, token) = add_token(&node, "ann", json!({ "rules": ["allow read #"] }));
    put(&node, ADMIN, "/v1/topics/a", &json!("1")).ok();
    let mut kept = login("device", By::User("ann"));
    (kept.connect.session_expiry_s, kept.connect.clean_start) = (Some(600), false);
    let mut device = Client::connect_soon(node.mqtt(), &kept);
    device.follow("b");
    device.disconnect();
    put(&node, ADMIN, "/v1/topics/b", &json!("queued")).ok();
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("snapshot");
    fs::write(&file, save(&node)).expect("written");
    let by_token = format!("Bearer {token}");

    let all = Cluster::new(2, &[]);
    for index in all.indexes() {
        let restored = restore(&all, index, &file, &Accounts::default()).expect("restored");
        assert_eq!(restored.account_count, 4, "two users, a role and a token");
    }
    all.start_all();
    assert_eq!([ask(&all, &by_token), ask(&all, "Bearer bnyn_a_b")], [200, 401]);
    drop(all);

    let without = Cluster::new(2, &[]);
    let mut accounts = Accounts {
        are_dropped: true,
        ..Accounts::default()
    };
    let refused = restore(&without, 0, &file, &accounts).expect_err("it would be open");
    assert!(refused.to_string().contains("open to everybody"), "{refused}");
    accounts.admin_password = Some("another".to_owned());
    for index in without.indexes() {
        restore(&without, index, &file, &accounts).expect("restored");
    }
    without.start_all();
    let statuses = [&by_token, &basic("admin", PASSWORD), &basic("admin", "another")].map(|shown| ask(&without, shown));
    assert_eq!(statuses, [401, 401, 200]);
    // The session has no owner by now, and keeps its messages.
    kept.connect.user_name = Some("admin".into());
    kept.connect.password = Some("another".into());
    let mut device = Client::connect_soon(without.mqtt(0), &kept);
    assert!(device.connack().session_present);
    device.expect("b", "queued");
}
