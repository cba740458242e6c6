//! `banyan-cursors=on`: the cursor, time and publisher of each message of the log.

use banyan_mqtt::packet::{Publish, QoS};
use banyan_testing::client::{Client, ConnectOptions, message, property, user_properties};
use serde_json::Value;

use super::{lose, next_unacknowledged, resume, session};
use crate::in_process::Node;

pub(super) fn with_cursors(mut options: ConnectOptions) -> ConnectOptions {
    options.connect.user_properties.push(property("banyan-cursors", "on"));
    options
}

fn properties(publish: &Publish) -> Vec<(String, String)> {
    let pairs = publish.metadata.user_properties();
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

#[test]
fn a_repeated_delivery_has_the_same_cursor_time_and_publisher() {
    let nodes = Node::three();
    let options = with_cursors(session("reader"));
    let mut reader = resume(nodes[0].mqtt(), &options, false);
    let mut plain = Client::connect_soon(nodes[0].mqtt(), &ConnectOptions::v5("plain"));
    let mut writer = Client::connect_soon(nodes[1].mqtt(), &ConnectOptions::v5("pump"));
    reader.follow("a/#");
    plain.follow("a/#");
    let forged = user_properties(&[("banyan-cursor", "0.1.0")]);
    writer.put(Publish {
        metadata: forged.clone(),
        ..message("a/event", "1", QoS::AtLeastOnce, false)
    });
    writer.put(Publish {
        metadata: user_properties(&[("timestamp", "1700000000.5")]),
        ..message("a/value", "2", QoS::AtLeastOnce, true)
    });
    writer.write("a/value", "");
    writer.write("a/later", "3");
    let first = [(); 3].map(|()| properties(&next_unacknowledged(&mut reader)));
    assert_eq!(plain.next().metadata, forged);
    let [cursor, time, publisher] = &first[0][..] else {
        panic!("{first:?}")
    };
    assert_eq!(
        [&*cursor.0, &time.0, &publisher.0, &publisher.1],
        ["banyan-cursor", "banyan-time", "banyan-publisher", "pump"]
    );
    assert!(
        first[1].contains(&("banyan-time".to_owned(), "1700000000.500000".to_owned())),
        "{first:?}"
    );
    lose(reader);
    let mut reader = resume(nodes[2].mqtt(), &options, true);
    assert_eq!([(); 3].map(|()| properties(&reader.next())), first);

    let (_, feed) = nodes[2].get(&format!("/v1/changes?since={}", first[2][0].1));
    let feed: Value = serde_json::from_str(&feed).unwrap();
    assert_eq!(
        Vec::from_iter(feed["items"].as_array().unwrap().iter().map(|item| &item["topic"])),
        ["a/later"]
    );
    reader.expect("a/later", "3");
    writer
        .publish_unacknowledged(Publish {
            metadata: forged,
            ..message("a/quick", "4", QoS::AtMostOnce, false)
        })
        .unwrap();
    assert_eq!(properties(&reader.expect("a/quick", "4")), []);
}
