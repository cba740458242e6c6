//! The log target `audit`.

use std::collections::BTreeSet;
use std::io::Write;
use std::net::TcpStream;

use banyan_testing::client::{ANSWER_TIMEOUT, Client};
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::transaction;
use banyan_testing::wait::until;
use serde_json::{Value, json};

use super::{ADMIN, By, PASSWORD, ask_at, basic, login, secured_cluster};
use crate::sinks::hook::Hook;

/// Routes that write no more than single topics and documents, or nothing. All others but reads need a request in [`CHANGES`].
const WITHOUT_LINE: [&str; 18] = [
    "PUT /v1/topics",
    "PATCH /v1/topics",
    "PUT /v1/topics/",
    "PATCH /v1/topics/",
    "DELETE /v1/topics/",
    "PUT /v1/topics/{*topic}",
    "PATCH /v1/topics/{*topic}",
    "DELETE /v1/topics/{*topic}",
    "POST /v1/publish",
    "POST /v1/sync/conflicts/{*topic}",
    "POST /couch/{*path}",
    "POST /v1/definitions/check",
    "POST /v1/definitions/compare",
    "POST /v1/security/check",
    "POST /v1/security/check-jwt",
    "POST /v1/security/check-login",
    // These two are below.
    "POST /couch/_session",
    "DELETE /couch/_session",
];

/// Route, path, body, and a part of the change in the line. `{token}` is the last token that was created, `{sign-in}` makes it the caller,
/// `{revision}` is that of the first line, and `{latest}` follows it.
#[rustfmt::skip]
const CHANGES: &[(&str, &str, &str, &str)] = &[
    ("PUT /v1/histories/{name}", "/v1/histories/h", r#"{"filter":"a/#","keep_s":60}"#, "history h set: skip none, keep_s 60"),
    ("DELETE /v1/topics", "/v1/topics?filter=a/%2B", "", "delete of a/+: 2 deleted"),
    ("POST /v1/history/revert", "/v1/history/revert", r#"{"filter":"a/1","to":{revision},"unchanged_since":{latest}}"#, "revert of a/1: 1 written, 0 deleted"),
    ("POST /v1/transactions", "/v1/transactions", r#"{"then":[{"delete":{"filter":"a/#"}}],"else":[{"delete":{"filter":"b/#"}}]}"#, "delete of a/#: 1 deleted"),
    ("DELETE /v1/history", "/v1/history?filter=a/1", "", "earlier values of a/1 erased"),
    ("DELETE /v1/histories/{name}", "/v1/histories/h", "", "history h deleted"),
    ("PUT /v1/sources/{name}", "/v1/sources/s", r#"{"filters":["s/#"],"from":"mqtt://127.0.0.1:1","paused":true}"#, "source s set: filters s/#, from mqtt://127.0.0.1:1, strip none, prefix none, paused true"),
    ("POST /v1/sources/{name}/run", "/v1/sources/s/run", "", "source s set: filters s/#, from mqtt://127.0.0.1:1, strip none, prefix none, paused false"),
    ("POST /v1/sources/{name}/pause", "/v1/sources/s/pause", "", "source s set: filters s/#, from mqtt://127.0.0.1:1, strip none, prefix none, paused true"),
    ("DELETE /v1/sources/{name}", "/v1/sources/s", "", "source s deleted"),
    ("PUT /v1/alerts/{name}", "/v1/alerts/w", r#"{"filter":"w/+","where":"$.x > 8","for_s":5}"#, "alert w set: filter w/+, where $.x > 8, for 5 s"),
    ("DELETE /v1/alerts/{name}", "/v1/alerts/w", "", "alert w deleted"),
    ("PUT /v1/keeps/{name}", "/v1/keeps/k", r#"{"filter":"k/#","to":"c/%t"}"#, "keep rule k set: skip none, to c/%t, as Value, expiry_s none"),
    ("DELETE /v1/keeps/{name}", "/v1/keeps/k", "", "keep rule k deleted"),
    ("PUT /v1/quotas/{*topic}", "/v1/quotas/q", r#"{"topics":5}"#, "quota of q set: bytes none, topics 5"),
    ("DELETE /v1/quotas/{*topic}", "/v1/quotas/q", "", "quota of q deleted"),
    ("PUT /v1/defaults/{*topic}", "/v1/defaults/d", r#"{"expiry_s":5}"#, "defaults of d set: expiry_s 5"),
    ("DELETE /v1/defaults/{*topic}", "/v1/defaults/d", "", "defaults of d deleted"),
    ("PUT /v1/presence", "/v1/presence", r#"{"topic":"presence/%c"}"#, "presence set: topic presence/%c"),
    ("DELETE /v1/presence", "/v1/presence", "", "presence switched off"),
    ("PUT /v1/groups/{name}/policy", "/v1/groups/g/policy", r#"{"key_levels":2}"#, "policy of group g set: key_levels 2, ack_timeout_s none"),
    ("POST /v1/groups/{name}/skip", "/v1/groups/g/skip?cursor=0.{job}.0", "", "message 0.{job}.0 of group g skipped"),
    ("POST /v1/groups/{name}/retry", "/v1/groups/g/retry", "", "1 dead letters of group g sent again"),
    ("DELETE /v1/groups/{name}/policy", "/v1/groups/g/policy", "", "policy of group g deleted"),
    ("PUT /v1/sinks/{name}", "/v1/sinks/k", r#"{"filters":["k/#"],"to":"http://{http}/none","token":"a-token","headers":{"X-Key":"{secret}"},"paused":true}"#, "sink k set: filters k/#, to http://127."),
    ("POST /v1/sinks/{name}/run", "/v1/sinks/k/run", "", "paused false"),
    ("POST /v1/sinks/{name}/pause", "/v1/sinks/k/pause", "", "paused true"),
    ("DELETE /v1/sinks/{name}", "/v1/sinks/k", "", "sink k deleted"),
    ("POST /v1/sinks/{name}/skip", "/v1/sinks/refusing/skip?cursor=0.{job}.0", "", "skip 0.{job}.0"),
    ("POST /v1/sinks/{name}/retry", "/v1/sinks/refusing/retry", "", "1 dead letters of sink refusing sent again"),
    ("PUT /v1/views/{name}", "/v1/views/v", r#"{"filter":"v/#","key":"topic"}"#, "view v set"),
    ("DELETE /v1/views/{name}", "/v1/views/v", "", "view v deleted"),
    ("PUT /v1/sync/databases/{*name}", "/v1/sync/databases/s", "", "database s set"),
    ("PUT /v1/sync/jobs/{name}", "/v1/sync/jobs/j", r#"{"database":"s","remote":"http://{http}/couch/none","user":"u","password":"{secret}"}"#, "job j set: database s, remote http://127."),
    ("POST /v1/sync/jobs/{name}/run", "/v1/sync/jobs/j/run?from_start=true", "", "from_start true"),
    ("DELETE /v1/sync/jobs/{name}", "/v1/sync/jobs/j", "", "job j deleted"),
    ("DELETE /v1/sync/databases/{*name}", "/v1/sync/databases/s", "", "database s deleted"),
    ("PUT /couch/{*path}", "/couch/c", "", "database c set"),
    ("DELETE /couch/{*path}", "/couch/c", "", "database c deleted"),
    ("PUT /v1/security", "/v1/security", r#"{"mode":"enforce"}"#, "mode enforce"),
    ("PUT /v1/security/roles/{name}", "/v1/security/roles/r", r#"{"rules":["allow read r"],"limits":{"sessions":2}}"#, "role r set: limits: sessions 2, writes_per_s none, bytes_per_s none; allow read r"),
    ("PUT /v1/security/users/{name}", "/v1/security/users/u", r#"{"roles":["r"],"password":"{secret}","disabled":true}"#, "user u set: roles r, password set, certificate false, disabled true"),
    ("DELETE /v1/security/roles/{name}", "/v1/security/roles/r", "", "failed: role r deleted"),
    ("DELETE /v1/security/users/{name}", "/v1/security/users/u", "", "user u deleted"),
    ("PUT /v1/security/users/{name}", "/v1/security/users/u", r#"{"tenant":"t"}"#, "user u of tenant t set"),
    ("POST /v1/security/tenants/{name}/suspend", "/v1/security/tenants/t/suspend", "", "tenant t suspended"),
    ("POST /v1/security/tenants/{name}/resume", "/v1/security/tenants/t/resume", "", "tenant t resumed"),
    ("POST /v1/security/tenants/{name}/suspend", "/v1/security/tenants/t/suspend", "", "tenant t suspended"),
    ("DELETE /v1/security/tenants/{name}", "/v1/security/tenants/t?subtree=", "", "users of tenant t deleted"),
    ("PUT /v1/security/issuers/{name}", "/v1/security/issuers/i", r#"{"issuer":"https://id.example.org","audience":"b","keys":{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}}"#, "issuer i set: https://id.example.org"),
    ("DELETE /v1/security/issuers/{name}", "/v1/security/issuers/i", "", "issuer i deleted"),
    ("POST /v1/security/tokens", "/v1/security/tokens", r#"{"rules":["allow read t"]}"#, "for admin created: client_ids any, networks any; allow read t"),
    ("DELETE /v1/security/tokens/{id}", "/v1/security/tokens/{token}", "", "token {token} deleted"),
    ("PUT /v1/security/me/password", "/v1/security/me/password", r#"{"old":"correct horse","new":"correct horse"}"#, "password of admin set"),
    ("POST /v1/security/me/token", "/v1/security/me/token", "", "for admin created"),
    ("DELETE /v1/security/me/token", "/v1/security/me/token", "{sign-in}", "token {token} deleted"),
    ("DELETE /v1/sessions/{*client_id}", "/v1/sessions/one", "", "session one ended"),
    ("DELETE /v1/sessions", "/v1/sessions?prefix=many-", "", "session many-09 ended; and 2 more"),
    ("GET /v1/cluster/snapshot", "/v1/cluster/snapshot", "", "backup of "),
    ("POST /v1/cluster/members", "/v1/cluster/members?learner=true", "", "join token for a learner created"),
    ("POST /v1/cluster/members/{id}/{action}", "/v1/cluster/members/1/promote", "", "member 1 promoted"),
    ("DELETE /v1/cluster/members/{id}", "/v1/cluster/members/1", "", "failed: member 1 removed"),
    ("POST /v1/cluster/leader", "/v1/cluster/leader?to=1", "", "leadership transferred"),
    ("POST /v1/leftovers", "/v1/leftovers", r#"{"filter":"job","unmarked_through":{job}}"#, "values of a former keep rule deleted"),
    ("POST /v1/cluster/time/reset", "/v1/cluster/time/reset", "", "time reset"),
    ("POST /v1/cluster/members/{id}/drain", "/v1/cluster/members/self/drain?force=true", "", "drain of member 1 begun"),
    ("DELETE /v1/cluster/members/{id}/drain", "/v1/cluster/members/self/drain", "", "drain of member 1 ended"),
];

/// The lines about changes, as they arrive.
struct Lines<'a> {
    cluster: &'a Cluster,
    taken: usize,
}

impl Lines<'_> {
    #[track_caller]
    fn next(&mut self, what: &str) -> Value {
        let line = until(what, ANSWER_TIMEOUT, || {
            let log = self.cluster.log(0);
            let lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
            lines
                .filter(|line| line["target"] == "audit" && line["change"].is_string())
                .nth(self.taken)
        });
        self.taken += 1;
        line
    }
}

fn start() -> Cluster {
    secured_cluster(1, &[("log_format", "json")])
}

/// After the three changes of [`secured_cluster`].
const fn lines(cluster: &Cluster) -> Lines<'_> {
    Lines { cluster, taken: 3 }
}

#[test]
fn each_route_that_changes_something_has_one_line() {
    let routes =
        banyan_transport::http::routes().filter(|(method, path)| !method.is_safe() || path.ends_with("snapshot"));
    let routes: BTreeSet<_> = routes.map(|(method, path)| format!("{method} {path}")).collect();
    let covered = CHANGES.iter().map(|(route, ..)| *route).chain(WITHOUT_LINE);
    assert_eq!(covered.map(str::to_owned).collect::<BTreeSet<_>>(), routes);

    let cluster = start();
    let (mut lines, http) = (lines(&cluster), cluster.http(0));
    for topic in ["a/1", "a/2"] {
        ask_at(
            http,
            ADMIN,
            "PUT",
            &format!("/v1/topics/{topic}"),
            &[],
            &json!("a payload"),
        )
        .ok();
    }
    let client_ids = (0..12)
        .map(|number| format!("many-{number:02}"))
        .chain(["one".to_owned()]);
    let _clients = Vec::from_iter(client_ids.map(|id| Client::connect_soon(cluster.mqtt(0), &login(&id, ADMIN))));
    let mut worker = Client::connect_soon(cluster.mqtt(0), &login("worker", ADMIN));
    worker.follow("$share/g/job");
    let hook = Hook::start();
    let sink = json!({ "filters": ["job"], "to": hook.url });
    ask_at(http, ADMIN, "PUT", "/v1/sinks/refusing", &[], &sink).ok();
    lines.next("the line of the sink");
    hook.answer_always(axum::http::StatusCode::BAD_REQUEST);
    let job = ask_at(http, ADMIN, "PUT", "/v1/topics/job", &[], &json!("a payload"))
        .ok()
        .json()["revision"]
        .to_string();
    until("a refused item", ANSWER_TIMEOUT, || {
        let sink = ask_at(http, ADMIN, "GET", "/v1/sinks/refusing", &[], &Value::Null);
        sink.ok().json()["refused"].is_object().then_some(())
    });
    let (mut token, mut first_revision, mut secrets) = (
        Value::Null,
        None,
        vec!["a payload".to_owned(), "a-token".to_owned(), PASSWORD.to_owned()],
    );
    for (route, path, body, change) in CHANGES {
        let fill = |text: &str| {
            text.replace("{token}", token["id"].as_str().unwrap_or_default())
                .replace("{job}", &job)
                .replace("{revision}", &first_revision.unwrap_or(0).to_string())
                .replace("{latest}", &(first_revision.unwrap_or(0) + 1).to_string())
                .replace("{http}", &http.to_string())
                .replace("{secret}", "a payload")
        };
        let (method, path, change) = (route.split(' ').next().unwrap(), fill(path), fill(change));
        let (by, body) = match *body {
            "" => (ADMIN, Value::Null),
            "{sign-in}" => (By::Token(token["token"].as_str().unwrap()), Value::Null),
            body => (ADMIN, fill(body).into()),
        };
        if *route == "POST /v1/sinks/{name}/retry" {
            until("the dead letter", ANSWER_TIMEOUT, || {
                let sink = ask_at(http, ADMIN, "GET", "/v1/sinks/refusing", &[], &Value::Null);
                (sink.ok().json()["stored_letters"] == 1).then_some(())
            });
        }
        let answer = ask_at(http, by, method, &path, &[], &body);
        let line = lines.next(&format!(
            "the line of {route}, which has answered {}",
            answer.text.escape_debug()
        ));
        assert_eq!(line["route"], format!("{method} {path}"), "{line}");
        assert_eq!(
            (&line["by"], &line["address"], &line["status"]),
            (&json!("admin"), &json!("127.0.0.1"), &json!(answer.status))
        );
        assert_eq!(
            line["token"],
            if by == ADMIN { &Value::Null } else { &token["id"] }.clone(),
            "{line}"
        );
        let logged = line["change"].as_str().unwrap();
        assert!(logged.contains(&change), "{line}");
        assert_eq!(logged.starts_with("failed"), change.starts_with("failed"), "{line}");
        let answered = serde_json::from_str::<Value>(&answer.text).unwrap_or_default();
        if line["revision"].is_u64() && answered["revision"].is_u64() {
            assert_eq!(line["revision"], answered["revision"], "{line}");
        }
        first_revision = first_revision.or(line["revision"].as_u64());
        let secret = answered["token"].as_str().or(answered["token"]["token"].as_str());
        secrets.extend(secret.map(str::to_owned));
        if answered["token"].is_string() {
            token = answered;
        }
    }
    let log = cluster.log(0);
    assert_eq!(secrets.len(), 6);
    assert!(secrets.iter().all(|secret| !log.contains(secret)), "{log}");
}

#[test]
fn a_line_names_the_user_behind_any_way_in() {
    let cluster = start();
    let (mut lines, http) = (lines(&cluster), cluster.http(0));
    // These have no line.
    ask_at(http, By::Nobody, "DELETE", "/v1/topics?filter=a/%23", &[], &Value::Null).problem(401);
    ask_at(
        http,
        ADMIN,
        "DELETE",
        "/v1/topics?filter=a/%23&dry_run=true",
        &[],
        &Value::Null,
    )
    .ok();
    ask_at(
        http,
        ADMIN,
        "POST",
        "/v1/cluster/members?dry_run=true",
        &[],
        &Value::Null,
    )
    .ok();

    let mut client = Client::connect_soon(cluster.mqtt(0), &login("nobody", ADMIN));
    client.put(transaction(r#"{"then":[{"delete":{"filter":"a/#"}}]}"#, "answer", &[]));
    let line = lines.next("the transaction");
    assert_eq!(
        ["by", "client", "route", "filter", "message"].map(|name| &line[name]),
        ["admin", "nobody", "PUBLISH $db/txn", "a/#", "topics deleted"]
    );

    let form = json!({ "name": "admin", "password": PASSWORD });
    let answer = ask_at(http, By::Nobody, "POST", "/couch/_session", &[], &form).ok();
    let cookie = answer.headers["set-cookie"]
        .to_str()
        .unwrap()
        .split(';')
        .next()
        .unwrap();
    ask_at(
        http,
        By::Nobody,
        "DELETE",
        "/couch/_session",
        &[("cookie", cookie)],
        &Value::Null,
    )
    .ok();
    for change in ["created", "deleted"] {
        let line = lines.next(change);
        assert!(
            line["by"] == "admin" && line["change"].as_str().unwrap().contains(change),
            "{line}"
        );
    }
}

#[test]
fn a_client_cannot_avoid_its_line_by_leaving() {
    let cluster = secured_cluster(3, &[("log_format", "json"), ("write_timeout_ms", "60000")]);
    let mut lines = lines(&cluster);
    cluster.pause(1);
    cluster.pause(2);
    let waiting = || {
        cluster
            .get(0, "/metrics")
            .unwrap()
            .1
            .contains("\nbanyan_proposals_in_flight 1")
    };
    let mut stream = TcpStream::connect(cluster.http(0)).unwrap();
    let authorization = basic("admin", PASSWORD);
    write!(
        stream,
        "DELETE /v1/histories/h HTTP/1.1\r\nHost: localhost\r\nAuthorization: {authorization}\r\n\r\n"
    )
    .unwrap();
    until("the write", ANSWER_TIMEOUT, || waiting().then_some(()));
    drop(stream);
    let line = lines.next("the delete");
    assert_eq!(
        [&line["change"], &line["status"]],
        [&json!("outcome unknown: history h deleted"), &Value::Null]
    );
}
