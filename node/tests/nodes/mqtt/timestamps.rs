//! The clocks of devices: whole seconds, no time after a restart, or a wrong one.

use banyan_mqtt::packet::Publish;
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::packets::{state, with_properties};

use crate::in_process::Node;
use crate::sinks::await_alarm;

fn at(time: &str, payload: &str) -> Publish {
    with_properties(state("door", payload), &[("timestamp", time)])
}

#[test]
fn the_later_of_two_changes_within_a_second_wins() {
    let node = Node::start();
    let (mut door, mut subscriber) = (node.client("door"), node.client("subscriber"));
    subscriber.follow("door");
    for payload in ["open", "closed", "open", "", "closed"] {
        // A repetition is no change.
        door.put(at("1700000000", payload));
        door.put(at("1700000000", payload));
        let received = subscriber.expect("door", payload);
        let properties = Vec::from_iter(received.metadata.user_properties());
        assert_eq!(properties, [("timestamp", "1700000000")]);
    }
    let record = node.get("/v1/topics/door?view=record").1;
    assert!(
        record.contains(":1700000000000000,") && record.contains(r#"["banyan-tie","3"]"#),
        "{record}"
    );
}

#[test]
fn an_implausible_time_of_a_device_costs_it_no_message() {
    let node = Node::start();
    let (mut door, mut subscriber) = (node.client("door"), node.client("subscriber"));
    subscriber.follow("door");
    for time in [
        "1700000000",
        "12",
        "946684812",
        "-5",
        "4102444800",
        "100000000000000000000",
    ] {
        assert_eq!(door.put(at(time, time)).reason, ReasonCode::Success);
        subscriber.expect("door", time);
    }
    let strict = with_properties(state("door", "ahead"), &[("banyan-timestamp", "4102444800")]);
    assert_eq!(
        door.publish(strict).unwrap().reason,
        ReasonCode::ImplementationSpecificError
    );
}

#[test]
fn a_notice_names_a_client_whose_writes_keep_losing() {
    let node = Node::start();
    node.client("operator").write("door", "locked");
    let mut door = node.client("slow-clock");
    for second in 0..5 {
        door.put(at(&format!("170000000{second}"), "open"));
    }
    await_alarm(&node, r#"keep losing by their timestamps, from \"slow-clock\""#, true);
    assert_eq!(node.get("/v1/topics/door").1, "locked");
}
