//! Files that `apply` refuses.

use super::{Site, assert_contains};

#[test]
fn each_mistake_has_its_line_and_nothing_changes() {
    let site = Site::secured();
    let revision = site.revision();
    for (text, expected) in [
        (
            "[histories.h]\nfilter = 'a/#'\nkeep = 5",
            "line 5: histories.h.keep: unknown key `keep`; did you mean `keep_s`?",
        ),
        (
            "[users.ann]\n\natributes = {}",
            "line 5: users.ann.atributes: unknown key `atributes`; did you mean `attributes`?",
        ),
        (
            "[roles.x]\nrules = []\nlimits = { sesions = 1 }",
            "line 5: roles.x.limits.sesions: unknown key `sesions`; did you mean `sessions`?",
        ),
        ("[user.ann]", "line 3: unknown table `user`; did you mean `users`?"),
        (
            "[[users]]\nname = 'ann'",
            "line 3: begin each of the users with a line [users.NAME]",
        ),
        ("[users]\nroles = []", "line 4: users.roles is not a table"),
        (
            "[users.ann]\nroles = ['divice']",
            "line 4: users.ann.roles: unknown role `divice`; did you mean `device`?",
        ),
        (
            "[users.ann]\nroles = 'device'",
            "line 4: users.ann.roles: invalid type: string",
        ),
        (
            "[users.ann]\npassword = 'hunter2'",
            "line 4: users.ann.password: write { file",
        ),
        ("[users.ann]\npassword = hunter2", "line 4: "),
        (
            "[users.ann]\npassword = { env = 'UNSET' }",
            "line 4: users.ann.password: set the environment variable UNSET",
        ),
        (
            "[roles.x]\nrules = [\n'allow read a',\n'allow reed b',\n]",
            "line 6: roles.x.rules: ",
        ),
        ("[roles.x]", "line 3: roles.x: add the key `rules`"),
        (
            "[roles.admin]\nrules = []",
            "line 3: roles.admin: this role cannot be changed",
        ),
        ("[roles.device]", "line 3: duplicate key"),
        ("[views.V]\nfilter = 'a'", "line 3: views.V: the name is not valid"),
        (
            "[views.v]\nfilter = 'a'\nkey = '$.a'\nwhere = '$.a <'",
            "line 6: views.v.where: ",
        ),
        ("[keeps.k]\nfilter = 'a/#/b'", "line 4: keeps.k.filter: "),
        (
            "[defaults.a]\nexpiry_s = '1 week'",
            "line 4: defaults.a.expiry_s: write a duration such as",
        ),
        (
            "[sinks.s]\nfilters = ['a']\nto = 'http://ann:hunter2@a/'",
            "line 5: sinks.s.to: ",
        ),
        (
            "[jobs.j]\ndatabase = 'd'\nremote = 'http://127.0.0.1:1/d'",
            "line 4: jobs.j.database: unknown database `d`",
        ),
        (
            "[security]\nmode = 'enforced'",
            "line 4: security.mode: unknown mode `enforced`; did you mean `enforce`?",
        ),
        ("[users.\"\\u001b[2J\"]", "line 3: users."),
    ] {
        let ran = site.apply(&format!("[roles.device]\nrules = []\n{text}"), "--yes", 2);
        assert_contains(&ran.stderr, &format!("f.toml, {expected}"));
        assert!(!ran.stderr.contains("hunter2") && !ran.stderr.contains('\x1b'));
    }
    assert_eq!(site.revision(), revision);
}

#[test]
fn conflicts_with_other_definitions_are_found_before_the_first_change() {
    let site = Site::secured();
    let history = |name, filter| format!("[histories.{name}]\nfilter = '{filter}'\nkeep_bytes = '1M'\n");
    let sink = "[sinks.s]\nfilters = ['a']\nto = 'http://127.0.0.1:1/'\n";
    let rest = "token = { env = 'REMOTE_PASSWORD' }\n[databases.d]\n[roles.r]\nrules = []\n[users.ann]\nroles = ['r']";
    site.apply(
        &format!("{}{}{sink}{rest}", history("g", "g/#"), history("h", "h/#")),
        "",
        0,
    );
    let revision = site.revision();
    for (text, options, expected) in [
        (
            history("h", "g/x"),
            "",
            "line 2: histories.h.filter: histories.g has some of its topics",
        ),
        (
            format!("{sink}mode = 'state'"),
            "",
            "line 1: sinks.s.token: the cluster does not keep this secret",
        ),
        (sink.replace(":1/", ":1/b"), "", "line 1: sinks.s.token: "),
        (
            format!("{sink}headers = 'Key: hunter2'"),
            "",
            "line 4: sinks.s.headers: write a table",
        ),
        (
            sink.replace("http://", "postgres://u:hunter2@"),
            "",
            "line 3: sinks.s.to: the URL is shown",
        ),
        (
            "[databases.'d/e']".to_owned(),
            "",
            "it lies above or beneath databases.d",
        ),
        (
            String::new(),
            "--prune --except users",
            "roles.r: it cannot be deleted, because users.ann has it",
        ),
        ("[users.admin]".to_owned(), "", "no administrator"),
        (
            "[security]\nmode = 'open'".to_owned(),
            "",
            "line 2: security.mode: a cluster with users",
        ),
    ] {
        let ran = site.apply(&text, &format!("--yes {options}"), 2);
        assert_contains(&ran.stderr, expected);
        assert!(!ran.stderr.contains("hunter2") && ran.stdout.is_empty());
    }
    assert_eq!(site.revision(), revision);
    site.apply(&(history("g", "h/#") + &history("h", "g/#")), "--yes", 0);
}

#[test]
fn a_refusal_of_the_node_has_its_line_too() {
    // Once there is an administrator, the mode needs its login, which is not valid from here.
    let root = "roles = ['admin']\npassword = { file = 'root', generate = true }\nnetworks = ['10.0.0.0/8']";
    let ran = Site::new().apply(
        &format!("[users.root]\n{root}\n[security]\nmode = 'enforce'"),
        "--yes",
        1,
    );
    assert_contains(&ran.stderr, "f.toml, line 5: security: ");
    assert_contains(&ran.stderr, "stopped after 1 of 2 changes");
}
