//! Prepares the cluster over HTTP: the topic `about`, the view, the history, the keep rule, presence, two alerts, and a user if the rules
//! apply.

use std::io;
use std::time::Duration;

use banyan_runtime::random::SystemRandom;
use banyan_security::generate_password;
use serde_json::json;

use super::packets::{JSON, TEXT};
use crate::playground::child::status_of;
use crate::playground::plan::PlaygroundPlan;
use crate::playground::{say, secure};

/// The user of the fleet, and its role. With the administrator's login, the fleet's failed attempts would lock the
/// administrator out after a change of the password.
pub(super) const USER: &str = "demo";
const ROLE: &str = r#"{"rules":["allow read,join,write sites/#","allow write maintenance/#"]}"#;

const ABOUT: &str = "Change target_flow in sites/lisbon/pump-1/config, and watch the state of this simulated pump \
                     follow. Then kill a node by the pid that the playground has printed: its devices reconnect at \
                     the other nodes.";
const VIEW: &str = r#"{"filter":"sites/+/+/state","key":["topic[1]","topic[2]"],"value":"$.power_kw"}"#;
/// 32 MiB hold some hours of the fleet. Other topics stay free for the user's own histories.
const HISTORY: &str = r#"{"filter":"sites/#","keep_s":86400,"keep_bytes":33554432}"#;
const KEEP: &str = r#"{"filter":"sites/+/+/state"}"#;
const PRESENCE: &str = r#"{"topic":"presence/%c"}"#;
/// One boiler exceeds this power at its first target.
const HIGH_POWER: &str = r#"{"filter":"sites/+/+","where":"$.state.power_kw > 25","for_s":10,"until":"$.state.power_kw < 23",
    "select":["$.state.power_kw"]}"#;
const SILENT: &str = r#"{"filter":"sites/+/+","where":"age($.state) > 60"}"#;

/// Preserves the user's edits across a restart.
const IF_ABSENT: &str = "If-None-Match: *\r\n";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Returns the password of [`USER`] if the rules apply. Each start sets a new one.
pub(super) async fn prepare(plan: &PlaygroundPlan) -> io::Result<Option<String>> {
    let login = secure::kept_password(&plan.dir).map(|password| secure::authorization_header(&password));
    let if_absent = format!("{}{IF_ABSENT}", login.as_deref().unwrap_or_default());
    put(plan, "/v1/topics/about", &if_absent, TEXT, ABOUT).await?;
    put(plan, "/v1/views/power", &if_absent, JSON, VIEW).await?;
    put(
        plan,
        "/v1/keeps/readings?confirm=true",
        login.as_deref().unwrap_or_default(),
        JSON,
        KEEP,
    )
    .await?;
    // The disk may be too small, or a history of the user may overlap.
    if let Err(error) = put(plan, "/v1/histories/sites", &if_absent, JSON, HISTORY).await {
        say(&format!("the demo runs without its history: {error}"));
    }
    for (what, path, body) in [
        ("presence", "/v1/presence", PRESENCE),
        ("the alert high-power", "/v1/alerts/high-power", HIGH_POWER),
        ("the alert silent", "/v1/alerts/silent", SILENT),
    ] {
        if let Err(error) = put_unless_set(plan, path, login.as_deref().unwrap_or_default(), body).await {
            say(&format!("the demo runs without {what}: {error}"));
        }
    }

    let Some(login) = login else { return Ok(None) };
    let password = generate_password(&SystemRandom);
    let user = json!({"password": password, "roles": [USER]}).to_string();
    put(plan, &format!("/v1/security/roles/{USER}"), &login, JSON, ROLE).await?;
    put(plan, &format!("/v1/security/users/{USER}"), &login, JSON, &user).await?;
    Ok(Some(password))
}

/// Preserves the user's own setting, where a PUT takes no precondition.
async fn put_unless_set(plan: &PlaygroundPlan, path: &str, login: &str, body: &str) -> io::Result<()> {
    let request = format!("GET {path} HTTP/1.0\r\nHost: 127.0.0.1\r\n{login}\r\n");
    match send(plan, &request).await {
        200 => Ok(()),
        _ => put(plan, path, login, JSON, body).await,
    }
}

/// A failed precondition counts as success.
async fn put(plan: &PlaygroundPlan, path: &str, headers: &str, content_type: &str, body: &str) -> io::Result<()> {
    let request = format!(
        "PUT {path} HTTP/1.0\r\nHost: 127.0.0.1\r\n{headers}Content-Type: {content_type}\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    match send(plan, &request).await {
        200..300 | 412 => Ok(()),
        status => Err(io::Error::other(format!("PUT {path} returned status {status}"))),
    }
}

/// Sends a request to the nodes in turn, until one accepts or refuses it. Returns that status.
async fn send(plan: &PlaygroundPlan, request: &str) -> u16 {
    loop {
        for node in &plan.nodes {
            match tokio::time::timeout(REQUEST_TIMEOUT, status_of(node.http_port, request)).await {
                Ok(Ok(429 | 503 | 504) | Err(_)) | Err(_) => tokio::time::sleep(RETRY_PAUSE).await,
                Ok(Ok(status)) => return status,
            }
        }
    }
}
