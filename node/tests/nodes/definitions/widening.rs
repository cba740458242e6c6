//! Changes that widen access are marked, and one of them is skipped. `banyanctl` has the tests of the comparison itself.

use serde_json::{Value, json};

use super::{Site, assert_contains};
use crate::security::former_passwords::IMPORTED;

#[test]
fn an_omitted_key_is_marked_and_needs_no_confirmation() {
    let site = Site::secured();
    let narrow = "[quotas.a]\ntopics = 5\n\
                  [roles.r]\nrules = ['allow write a/#', 'deny put a/limits']\nlimits.sessions = 1\n\
                  [users.ann]\nroles = ['r']\ntenant = 't'\nnetworks = ['10.0.0.0/8']\nclient_ids = ['ann']";
    let wide = "[roles.r]\nrules = ['allow write a/#']\n[users.ann]\nroles = ['r']";
    site.apply(wide, "", 0);
    let narrowing = site.apply(&narrow.replace("tenant = 't'", ""), "", 0);
    assert!(!narrowing.stdout.contains('!') && narrowing.stderr.is_empty());
    site.apply(narrow, "", 0);

    let planned: Value = serde_json::from_str(&site.apply(wide, "--prune --dry-run -o json", 1).stdout).unwrap();
    assert_eq!(planned["changes"][0]["widens"], json!(["lifts the quota of topics"]));
    let ran = site.apply(wide, "--prune", 0);
    for mark in [
        "delete  quotas.a  ! widens access: lifts the quota of topics\n",
        "change  roles.r  ! widens access: no longer denies put a/limits; lifts the limit sessions\n",
        "change  users.ann  ! widens access: leaves the tenant t; allows any client identifier; allows any network",
    ] {
        assert_contains(&ran.stdout, mark);
    }
    assert_contains(
        &ran.stderr,
        "warning: these changes widen access: quotas.a, roles.r, users.ann",
    );
    site.apply(wide, "--prune --dry-run", 0);
}

#[test]
fn a_long_list_of_changes_hides_no_mark() {
    let site = Site::secured();
    site.apply("[users.z]\nnetworks = []", "", 0);
    let users = String::from_iter((0..110).map(|number| format!("[users.v{number}]\n")));
    let ran = site.apply(&format!("{users}[users.z]"), "", 0);
    assert_contains(&ran.stdout, "…\nchange  users.z  ! widens access: allows any network");
}

#[test]
fn an_import_takes_the_user_of_another_tenant_only_if_confirmed() {
    let site = Site::secured();
    site.write("acme.csv", "name,tenant,password\nd42,acme,first\n");
    site.write(
        "globex.csv",
        "name,tenant,password\nd42,globex,second\nd43,globex,third\n",
    );
    site.write("none.csv", "name,tenant\nd42,\n");
    site.run("user import acme.csv", 0);
    let tenant = |name| site.json(&format!("/v1/security/users/{name}"))["tenant"].clone();
    for (options, code) in [("globex.csv", 0), ("globex.csv --dry-run", 1), ("none.csv", 0)] {
        let ran = site.run(&format!("user import {options}"), code);
        assert_contains(&ran.stdout, "skip    users.d42  ! belongs to the tenant acme");
        assert_contains(&ran.stderr, "warning: skipped: users.d42");
    }
    assert!(tenant("d42") == "acme" && tenant("d43") == "globex" && site.admits("d42", "first"));
    let moved = site.run("user import globex.csv --yes", 0);
    assert_contains(
        &moved.stdout,
        "users.d42  ! replaces its secret  ! widens access: moves from the tenant acme to globex",
    );
    assert_eq!(tenant("d42"), "globex");
}

/// The playground applies its file with `--yes`.
#[test]
fn a_history_that_is_erased_without_a_question_is_named_at_the_end() {
    let site = Site::new();
    let history = "[histories.h]\nfilter = 'a/#'\nkeep_bytes = '1M'";
    assert_eq!(site.apply(history, "--yes", 0).stderr, "");
    let ran = site.apply(&history.replace("a/#", "b/#"), "--yes", 0);
    assert_contains(&ran.stderr, "warning: earlier values are erased: histories.h");
}

#[test]
fn a_repeated_import_from_mosquitto_names_what_it_would_undo() {
    let site = Site::secured();
    site.write("passwd", format!("ann:{IMPORTED}\n"));
    site.write("mosquitto.conf", "password_file passwd\n");
    let import = |options| {
        site.run(&format!("import mosquitto mosquitto.conf {options}"), 0)
            .stderr
    };
    assert!(!import("").contains("widens access"));
    site.run("user password ann --generate", 0);
    site.run("user set ann --disable", 0);
    let warnings = import("");
    assert_contains(&warnings, "replaced in the cluster (ann)");
    assert_contains(
        &warnings,
        "widens access: admits logins that are refused at present (users.ann)",
    );
    assert!(!site.admits("ann", "secret"));
    assert_contains(&import("--yes"), "replaced in the cluster (ann)");
    assert!(!site.admits("ann", "secret"));
}

#[test]
fn an_import_warns_of_a_reused_password_and_of_a_repeated_column() {
    let site = Site::secured();
    site.write("t.csv", "name,tenant,tenant\nd1,a,b\n");
    let import = || site.run("user import t.csv --generate-passwords p.csv", 0).stderr;
    let first = import();
    assert!(
        first.contains("several columns `tenant`") && !first.contains("earlier import"),
        "{first}"
    );
    site.run("user delete d1", 0);
    assert_contains(&import(), "p.csv has from an earlier import: d1.");
}
