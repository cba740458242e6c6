//! The error of a sink shows no payload to an operator who may not read it.

use axum::http::StatusCode;
use banyan_testing::cluster::READY_TIMEOUT;
use banyan_testing::wait::until;
use serde_json::{Value, json};

use super::{ADMIN, By, add_user, ask, get, put, secured};
use crate::sinks::hook::Hook;

#[test]
fn a_target_that_quotes_a_batch_is_quoted_only_to_its_readers() {
    let (node, hook) = (secured(), Hook::start());
    add_user(&node, "operator", &["allow operate", "allow read a/public"]);
    hook.answer(|_, items| {
        (
            StatusCode::INTERNAL_SERVER_ERROR,
            format!("cannot store {}", items[items.len() - 1]["payload"]),
        )
    });
    put(
        &node,
        ADMIN,
        "/v1/sinks/out?try=false",
        &json!({ "filters": ["a/#"], "to": hook.url, "paused": true }),
    )
    .ok();
    put(&node, ADMIN, "/v1/topics/a/public", &json!("known")).ok();
    for _ in 0..400 {
        put(&node, ADMIN, "/v1/topics/a/private", &json!("confidential")).ok();
    }
    ask(&node, ADMIN, "POST", "/v1/sinks/out/run", &[], &Value::Null).ok();
    until("the error", READY_TIMEOUT, || {
        get(&node, ADMIN, "/v1/sinks/out").text.find("confidential")
    });
    let shown = get(&node, By::User("operator"), "/v1/sinks/out").ok().text;
    assert!(!shown.contains("confidential"), "{shown}");
}
