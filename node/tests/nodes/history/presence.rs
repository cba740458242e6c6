//! The topics of presence agree with the list of sessions.

use banyan_api::session::Sessions;
use banyan_testing::client::{Client, ConnectOptions};
use banyan_testing::cluster::Cluster;
use banyan_testing::{banyanctl, wait};
use serde_json::{Value, json};

use super::{TIMEOUT, assert_refused, column, restored, run, run_with_code, start, write};

/// Waits until exactly `expected` are connected. Their topics must agree at once.
#[track_caller]
fn assert_online(cluster: &Cluster, expected: &[&str]) {
    wait::until("these connections", TIMEOUT, || {
        let sessions: Sessions = serde_json::from_str(&cluster.get(0, "/v1/sessions")?.1).ok()?;
        let connected = sessions.items.iter().filter(|session| session.connected);
        connected.map(|session| &session.client_id).eq(expected).then_some(())
    });
    let topics = expected.iter().map(|id| format!("presence/{}", id.replace('/', "%2F")));
    assert_eq!(
        column(&run(cluster, "list --where $.online==true"), "topic"),
        Value::from_iter(topics)
    );
}

#[test]
fn presence_equals_the_sessions_after_kills_takeovers_and_a_restore() {
    let cluster = start(3, &[]);
    if cluster.wait_for_leader() != 0 {
        banyanctl::ok(&cluster, &[0], "leader transfer --to 1");
    }
    let connect = |node, id| {
        let mut options = ConnectOptions::v5(id);
        options.connect.keep_alive_s = 0;
        Client::connect_soon(cluster.mqtt(node), &options)
    };
    let _early = connect(0, "a/early");
    assert_refused(&cluster, "presence set presence", "%c");
    run(&cluster, "history set presence presence/# --keep-bytes 1M");
    run(&cluster, "presence set");
    let [closed, cut, _kicked, _moved, _stranded] =
        ["closed", "cut", "kicked", "moved", "stranded"].map(|id| connect(2, id));
    assert_online(&cluster, &["a/early", "closed", "cut", "kicked", "moved", "stranded"]);
    closed.disconnect();
    cut.cut();
    run(&cluster, "session kick kicked");
    connect(0, "").disconnect();
    let _again = connect(0, "moved");
    assert_online(&cluster, &["a/early", "moved", "stranded"]);
    cluster.kill(2);
    assert_online(&cluster, &["a/early", "moved"]);

    let (online, moved) = (json!({ "online": true }), json!({ "online": true, "took_over": true }));
    let [closed, cut, kicked, stranded] = [
        ("closed", "closed"),
        ("lost", "network"),
        ("closed", "kicked"),
        ("lost", "node-lost"),
    ]
    .map(|(reason, cause)| json!({ "online": false, "reason": reason, "cause": cause }));
    let list = run(&cluster, "list --values");
    assert_eq!(
        column(&list, "json"),
        json!([online, closed, cut, kicked, moved, stranded])
    );
    assert!(list["items"][0]["expires_at"].is_null() && list["items"][1]["expires_at"].is_u64());
    assert_eq!(
        column(&run(&cluster, "history show presence/moved"), "json"),
        json!([online, moved])
    );

    let (new, _) = restored(&cluster, "", "");
    let _back = Client::connect_soon(new.mqtt(0), &ConnectOptions::v5("cut"));
    assert_online(&new, &["cut"]);
    run(&cluster, "presence delete");
    assert_eq!(
        column(&run(&cluster, "list --values"), "json"),
        json!([closed, cut, kicked, stranded])
    );
}

#[test]
fn a_revert_leaves_presence_out_and_marks_cut_values() {
    let cluster = start(1, &[]);
    run(&cluster, "presence set plant/%c/online");
    let device = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("device"));
    let before = write(&cluster, &format!("put plant/device/note x{}", "ü".repeat(100)));
    device.disconnect();
    assert_online(&cluster, &[]);
    write(&cluster, "put plant/device/note short");
    let plan = run_with_code(&cluster, &format!("history revert # --to {before} --dry-run"), 1);
    let then = format!("x{}…", "ü".repeat(59));
    assert_eq!(
        plan["topics"],
        json!([{ "topic": "plant/device/note", "now": "short", "then": then }])
    );
    assert_eq!(
        run_with_code(&cluster, &format!("history revert # --to {before} --yes"), 1)["written"],
        1
    );
    assert_online(&cluster, &[]);
}
