//! The notice about a history that its size cuts short.

use std::time::Duration;

use banyan_testing::wait::until;
use serde_json::Value;

use crate::in_process::Node;
use crate::sinks::ctl;

fn await_notice(node: &Node, is_raised: bool) -> String {
    until("the notice as awaited", Duration::from_secs(60), || {
        let status: Value = serde_json::from_str(&node.get("/v1/cluster").1).ok()?;
        let detail = status["notices"][0]["detail"].as_str();
        (detail.is_some() == is_raised).then(|| detail.unwrap_or_default().to_owned())
    })
}

#[test]
fn a_history_that_one_subtree_fills_names_that_subtree() {
    let node = Node::start();
    for line in ["fleet fleet/+/+/state --keep 30d", "sized other/# --keep unlimited"] {
        assert_eq!(ctl(&node, &format!("history set {line} --keep-bytes 1M")).code, 0);
    }
    let (mut client, large) = (node.client("c"), "x".repeat(20_000));
    for number in 0..80 {
        client.write(&format!("fleet/acme/d{}/state", number % 8), &large);
        client.write("fleet/beta/d1/state", "small");
        client.write("other/t", &large);
    }
    let detail = await_notice(&node, true);
    assert!(
        detail.starts_with("the history fleet reaches back ") && !detail.contains("more"),
        "{detail}"
    );
    assert!(
        detail.contains("instead of 30 days, because of keep_bytes; \"fleet/acme\" has written about 9"),
        "{detail}"
    );
    let health = ctl(&node, "health");
    assert!(
        health.code == 0 && health.stdout.contains("history-short (notice)"),
        "{health:?}"
    );

    assert_eq!(ctl(&node, "history set fleet --keep-bytes 10M").code, 0);
    await_notice(&node, false);
}
