//! Each case is a file before and after a run with `--prune`, and the widenings of that run.

use std::path::Path;

use super::super::file::{self, Wanted};
use super::super::plan;
use super::super::stored::{Stored, StoredDefinition, initial_settings};
use super::accounts::ALLOWS_PASSWORD;
use super::*;

fn wanted(text: &str) -> Wanted {
    let mut wanted = Wanted {
        origin: (String::new(), "line"),
        definitions: BTreeMap::new(),
    };
    assert_eq!(file::parse(Path::new("f"), text, &mut wanted), [""; 0]);
    wanted
}

/// As `ID: TEXT`. Both files also contain `common`.
fn widenings(common: &str, before: &str, after: &str) -> Vec<String> {
    let common = format!("users.boss = {{ roles = ['admin'], certificate = true }}\n{common}");
    let initial = ["admin", "everyone"].map(|name| Id::new(Kind::Roles, name));
    let initial = initial.map(|id| (id.clone(), initial_settings(&id).unwrap()));
    let defined = wanted(&format!("{common}\n{before}")).definitions.into_iter();
    let defined = defined.map(|(id, definition)| (id, definition.settings));
    let stored = Stored::from_iter(initial.into_iter().chain(defined).map(|(id, settings)| {
        let secrets = BTreeSet::new();
        (
            id,
            StoredDefinition {
                settings,
                secrets,
                lacks_secrets: false,
                is_restored_link: false,
                compared: [].into(),
            },
        )
    }));
    let wanted = wanted(&format!("{common}\n{after}"));
    let pruned = Vec::from_iter(plan::lacking(&wanted, &stored));
    let steps = plan::steps(&wanted, &stored, &pruned).unwrap();
    let comparison = Comparison::new(&stored, &steps);
    let of_step = |step: &Step<'_>| {
        let texts = comparison.widenings(step).into_iter();
        Vec::from_iter(texts.map(|text| format!("{}: {text}", step.id)))
    };
    steps.iter().flat_map(of_step).collect()
}

/// Each case has the keys of the table `id` before and after, and the widenings in both directions.
#[track_caller]
fn check(common: &str, id: &str, cases: &[[&str; 4]]) {
    for [one, other, forth, back] in cases {
        for (before, after, expected) in [(one, other, forth), (other, one, back)] {
            let found = widenings(common, &format!("[{id}]\n{before}"), &format!("[{id}]\n{after}"));
            let found = found.join("; ").replace(&format!("{id}: "), "");
            assert_eq!(found, *expected, "from `{before}` to `{after}`");
        }
    }
}

#[test]
#[rustfmt::skip]
fn a_role_widens_by_what_its_rules_and_limits_permit() {
    check("roles.everyone = { rules = ['allow read news/#', 'deny put locked/#'] }", "roles.r", &[
        ["rules = ['allow read a', 'allow put b']", "rules = ['allow put b', 'allow read a']", "", ""],
        ["rules = ['allow read,put a']", "rules = ['allow put a', 'allow read a']", "", ""],
        ["rules = ['allow read a/b']", "rules = ['allow read a/#']", "allows read a/#", ""],
        ["rules = ['allow read a/#']", "rules = ['allow read,write a/b']", "allows write a/b", "allows read a/#"],
        ["rules = ['allow read a/%u']", "rules = ['allow read a/+']", "allows read a/+", ""],
        ["rules = ['allow read a/%u']", "rules = ['allow read a/%{x}']", "allows read a/%{x}", "allows read a/%u"],
        ["rules = ['allow read #']", "rules = ['allow read #', 'allow read $SYS/#']", "allows read $SYS/#", ""],
        ["rules = ['allow read $SYS/#']", "rules = ['allow monitor']", "allows monitor", ""],
        ["rules = ['allow monitor']", "rules = ['allow operate']", "allows operate", ""],
        ["rules = ['allow read,write #']", "rules = ['allow admin']", "allows admin", ""],
        ["rules = ['deny put,delete a/+']", "rules = ['deny put a/+']", "no longer denies delete a/+", ""],
        ["rules = ['deny put a/+']", "rules = ['deny put a/%u']", "no longer denies put a/+", ""],
        ["rules = ['deny join #']", "rules = []", "no longer denies join #", ""],
        ["rules = ['deny put a/#']", "rules = ['deny put a/#', 'allow put a/b']", "", ""],
        ["rules = ['deny put locked/a']", "rules = ['allow read news/a']", "", ""],
        ["rules = []\nlimits.sessions = 1", "rules = []\nlimits.sessions = 2", "raises the limit sessions", ""],
        ["rules = []\nlimits.sessions = 1", "rules = []\nlimits.groups = 1", "lifts the limit sessions", "lifts the limit groups"],
    ]);
}

#[test]
#[rustfmt::skip]
fn the_highest_limit_of_a_users_roles_counts() {
    let common = "roles.low = { rules = [], limits.sessions = 1 }\nusers.u.roles = ['low', 'r']";
    check(common, "roles.r", &[
        ["rules = []", "rules = []\nlimits.sessions = 9", "raises the limit sessions", "lifts the limit sessions"],
    ]);
}

#[test]
#[rustfmt::skip]
fn a_user_widens_by_its_logins_and_its_filled_rules() {
    let common = "roles.device.rules = ['allow read,put f/%{city}/%u', 'allow read c/%c']\n\
                  roles.reader.rules = ['allow read f/#']\n\
                  roles.guard.rules = ['deny put f/%{zone}/+']\n\
                  roles.slow = { rules = [], limits.writes_per_s = 1 }\n\
                  keeps.k = { filter = 't/#', to = 'twins/%{site}/%u' }";
    check(common, "users.u", &[
        ["networks = ['10.0.0.0/8']", "", "allows any network", ""],
        ["networks = ['10.1.0.0/16', '10.0.0.7']", "networks = ['10.0.0.0/8']", "allows the network 10.0.0.0/8", ""],
        ["networks = []", "networks = ['::/0']", "allows the network ::/0", ""],
        ["networks = ['::/0']", "networks = ['10.0.0.7']", "allows the network 10.0.0.7", "allows the network ::/0"],
        ["client_ids = ['v1']", "", "allows any client identifier", ""],
        ["client_ids = ['v1', 'v2*']", "client_ids = ['v*']", "allows the client identifier v*", ""],
        ["tenant = 'a'", "", "leaves the tenant a", "joins the tenant a"],
        ["tenant = 'a'", "tenant = 'b'", "moves from the tenant a to b", "moves from the tenant b to a"],
        ["", "certificate = true", "allows logins with a certificate", ""],
        ["", "password.env = 'P'", ALLOWS_PASSWORD, ""],
        ["disabled = true", "", ADMITS_REFUSED, ""],
        ["", "roles = ['reader']", "allows read f/#", ""],
        ["roles = ['reader']", "roles = ['admin']", "allows admin", ""],
        ["roles = ['slow']", "", "lifts the limit writes_per_s", ""],
        ["roles = ['guard']", "", "", ""],
        ["roles = ['device']", "roles = ['device']\nattributes.colour = 'red'", "", ""],
        ["roles = ['device']", "roles = ['device']\nattributes.city = 'a'", "allows read,put f/a/u", ""],
        ["roles = ['device']", "roles = ['device']\nclient_ids = ['v']", "allows read c/%c", "allows any client identifier"],
        ["roles = ['device', 'guard']\nattributes.city = 'a'", "roles = ['device']\nattributes.city = 'a'", "no longer denies put f/+/+", ""],
        ["", "attributes.site = 'a'", "fills %{site} of keeps.k with a", ""],
    ]);
}

#[test]
#[rustfmt::skip]
fn an_issuer_widens_by_its_roles_and_by_what_it_trusts() {
    let common = "roles.reader.rules = ['allow read f/#', 'deny join f/#']\nroles.writer.rules = ['allow put f/#']\n\
                  roles.guard.rules = ['deny put f/a']";
    let jwt = |keys| format!("issuer = 'i'\naudience = 'a'\nkeys_url = 'https://a/k'\n{keys}");
    let cases = [
        ["", "roles = ['reader']", "allows read f/#", ""],
        ["", "claim_roles = ['reader']", "allows read f/#", ""],
        ["claim_roles = ['writer']", "roles = ['writer']", "allows put f/#", ""],
        ["claim_roles = ['writer', 'guard']", "claim_roles = ['writer']", "no longer denies put f/a", ""],
        ["deny = ['x', 'y']", "deny = ['y']", "no longer denies x", ""],
        ["not_before = 5", "", ADMITS_REFUSED, ""],
        ["tenant = 'a'", "", "leaves the tenant a", "joins the tenant a"],
        ["", "role_values.x = 'reader'", "trusts other logins or claims by `role_values`", ""],
        ["roles_from = ['a']", "roles_from = ['a', 'b']", "trusts other logins or claims by `roles_from`", ""],
    ];
    for [one, other, forth, back] in cases {
        check(common, "issuers.i", &[[&jwt(one), &jwt(other), forth, back]]);
    }
    let other_keys = "trusts other logins or claims by `keys_url`";
    check("", "issuers.i", &[[&jwt(""), &jwt("").replace("//a", "//b"), other_keys, other_keys]]);
}

#[test]
#[rustfmt::skip]
fn copies_widen_by_their_topics_and_their_target() {
    check("", "keeps.k", &[
        ["filter = 'a/+'\nto = 'x/%2'", "filter = 'a/#'\nto = 'x/%2'", "copies a/# to x/%2", ""],
        ["filter = 'a/#'\nto = 'x'", "filter = 'a/#'\nto = 'y'", "copies a/# to y", "copies a/# to x"],
        ["filter = 'a/#'\nskip = ['a/b']", "filter = 'a/#'", "stores the events of a/# as values", ""],
        ["filter = 'a/#'\nevents = true", "filter = 'a/#'", "stores the events of a/# as values", ""],
    ]);
    let sink = "filters = ['a']\nto = 'https://x/secret'";
    check("", "sinks.s", &[
        [sink, "filters = ['a', 'b']\nto = 'https://x/secret'", "sends b to https://x", ""],
        [sink, "filters = ['a']\nto = 'https://y'", "sends a to https://y", "sends a to https://x"],
        [sink, &format!("{sink}\nbatch_items = 5"), "", ""],
        [sink, &format!("{sink}\ndead_letters = 'b'"), "writes dead letters to b", "writes dead letters to dead-letters"],
    ]);
    let source = "filters = ['a']\nfrom = 'mqtt://x'";
    check("", "sources.s", &[
        [source, &format!("{source}\nmqtt.prefix = 'p'"), "receives a from mqtt://x", "receives a from mqtt://x"],
    ]);
    let job = "database = 'd'\nremote = 'https://x/d'";
    check("[databases.d]", "jobs.j", &[
        [&format!("{job}\ndirection = 'pull'"), job, "sends d/# to https://x", ""],
    ]);
    check(&format!("[jobs.j]\n{job}\ndirection = 'push'"), "databases.d", &[
        ["skip = ['d/private']", "", "sends d/# to https://x", ""],
        ["", "shared_local = true", "shares the _local documents between all users", ""],
    ]);
    check("", "policies.g", &[
        ["shared = false", "shared = true", "lets the dead letters of several users share a subtree", ""],
    ]);
}

#[test]
#[rustfmt::skip]
fn created_deleted_and_renamed_definitions_are_compared_too() {
    let device = "rules = ['allow read a']";
    let sink = "{ filters = ['a'], to = 'https://x' }";
    let root = "users.root = { roles = ['admin'], certificate = true }";
    for (before, after, expected) in [
        ("", &*format!("roles.r.{device}\nusers.u.roles = ['r']"), ""),
        (&*format!("roles.r.{device}\nusers.u.roles = ['r']"), &format!("roles.s.{device}\nusers.u.roles = ['s']"), ""),
        ("", root, "users.root: allows admin"),
        ("", "roles.everyone.rules = ['allow read #']", "roles.everyone: allows read #"),
        ("roles.everyone.rules = ['deny put a']", "", "roles.everyone: no longer denies put a"),
        ("quotas.a = { topics = 1, bytes = 9 }", "quotas.a.topics = 2", "quotas.a: lifts the quota of bytes; quotas.a: raises the quota of topics"),
        ("quotas.a.topics = 1", "", "quotas.a: lifts the quota of topics"),
        ("quotas.'a/b'.topics = 1", "quotas.a.topics = 1", ""),
        ("", &format!("sinks.s = {sink}"), "sinks.s: sends a to https://x"),
        (&format!("sinks.s = {sink}"), &format!("sinks.t = {sink}"), ""),
        ("presence.topic = 'a/%c'", "presence.topic = 'b/%c'", "presence: writes the presence of clients to b/%c"),
        (&format!("security.mode = 'enforce'\n{root}"), &format!("security.mode = 'observe'\n{root}"), "security: switches all rules off"),
        ("security.mode = 'observe'", "security.mode = 'enforce'", ""),
    ] {
        assert_eq!(widenings("", before, after).join("; "), expected, "from `{before}` to `{after}`");
    }
}
