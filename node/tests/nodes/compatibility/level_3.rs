//! What data directories hold from feature level 3 on: users, views, sync, receipts and defaults.

use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::wait;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use super::Source;

/// User name and password.
type Login<'a> = (&'a str, &'a str);

pub(super) const ADMIN: Login = ("admin", "the administrator's password");
const ANA: Login = ("ana", "the password of Ana");
/// Where the directory keeps the secret of its token, which is random.
const TOKEN_TOPIC: &str = "/v1/topics/kept/token";
const TRANSFER: &str = r#"{"then":[{"put":{"topic":"kept/balance","json":7}}]}"#;

/// Sends a request with JSON, and returns the status and the JSON of the answer. It outlasts an election, which a busy machine can cause.
pub(super) fn call(
    cluster: &Cluster,
    headers: &[(&str, String)],
    method: &str,
    path: &str,
    body: &str,
) -> (u16, Value) {
    wait::until(path, READY_TIMEOUT, || {
        Some(call_once(cluster, headers, method, path, body)).filter(|(status, _)| *status != 503)
    })
}

/// As [`call`], but it also returns a 503.
pub(super) fn call_once(
    cluster: &Cluster,
    headers: &[(&str, String)],
    method: &str,
    path: &str,
    body: &str,
) -> (u16, Value) {
    let agent = banyan_testing::http_client(None);
    let mut request = ureq::http::Request::builder()
        .method(method)
        .uri(cluster.url(0, path))
        .header("content-type", "application/json");
    for (name, value) in headers {
        request = request.header(*name, value);
    }
    let mut answer = agent.run(request.body(body).expect("a request")).expect("an answer");
    let text = answer.body_mut().read_to_string().expect("a body");
    (
        answer.status().as_u16(),
        serde_json::from_str(&text).unwrap_or(Value::String(text)),
    )
}

pub(super) fn basic((user, password): Login<'_>) -> (&'static str, String) {
    let credentials = BASE64_STANDARD.encode(format!("{user}:{password}"));
    ("authorization", format!("Basic {credentials}"))
}

#[track_caller]
pub(super) fn administer(cluster: &Cluster, method: &str, path: &str, body: &Value) -> Value {
    let body = if body.is_null() {
        String::new()
    } else {
        body.to_string()
    };
    let (status, answer) = call(cluster, &[basic(ADMIN)], method, path, &body);
    assert!(status < 300, "{method} {path}: {status} {answer}");
    answer
}

pub(super) fn read(cluster: &Cluster, path: &str) -> Value {
    administer(cluster, "GET", path, &Value::Null)
}

/// One member of each row of a view.
fn column(cluster: &Cluster, view: &str, member: &str) -> Value {
    let path = format!("/v1/views/{view}/rows");
    let page = wait::until("a built view", READY_TIMEOUT, || {
        let (status, page) = call(cluster, &[basic(ADMIN)], "GET", &path, "");
        (status == 200).then_some(page)
    });
    let rows = page["items"].as_array().expect("rows");
    rows.iter().map(|row| row[member].clone()).collect()
}

/// Writes all of it to a node without users.
pub fn write(cluster: &Cluster) {
    let first = json!({"password": ADMIN.1, "roles": ["admin"]}).to_string();
    assert_eq!(call(cluster, &[], "PUT", "/v1/security/users/admin", &first).0, 200);
    let put = |path: &str, body: Value| administer(cluster, "PUT", path, &body);
    let post = |path: &str, body: Value| administer(cluster, "POST", path, &body);
    put(
        "/v1/security/roles/plant",
        json!({"rules": ["allow read,write kept/%{site}/#", "deny write kept/+/limits"]}),
    );
    put(
        "/v1/security/users/ana",
        json!({"password": ANA.1, "roles": ["plant"], "attributes": {"site": "north"}}),
    );
    let token = post(
        "/v1/security/tokens",
        json!({"user": "ana", "rules": ["allow read kept/north/#"]}),
    );
    put(TOKEN_TOPIC, token["token"].clone());
    put("/v1/defaults/kept/cache", json!({"expiry_s": 60}));

    for (site, water) in [("north", 3), ("south", 1), ("west", 2)] {
        put(&format!("/v1/topics/kept/{site}/fern"), json!({"water": water}));
    }
    put("/v1/views/wet", json!({"filter": "kept/+/fern", "key": "$.water"}));
    put(
        "/v1/views/twice",
        json!({"filter": "kept/+/fern", "map": "function (doc) { emit(doc.water * 2, null) }"}),
    );
    assert_views(cluster);

    put("/v1/sync/databases/home", json!({}));
    put("/v1/topics/home/sensor", json!({"celsius": 21}));
    let attachment = json!({"content_type": "text/plain", "data": BASE64_STANDARD.encode("a manual")});
    let revision = |id: &str, hash: char, mut members: Value| {
        members["_id"] = json!(id);
        members["_rev"] = json!(format!("1-{}", hash.to_string().repeat(32)));
        members
    };
    let documents = [
        revision("lamp", 'a', json!({"on": false})),
        revision("lamp", 'b', json!({"on": true})),
        revision("oven", 'c', json!({"_attachments": {"manual.txt": attachment}})),
        revision("radio", 'd', json!({"_deleted": true})),
    ];
    post("/couch/home/_bulk_docs", json!({"new_edits": false, "docs": documents}));
    put("/couch/home/_local/checkpoint", json!({"last_seq": 5}));
    put(
        "/v1/topics/kept/sensor-revision",
        read(cluster, "/couch/home/sensor")["_rev"].clone(),
    );
    let job = json!({"database": "home", "remote": "http://127.0.0.1:1/couch/home", "paused": true});
    put("/v1/sync/jobs/archive", job);

    let once = [basic(ADMIN), ("idempotency-key", "transfer".to_owned())];
    assert_eq!(call(cluster, &once, "POST", "/v1/transactions", TRANSFER).0, 200);
    put("/v1/security", json!({"mode": "observe"}));
}

fn assert_views(cluster: &Cluster) {
    assert_eq!(column(cluster, "wet", "key"), json!([1, 2, 3]));
    assert_eq!(column(cluster, "twice", "key"), json!([2, 4, 6]));
}

/// Verifies all of it. The rules are enforced afterwards.
pub(super) fn check(cluster: &Cluster, source: Source) {
    assert_eq!(read(cluster, "/v1/security")["mode"], "observe");
    administer(cluster, "PUT", "/v1/security", &json!({"mode": "enforce"}));
    let token = read(cluster, TOKEN_TOPIC);
    let bearer = ("authorization", format!("Bearer {}", token.as_str().expect("a token")));
    for (credentials, method, topic, status) in [
        (None, "GET", "north/fern", 401),
        (Some(basic(ANA)), "GET", "north/fern", 200),
        (Some(basic(ANA)), "GET", "south/fern", 403),
        (Some(basic(ANA)), "PUT", "north/note", 201),
        (Some(basic(ANA)), "PUT", "north/limits", 403),
        (Some(bearer.clone()), "GET", "north/fern", 200),
        (Some(bearer), "PUT", "north/note", 403),
    ] {
        let body = if method == "PUT" { "1" } else { "" };
        let answer = call(
            cluster,
            credentials.as_slice(),
            method,
            &format!("/v1/topics/kept/{topic}"),
            body,
        );
        assert_eq!(answer.0, status, "{method} {topic}: {answer:?}");
    }
    assert_eq!(read(cluster, "/v1/defaults/kept/cache")["expiry_s"], 60);
    assert_eq!(read(cluster, "/v1/topics/kept/balance"), 7);
    assert_views(cluster);

    let lamp = read(cluster, "/couch/home/lamp?conflicts=true");
    assert_eq!(
        (&lamp["on"], &lamp["_conflicts"]),
        (&json!(true), &json!([format!("1-{}", "a".repeat(32))]))
    );
    assert_eq!(read(cluster, "/couch/home/oven/manual.txt"), "a manual");
    assert_eq!(
        call(cluster, &[basic(ADMIN)], "GET", "/couch/home/radio", "").1["reason"],
        "deleted"
    );
    // A restore discards the checkpoints of sync clients, so that they upload what the snapshot lacks.
    let (status, checkpoint) = call(cluster, &[basic(ADMIN)], "GET", "/couch/home/_local/checkpoint", "");
    match source {
        Source::Snapshot => assert_eq!(status, 404),
        Source::Node | Source::Cluster => assert_eq!(checkpoint["last_seq"], 5),
    }
    assert_eq!(
        read(cluster, "/couch/home/sensor")["_rev"],
        read(cluster, "/v1/topics/kept/sensor-revision")
    );
    assert_eq!(read(cluster, "/v1/sync/jobs/archive")["database"], "home");
}
