//! Clients' text neither forges a line of the log nor controls a terminal.

use banyan_testing::banyanctl;
use banyan_testing::client::{ANSWER_TIMEOUT, Client, ConnectOptions, SubscribeOptions};
use banyan_testing::cluster::Cluster;
use banyan_testing::wait::until;

use crate::in_process::Node;

const TEXT: &str = "a\x1b[2J\u{9b}\u{202e}\r\nforged";

fn has_no_control(text: &str) -> bool {
    !text.contains(['\x1b', '\u{9b}', '\u{202e}'])
}

#[test]
fn log_lines_escape_the_text_of_clients() {
    for format in ["text", "json"] {
        let cluster = Cluster::start(1, &[("refuse_wildcard_subscriptions", "true"), ("log_format", format)]);
        let mut client = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("c"));
        client.subscribe(&SubscribeOptions::new(&format!("{TEXT}/#"))).unwrap();
        let log = until("the refusal", ANSWER_TIMEOUT, || {
            Some(cluster.log(0)).filter(|log| log.contains("forged") && log.ends_with('\n'))
        });
        assert!(has_no_control(&log) && !log.contains("\nforged"), "{log:?}");
        if format == "json" {
            let line = log.lines().find(|line| line.contains("forged")).unwrap();
            let line: serde_json::Value = serde_json::from_str(line).unwrap();
            assert_eq!(line["filter"], format!("{TEXT}/#"));
        }
    }
}

#[test]
fn banyanctl_escapes_on_a_terminal_but_not_in_a_pipe() {
    let node = Node::start();
    let endpoint = format!("http://{}", node.server().http_addresses()[0]);
    node.client("c").write("t", TEXT);
    assert_eq!(banyanctl::run_at(&endpoint, "get t").stdout, TEXT);
    for arguments in [
        &["get", "t"][..],
        &["-o", "json", "get", "t"],
        &["list", "--values"],
        &["export"],
        &["role", "set", "r", TEXT],
    ] {
        let shown = banyanctl::run_on_terminal(&endpoint, arguments);
        assert!(
            shown.contains("[2J") && has_no_control(&shown),
            "{arguments:?}: {shown:?}"
        );
    }
}
