//! `apply` in a cluster that has no administrator.

use super::{AS_ROOT, Site, assert_contains};

const ACCOUNTS: &str = "[roles.reader]\nrules = ['allow read a']\n[roles.chief]\nrules = ['allow admin']\n\
    [users.ann]\nroles = ['reader']\n";

fn with_root(roles: &str) -> String {
    format!("{ACCOUNTS}[users.root]\nroles = {roles}\npassword = {{ file = 'secrets/root', generate = true }}\n")
}

#[test]
fn accounts_without_an_administrator_are_refused_before_any_change() {
    let site = Site::new();
    let refused = site.apply(&format!("[quotas.a]\ntopics = 1\n{ACCOUNTS}"), "--yes", 2);
    assert_contains(&refused.stderr, "banyanctl user set admin --role admin");
    assert_eq!(site.run("dump", 0).stdout, "");
}

#[test]
fn a_file_without_a_mode_makes_the_rules_apply() {
    for roles in ["['admin']", "['chief', 'reader']"] {
        let site = Site::new();
        site.apply(&with_root(roles), "--dry-run", 1);
        site.apply(&with_root(roles), "--yes", 0);
        assert_eq!(site.node.put("/v1/topics/a", "1").0, 401);
        assert_eq!(site.node.get("/v1/cluster/snapshot").0, 401);
        assert_eq!(site.apply(&with_root(roles), AS_ROOT, 0).stdout, "no changes\n");
    }
}

#[test]
fn a_file_that_observes_never_enforces() {
    let site = Site::new();
    let mut anonymous = site.node.client("anonymous");
    let file = format!("[security]\nmode = 'observe'\n{}", with_root("['admin']"));
    site.apply(&file, "--yes", 0);
    anonymous.write("b", "still served");
    assert!(!site.node.service().authenticator().rules().directory().was_enforced());
}
