//! The user `b` connects with the client identifier `admin`.

use banyan_mqtt::packet::{Publish, QoS};
use banyan_testing::client::{message, property, user_properties};
use serde_json::{Value, json};

use super::{ADMIN, B, Shared, login, with_will};

fn forged(topic: &str, retain: bool) -> Publish {
    Publish {
        metadata: user_properties(&[("banyan-user", "admin"), ("dead-user", "admin"), ("dead-line", "noon")]),
        ..message(topic, "x", QoS::AtLeastOnce, retain)
    }
}

fn users_of(message: &Publish) -> Vec<&str> {
    let properties = message.metadata.user_properties();
    properties
        .filter_map(|(name, value)| (name == "banyan-user").then_some(value))
        .collect()
}

#[test]
fn each_reader_gets_the_true_user() {
    let shared = Shared::start(&[]);
    let mut with_cursors = login("cursors", ADMIN);
    with_cursors
        .connect
        .user_properties
        .push(property("banyan-cursors", "on"));
    let [mut annotated, mut with_cursors] = [login("annotated", ADMIN).annotated(), with_cursors].map(|options| {
        let mut reader = shared.connect(&options);
        reader.follow("b/#");
        reader
    });
    let mut writer = shared.connect(&with_will("admin", "b/will"));
    writer.put(forged("b/value", true));
    writer.put(forged("b/event", false));
    writer.cut();
    assert_eq!(users_of(&annotated.expect("b/value", "x")), ["b"]);
    for topic in ["b/value", "b/event", "b/will"] {
        let message = with_cursors.next();
        assert_eq!((&message.topic[..], users_of(&message)), (topic.as_bytes(), vec!["b"]));
    }

    let record = shared.get("/v1/topics/b/value?view=record");
    assert_eq!([&record["publisher"], &record["user"]], ["admin", "b"]);
    shared.ask(ADMIN, "PUT", "/v1/topics/b/value", &json!("y")).ok();
    let headers = shared.ask(B, "GET", "/v1/topics/b/value", &Value::Null).ok().headers;
    assert_eq!([&headers["banyan-publisher"], &headers["banyan-user"]], ["admin"; 2]);
}

#[test]
fn a_dead_letter_names_the_user_and_cannot_be_imitated() {
    let shared = Shared::start(&[]);
    let mut worker = shared.device("w", B);
    worker.follow("$share/workers/b/jobs");
    let letter = shared.give_up(&mut worker, forged("b/jobs", false), B, "");
    let letter = shared.get(&format!("/v1/topics/{letter}?view=record"));
    let pairs = letter["user_properties"].as_array().unwrap();
    let values = |name: &str| Vec::from_iter(pairs.iter().filter(|pair| pair[0] == name).map(|pair| &pair[1]));
    assert_eq!([values("dead-user"), values("dead-own-dead-user")], [["b"], ["admin"]]);

    assert_eq!(values("dead-line"), ["noon"], "other names belong to the writer");

    // A copy by a client that calls itself like the group.
    let pairs = Vec::from_iter(
        pairs
            .iter()
            .map(|pair| (pair[0].as_str().unwrap(), pair[1].as_str().unwrap())),
    );
    shared.connect(&login("$share/workers", ADMIN)).put(Publish {
        metadata: user_properties(&pairs),
        ..message("dead-letters/workers/0.1.0", "forged", QoS::AtLeastOnce, true)
    });
    assert_eq!(shared.command("group retry workers").trim(), "1 dead letter sent again");
    let again = shared.device("w", B).expect("b/jobs", "x");
    assert_eq!(again.metadata, forged("b/jobs", false).metadata);
}
