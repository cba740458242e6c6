//! The user property `where` of SUBSCRIBE.

use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{ConnectOptions, SubscribeOptions};
use banyan_testing::packets::{event, filters, with_id};

use crate::in_process::Node;

fn hot(filter: &str) -> SubscribeOptions {
    SubscribeOptions::new(filter).property("banyan-where", "$ > 30")
}

#[test]
fn condition_selects_values_and_events_but_not_deletions() {
    let node = Node::start();
    let mut client = node.client("client");
    client.write("t/a", &"long".repeat(5_000));
    client.write("t/b", "31");
    client.subscribed(&hot("t/#"));
    client.expect("t/b", "31");
    client.write("t/b", "20");
    for payload in ["", "{", "40"] {
        client.put(event("t/c", payload));
    }
    client.write("t/a", "");
    client.expect("t/c", "40");
    client.expect("t/a", "");
    client.follow("t/#");
    client.expect("t/b", "20");
}

#[test]
fn overlapping_subscriptions_keep_their_own_conditions() {
    let node = Node::start();
    let mut client = node.client("client");
    client.subscribed(&with_id(filters(&["t/a"]), 1));
    client.subscribed(&with_id(hot("t/#"), 2));
    client.follow("$share/g/job");
    for (topic, payload, ids) in [("t/a", "20", &[1][..]), ("t/a", "40", &[1, 2]), ("job", "1", &[])] {
        client.write(topic, payload);
        let mut received = client.expect(topic, payload).subscription_ids;
        received.sort_unstable();
        assert_eq!(received, ids);
    }
}

#[test]
fn refusals_name_their_reason() {
    let node = Node::start();
    for (expiry_s, filter, condition, reason) in [
        (0, "t/#", "$ >", "where-invalid: column 4"),
        (0, "$share/g/t/#", "$", "where-unsupported"),
        (0, "$view/v/rows/#", "$", "where-unsupported"),
        (60, "t/#", "$", "where-unsupported"),
    ] {
        let mut options = ConnectOptions::v5("client");
        options.connect.session_expiry_s = Some(expiry_s);
        let mut client = node.connect(&options);
        let suback = client
            .subscribe(&filters(&[filter; 2]).property("banyan-where", condition))
            .unwrap();
        assert_eq!(suback.reasons, [ReasonCode::ImplementationSpecificError; 2]);
        assert!(suback.reason_string.as_ref().unwrap().contains(reason), "{suback:?}");
        assert_eq!(client.unsubscribe(&[filter]), [ReasonCode::NoSubscriptionExisted]);
    }
}
