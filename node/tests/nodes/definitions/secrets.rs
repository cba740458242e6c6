//! A secret that is present is compared, and one that is missing stays as it is.

use std::fs;

use banyan_testing::ports::ReservedPort;
use serde_json::Value;

use super::{AS_ROOT, EVERY_KIND, Site, assert_contains};
use crate::security::former_passwords::IMPORTED;

const ROOT: &str = "[security]\nmode = 'enforce'\n\
                    [users.root]\nroles = ['admin']\npassword = { file = 'secrets/root', generate = true }\n";

/// A cluster that enforces its rules.
fn secured() -> Site {
    let site = Site::new();
    site.apply(ROOT, "--yes", 0);
    site
}

/// The definitions of a run with `-o json`, each with its differences.
fn differences(stdout: &str) -> Vec<String> {
    let answer: Value = serde_json::from_str(stdout).unwrap();
    let mut found = Vec::new();
    for change in answer["changes"].as_array().unwrap() {
        for difference in change["differences"].as_array().unwrap() {
            let [kind, name, text] = [&change["kind"], &change["name"], difference].map(|it| it.as_str().unwrap());
            found.push(format!("{kind}.{name}.{text}"));
        }
    }
    found
}

#[test]
fn a_leaked_password_ends_when_its_file_is_changed() {
    let site = secured();
    let file = format!("{ROOT}[users.ann]\npassword.file = 'p'");
    site.write("p", "leaked");
    site.apply(&file, "", 0);
    let revision = site.revision();
    assert_eq!(site.apply(&file, "", 0).stdout, "no changes\n");
    site.write("p", "fresh");
    assert_contains(&site.apply(&file, "--dry-run", 1).stdout, "password: set");
    assert_contains(&site.apply(&file, "", 2).stdout, "users.ann  ! replaces its secret");
    assert_eq!(site.revision(), revision);
    site.apply(&file, "--yes", 0);
    assert!(site.admits("ann", "fresh") && !site.admits("ann", "leaked"));
    site.apply(&file, "--dry-run", 0);

    site.write("p", "");
    assert_contains(&site.apply(&file, "--yes", 2).stderr, "it is empty");
}

#[test]
fn each_kind_of_secret_is_compared() {
    let site = Site::with_certificates();
    let file = EVERY_KIND.replace(r#"{ env = "REMOTE_PASSWORD" }"#, "{ file = 'p' }")
        + "[sinks.pager]\nfilters = ['a']\nto = 'http://127.0.0.1:1/'\npaused = true\ntoken.file = 'p'\n\
           [jobs.pull]\ndatabase = 'home/notes'\nremote = 'http://127.0.0.1:1/b'\ntoken.file = 'p'";
    let closed = ReservedPort::new();
    let file = file.replace("127.0.0.1:1", &format!("127.0.0.1:{}", closed.number()));
    site.write("p", "first");
    site.apply(&file, "--yes", 0);
    site.apply(&file, "--dry-run", 0);

    site.write("p", "second");
    site.write("secrets/hook", "whsec_c2Vjb25kIHNlY3JldCBvZiAzMiBieXRlcyAuLi4uLi4=");
    // The key must still fit its certificate.
    site.write("ca/link.key", site.read("ca/link.key") + "\n");
    let expected = [
        "sinks.cloud.mqtt.key",
        "sinks.hook.headers.X-Key",
        "sinks.hook.secret",
        "sinks.pager.token",
        "sources.other.password",
        "jobs.notes.password",
        "jobs.pull.token",
        "issuers.app.login_secret",
    ];
    let changed = differences(&site.apply(&file, "--yes -o json", 0).stdout);
    assert_eq!(changed, expected.map(|secret| format!("{secret}: set")));
    site.apply(&file, "--dry-run", 0);
}

#[test]
fn a_checkout_without_secrets_changes_none() {
    let site = secured();
    let file = format!(
        "{ROOT}[users.ann]\npassword = {{ file = 'secrets/ann', generate = true }}\n[users.bob]\npassword.env = 'REMOTE_PASSWORD'\n\
         [sinks.s]\nfilters = ['a']\nto = 'http://127.0.0.1:1/'\npaused = true\ntoken.file = 'secrets/ann'"
    );
    site.write("secrets/ann", "first");
    site.apply(&file, "", 0);
    site.write("login", site.read("secrets/root"));
    let folder = site.folder.path().join("secrets");
    fs::remove_dir_all(&folder).unwrap();

    let changed = file.replace("REMOTE_PASSWORD'", "NO_SUCH_VARIABLE'\ntenant = 't'");
    let ran = site.apply(&changed, "--yes --login root --login-file login", 0);
    assert!(ran.stdout.ends_with("\n1 change\n") && !folder.exists());
    assert_contains(&ran.stderr, "are missing: sinks.s.token, users.ann.password, users.bob");
    assert!(site.admits("ann", "first") && site.admits("bob", "from-a-variable"));
}

#[test]
fn a_replaced_password_does_not_return_even_with_yes() {
    const SKIP: &str = "skip    users.ann  ! its password was replaced";
    let site = secured();
    let file = format!("{ROOT}[users.bob]\npassword.file = 'q'\n[users.ann]\npassword.file = 'p'\n");
    site.write("p", "stolen");
    site.write("q", "first");
    site.apply(&file, "", 0);
    site.write("new.csv", "name,password\nann,new");
    site.run(&format!("user import new.csv --yes {AS_ROOT}"), 0);

    assert_contains(&site.apply(&file, "--dry-run", 1).stdout, SKIP);
    site.write("q", "second");
    let ran = site.apply(&format!("{file}attributes.a = 'b'"), "--yes", 0);
    assert_contains(&ran.stdout, SKIP);
    assert_contains(&ran.stderr, "warning: skipped: users.ann");
    assert!(ran.stdout.ends_with("\n2 changes\n") && site.admits("bob", "second"));
    site.write("old.csv", "name,password\nann,stolen");
    let ran = site.run(&format!("user import old.csv --yes {AS_ROOT}"), 0);
    assert_contains(&ran.stdout, SKIP);
    assert!(site.admits("ann", "new") && !site.admits("ann", "stolen"));

    site.run(&format!("user set ann --no-password {AS_ROOT}"), 0);
    assert_contains(&site.apply(&file, "--yes", 0).stdout, SKIP);
    assert!(!site.admits("ann", "stolen"));
}

#[test]
fn an_import_compares_passwords_hashes_and_generated_passwords() {
    let site = secured();
    let import = |options: &str, code| {
        let line = format!("user import t.csv --generate-passwords p.csv {options} {AS_ROOT}");
        site.run(&line, code).stdout
    };
    // More users than one request compares.
    let others = String::from_iter((0..40).map(|number| format!("v{number},,\n")));
    let table = |ann: &str, bob: &str| format!("name,password,password_hash\n{others}wann,{ann}\nwbob,{bob}\n");
    site.write("t.csv", table("leaked,", "leaked,"));
    import("", 0);
    assert_eq!(import("", 0), "no changes\n");

    site.write("t.csv", table("fresh,", &format!(",{IMPORTED}")));
    site.write("p.csv", "name,password\nv7,chosen");
    assert_contains(&import("", 2), "users.wann  ! replaces its secret");
    assert!(import("--yes", 0).ends_with("\n3 changes\n"));
    assert!(site.admits("wann", "fresh") && site.admits("wbob", "secret") && site.admits("v7", "chosen"));
    assert!(!site.admits("wann", "leaked") && !site.admits("wbob", "leaked"));
    assert_eq!(import("", 0), "no changes\n");
}

#[test]
fn an_import_from_mosquitto_sets_a_changed_password() {
    let site = secured();
    site.write("passwd", format!("ann:{}\n", IMPORTED.replacen("$oV", "$Vo", 1)));
    site.write("mosquitto.conf", "password_file passwd\n");
    let import = format!("import mosquitto mosquitto.conf {AS_ROOT}");
    site.run(&import, 0);
    assert!(!site.admits("ann", "secret"));
    site.write("passwd", format!("ann:{IMPORTED}\n"));
    site.run(&import, 0);
    assert!(site.admits("ann", "secret"));
}
