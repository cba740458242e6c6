//! Joining a group needs a rule of its own, and no change of a role takes that from a worker by accident.

use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{ANSWER_TIMEOUT, Client, SubscribeOptions};
use banyan_testing::wait::until;
use serde_json::{Value, json};

use super::program::Shell;
use super::{ADMIN, Answer, By, Node, PASSWORD, add_token, add_user, get, login, put, secured};

const JOBS: &str = "$share/workers/jobs/ann/#";

fn is_granted(node: &Node, by: By<'_>, filter: &str) -> bool {
    let mut client = node.connect(&login("", by));
    client.subscribe(&SubscribeOptions::new(filter)).unwrap().reasons[0] != ReasonCode::NotAuthorized
}

fn set_rules(node: &Node, role: &str, rules: &[&str]) -> Answer {
    put(
        node,
        ADMIN,
        &format!("/v1/security/roles/{role}"),
        &json!({ "rules": rules }),
    )
}

fn worker(node: &Node, by: By<'_>) -> Client {
    let mut worker = node.connect(&login("worker", by));
    worker.follow(JOBS);
    worker
}

#[test]
fn a_reader_cannot_take_the_jobs_of_a_group() {
    let node = secured();
    add_user(&node, "reader", &["allow read #"]);
    add_user(&node, "blind", &["allow join #"]);
    add_user(
        &node,
        "ann",
        &["allow read jobs/#", "allow join jobs/%u/#", "deny join jobs/+/private"],
    );
    let (_, reading) = add_token(&node, "ann", json!({ "rules": ["allow read #"] }));
    let (_, joining) = add_token(&node, "ann", json!({ "rules": ["allow read,join #"] }));
    for (by, filter, expected) in [
        (By::User("reader"), "jobs/ann/#", true),
        (By::User("reader"), "$share/workers/jobs/ann/1", false),
        (By::User("blind"), "$share/workers/jobs/ann/1", false),
        (By::User("ann"), "$share/workers/jobs/ann/1", true),
        (By::User("ann"), "$share/workers/jobs/bob/1", false),
        (By::User("ann"), "$share/workers/jobs/ann/+", false),
        (By::Token(&reading), "$share/workers/jobs/ann/1", false),
        (By::Token(&joining), "$share/workers/jobs/ann/1", true),
    ] {
        assert_eq!(is_granted(&node, by, filter), expected, "{by:?} {filter}");
    }
}

#[test]
fn a_role_keeps_the_right_of_a_member_unless_it_denies_it() {
    let node = secured();
    add_user(&node, "ann", &["allow read,join jobs/%u/#"]);
    let mut worker = worker(&node, By::User("ann"));
    for rules in [
        &["allow read jobs/%u/#"][..],
        &["allow read #", "allow join other/#"],
        &["allow read #", "deny join other/#"],
    ] {
        let (_, detail) = set_rules(&node, "ann", rules).problem(409);
        assert!(detail.contains("ann is a member of the group workers"), "{detail}");
        assert!(detail.contains("Add the rule `allow join jobs/%u/#`"), "{detail}");
    }
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("roles.toml");
    std::fs::write(&file, "[roles.ann]\nrules = ['allow read jobs/%u/#']").unwrap();
    for words in [
        &["role", "set", "ann", "allow read jobs/%u/#"][..],
        &["apply", file.to_str().unwrap(), "--yes"],
        &["apply", file.to_str().unwrap(), "--dry-run"],
    ] {
        let ran = Shell::of(&node).run(&[&["--login", "admin"], words].concat(), PASSWORD);
        assert!(
            ran.code != 0 && ran.stderr.contains("`allow join jobs/%u/#`"),
            "{ran:?}"
        );
    }
    set_rules(&node, "ann", &["allow read jobs/%u/#", "allow join jobs/#"]).ok();
    node.connect(&login("boss", ADMIN)).write("jobs/ann/1", "x");
    worker.expect("jobs/ann/1", "x");

    let denied = set_rules(&node, "ann", &["allow read jobs/%u/#", "deny join #"]).ok();
    assert_eq!(denied.json()["warnings"], Value::Null);
}

#[test]
fn a_member_without_credentials_counts_too_and_reading_can_be_revoked() {
    let node = secured();
    set_rules(&node, "everyone", &["allow read,join jobs/#"]).ok();
    let _worker = worker(&node, By::Nobody);
    assert_eq!(set_rules(&node, "everyone", &["allow read jobs/#"]).status, 409);
    set_rules(&node, "everyone", &["allow read news"]).ok();
}

/// Its workers may only be away for the moment.
#[test]
fn a_role_without_members_loses_the_right_with_a_warning() {
    let node = secured();
    add_user(&node, "ann", &["allow read,join jobs/#"]);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("roles.toml");
    std::fs::write(&file, "[roles.ann]\nrules = ['allow read jobs/#']").unwrap();
    for (option, code) in [("--dry-run", 1), ("--yes", 0)] {
        let ran = Shell::of(&node).run(&["--login", "admin", "apply", file.to_str().unwrap(), option], PASSWORD);
        let warning_count = ran.stderr.matches("add `allow join jobs/#`").count();
        assert_eq!((ran.code, warning_count), (code, 1), "{ran:?}");
    }
    assert!(!is_granted(&node, By::User("ann"), JOBS));
}

#[test]
fn a_group_that_waits_for_its_workers_counts_like_a_member() {
    let node = secured();
    add_user(&node, "ann", &["allow read,join jobs/%u/#"]);
    add_user(&node, "bob", &["allow read,join news/#"]);
    put(
        &node,
        ADMIN,
        "/v1/groups/workers/policy",
        &json!({ "max_deliveries": 3 }),
    )
    .ok();
    drop(worker(&node, By::User("ann")));
    until("a group without members", ANSWER_TIMEOUT, || {
        (get(&node, ADMIN, "/v1/sessions/worker").status == 404).then_some(())
    });
    let (_, detail) = set_rules(&node, "ann", &["allow read jobs/%u/#"]).problem(409);
    assert!(detail.contains("Add the rule `allow join jobs/%u/#`"), "{detail}");
    set_rules(&node, "bob", &["allow read news/#"]).ok();
    set_rules(&node, "ann", &["allow read jobs/%u/#", "deny join #"]).ok();
}

#[test]
fn a_member_keeps_the_right_when_its_roles_change() {
    let node = secured();
    add_user(&node, "ann", &["allow read,join jobs/%u/#"]);
    set_rules(&node, "reader", &["allow read jobs/#"]).ok();
    set_rules(&node, "idler", &["deny join #"]).ok();
    let _worker = worker(&node, By::User("ann"));
    let set_roles = |roles: &[&str]| put(&node, ADMIN, "/v1/security/users/ann", &json!({ "roles": roles }));
    let (_, detail) = set_roles(&["reader"]).problem(409);
    assert!(detail.contains("a role with `allow join jobs/%u/#`"), "{detail}");

    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("users.toml");
    std::fs::write(&file, "[users.ann]\nroles = ['reader']").unwrap();
    let ran = Shell::of(&node).run(
        &["--login", "admin", "apply", file.to_str().unwrap(), "--dry-run"],
        PASSWORD,
    );
    assert!(
        ran.code == 2 && ran.stderr.contains("is a member of the group workers"),
        "{ran:?}"
    );
    set_roles(&["reader", "idler"]).ok();
}
