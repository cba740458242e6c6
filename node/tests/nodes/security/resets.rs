//! A subscriber's copy is replaced when the subscriber may read other topics than before.

use banyan_mqtt::packet::{QoS, RetainHandling};
use banyan_testing::client::{Client, SubscribeOptions, message};
use banyan_testing::packets::{filters, number, topic_of, with_id};
use serde_json::json;

use super::{ADMIN, By, add_user, get, login, put, secured, set_role, views};
use crate::in_process::Node;

const ANA: By<'static> = By::User("ana");

/// The messages up to a marker.
#[derive(Debug)]
struct Load {
    topics: Vec<String>,
    is_reset: bool,
    revision: u64,
    subscription_ids: Vec<u32>,
}

fn load(client: &mut Client) -> Load {
    let mut topics = Vec::new();
    loop {
        let message = client.next();
        if message.topic == "$SYS/marker" {
            return Load {
                topics,
                is_reset: message.metadata.user_property("reset") == Some("on"),
                revision: number(&message, "revision"),
                subscription_ids: message.subscription_ids,
            };
        }
        topics.push(topic_of(&message));
    }
}

#[track_caller]
fn expect_load(client: &mut Client, topics: &[&str], is_reset: bool) -> Load {
    let load = load(client);
    assert!(load.topics == topics && load.is_reset == is_reset, "{load:?}");
    load
}

fn marked(filter: &str) -> SubscribeOptions {
    SubscribeOptions::new(filter).property("banyan-marker", "on")
}

fn resume(node: &Node, filter: &str, since: u64) -> Client {
    let mut client = node.connect(&login("ana", ANA));
    client.subscribed(&marked(filter).property("banyan-since", &since.to_string()));
    client
}

fn stocked() -> Node {
    let node = secured();
    for topic in ["r/a/1", "r/b/1", "s/1", "t/1"] {
        put(&node, ADMIN, &format!("/v1/topics/{topic}"), &json!(1)).ok();
    }
    add_user(&node, "ana", &["allow read r/a/#", "allow read s/#", "allow read t/#"]);
    node
}

#[test]
fn since_gives_a_reset_only_after_a_change_of_own_rights() {
    let node = stocked();
    let mut since = expect_load(&mut resume(&node, "r/#", 0), &["r/a/1"], false).revision;
    add_user(&node, "ben", &["allow read #"]);
    set_role(&node, "ben", &[]);
    expect_load(&mut resume(&node, "r/#", since), &[], false);
    for (rule, topics) in [("r/#", &["r/a/1", "r/b/1"][..]), ("r/b/#", &["r/b/1"])] {
        set_role(&node, "ana", &[&format!("allow read {rule}")]);
        since = expect_load(&mut resume(&node, "r/#", since), topics, true).revision;
        expect_load(&mut resume(&node, "r/#", since), &[], false);
    }
    set_role(&node, "everyone", &["allow read r/a/#"]);
    expect_load(&mut resume(&node, "r/b/#", since), &[], false);
    since = expect_load(&mut resume(&node, "+/+/1", since), &["r/a/1", "r/b/1"], true).revision;
    put(&node, ADMIN, "/v1/security", &json!({ "mode": "observe" })).ok();
    expect_load(&mut resume(&node, "+/1", since), &["s/1", "t/1"], true);
}

#[test]
fn since_of_a_view_gives_a_reset_after_a_change_of_rights() {
    let node = stocked();
    views::define(&node, "all", &json!({ "filter": "r/#", "key": "topic[1]" }));
    let since = load(&mut resume(&node, "$view/all/rows/#", 0)).revision;
    set_role(&node, "ana", &["allow read r/#"]);
    let load = load(&mut resume(&node, "$view/all/rows/#", since));
    assert!(
        load.is_reset && load.topics.iter().any(|topic| topic.ends_with("r/b/1")),
        "{load:?}"
    );
}

#[test]
fn connected_clients_with_markers_get_a_reset_when_rights_grow_or_shrink() {
    for expiry_s in [None, Some(60)] {
        let node = stocked();
        let mut options = login("ana", ANA);
        options.connect.session_expiry_s = expiry_s;
        let mut ana = node.connect(&options);
        let both = with_id(filters(&["r/#", "s/#"]).property("banyan-marker", "on"), 1);
        ana.subscribed(&both);
        expect_load(&mut ana, &["r/a/1", "s/1"], false);
        ana.subscribed(&with_id(marked("t/#"), 2));
        expect_load(&mut ana, &["t/1"], false);
        // A library requests a marker in this way to catch up.
        ana.subscribed(&both.each_filter(|filter| filter.retain_handling = RetainHandling::DoNotSend));
        expect_load(&mut ana, &[], false);

        set_role(&node, "ana", &["allow read #"]);
        assert_eq!(
            expect_load(&mut ana, &["r/a/1", "r/b/1", "s/1"], true).subscription_ids,
            [1]
        );
        set_role(&node, "ana", &["allow read,write #"]);
        ana.write("t/2", "2");
        ana.expect("t/2", "2");
        set_role(&node, "ana", &["allow read r/#", "allow read s/#"]);
        assert_eq!(expect_load(&mut ana, &[], true).subscription_ids, [2]);
    }
}

/// Its revision would be a `since` that hides the change of rights.
#[test]
fn no_later_change_precedes_the_reset() {
    let node = stocked();
    let mut admin = node.connect(&login("admin", ADMIN));
    // A write must reach the outbox before the connection notices the change. That needs several worker threads, and many attempts.
    for rule in ["allow read #", "allow read r/a/#"].repeat(25) {
        let mut ana = node.connect(&login("ana", ANA).annotated());
        ana.subscribed(&marked("r/#"));
        load(&mut ana);
        let changed = std::thread::scope(|scope| {
            let (node, role) = (&node, json!({ "rules": [rule] }));
            let changing = scope.spawn(move || put(node, ADMIN, "/v1/security/roles/ana", &role).ok().json());
            while !changing.is_finished() {
                for _ in 0..4 {
                    let write = message("r/a/1", "2", QoS::AtMostOnce, true);
                    admin.publish_unacknowledged(write).unwrap();
                }
                admin.write("r/a/1", "2");
            }
            changing.join().unwrap()["revision"].as_u64().unwrap()
        });
        let messages = std::iter::repeat_with(|| ana.next());
        for message in messages.take_while(|message| message.metadata.user_property("reset").is_none()) {
            assert!(number(&message, "revision") < changed, "{message:?}");
        }
    }
}

#[test]
fn a_feed_from_the_revision_of_a_list_begins_again_after_a_change_of_rights() {
    let node = stocked();
    let since = get(&node, ANA, "/v1/topics?filter=r/%23").ok().json()["revision"].clone();
    let topics = || {
        let page = get(&node, ANA, &format!("/v1/changes?filter=r/%23&since={since}"))
            .ok()
            .json();
        let items = page["items"].as_array().unwrap().iter();
        items
            .map(|item| item["topic"].as_str().unwrap().to_owned())
            .collect::<Vec<_>>()
    };
    assert!(topics().is_empty());
    set_role(&node, "ana", &["allow read r/#"]);
    assert_eq!(topics(), ["r/a/1", "r/b/1"]);
}
