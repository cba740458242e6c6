//! Rules that do not mean what they seem to mean are refused, or accepted with a warning if such topics exist.

use serde_json::{Value, json};

use super::program::Shell;
use super::{ADMIN, By, PASSWORD, add_user, ask, get, put, secured, secured_in_memory};

#[test]
fn a_rule_that_can_match_nothing_is_refused_with_the_right_spelling() {
    let node = secured_in_memory();
    for (filter, right) in [
        (
            "plant/7/limits, plant/8/limits",
            "plant/7/limits` and `deny write plant/8/limits",
        ),
        ("\"plant/7/limits\"", "plant/7/limits"),
        ("plant/*/limits", "plant/+/limits"),
        ("plant/**", "plant/#"),
        ("plant.>", "plant/#"),
        ("plant/${username}/limits", "plant/%u/limits"),
        ("plant/{clientid}", "plant/%c"),
        ("topic plant/7", "plant/7"),
        ("plant/7\u{200b}", "plant/7"),
    ] {
        let rules = json!({ "rules": [format!("deny write {filter}")] });
        for (method, path) in [("PUT", "/v1/security/roles/r"), ("POST", "/v1/security/tokens")] {
            let (_, detail) = ask(&node, ADMIN, method, path, &[], &rules).problem(400);
            assert!(detail.contains(&format!("Write `deny write {right}`.")), "{detail}");
        }
    }
    assert_eq!(get(&node, ADMIN, "/v1/security/roles/r").status, 404);
}

#[test]
fn a_backslash_names_a_level_that_really_has_such_a_spelling() {
    let node = secured_in_memory();
    let rules = ["allow read,write plant/#", r"deny put plant/\*/limits"];
    add_user(&node, "ann", &rules);
    let role = get(&node, ADMIN, "/v1/security/roles/ann").ok().json();
    assert_eq!((&role["rules"], &role["warnings"]), (&json!(rules), &Value::Null));
    for (topic, status) in [("plant/*/limits", 403), ("plant/7/limits", 201)] {
        let written = put(&node, By::User("ann"), &format!("/v1/topics/{topic}"), &json!("1"));
        assert_eq!(written.status, status, "{topic}");
    }
}

#[test]
fn banyanctl_prints_them_apart_from_its_output() {
    let node = secured();
    let shell = Shell::of(&node);
    for (words, code, text) in [
        (&["role", "set", "r", "deny put a/"][..], 0, "Write `deny put a/#`"),
        (&["role", "list"], 0, "role r: Rule 1"),
        (&["role", "set", "r", "deny put a/*"], 1, "put `\\` in front of it"),
        (
            &["token", "create", "--allow", "admin", "--deny", "put a"],
            1,
            "denies nothing",
        ),
    ] {
        let ran = shell.run(&[&["--login", "admin"], words].concat(), PASSWORD);
        assert!(
            ran.code == code && ran.stderr.contains(text) && !ran.stdout.contains(text),
            "{ran:?}"
        );
    }
}
