//! Messages with `banyan-sequence`.

use banyan_mqtt::packet::Publish;
use banyan_testing::client::property;
use banyan_testing::packets::{event, state, with_properties};

use super::control::{names, refusal};
use crate::in_process::Node;

fn numbered(message: Publish, value: &str) -> Publish {
    with_properties(message, &[("banyan-sequence", value)])
}

#[test]
fn repetitions_at_other_nodes_get_the_first_answers() {
    let nodes = Node::three();
    let mut reader = nodes[0].client("reader");
    reader.follow("t");
    let messages = [
        numbered(state("t", "1"), "w:1"),
        numbered(event("t", "2"), "w:2"),
        numbered(state("t", ""), "w:5"),
        numbered(state("t", "3"), "another:writer:1"),
    ];
    let answers = nodes.each_ref().map(|node| {
        let mut writer = node.annotated("writer");
        assert!(
            writer
                .connack()
                .user_properties
                .contains(&property("sequence-window", "32"))
        );
        messages.clone().map(|message| writer.publish(message).expect("PUBACK"))
    });
    assert!(answers[0] == answers[1] && answers[0] == answers[2], "{answers:?}");
    let mut writer = nodes[1].client("writer");
    assert!(refusal(&mut writer, numbered(state("t", "4"), "w:4")).starts_with("sequence-overtaken"));
    assert!(refusal(&mut writer, numbered(state("other", "1"), "w:1")).starts_with("sequence-reused"));
    writer.put(with_properties(state("t", "end"), &[("sequence", "w:1")]));
    for payload in ["1", "2", "", "3"] {
        assert!(names(&reader.expect("t", payload)).is_empty());
    }
    assert_eq!(names(&reader.expect("t", "end")), ["sequence"]);
    assert!(nodes[1].get("/metrics").1.contains("\nbanyan_receipts 2.0\n"));
}

#[test]
fn a_number_that_would_have_no_effect_is_refused() {
    let node = Node::start();
    let mut writer = node.client("writer");
    let malformed = ["", "w", "w:", ":1", "w:0", "w:+1", "w:18446744073709551616"];
    let others = [
        with_properties(state("t", "1"), &[("banyan-sequence", "w:1"), ("banyan-write-id", "1")]),
        with_properties(state("t", "1"), &[("banyan-sequense", "w:1")]),
        numbered(event("$db/txn", "{}"), "w:1"),
    ];
    for message in malformed
        .map(|value| numbered(state("t", "1"), value))
        .into_iter()
        .chain(others)
    {
        assert!(refusal(&mut writer, message).starts_with("property-invalid"));
    }
    let url = format!("http://{}/v1/topics/t", node.server().http_addresses()[0]);
    let answer = ureq::put(url)
        .header("Banyan-User-Property", "banyan-sequence=w:1")
        .send("1");
    assert!(matches!(answer, Err(ureq::Error::StatusCode(400))), "{answer:?}");
    assert_eq!(node.topic_status("t"), 404);
}
