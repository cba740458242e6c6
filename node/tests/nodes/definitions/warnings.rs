//! A definition that cannot work is refused, and one that may not work is accepted with a warning: by commands, by `apply` and by the API.

use serde_json::{Value, json};

use super::{Site, assert_contains};

const FLEET: &str = include_str!("../../../../examples/fleet/fleet.toml");

#[test]
fn each_kind_refuses_a_filter_or_topic_that_cannot_work() {
    let site = Site::new();
    site.run("sync set d", 0);
    let revision = site.revision();
    for (line, advice) in [
        (
            "history set h fleet/*/*/alert --keep-bytes 1M",
            "Write `fleet/+/+/alert`.",
        ),
        (
            "history set h t/# --skip t/# --keep-bytes 1M",
            "no topic of `t/#` is left",
        ),
        (
            "sink set s fleet/*/*/alert --to http://127.0.0.1:1/ --no-try",
            "Write `fleet/+/+/alert`.",
        ),
        (
            "source set o fleet.> --from mqtt://127.0.0.1:1 --no-try",
            "Write `fleet/#`.",
        ),
        (
            "view set v --filter fleet/%{customer}/# --key $.k",
            "Write `fleet/+/#`.",
        ),
        ("alert set a fleet/*/+ --where $.c>8", "Write `fleet/+/+`."),
        ("keep set k t/# --skip t/**", "Write `t/#`."),
        ("keep set k t/# --to twins/${username}", "Write `twins/%u`."),
        ("presence set fleet/*/%c", "a topic has no wildcards"),
        ("quota set acme/* --topics 5", "Write `acme`."),
        ("defaults set %{tenant} --expiry 60", "placeholders are not filled here"),
        ("group set g --dead-letters dead/%u", "placeholders are not filled here"),
        ("group set * --max-deliveries 3", "the name of a group has no wildcards"),
        ("sync set d --skip d/*/state --yes", "Write `d/+/state`."),
        (
            "sync job set j --database d --remote http://127.0.0.1:1/d --filter notes/*",
            "Write `notes/#`.",
        ),
    ] {
        assert_contains(&site.run(line, 1).stderr, advice);
    }
    let refused = site.apply("[quotas.a]\ntopics = 1\n[keeps.k]\nfilter = 't/*'", "--dry-run", 2);
    assert_contains(&refused.stderr, "line 4: keeps.k.filter: `t/*`");
    assert_eq!(site.revision(), revision);
}

#[test]
fn each_command_prints_the_warnings_about_its_definition() {
    let site = Site::secured();
    for line in [
        "role set r",
        "role set chief",
        "user set ann --no-password --attribute customer=acme",
    ] {
        site.run(line, 0);
    }
    let rules = |role: &str, rule: &str| {
        let path = format!("/v1/security/roles/{role}");
        site.send("PUT", &path, &json!({ "rules": [rule] })).1["warnings"].to_string()
    };
    assert_eq!(rules("r", "allow read fleet/%{customer}/#"), "null");
    let cases = [
        ("history set h fleet/ --keep-bytes 1M", "Write `fleet/#`."),
        (
            "sink set s fleet/ --to http://127.0.0.1:1/ --no-try",
            "Write `fleet/#`.",
        ),
        (
            "source set o fleet/?/state --from mqtt://127.0.0.1:1 --no-try",
            "Write `fleet/+/state`.",
        ),
        ("view set v --filter fleet/$user/# --key $.k", "Write `fleet/+/#`."),
        ("keep set k t/# --to twins/%{custmer}/%2", "Did you mean `%{customer}`?"),
        (
            "presence set fleet/%{custmer}/%u/presence",
            "Did you mean `%{customer}`?",
        ),
        ("quota set acme/? --topics 5", "without wildcards"),
        ("defaults set %1 --expiry 60", "placeholders are not filled here"),
        ("group set g --dead-letters dead/%t", "placeholders are not filled here"),
        ("sync set d --skip d/?/state --yes", "Write `d/+/state`."),
        (
            "sync job set j --database d --remote http://127.0.0.1:1/d --filter notes/",
            "Write `notes/#`.",
        ),
        (
            "user set bob --no-password --role r --tenant acme",
            "the user has no attribute `customer`",
        ),
        ("user show bob", "the user has no attribute `customer`"),
        ("role list", "no user with this role has a value for `%{customer}`"),
    ];
    for (line, warning) in cases {
        let ran = site.run(line, 0);
        assert_eq!(ran.stderr.matches(warning).count(), 1, "{line}");
        assert!(!ran.stdout.contains(warning), "{line}");
    }
    let token = json!({ "user": "ann", "rules": ["allow read %{custmer}"] });
    let (_, created) = site.send("POST", "/v1/security/tokens", &token);
    assert_contains(&created["warnings"].to_string(), "only `customer`");

    let kinds = site.check(&Value::Null)["warnings"].take();
    let mut kinds = Vec::from_iter(kinds.as_array().unwrap().iter().map(|it| it["kind"].as_str().unwrap()));
    kinds.dedup();
    assert_eq!(
        kinds.join(" "),
        "defaults quotas histories databases views policies sinks presence keeps sources jobs roles"
    );

    // Whichever comes first, the tenant or the right.
    site.run("user set bob --role chief", 0);
    assert_contains(
        &rules("chief", "allow operate"),
        "reaches all tenants, and the user `bob` has a tenant",
    );
    let ran = site.run("user set eve --no-password --role chief --tenant acme", 0);
    assert_contains(&ran.stderr, "reaches all tenants, not only `acme`");
    let issuer = json!({
        "issuer": "i", "audience": "a", "keys_url": "http://127.0.0.1:1/", "tenant_from": "org", "claim_roles": ["admin"],
    });
    let (_, answer) = site.send("PUT", "/v1/security/issuers/i", &issuer);
    assert_contains(&answer["warnings"].to_string(), "`admin`, which reaches all tenants");
}

#[test]
fn apply_warns_once_with_the_line_also_of_unchanged_definitions() {
    let site = Site::secured();
    let file = "[roles.v]\nrules = [\n'allow read a',\n'allow put fleet/%{custmer}',\n]\n\
        [users.van]\nroles = ['v']\nattributes = { customer = 'acme' }\n\
        [histories.h]\nkeep_bytes = '1M'\nfilter = 'fleet/'\n\
        [policies.'acme+g/a/']\n[issuers.i]\nissuer = 'i'\naudience = 'a'\nkeys_url = 'http://127.0.0.1:1/'\n\
        tenant = 'acme'\nroles = ['admin']";
    for (options, code) in [("--dry-run", 1), ("", 0), ("--dry-run", 0)] {
        let ran = site.apply(file, options, code);
        for warning in [
            "line 4: roles.v.rules: Rule 2 ",
            "line 11: histories.h.filter: `fleet/`",
            "line 12: policies.\"acme+g/a/\": `a/`",
            "line 13: issuers.i: The role `admin`",
        ] {
            assert_eq!(ran.stderr.matches(warning).count(), 1, "{warning}");
        }
    }
    let shown: Value = serde_json::from_str(&site.apply(file, "-o json", 0).stdout).unwrap();
    assert_eq!(shown["warnings"][0]["kind"], "histories");
}

#[test]
fn a_correct_file_gets_no_warning_from_the_states_in_between() {
    let site = Site::secured();
    let without_sink = FLEET.replace("[sinks.alerts]", "[sinks.alerts]\npaused = true");
    let renamed = without_sink
        .replace("%{customer}", "%{owner}")
        .replace("customer = ", "owner = ");
    for file in [&without_sink, &renamed] {
        for (options, code) in [("--dry-run", 1), ("--yes", 0)] {
            let ran = site.apply(file, options, code);
            assert!(!ran.stderr.contains("warning: f.toml"), "{}", ran.stderr);
        }
    }
}
