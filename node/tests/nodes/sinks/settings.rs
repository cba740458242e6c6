//! Mistakes in the settings of a sink, and its credentials.

use axum::http::StatusCode;
use banyan_settings::Remotes;
use banyan_testing::ports::ReservedPort;
use serde_json::{Value, json};

use super::hook::Hook;
use super::{ctl, event, publish, sink_once};
use crate::in_process::Node;

const TOKEN: &str = "t0ken-of-the-receiver";

/// Sets the sink `s`, with `changes` to settings that work.
fn put(node: &Node, hook: &Hook, changes: &Value) -> (u16, String) {
    let mut settings = json!({ "filters": ["a/#"], "to": hook.url });
    settings
        .as_object_mut()
        .unwrap()
        .extend(changes.as_object().unwrap().clone());
    node.put("/v1/sinks/s", &settings.to_string())
}

#[test]
fn a_mistake_gets_one_error_that_says_what_to_do_and_sets_nothing() {
    let (node, hook, closed) = (Node::start(), Hook::start(), ReservedPort::new());
    let closed = format!("127.0.0.1:{}", closed.number());
    let postgres = format!("postgres://u@{closed}/d");
    for (changes, status, advice) in [
        (json!({ "filters": [] }), 400, "write 1 to 16"),
        (json!({ "filters": ["$share/g/a"] }), 400, "plain filters"),
        (json!({ "to": "kafka://b" }), 400, "write a URL such as"),
        (
            json!({ "to": format!("postgres://u:{TOKEN}@{closed}/d") }),
            400,
            "password apart",
        ),
        (json!({ "to": postgres }), 400, "write TABLE"),
        (json!({ "to": postgres, "table": "banyan_sinks" }), 400, "another name"),
        (
            json!({ "to": postgres, "table": "t", "token": TOKEN }),
            400,
            "takes a password",
        ),
        (json!({ "table": "t" }), 400, "omit it"),
        (json!({ "headers": { "Host": TOKEN } }), 400, "set by the sink"),
        (
            json!({ "headers": { "X-Key": format!("{TOKEN}\r\nHost: b") } }),
            400,
            "on one line",
        ),
        (
            json!({ "headers": { format!("X-Key: {TOKEN}"): "" } }),
            400,
            "write names",
        ),
        (json!({ "headers": { "X-Key": null } }), 400, "write the value"),
        (json!({ "batch_items": 501 }), 400, "1 to 500"),
        (
            json!({ "to": "https://localhost", "ca": "text" }),
            400,
            "no valid certificate",
        ),
        (
            json!({ "to": format!("{postgres}?sslrootcert=ca.pem") }),
            400,
            "--ca-file",
        ),
        (
            json!({ "to": postgres, "table": "t", "single": true }),
            400,
            "only a webhook",
        ),
        (json!({ "secret": TOKEN }), 400, "openssl rand"),
        (json!({ "secret": TOKEN, "token": TOKEN }), 400, "only one"),
        (json!({ "to": postgres, "table": "t" }), 422, "check host and port"),
        (json!({ "to": format!("http://{closed}") }), 422, "check host and port"),
        (
            json!({ "to": hook.url.replace("/hook", "/other") }),
            422,
            "check the path",
        ),
        (json!({ "to": hook.url.replace("http:", "https:") }), 422, "TLS"),
    ] {
        let answer = put(&node, &hook, &changes);
        assert!(
            answer.0 == status && answer.1.contains(advice) && !answer.1.contains(TOKEN),
            "{changes}: {answer:?}"
        );
    }
    let elsewhere = Hook::start();
    let location = elsewhere.url.clone();
    hook.answer(move |_, _| (StatusCode::TEMPORARY_REDIRECT, [("location", location.clone())]));
    assert!(put(&node, &hook, &json!({})).1.contains("give the final URL"));
    assert_eq!((elsewhere.request_count(), node.get("/v1/sinks/s").0), (0, 404));

    assert_eq!(put(&node, &elsewhere, &json!({})).0, 201);
    assert_eq!(put(&node, &elsewhere, &json!({ "mode": "state" })).0, 409);
    assert!(
        ctl(&node, "sink run s --from-start")
            .stderr
            .contains("only a sink of the mode state")
    );
}

#[test]
fn sync_remotes_applies_to_the_trial_and_to_the_runner() {
    let remotes = Remotes::parse(["127.0.0.2/32".to_owned()]).unwrap();
    let (node, hook) = (
        Node::start_with(|settings| settings.sync_remotes = remotes),
        Hook::start(),
    );
    let add = format!("sink set s a/# --to {}", hook.url.replace("127.0.0.1", "localhost"));
    assert!(ctl(&node, &add).stderr.contains("sync_remotes"));
    assert_eq!(ctl(&node, &(add + " --no-try")).code, 0);
    publish(&node, [event("a/1", "1")]);
    sink_once(&node, |sink| {
        sink.progress
            .error
            .as_ref()
            .is_some_and(|error| error.contains("sync_remotes"))
    });
    assert_eq!(hook.request_count(), 0);
}

#[test]
fn a_header_may_have_letters_beyond_ascii() {
    let (node, hook) = (Node::start(), Hook::start());
    hook.answer(|headers, _| match headers["x-site"].as_bytes() == "Köln".as_bytes() {
        true => StatusCode::OK,
        false => StatusCode::FORBIDDEN,
    });
    let (status, answer) = put(&node, &hook, &json!({ "headers": { "X-Site": "Köln" } }));
    assert!(status < 300, "{answer}");
    publish(&node, [event("a/1", "1")]);
    hook.take_through("topic", "a/1");
}

#[test]
fn a_token_goes_only_to_its_server_and_is_never_shown() {
    let (node, hook, other) = (Node::start(), Hook::start(), Hook::start());
    hook.answer(|headers, items| {
        match (
            headers.get("authorization").and_then(|value| value.to_str().ok()),
            items,
        ) {
            (Some(header), []) if header == format!("Bearer {TOKEN}") => (StatusCode::OK, String::new()),
            (header, _) => (StatusCode::FORBIDDEN, format!("got {header:?}")),
        }
    });
    assert!(put(&node, &hook, &json!({})).1.contains("check the secret or token"));
    let mut shown = put(&node, &hook, &json!({ "token": TOKEN })).1;
    assert_eq!(
        put(&node, &hook, &json!({ "skip_refused": true })).0,
        200,
        "the token stays"
    );
    assert!(put(&node, &other, &json!({})).1.contains("again with a new URL"));
    assert_eq!(other.request_count(), 0);

    publish(&node, [event("a/1", "1")]);
    let error = sink_once(&node, |sink| sink.progress.error.is_some())
        .progress
        .error
        .unwrap();
    assert!(error.contains("Bearer (hidden)"), "{error}");
    shown += &node.get("/v1/sinks").1;
    let image = node.service().reader().local().image_after(None, usize::MAX).unwrap();
    shown.extend(image.iter().map(|(_, row)| String::from_utf8_lossy(row)));
    assert!(shown.contains("skip_refused") && !shown.contains(TOKEN));

    // The waiting message follows the sink to its new target.
    other.answer(|headers, _| {
        if headers.contains_key("authorization") {
            StatusCode::FORBIDDEN
        } else {
            StatusCode::OK
        }
    });
    assert_eq!(put(&node, &other, &json!({ "token": "" })).0, 200);
    other.take_through("topic", "a/1");
}

#[test]
fn a_webhook_gets_headers_and_single_objects() {
    let (node, hook, other) = (Node::start(), Hook::start(), Hook::start());
    hook.answer(|headers, items| match (headers.get("x-api-key"), items) {
        (Some(key), [item]) if key == TOKEN && item["was_single"] == true => StatusCode::OK,
        _ => StatusCode::FORBIDDEN,
    });
    super::add(&node, &hook, &format!("--single --header X-Api-Key:{TOKEN}"));
    assert_eq!(hook.take_through("kind", "test").len(), 1);
    let kept = json!({ "single": true, "headers": { "X-Api-Key": null } });
    assert_eq!(put(&node, &hook, &kept).0, 200);
    assert_eq!((put(&node, &other, &kept).0, other.request_count()), (400, 0));
    publish(&node, (0..3).map(|number| event("a/1", number.to_string())));
    assert_eq!(
        hook.take_through("payload", "2")
            .iter()
            .filter(|item| item["kind"] == "event")
            .count(),
        3
    );

    let mut shown = node.get("/v1/sinks").1 + &ctl(&node, "sink show s").stdout;
    let image = node.service().reader().local().image_after(None, usize::MAX).unwrap();
    shown.extend(image.iter().map(|(_, row)| String::from_utf8_lossy(row)));
    assert!(shown.contains("X-Api-Key") && !shown.contains(TOKEN));
}
