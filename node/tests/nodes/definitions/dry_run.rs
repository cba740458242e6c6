//! The node's dry run finds the refusals of the real requests.

use std::io::ErrorKind;
use std::net::TcpListener;

use banyan_core::limits::{HISTORIES_MAX, KEEPS_MAX, SECURITY_USERS_MAX, SOURCES_MAX};
use serde_json::{Value, json};

use super::{Site, assert_contains};

const SECRET: &str = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";

/// A change, and whether it is refused.
type Case = (Value, bool);

fn put(path: &str, body: Value) -> Value {
    let mut change = json!({ "method": "PUT", "path": format!("/v1/{path}") });
    change["body"] = body;
    change
}

fn delete(path: &str) -> Value {
    json!({ "method": "DELETE", "path": format!("/v1/{path}") })
}

impl Site {
    pub(super) fn send(&self, method: &str, path: &str, body: &Value) -> (u16, Value) {
        let agent = ureq::Agent::from(ureq::Agent::config_builder().http_status_as_error(false).build());
        let url = format!("http://{}{path}", self.node.server().http_addresses()[0]);
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        let mut request = ureq::http::Request::builder().method(method).uri(url);
        if let Some(token) = &self.token {
            request = request.header("Authorization", format!("Bearer {token}"));
        }
        let mut answer = agent.run(request.body(body).unwrap()).unwrap();
        (answer.status().as_u16(), answer.body_mut().read_json().unwrap())
    }

    pub(super) fn check(&self, request: &Value) -> Value {
        let revision = self.revision();
        let (status, answer) = self.send("POST", "/v1/definitions/check", request);
        assert_eq!((status, self.revision()), (200, revision), "{answer}");
        answer
    }

    /// Checks all changes together, and then makes them one by one.
    #[track_caller]
    fn assert_dry_run_is_right(&self, cases: &[Case]) {
        let checked = self.check(&json!({ "changes": Vec::from_iter(cases.iter().map(|(change, _)| change)) }));
        for (at, (change, is_refused)) in cases.iter().enumerate() {
            let [method, path] = ["method", "path"].map(|member| change[member].as_str().unwrap());
            let (status, answer) = self.send(method, path, &change["body"]);
            let mut refusals = checked["refusals"].as_array().unwrap().iter();
            let foreseen = refusals.find(|refusal| refusal["change"] == at);
            assert_eq!(status >= 400, *is_refused, "{method} {path}: {answer}");
            assert_eq!(
                foreseen.map(|refusal| &refusal["problem"]),
                is_refused.then_some(&answer),
                "{method} {path}"
            );
        }
    }
}

#[test]
fn a_dry_run_has_the_refusals_of_the_real_requests() {
    let site = Site::secured();
    let history = |filter| json!({ "filter": filter, "keep_bytes": 1000 });
    let hook = json!({ "filters": ["a"], "to": "http://127.0.0.1:1/", "paused": true, "token": "t" });
    let moved = json!({ "filters": ["a"], "to": "http://127.0.0.1:1/b", "paused": true });
    let source =
        json!({ "filters": ["a"], "from": "mqtt://127.0.0.1:1", "paused": true, "mqtt": { "version": "3.1.1" } });
    let looping = json!({ "filters": ["a"], "to": "mqtt://127.0.0.1:1", "paused": true });
    let job = |database| json!({ "database": database, "remote": "http://127.0.0.1:1/d", "paused": true });
    let view = |database| json!({ "database": database, "map": "function (doc) { emit(1) }" });
    let service = json!({ "login_url": "http://127.0.0.1:1/", "roles": ["r"] });
    #[rustfmt::skip]
    site.assert_dry_run_is_right(&[
        (put("security/roles/many", json!({ "rules": vec!["allow read a"; 257] })), true),
        (put("security/roles/everyone", json!({ "rules": ["deny put a"] })), true),
        (put("security/roles/claim", json!({ "rules": ["allow read %{custom:site}"] })), true),
        (put("security/users/ann", json!({ "roles": ["r"] })), true),
        (put("security/roles/r", json!({ "rules": [] })), false),
        (put("security/users/ann", json!({ "roles": ["r"], "password": "a password" })), false),
        (put("security/users/bob", json!({ "attributes": { "a": "x".repeat(1025) } })), true),
        (put("security/users/bob", json!({ "password": "bnyn_x" })), true),
        (put("security/users/bob", json!({ "password_hash": "$7$" })), true),
        (put("security/users/idp%3Abob", json!({})), false),
        (put("security/issuers/idp", json!({ "login_url": "http://127.0.0.1:1/", "login_secret": SECRET })), true),
        (put("security/issuers/app", service), true),
        (put("security", json!({ "mode": "open" })), true),
        (put("histories/h", history("h/#")), false),
        (put("histories/g", history("+/x")), true),
        (put("histories/g", history("$SYS/#")), true),
        (put("sync/databases/d", json!({ "skip": ["x"] })), true),
        (put("sync/jobs/j", job("d")), true),
        (put("views/v", view("d")), true),
        (put("sync/databases/d", json!({})), false),
        (put("sync/databases/d/e", json!({})), true),
        (put("sync/jobs/j", job("d")), false),
        (put("views/v", view("d")), false),
        (put("views/w", json!({ "filter": "a", "map": "function (doc) {" })), true),
        (put("quotas/a/", json!({ "topics": 1 })), true),
        (put("quotas/a", json!({ "topics": 1 })), false),
        (put("defaults/%24SYS", json!({ "expiry_s": 1 })), true),
        (put("defaults/a", json!({ "expiry_s": 1 })), false),
        (put("presence", json!({ "topic": "%c/online" })), true),
        (put("alerts/a", json!({ "filter": "rooms/+", "where": "$.c > 8" })), false),
        (put("presence", json!({ "topic": "rooms/%c/alerts/a" })), true),
        (put("presence", json!({ "topic": "p/%c" })), false),
        (put("keeps/k", json!({ "filter": "a/+", "to": "b/%3" })), true),
        (put("groups/g/policy?filter=a", json!({ "key_levels": 200 })), true),
        (put("groups/g/policy?filter=a&tenant=t", json!({ "key_levels": 1 })), false),
        (put("sinks/s", hook), false),
        (put("sinks/s", moved.clone()), true),
        (put("sources/o", source.clone()), false),
        (put("sinks/loop", looping.clone()), true),
        (put("sinks/Upper", moved.clone()), true),
    ]);
    // Against stored definitions, with a local document that a dropped database must first lose.
    assert_eq!(site.send("PUT", "/couch/d/_local/x", &json!({})).0, 201);
    #[rustfmt::skip]
    site.assert_dry_run_is_right(&[
        (delete("security/roles/r"), true),
        (delete("security/users/ann"), false),
        (delete("security/roles/r"), false),
        (put("histories/h", history("i/#")), true),
        (put("histories/h", json!({ "filter": "h/#", "skip": ["h/a"], "keep_bytes": 1 })), false),
        (delete("histories/h"), false),
        (put("histories/g", history("+/x")), false),
        (put("sinks/s", moved.clone()), true),
        (delete("sinks/s"), false),
        (put("sinks/s", moved), false),
        (put("sinks/loop", looping.clone()), true),
        (delete("sources/o"), false),
        (put("sinks/loop", looping), false),
        (delete("sinks/loop"), false),
        (delete("views/v"), false),
        (delete("sync/jobs/j"), false),
        (delete("sync/databases/d"), false),
        (put("sync/databases/d/e", json!({})), false),
        (put("presence", json!({ "topic": "q/%c" })), false),
        (delete("presence"), false),
        (delete("quotas/a"), false),
        (delete("defaults/a"), false),
        (delete("groups/g/policy?filter=a&tenant=t"), false),
        (delete("histories/g"), false),
    ]);
    let up_to = |count: usize, change: &dyn Fn(usize) -> Value| {
        site.assert_dry_run_is_right(&Vec::from_iter((0..=count).map(|at| (change(at), at == count))));
    };
    up_to(KEEPS_MAX, &|at| {
        put(&format!("keeps/k{at}"), json!({ "filter": "k", "events": true }))
    });
    up_to(SOURCES_MAX, &|at| put(&format!("sources/s{at}"), source.clone()));
    up_to(HISTORIES_MAX, &|at| {
        let body = json!({ "filter": format!("h/{at}"), "keep_bytes": 1 });
        put(&format!("histories/h{at}"), body)
    });
}

#[test]
fn a_dry_run_contacts_nobody_and_counts_the_users_of_earlier_requests() {
    let (site, target) = (Site::new(), TcpListener::bind("127.0.0.1:0").unwrap());
    let address = target.local_addr().unwrap();
    let (url, administrator) = (
        format!("http://{address}/"),
        json!({ "roles": ["admin"], "password": "p" }),
    );
    let changes = [
        put("security/users/root", administrator),
        put("sinks/s", json!({ "filters": ["a"], "to": url })),
        put(
            "sources/s",
            json!({ "filters": ["a"], "from": format!("mqtt://{address}") }),
        ),
        put(
            "security/issuers/a",
            json!({ "login_url": url, "login_secret": SECRET }),
        ),
        put(
            "security/issuers/b",
            json!({ "issuer": "i", "audience": "a", "keys_url": url }),
        ),
        delete("keeps/absent"),
        delete("security/users/root"),
        put("security/users/one-too-many", json!({})),
    ];
    let checked = site.check(&json!({ "changes": changes, "earlier_users": SECURITY_USERS_MAX - 1 }));
    let refusals = checked["refusals"].as_array().unwrap();
    assert_eq!(
        Vec::from_iter(refusals.iter().map(|it| &it["change"])),
        [6, 7],
        "{checked}"
    );
    assert_eq!(refusals[0]["problem"]["type"], "/problems/last-administrator");
    target.set_nonblocking(true).unwrap();
    assert_eq!(target.accept().unwrap_err().kind(), ErrorKind::WouldBlock);

    for change in [
        put("topics/a", json!(1)),
        delete("security"),
        put("sinks/a/pause", json!({})),
        put("a b", json!({})),
    ] {
        let (status, answer) = site.send("POST", "/v1/definitions/check", &json!({ "changes": [change] }));
        assert_eq!(status, 400);
        assert_contains(answer["detail"].as_str().unwrap(), "changes[0]: ");
    }
}

#[test]
fn apply_reports_a_refusal_with_its_line_before_the_first_change() {
    let site = Site::secured();
    let rules = format!("rules = {:?}", vec!["allow read a"; 257]);
    site.write("short", "abc");
    let revision = site.revision();
    for (text, expected) in [
        (
            format!("[roles.r]\n{rules}\n[users.u]\nroles = ['r']"),
            "line 4: roles.r.rules: there are 257, but a role has at most 256",
        ),
        (
            "[roles.everyone]\nrules = ['allow mint']".to_owned(),
            "line 3: roles.everyone: ",
        ),
        (
            "[keeps.k]\nfilter = 'a'\nto = 'b/%2'".to_owned(),
            "line 5: keeps.k.to: ",
        ),
        (
            "[histories.b]\nfilter = 'b/#'\nkeep_bytes = '1000000G'".to_owned(),
            "line 3: histories.b: ",
        ),
        (
            "[issuers.i]\nlogin_url = 'http://127.0.0.1:1/'\nlogin_secret = { file = 'short' }\nlogin_default = true"
                .to_owned(),
            "line 5: issuers.i.login_secret: ",
        ),
    ] {
        for (options, code) in [("--dry-run", 2), ("--yes", 1)] {
            let ran = site.apply(&format!("[quotas.a]\ntopics = 1\n{text}"), options, code);
            assert_contains(&ran.stderr, &format!("f.toml, {expected}"));
            assert_eq!((ran.stderr.lines().count(), ran.stdout.as_str()), (2, ""));
        }
    }
    assert_eq!(site.revision(), revision);
}

#[test]
fn a_table_that_needs_several_requests_is_checked_to_its_end() {
    let site = Site::secured();
    site.apply("[roles.r]\nrules = ['allow read %{city}']", "", 0);
    let rows = String::from_iter((0..5_001).map(|number| format!("u{number:04},r,paris\n")));
    site.write("users.csv", format!("name,roles,city\n{rows}v,r,\n"));
    let ran = site.run("user import users.csv --dry-run", 1);
    assert_contains(&ran.stderr, "row 5003: users.v: The rule `allow read %{city}`");
    site.write(
        "users.csv",
        format!("name,roles,city\n{rows}v,r,{}\n", "x".repeat(2_000)),
    );
    assert_contains(&site.run("user import users.csv", 1).stderr, "row 5003: users.v: ");
    assert_eq!(site.json("/v1/security")["users"], 1);
}
