//! The rules with `%{tenant}` tell a removal which topics are those of others, and which of its own it would leave.

use serde_json::{Value, json};

use super::super::program::Shell;
use super::{ADMIN, By, PASSWORD, Shared};

/// The tenants `fa` and `fb`, each with a user of its name and a value in `fleet/NAME`.
fn fleet(filters: &[&str]) -> Shared {
    let shared = Shared::start(&[]);
    let filters = filters.iter().chain(&["fleet/%{tenant}/#"]);
    let rules = Vec::from_iter(filters.map(|filter| format!("allow read,write {filter}")));
    shared.set("/v1/security/roles/fleet", &json!({ "rules": rules }));
    for name in ["fa", "fb"] {
        let user = json!({ "roles": ["fleet"], "password": PASSWORD, "tenant": name });
        shared.set(&format!("/v1/security/users/{name}"), &user);
        shared.command(&format!("put fleet/{name}/x secret"));
    }
    shared
}

/// Asserts whether the command succeeds, and returns its standard error.
#[track_caller]
fn complaints(shared: &Shared, line: &str, succeeds: bool) -> String {
    let line = format!("--login admin {line}");
    let ran = Shell::at(shared.cluster.http(0)).run(&Vec::from_iter(line.split(' ')), PASSWORD);
    assert_eq!(ran.code == 0, succeeds, "{ran:?}");
    ran.stderr
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{text}");
}

#[test]
fn a_subtree_with_topics_of_another_tenant_is_refused() {
    let shared = fleet(&["%{region}/sites/%{tenant}/#", "%{tenant}/#"]);
    for root in ["fleet", "fleet/fb/x", "fleet/fb/fa", "eu/sites", "fb/fa"] {
        let refusal = complaints(&shared, &format!("tenant delete fa --subtree {root} --yes"), false);
        assert_has(&refusal, "another tenant, fb");
    }
    shared.command("tenant delete fa --subtree fleet/fa --subtree fa --subtree eu/sites/fa --yes");
    assert_eq!(shared.topics("fleet/#"), ["fleet/fb/x"]);
}

#[test]
fn the_tenants_of_an_issuer_need_not_be_known() {
    let shared = Shared::start(&[]);
    shared.set(
        "/v1/security/roles/own",
        &json!({ "rules": ["allow read fleet/%{tenant}/#"] }),
    );
    shared.add_issuer();
    let unknown = complaints(&shared, "tenant delete 7 --subtree fleet/7 --yes", false);
    assert!(
        unknown.contains("suspend it first") && !unknown.contains("no such user"),
        "{unknown}"
    );
    assert_has(&complaints(&shared, "tenant suspend 7", true), "That is normal if");
    let refusal = complaints(&shared, "tenant delete 7 --subtree fleet --yes", false);
    assert_has(&refusal, "each tenant of an issuer");
    shared.command("tenant delete 7 --subtree fleet/7 --yes");
}

#[test]
fn its_values_outside_of_the_subtrees_are_named() {
    let shared = fleet(&["presence/%{tenant}/#", "empty/%{tenant}/#"]);
    shared.command("history set all # --keep-bytes 10M");
    shared.command("presence set presence/%c");
    let _device = shared.device("old", By::User("fa"));
    assert_eq!(shared.topics("presence/#"), ["presence/fa/old"]);
    assert!(!complaints(&shared, "tenant delete fa --subtree fleet/fa --dry-run", true).contains("--subtree"));
    // This moves the value of a connected client, and leaves its history.
    shared.command("presence set fleet/%{tenant}/%u/presence");
    for flag in ["--dry-run", "--yes", "--yes"] {
        let warnings = complaints(&shared, &format!("tenant delete fa --subtree fa {flag}"), true);
        assert_has(&warnings, "--subtree fleet/fa`");
        assert_has(&warnings, "--subtree presence/fa`");
        assert!(!warnings.contains("empty/"), "{warnings}");
    }
    let answer = shared.ask(ADMIN, "DELETE", "/v1/security/tenants/fa?subtree=", &Value::Null);
    assert_has(&answer.ok().text, "--subtree fleet/fa`");
    let line = "tenant delete fa --subtree fleet/fa --subtree presence/fa --yes";
    assert!(!complaints(&shared, line, true).contains("--subtree"));
    assert_eq!(shared.topics("%2B/fa/#"), [""; 0]);
    assert!(!complaints(&shared, "tenant delete fa --no-subtree --dry-run", true).contains("--subtree"));
}

#[test]
fn a_user_with_only_the_attribute_is_named() {
    let shared = fleet(&[]);
    let user = json!({ "roles": ["fleet"], "password": PASSWORD, "attributes": { "tenant": "fa" } });
    shared.set("/v1/security/users/old", &user);
    let remedy = "user set old --tenant fa";
    for line in ["show fa", "suspend fa", "delete fa --subtree fleet/fa --yes"] {
        assert_has(&complaints(&shared, &format!("tenant {line}"), true), remedy);
    }
    assert!(!complaints(&shared, "tenant show fb", true).contains("user set"));
    shared.command("tenant suspend fa");
    assert_has(&complaints(&shared, remedy, true), "is suspended");
    assert!(!complaints(&shared, "tenant show fa", true).contains(remedy));
    assert!(!shared.admits(By::User("old")));
}

#[test]
fn the_history_of_the_dead_letters_of_its_sinks_is_named() {
    let shared = fleet(&[]);
    shared.command("history set all # --keep-bytes 10M");
    for (name, filter) in [("shared", "fleet/#"), ("own", "fleet/fa/#"), ("other", "fleet/fb/#")] {
        let sink =
            json!({ "filters": [filter], "to": "https://hooks.example.org", "paused": true, "dead_letters": "dl" });
        shared.set(&format!("/v1/sinks/{name}"), &sink);
    }
    let warnings = complaints(&shared, "tenant delete fa --subtree fleet/fa --yes", true);
    assert_has(&warnings, "earlier values of dl/sink:shared/#");
    assert_has(&warnings, "earlier values of dl/sink:own/#");
    assert!(!warnings.contains("sink:other"), "{warnings}");
}

#[test]
fn a_policy_with_a_tenant_is_not_advised_to_get_one() {
    let shared = fleet(&[]);
    let warnings = complaints(
        &shared,
        "group set w --tenant fa --dead-letters fleet/fb/failed --yes",
        true,
    );
    assert_has(&warnings, "or another topic for its dead letters.");
}
