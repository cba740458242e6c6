//! Rules that do not mean what they seem to mean are accepted with a warning.

use serde_json::{Value, json};

use super::program::Shell;
use super::{ADMIN, PASSWORD, get, put, secured, secured_in_memory};

#[test]
fn answers_have_the_right_spelling() {
    let node = secured_in_memory();
    let set = |rule: &str| {
        put(&node, ADMIN, "/v1/security/roles/r", &json!({ "rules": [rule] }))
            .ok()
            .json()
    };
    for (filter, right) in [
        (
            "plant/7/limits, plant/8/limits",
            "plant/7/limits` and `deny write plant/8/limits",
        ),
        ("\"plant/7/limits\"", "plant/7/limits"),
        ("plant/*/limits", "plant/+/limits"),
        ("plant/${username}/limits", "plant/%u/limits"),
    ] {
        let warnings = set(&format!("deny write {filter}"))["warnings"].clone();
        let warning = warnings[0].as_str().unwrap_or_default();
        assert!(
            warning.ends_with(&format!("Write `deny write {right}`.")),
            "{filter}: {warnings}"
        );
        assert_eq!(get(&node, ADMIN, "/v1/security/roles/r").json()["warnings"], warnings);
    }
    assert_eq!(set("deny write plant/oven 7/limits")["warnings"], Value::Null);
}

#[test]
fn banyanctl_prints_them_apart_from_its_output() {
    let node = secured();
    let shell = Shell::of(&node);
    for (words, warning) in [
        (&["role", "set", "r", "deny put a/*"][..], "Write `deny put a/#`"),
        (&["role", "list"], "role r: Rule 1"),
        (
            &["token", "create", "--allow", "admin", "--deny", "put a"],
            "denies nothing",
        ),
    ] {
        let ran = shell.run(&[&["--login", "admin"], words].concat(), PASSWORD);
        assert!(
            ran.code == 0 && ran.stderr.contains(warning) && !ran.stdout.contains(warning),
            "{ran:?}"
        );
    }
}
