//! `query --patch` while others change its objects, or end it.

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, Stdio};

use banyan_testing::cluster::READY_TIMEOUT;
use banyan_testing::{banyanctl, wait};
use rustix::fs::{Mode, OFlags};
use rustix::process::{Pid, Signal, kill_process};
use rustix::pty::{self, OpenptFlags};
use serde_json::{Value, json};

use super::objects::{fleet, publish};
use crate::in_process::Node;
use crate::security::{ADMIN, add_token, add_user, ask, get};

/// Starts the command as a user who may read a part of each object. Returns once it has shown its matches, with its keyboard.
fn start(node: &Node) -> (Child, File, impl Read + use<>) {
    add_user(
        node,
        "bob",
        &["allow read fleet/+/+/state", "allow read,write fleet/+/+/config"],
    );
    let token = add_token(node, "bob", json!({ "rules": ["allow read,write #"] })).1;
    let keyboard = pty::openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
    let name = (pty::grantpt(&keyboard).and(pty::unlockpt(&keyboard))).and(pty::ptsname(&keyboard, Vec::new()));
    let terminal = rustix::fs::open(
        name.unwrap(),
        OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC,
        Mode::empty(),
    );
    let mut child = Command::new(banyanctl::program())
        .env(
            "BANYAN_ENDPOINT",
            format!("http://{}", node.server().http_addresses()[0]),
        )
        .args([
            "--token",
            &token,
            "query",
            "fleet/+/+",
            "--patch",
            "config",
            r#"{"n":5}"#,
        ])
        .stdin(terminal.unwrap())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let (mut messages, mut line) = (BufReader::new(child.stderr.take().unwrap()), String::new());
    messages.read_line(&mut line).unwrap();
    assert!(line.contains("topics selected"), "{line}");
    (child, keyboard.into(), messages)
}

fn patched_count(node: &Node) -> u64 {
    let answer = get(node, ADMIN, "/v1/topics?filter=fleet/%2B/%2B/config&count=true");
    answer.json()["count"].as_u64().unwrap()
}

#[test]
fn a_device_that_is_deleted_during_the_question_stays_deleted() {
    let (node, _) = fleet();
    let (mut child, mut keyboard, messages) = start(&node);
    ask(
        &node,
        ADMIN,
        "DELETE",
        "/v1/topics?filter=fleet/berlin/v2/%23",
        &[],
        &Value::Null,
    )
    .ok();
    keyboard.write_all(b"yes\n").unwrap();
    let messages = std::io::read_to_string(messages).unwrap();
    assert!(
        child.wait().unwrap().success() && messages.contains("left out 1 object"),
        "{messages}"
    );
    assert_eq!(
        (
            patched_count(&node),
            get(&node, ADMIN, "/v1/objects/fleet/berlin/v2").status
        ),
        (4, 404)
    );
}

#[test]
fn an_interrupted_command_prints_its_count() {
    let (node, _) = fleet();
    publish(
        &node,
        &Vec::from_iter((0..10_000).map(|device| (format!("fleet/rome/{device}/state"), json!(1)))),
    );
    let (mut child, mut keyboard, messages) = start(&node);
    keyboard.write_all(b"yes\n").unwrap();
    wait::until("the first patch", READY_TIMEOUT, || {
        (patched_count(&node) > 0).then_some(())
    });
    kill_process(Pid::from_child(&child), Signal::INT).unwrap();
    let messages = std::io::read_to_string(messages).unwrap();
    assert_eq!(child.wait().unwrap().signal(), Some(Signal::INT.as_raw()));
    assert!(messages.contains("stopped after "), "{messages}");
}
