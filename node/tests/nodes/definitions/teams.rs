//! Several files, values from the environment, and definitions that only the cluster has.

use banyan_testing::banyanctl::Ran;
use serde_json::{Value, json};

use super::{Site, assert_contains};

#[test]
fn several_files_count_as_one() {
    let site = Site::secured();
    site.write("roles.toml", "[roles.r]\nrules = []");
    site.write("a/users.toml", "[users.ann]\nroles = ['r']\npassword.file = 'p'");
    site.write("b/users.toml", "[users.bob]\npassword.file = 'p'");
    site.write("a/p", "of-a");
    site.write("b/p", "of-b");
    let all = "apply a/users.toml b/users.toml roles.toml --prune";
    site.run(all, 0);
    assert!(site.admits("ann", "of-a") && site.admits("bob", "of-b"));
    assert_eq!(site.run(all, 0).stdout, "no changes\n");
    site.write("c.toml", "\n[users.bob]\n[quotas.a]");
    let refused = site.run(&format!("{all} c.toml"), 2).stderr;
    assert_contains(
        &refused,
        "c.toml, line 2: users.bob: b/users.toml, line 1 defines it too",
    );
    assert_contains(&refused, "c.toml, line 3: quotas.a");
    site.write("c.toml", "[users.eve]\nroles = ['s']");
    assert_contains(
        &site.run(&format!("{all} c.toml"), 2).stderr,
        ": c.toml, line 2: users.eve",
    );
}

fn apply_with(site: &Site, text: &str, variables: &[(&str, &str)]) -> Ran {
    site.write("f.toml", text);
    let mut command = site.command("apply f.toml");
    Ran::from(command.envs(variables.iter().copied()).output().unwrap())
}

#[test]
fn any_value_can_come_from_the_environment() {
    let site = Site::secured();
    let file = "[histories.h]\nfilter.env = 'FILTER'\nkeep_s.env = 'TIME'\nkeep_bytes.env = 'SIZE'\nkeep_changes.env = 'NUMBER'\n\
                [policies.g]\nidle_timeout_s.env = 'ZERO'\n\
                [roles.r]\nrules = ['allow read b', { env = 'RULE' }]\nlimits.sessions.env = 'NUMBER'\n\
                [users.ann]\ntenant.env = 'NUMBER'\ndisabled.env = 'FLAG'\nnetworks.env = 'LIST'\nattributes.on.env = 'FLAG'\n\
                [users.bob]\nattributes = { env = 'FLAG' }\npassword.file.env = 'PASSWORD_FILE'\n\
                [views.v]\nfilter.env = 'FILTER'\nkey = '$.a'\nvalue = { env = '$.env' }";
    let variables = [
        ("FILTER", "a/#"),
        ("TIME", "2m"),
        ("SIZE", "1M"),
        ("NUMBER", "42"),
        ("ZERO", "0"),
        ("RULE", "allow read a"),
        ("FLAG", "true"),
        ("LIST", "['10.0.0.0/8']"),
        ("PASSWORD_FILE", "p"),
    ];
    site.write("p", "secret");
    let ran = apply_with(&site, file, &variables);
    assert_eq!(ran.code, 0, "{ran:?}");
    let spelled = "histories.h = { filter = 'a/#', keep_s = 120, keep_bytes = 1048576, keep_changes = 42 }\n\
                   policies.g.idle_timeout_s = 0\n\
                   roles.r = { rules = ['allow read b', 'allow read a'], limits.sessions = 42 }\n\
                   users.ann = { tenant = '42', disabled = true, networks = ['10.0.0.0/8'], attributes.on = 'true' }\n\
                   users.bob = {  attributes.env = 'FLAG' }\n\
                   views.v = { filter = 'a/#', key = '$.a', value.env = '$.env' }";
    site.apply(spelled, "--prune --dry-run", 0);
    assert!(site.admits("bob", "secret"));
    assert_eq!(
        site.json("/v1/security/users/bob")["attributes"],
        json!({ "env": "FLAG" })
    );
    for (key, value, expected) in [
        ("tenant", "", "set the environment variable V"),
        ("disabled", "maybe", "the environment variable V does not fit"),
        ("networks", "{ env = 'V' }", "invalid type"),
    ] {
        let ran = apply_with(&site, &format!("[users.ann]\n{key}.env = 'V'"), &[("V", value)]);
        assert_contains(&ran.stderr, &format!("f.toml, line 2: users.ann.{key}: {expected}"));
        assert_eq!(ran.code, 2);
    }
}

#[test]
fn a_removed_device_is_listed_and_pruned_without_the_imported_users() {
    let site = Site::secured();
    let file = "[roles.device]\nrules = []\n[users.v1]\nroles = ['device']\n";
    site.apply(&format!("{file}[users.v2]\n[quotas.a]\ntopics = 1"), "", 0);
    let rows = String::from_iter((10..40).map(|number| format!("t{number}\n")));
    site.write("t.csv", format!("name\n{rows}"));
    site.run("user import t.csv --role device", 0);

    let ran = site.apply(file, "--dry-run", 0);
    assert_eq!(ran.stdout, "no changes\n");
    assert_contains(&ran.stderr, "--prune`:\n  quotas: a\n  users: t10, t11, ");
    assert_contains(&ran.stderr, "t19, and 21 more\n");
    assert_eq!(site.apply(file, "--except users,quotas", 0).stderr, "");
    let listed: Value = serde_json::from_str(&site.apply(file, "--imported t.csv -o json", 0).stdout).unwrap();
    assert_eq!(
        listed["only_in_cluster"],
        json!([{ "kind": "quotas", "name": "a" }, { "kind": "users", "name": "v2" }])
    );
    assert!(!site.run("dump --imported t.csv", 0).stdout.contains("users.t"));

    for broken in ["", "name\n", "serial\nt10\n", "name,city\nt10,a,b\n"] {
        site.write("broken.csv", broken);
        site.apply(file, "--prune --yes --imported broken.csv", 2);
    }
    let pruned = site.apply(file, "--prune --yes --imported t.csv", 0);
    assert!(pruned.stdout.ends_with("2 changes\n") && pruned.stderr.is_empty());
    assert_eq!(site.json("/v1/security")["users"], 32);
}
