//! `/couch/_session`.

use banyan_settings::PageOrigin;
use serde_json::{Value, json};

use super::{ADMIN, Answer, By, PASSWORD, add_user, ask, enforce, put};
use crate::in_process::Node;

const SESSION: &str = "/couch/_session";

fn cookie_of(answer: Answer) -> String {
    let headers = answer.ok().headers;
    headers["set-cookie"]
        .to_str()
        .unwrap()
        .split(';')
        .next()
        .unwrap()
        .to_owned()
}

#[test]
fn cookie_has_the_rights_of_its_user_at_couch_until_the_logout() {
    const APP: &str = "https://app.example.org";
    let node =
        Node::start_with(|settings| settings.cors_origins = vec![PageOrigin::any(), PageOrigin::parse(APP).unwrap()]);
    let log_in = |body: Value| ask(&node, By::Token("expired"), "POST", SESSION, &[], &body);
    cookie_of(log_in(json!({"name": "no accounts", "password": "yet"})));
    enforce(&node);
    add_user(&node, "ana", &["allow read home/#"]);
    put(&node, ADMIN, "/couch/home", &json!({})).ok();
    let mistakes = [
        "name=ana&password=wrong",
        "name=&password=",
        "name=ana",
        &"x".repeat(20_000),
    ];
    assert_eq!(mistakes.map(|body| log_in(body.into()).status), [401, 401, 400, 413]);

    let cookie = cookie_of(log_in(
        format!("name=ana&password={}", PASSWORD.replace(' ', "+")).into(),
    ));
    let cookies = format!("AuthSession=of-couchdb; {cookie}");
    let send = |method, path, origin| {
        ask(
            &node,
            By::Nobody,
            method,
            path,
            &[("cookie", &cookies), ("origin", origin)],
            &Value::Null,
        )
    };
    assert_eq!(
        send("GET", SESSION, APP).json()["userCtx"],
        json!({"name": "ana", "roles": ["ana"]})
    );
    assert_eq!(send("GET", "/couch/home", APP).status, 200);
    assert_eq!(send("DELETE", "/couch/home", APP).status, 403);
    assert_eq!(send("GET", "/couch/home", "https://example.org").status, 401);
    assert_eq!(send("GET", "/v1/topics", APP).status, 401);

    let token = cookie.trim_start_matches("AuthSession=");
    assert_eq!(cookie_of(log_in(json!({"username": "ana", "password": token}))), cookie);
    for _ in 0..2 {
        assert_eq!(cookie_of(send("DELETE", SESSION, APP)), "AuthSession=");
        assert_eq!(send("GET", "/couch/home", APP).status, 401);
    }
}
