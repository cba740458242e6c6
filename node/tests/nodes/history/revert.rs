//! Reverts bring values back exactly, and never replace a later change.

use banyan_testing::client::{Client, ConnectOptions};
use banyan_testing::wait;
use serde_json::{Value, json};

use super::{TIMEOUT, assert_refused, column, get, import, run, start, write};

/// The long form has `BANYAN_WRITES=10000`, the most that a delete by filter takes at one revision.
#[test]
fn a_repeated_undo_completes_one_whose_node_was_killed() {
    let (cluster, count) = (
        start(3, &[]),
        banyan_testing::number_from_environment("BANYAN_WRITES", 2_000).min(10_000) as u64,
    );
    import(
        &cluster,
        (0..count).map(|at| json!({ "topic": format!("plant/{at:04}"), "payload": at.to_string() })),
    );
    let mistake = write(&cluster, "delete --filter plant/# --yes");
    import(
        &cluster,
        (0..count / 100).map(|at| json!({ "topic": format!("plant/{at:02}99"), "payload": "later" })),
    );
    let mut observer = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("observer"));
    observer.follow("plant/0000");
    let request = json!({ "filter": "plant/#", "to": mistake - 1, "unchanged_since": mistake });
    std::thread::scope(|scope| {
        scope.spawn(|| {
            ureq::post(cluster.url(0, "/v1/history/revert"))
                .send(request.to_string())
                .map(drop)
                .unwrap_err()
        });
        observer.next_message(TIMEOUT).unwrap();
        cluster.kill(0);
    });
    cluster.start_node(0);
    cluster.wait_until_equal();
    let undone = run(&cluster, &format!("history undo {mistake} plant/# --yes"));
    assert!(
        undone["kept"] == count / 100 && undone["written"].as_u64() < Some(count - count / 100),
        "{undone}"
    );
    let expected = (0..count).map(|at| {
        if at % 100 == 99 {
            "later".to_owned()
        } else {
            at.to_string()
        }
    });
    assert!(column(&run(&cluster, "list --values"), "payload") == Value::from_iter(expected));
    cluster.wait_until_equal();
}

#[test]
fn a_revert_restores_all_fields_and_can_be_undone() {
    let cluster = start(1, &[]);
    run(
        &cluster,
        "put plant/full 1 --content-type text/plain --user-property unit=C --expiry 9999",
    );
    run(&cluster, "put plant/same 1");
    let fields = || {
        let page = get(&cluster, 0, "/v1/topics?qos=true");
        [
            "topic",
            "payload",
            "content_type",
            "user_properties",
            "expires_at",
            "qos",
        ]
        .map(|name| column(&page, name))
    };
    let (before, revision) = (fields(), write(&cluster, "put plant/brief 1 --expiry 1"));
    wait::until("the expiry", TIMEOUT, || {
        (column(&run(&cluster, "history show plant/brief"), "expired") == json!([null, true])).then_some(())
    });
    for line in [
        "put plant/full 2",
        "put plant/same 1",
        "put plant/new 2",
        "defaults set plant --expiry 999",
    ] {
        run(&cluster, line);
    }
    let (after, revert) = (fields(), format!("history revert plant/# --to {revision}"));
    assert_refused(&cluster, &revert, "--yes");
    assert_eq!(
        run(&cluster, &format!("{revert} --dry-run"))["topics"][0],
        json!({ "topic": "plant/full", "now": "2", "then": "1" })
    );
    assert_eq!(fields(), after);
    let reverted = run(&cluster, &format!("{revert} --yes"));
    assert_eq!(
        ["written", "deleted", "expired", "kept"].map(|name| reverted[name].clone()),
        [1, 1, 1, 0]
    );
    assert_eq!(fields(), before);
    run(
        &cluster,
        &format!("history undo {} plant/# --yes", reverted["revision"]),
    );
    assert_eq!(fields(), after);
}
