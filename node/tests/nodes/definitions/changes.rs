//! The changes that `apply` makes to a cluster that has definitions.

use std::process::{Command, Stdio};

use banyan_testing::client::ANSWER_TIMEOUT;
use banyan_testing::wait::until;

use super::{AS_ROOT, Site, assert_contains};

const HISTORY: &str = "[histories.h]\nfilter = 'a/#'\nkeep_bytes = '2M'\n";
const ROOT: &str = "[users.root]\nroles = ['admin']\npassword = { file = 'secrets/root', generate = true }\n";

#[test]
fn differences_are_shown_and_a_second_run_writes_nothing() {
    let site = Site::secured();
    site.apply(
        "[roles.r]\nrules = ['allow read a/#']\nlimits.sessions = 1\n[users.ann]\ntenant = 't'",
        "",
        0,
    );
    let file = "[roles.r]\nrules = ['allow read b/#']\n[users.ann]\nroles = ['r']\n[quotas.a]\ntopics = 5";
    let revision = site.revision();
    let expected = r#"create  quotas.a
change  roles.r  ! widens access: allows read b/#; lifts the limit sessions
          limits: { sessions = 1 } -> {}
          rules: - "allow read a/#"
          rules: + "allow read b/#"
change  users.ann  ! widens access: leaves the tenant t; allows read b/#
          roles: + "r"
          tenant: "t" -> none
3 changes to make; nothing was changed
"#;
    assert_eq!(site.apply(file, "--dry-run", 1).stdout, expected);
    assert_eq!(site.revision(), revision);
    site.apply(file, "", 0);
    let revision = site.revision();
    assert_eq!(site.apply(file, "", 0).stdout, "no changes\n");
    assert_eq!(site.revision(), revision);
}

#[test]
fn files_may_be_saved_as_windows_does() {
    let site = Site::new();
    let file = "[views.v]\nfilter = 'a/#'\nmap = '''\nfunction (doc) {\n  emit('ü')\n}'''\n";
    site.apply(file, "", 0);
    let marked = format!("\u{feff}{}", file.replace('\n', "\r\n"));
    for saved in [
        marked.clone().into_bytes(),
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
    ] {
        site.write("saved.toml", saved);
        site.run("apply saved.toml --dry-run", 0);
    }
}

#[test]
fn a_loss_of_data_needs_a_confirmation() {
    let site = Site::secured();
    site.apply(&format!("{HISTORY}[keeps.k]\nfilter = 't/#'\n[users.ann]"), "", 0);
    for (file, options) in [
        (HISTORY.replace("2M", "1M"), ""),
        (format!("{HISTORY}skip = ['a/b']"), ""),
        (HISTORY.replace("a/#", "b/#"), ""),
        (HISTORY.to_owned(), "--prune"),
        ("[users.ann]".to_owned(), "--prune"),
    ] {
        let revision = site.revision();
        assert_contains(&site.apply(&file, options, 2).stdout, "  ! ");
        assert_eq!(site.revision(), revision);
    }
    site.apply(&HISTORY.replace("2M", "3M"), "--prune --except users", 0);
    assert_contains(
        &site.apply(&HISTORY.replace("a/#", "b/#"), "--yes", 0).stdout,
        "replace histories.h",
    );
    // The new history overlaps the one that it follows.
    site.apply(
        &HISTORY.replace("a/#", "b/#").replace(".h]", ".g]"),
        "--prune --yes --except users",
        0,
    );
    assert_eq!(
        site.run("dump", 0).stdout,
        "[histories.g]\nfilter = \"b/#\"\nkeep_bytes = 2097152\n\n[users.ann]\n\n[security]\nmode = \"enforce\"\n"
    );
}

#[test]
fn the_callers_own_access_ends_last_and_only_if_confirmed() {
    let site = Site::new();
    site.apply(&format!("{ROOT}[security]\nmode = 'enforce'"), "--yes", 0);
    let successor = ROOT.replace("root", "zoe");
    for file in [
        format!("{ROOT}disabled = true\n{successor}"),
        format!("{ROOT}networks = ['10.0.0.0/8']"),
    ] {
        assert_contains(
            &site.apply(&file, AS_ROOT, 2).stdout,
            "users.root  ! may end your own access",
        );
    }
    site.apply(
        &format!("{successor}[users.zz]"),
        &format!("--prune --yes {AS_ROOT}"),
        0,
    );
    let dump = site.run("dump --login zoe --login-file secrets/zoe", 0).stdout;
    assert!(
        dump.contains("users.zz") && dump.contains("enforce") && !dump.contains("root"),
        "{dump}"
    );
}

#[test]
fn the_caller_can_rename_its_role_and_get_a_new_password_in_one_run() {
    let site = Site::new();
    let file = |role| {
        format!(
            "[roles.{role}]\nrules = ['allow admin']\n{}",
            ROOT.replace("admin", role)
        )
    };
    site.apply(&file("old"), "--yes", 0);
    let former = site.read("secrets/root");
    site.write("former", &former);
    site.write("secrets/root", "another password");
    let options = "--prune --login root --login-file former";
    assert_contains(
        &site.apply(&file("new"), options, 2).stdout,
        "users.root  ! replaces its secret",
    );
    assert!(site.admits("root", former.trim()));
    site.apply(&file("new"), &format!("{options} --yes"), 0);
    site.apply(&file("new"), &format!("--prune --dry-run {AS_ROOT}"), 0);
}

#[test]
fn what_an_operator_has_stopped_stays_stopped_unless_confirmed() {
    let site = Site::secured();
    for (file, stop) in [
        ("[users.ann]\n", "disabled = true"),
        (
            "[sinks.s]\nfilters = ['a']\nto = 'http://127.0.0.1:1/'\n",
            "paused = true",
        ),
    ] {
        site.apply(&format!("{file}{stop}"), "", 0);
        assert_contains(&site.apply(file, "", 2).stdout, "  ! ");
    }
}

#[test]
fn secrets_are_sent_if_they_are_missing_or_have_another_recipient() {
    let site = Site::secured();
    let file = "[users.ann]\npassword = { file = 'p' }\n\
                [sinks.s]\nfilters = ['a']\nto = 'http://127.0.0.1:1/a'\ntoken = { file = 'p' }";
    site.run("user set ann --no-password", 0);
    site.write("p", "first\r\n");
    assert_contains(&site.apply(file, "", 0).stderr, "line 3: sinks.s: ");
    let moved = site.apply(&file.replace("1/a", "1/b"), "", 0);
    assert_contains(&moved.stdout, "token: set");
    site.apply("[users.ann]\ntenant = 't'", "", 0);
    assert!(site.admits("ann", "first"));
}

#[test]
fn denied_users_stay_denied_unless_the_file_has_the_list() {
    let site = Site::with_certificates().with_administrator();
    let issuer = "[issuers.i]\nca = { file = 'ca/ca.crt' }\n";
    site.apply(&format!("{issuer}deny = ['v1']"), "", 0);
    site.apply(issuer, "--dry-run", 0);
    site.apply(&format!("{issuer}deny = []"), "", 0);
    site.apply(&format!("{issuer}deny = []"), "--dry-run", 0);
    assert!(!site.run("dump", 0).stdout.contains("deny = "));
}

#[test]
fn a_run_that_is_killed_is_finished_by_the_next() {
    let site = Site::new();
    let users = String::from_iter((100..200).map(|number| format!("[users.v{number}]\nroles = ['r']\n")));
    let users = users.replace("v150]", "v150]\npassword = { file = 'pipe' }");
    let file = format!("{HISTORY}{ROOT}{users}[roles.r]\nrules = []\n[security]\nmode = 'enforce'");
    site.write("f.toml", &file);
    let pipe = site.folder.path().join("pipe");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    let mut child = site
        .command("apply f.toml --yes")
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    // The check of the file reads this. The change of the user reads again, and waits.
    site.write("pipe", "password");
    let user_count = || site.node.service().authenticator().rules().directory().users().len();
    until("half of the users", ANSWER_TIMEOUT, || {
        (user_count() > 50).then_some(())
    });
    child.kill().unwrap();
    assert!(!child.wait().unwrap().success() && user_count() < 101);
    std::fs::remove_file(pipe).unwrap();
    site.write("pipe", "password");
    site.apply(&file, "--yes", 0);
    assert!(user_count() == 101 && site.admits("v150", "password"));
    site.apply(&file, "--dry-run --prune", 0);
}
