//! Users and rules that a cluster has stored at the previous level.

use std::num::NonZeroU64;

use banyan_core::command::{Operation, Quota, SecurityChange, SetQuota};
use banyan_core::feature::FeatureLevel;
use banyan_core::security::Mode;
use banyan_core::topic::TopicName;
use banyan_security::Access;
use banyan_testing::client::ANSWER_TIMEOUT;
use banyan_testing::wait::until;
use serde_json::json;

use crate::in_process::Node;
use crate::security::program::Shell;
use crate::security::{
    ADMIN, By, PASSWORD, add_administrator, add_token, add_user, delete, get, login, put, secured, set_role,
};

/// An open cluster with an administrator, as only the previous level permits.
fn open_with_administrator() -> Node {
    let node = Node::start_with(|settings| settings.feature_level_max = FeatureLevel::FLOOR);
    add_administrator(&node);
    assert_eq!(get(&node, ADMIN, "/v1/security").ok().json()["mode"], "enforce");
    store(&node, SecurityChange::SetMode(Mode::Open));
    node
}

/// Stores a definition as a node of the previous version would, without today's checks.
fn store(node: &Node, operation: impl Into<Operation>) {
    let access = Access::free();
    let written = node.service().writer().write(&access, operation.into());
    node.runtime().block_on(written).expect("an outcome");
}

fn upgrade(node: &mut Node) {
    node.restart_with(|settings| settings.feature_level_max = FeatureLevel::KNOWN);
    until("the raise", ANSWER_TIMEOUT, || {
        (node.service().levels().current() == FeatureLevel::KNOWN).then_some(())
    });
}

/// Waits until the alarms of `kind` have this detail, or until there is none.
#[track_caller]
fn await_alarm(node: &Node, by: By<'_>, kind: &str, detail: Option<&str>) {
    until(&format!("{kind}: {detail:?}"), ANSWER_TIMEOUT, || {
        let status = get(node, by, "/v1/cluster").ok().json();
        let mut alarms = status["alarms"].as_array().expect("alarms").iter();
        let found = alarms.find(|alarm| alarm["kind"] == kind);
        (found.and_then(|alarm| alarm["detail"].as_str()) == detail).then_some(())
    });
}

fn apply(node: &Node, text: &str) -> (i32, String) {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("definitions.toml");
    std::fs::write(&file, text).expect("a file");
    let words = ["--login", "admin", "apply", "--yes", file.to_str().expect("a path")];
    let ran = Shell::of(node).run(&words, PASSWORD);
    (ran.code, ran.stderr)
}

#[test]
fn an_open_cluster_with_users_observes_until_an_administrator_chooses() {
    const UNCHOSEN: Option<&str> = Some("the cluster has users, and no administrator has chosen its mode");
    let mut node = open_with_administrator();
    upgrade(&mut node);
    assert_eq!(get(&node, ADMIN, "/v1/security").ok().json()["mode"], "observe");
    put(&node, By::Nobody, "/v1/topics/a", &json!("1")).ok();
    assert_eq!(get(&node, By::Nobody, "/v1/cluster/snapshot").status, 401);
    await_alarm(&node, ADMIN, "rules-unenforced", UNCHOSEN);

    // Neither a further administrator nor a file without a choice ends that.
    let second = "[users.root]\nroles = ['admin']\ncertificate = true";
    assert_eq!(apply(&node, second).0, 0);
    let (code, complaint) = apply(&node, "[security]\nmode = 'open'");
    assert!(code == 2 && complaint.contains("cannot be open"), "{complaint}");
    assert_eq!(get(&node, ADMIN, "/v1/security").ok().json()["provisional"], true);

    assert_eq!(apply(&node, "[security]\nmode = 'observe'").0, 0);
    await_alarm(&node, ADMIN, "rules-unenforced", None);
    put(&node, By::Nobody, "/v1/topics/a", &json!("2")).ok();
}

#[test]
fn users_without_an_administrator_raise_the_alarm_in_any_mode() {
    let mut node = Node::start_with(|settings| settings.feature_level_max = FeatureLevel::FLOOR);
    put(
        &node,
        By::Nobody,
        "/v1/security/users/ann",
        &json!({ "password": PASSWORD }),
    )
    .ok();
    upgrade(&mut node);
    put(&node, By::Nobody, "/v1/security", &json!({ "mode": "observe" })).ok();
    let detail = "the cluster has users, roles or issuers, but no administrator";
    await_alarm(&node, By::Nobody, "rules-unenforced", Some(detail));
    let promoted = put(
        &node,
        By::Nobody,
        "/v1/security/users/ann",
        &json!({ "roles": ["admin"] }),
    );
    promoted.ok();
    await_alarm(&node, By::User("ann"), "rules-unenforced", None);
}

#[test]
fn workers_keep_their_right_to_join() {
    const JOBS: &str = "$share/workers/jobs/#";
    let mut node = open_with_administrator();
    put(&node, ADMIN, "/v1/security", &json!({ "mode": "enforce" })).ok();
    add_user(&node, "ann", &["allow read jobs/#"]);
    add_user(&node, "bob", &["allow read jobs/#", "deny join #"]);
    // Nodes of the previous version cannot read `allow join`.
    add_user(&node, "eve", &["allow read,join jobs/#"]);
    let rules = |node: &Node, path: &str| get(node, ADMIN, &format!("/v1/security/{path}")).ok().json()["rules"].take();
    assert_eq!(rules(&node, "roles/eve"), json!(["allow read jobs/#"]));
    let (id, token) = add_token(&node, "ann", json!({ "rules": ["allow read jobs/#"] }));
    node.connect(&login("before", By::Token(&token))).follow(JOBS);

    upgrade(&mut node);
    for path in ["roles/ann", "roles/eve", &format!("tokens/{id}")] {
        assert_eq!(rules(&node, path), json!(["allow read,join jobs/#"]), "{path}");
    }
    assert_eq!(rules(&node, "roles/bob"), json!(["allow read jobs/#", "deny join #"]));
    let mut worker = node.connect(&login("after", By::Token(&token)));
    worker.follow(JOBS);
    // The token of a page still counts as one that only reads.
    let feed = format!("/v1/changes?feed=eventsource&access_token={token}");
    assert_eq!(node.send("GET", &feed, &[], b"").status(), 200);

    let (code, complaint) = apply(&node, "[roles.ann]\nrules = ['allow read jobs/#']");
    assert!(code != 0 && complaint.contains("`allow join jobs/#`"), "{complaint}");
    node.connect(&login("boss", ADMIN)).write("jobs/1", "x");
    worker.expect("jobs/1", "x");
}

#[test]
fn stored_rules_that_match_nothing_raise_an_alarm_until_they_are_corrected() {
    let mut node = open_with_administrator();
    let role = |name: &str, rule: &str| SecurityChange::PutRole {
        name: name.into(),
        rules: vec![rule.parse().expect("a rule")],
        limits: None,
    };
    store(&node, role("plant", "deny put plant/*/limits"));
    store(&node, role("doubtful", "deny put plant/7/"));
    let quota = SetQuota {
        topic: TopicName::parse("secret/*").expect("a topic"),
        quota: Some(Quota {
            bytes: None,
            topics: NonZeroU64::new(1),
        }),
    };
    store(&node, quota);

    upgrade(&mut node);
    let both = "one of the quotas has a filter or topic that cannot work; the same applies to 1 more";
    await_alarm(&node, ADMIN, "misspelled", Some(both));
    delete(&node, ADMIN, "/v1/quotas/secret/*").ok();
    await_alarm(
        &node,
        ADMIN,
        "misspelled",
        Some("roles.plant has a filter or topic that cannot work"),
    );
    set_role(&node, "plant", &["deny put plant/+/limits"]);
    await_alarm(&node, ADMIN, "misspelled", None);
}

#[test]
fn a_file_cannot_take_the_backslash_from_a_level() {
    let node = secured();
    // As the raise has written it.
    set_role(&node, "guest", &[r"deny put win/\\share/#"]);
    let (code, complaint) = apply(&node, "[roles.guest]\nrules = ['deny put win/\\share/#']");
    assert!(code == 2 && complaint.contains(r"write `win/\\share/#`"), "{complaint}");
    assert_eq!(apply(&node, "[roles.guest]\nrules = ['deny put win/\\\\share/#']").0, 0);
}
