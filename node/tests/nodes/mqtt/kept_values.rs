//! Kept values follow their rules and their originals.

use std::process::Command;

use banyan_mqtt::packet::QoS;
use banyan_testing::banyanctl::{self, Ran};
use banyan_testing::client::{ConnectOptions, SubscribeOptions, message};
use banyan_testing::packets::{event, state, topic_of, transaction};

use super::keeps::{ok, reading, send, value};
use crate::in_process::Node;
use crate::sinks::ctl;

fn endpoint(node: &Node) -> String {
    format!("http://{}", node.server().http_addresses()[0])
}

/// Pastes the command that `ran` has printed into a shell, and returns its output.
#[track_caller]
fn paste(node: &Node, ran: &Ran) -> String {
    let mut lines = ran.stderr.lines().map(str::trim_start);
    let line = lines.find(|line| line.starts_with("banyanctl keep clean"));
    let output = Command::new("/bin/sh")
        .args([
            "-c",
            &line.expect("a command").replacen("keep clean", "keep clean --yes", 1),
        ])
        .env("PATH", banyanctl::program().parent().unwrap())
        .env("BANYAN_ENDPOINT", endpoint(node))
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn a_command_that_was_kept_by_mistake_is_named_and_deleted_without_a_message_to_the_device() {
    let node = Node::start();
    ok(&node, "keep set home home/# --replay");
    let mut app = node.client("app");
    send(
        &mut app,
        [reading("home/garage/do", "OPEN"), reading("home/garage/temp", "7")],
    );
    app.put(state("home/blind/do", "retained by its client"));
    let mut options = ConnectOptions::v5("absent");
    (options.connect.clean_start, options.connect.session_expiry_s) = (false, Some(60));
    let (mut garage, mut absent, mut copy) = (node.client("garage"), node.connect(&options), node.client("copy"));
    for device in [&mut garage, &mut absent] {
        device.follow("home/garage/do");
        device.expect("home/garage/do", "OPEN");
    }
    absent.put(event("done", ""));
    absent.disconnect();
    copy.subscribed(&SubscribeOptions::new("home/garage/do").property("banyan-marker", "on"));
    copy.expect("home/garage/do", "OPEN");

    let changed = ctl(&node, "keep set home home/# --replay --skip home/+/do");
    assert!(changed.code == 0 && changed.stderr.contains("has left 1 value,"));
    assert!(changed.stderr.contains("\n  home/garage/do\n") && !changed.stderr.contains("blind"));
    assert_eq!(value(&node, "home/garage/do").as_deref(), Some("OPEN"));
    assert_eq!(paste(&node, &changed), "1 value deleted\n");
    let topics = ["home/garage/do", "home/garage/temp", "home/blind/do"];
    assert_eq!(topics.map(|topic| node.topic_status(topic)), [404, 200, 200]);

    app.put(event("home/garage/do", "CLOSE"));
    garage.expect("home/garage/do", "CLOSE");
    let mut absent = node.connect(&options);
    // The session may repeat the message whose acknowledgement the cluster had not recorded.
    let news = std::iter::repeat_with(|| absent.next()).find(|publish| publish.payload != "OPEN");
    assert_eq!(news.unwrap().payload, "CLOSE");
    let news = std::iter::repeat_with(|| copy.next()).find(|publish| topic_of(publish) == "home/garage/do");
    assert_eq!(news.unwrap().payload, "");
    assert_eq!(
        ctl(&node, "keep set home home/# --skip home/+/do --expiry 1d --yes").stderr,
        ""
    );
}

#[test]
fn each_kind_of_change_names_its_leftovers() {
    let node = Node::start();
    let mut device = node.client("device");
    ok(&node, "keep set other z/3 --to copy/3");
    for (before, after, count) in [
        ("z/+", "keep set k z/1", 2),
        ("z/+", "keep set k z/+ --events", 3),
        ("z/+", "keep set k z/+ --to new/%2", 3),
        ("z/+ --to copy/%2", "keep set k z/+ --to copy/%2 --skip z/1", 1),
        ("z/+ --to copy/%2", "keep set k z/+ --to new/%2", 2),
        ("z/# --to copy/%t/x", "keep delete k", 3),
    ] {
        ok(&node, &format!("keep set k {before}"));
        ok(&node, "delete --filter # --yes");
        send(&mut device, ["z/1", "z/2", "z/3"].map(|topic| reading(topic, "1")));
        device.put(state("copy/of-a-client", "1"));
        let changed = ctl(&node, after);
        assert!(changed.stderr.contains(&format!("has left {count} value")), "{after}");
        assert!(paste(&node, &changed).starts_with(&format!("{count} value")), "{after}");
        assert_eq!(
            ["copy/3", "copy/of-a-client"].map(|topic| node.topic_status(topic)),
            [200, 200]
        );
    }
}

#[test]
fn the_command_works_for_any_topics_and_any_number() {
    let node = Node::start();
    let mut device = node.client("device");
    for (root, count) in [
        ("-it's $HOME `a` \"b\" \\n!", 2),
        ("a\u{202e}b %41", 2),
        ("many", 2_500),
    ] {
        let filter = format!("{root}/#");
        let set = banyanctl::run_with_input(&endpoint(&node), ["keep", "set", "--", "k", &filter], "");
        assert_eq!(set.code, 0, "{}", set.stderr);
        send(&mut device, (0..count).map(|at| reading(&format!("{root}/{at}"), "1")));
        let deleted = ctl(&node, "keep delete k");
        assert!(deleted.stderr.lines().count() < 16);
        assert_eq!(
            paste(&node, &deleted).replace(',', ""),
            format!("{count} values deleted\n")
        );
        assert_eq!(ok(&node, "list --count").trim(), "0");
    }
}

#[test]
fn apply_names_the_leftovers() {
    let node = Node::start();
    ok(&node, "keep set k a/#");
    send(&mut node.client("device"), [reading("a/do", "1")]);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "[keeps.k]\nfilter = 'a/#'\nto = 'b/%t'\nfollow_deletes = true").unwrap();
    let applied = ctl(&node, &format!("apply {}", file.path().display()));
    assert_eq!(paste(&node, &applied), "1 value deleted\n");
    assert!(ok(&node, "dump").contains("follow_deletes = true"));
    std::fs::write(&file, "[keeps.k]\nfilter = 'a/#'\nto = 'b/%t'").unwrap();
    assert!(ok(&node, &format!("apply {}", file.path().display())).contains("follow_deletes"));
    assert!(!ok(&node, "dump").contains("follow_deletes"));
}

#[test]
fn a_deleted_original_deletes_its_copy() {
    let node = Node::start();
    ok(&node, "history set copies copy/#");
    ok(&node, "quota set copy --topics 6");
    assert_eq!(
        ctl(&node, "keep set k z/+ --to copy/%2 --merge --follow-deletes").stderr,
        ""
    );
    ok(&node, "keep set plain z/+ --to plain/%2");
    ok(&node, "keep set chained copy/+ --to chained/%2 --follow-deletes");
    let (mut device, mut subscriber) = (node.client("device"), node.client("subscriber"));
    send(&mut device, [reading("z/unretained", "{}"), reading("z/stays", "{}")]);
    for topic in ["z/mqtt", "z/http", "z/step", "z/filter", "chained/mqtt"] {
        device.put(state(topic, "{}"));
    }
    subscriber.follow("copy/unretained");
    subscriber.expect("copy/unretained", "{}");

    let empty_retained = message("z/unretained", "", QoS::AtMostOnce, true);
    send(&mut device, [empty_retained, reading("z/stays", "")]);
    subscriber.expect("copy/unretained", "");
    device.put(state("z/mqtt", ""));
    assert_eq!(node.delete("/v1/topics/z/http"), 200);
    device.put(state("z/again", "{}"));
    let steps = r#"{"then":[{"delete":{"topic":"z/again"}},{"put":{"topic":"z/again","json":{}}}]}"#;
    device.put(transaction(steps, "answer", &[]));
    assert_eq!(node.topic_status("copy/again"), 200);
    assert_eq!(node.delete("/v1/topics/z/again"), 200);
    device.put(transaction(
        r#"{"then":[{"delete":{"topic":"z/step"}}]}"#,
        "answer",
        &[],
    ));
    assert!(ok(&node, "delete --filter z/# --yes").starts_with("1 topic deleted"));
    for name in ["unretained", "mqtt", "http", "step", "filter"] {
        let statuses = ["copy", "plain"].map(|root| node.topic_status(&format!("{root}/{name}")));
        assert_eq!(statuses, [404, 200], "{name}");
    }
    assert_eq!(
        ["copy/stays", "chained/mqtt"].map(|topic| node.topic_status(topic)),
        [200, 200]
    );
    assert_eq!(ok(&node, "history show copy/mqtt").lines().count(), 3);
    send(&mut device, [reading("z/renamed", "{}")]);
    assert_eq!(node.topic_status("copy/renamed"), 200, "the quota has room again");

    let shared = ctl(&node, "keep set shared s/+/+ --to copy/%3 --follow-deletes");
    assert!(shared.code == 0 && shared.stderr.contains("the same copy"));
}
