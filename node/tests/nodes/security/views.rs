//! A view grants nothing: a row needs the right to its topic, groups and counts the right to the whole filter.

use banyan_mqtt::packet::Packet;
use banyan_mqtt::reason::ReasonCode::{GrantedQoS1, NotAuthorized};
use banyan_testing::client::{ANSWER_TIMEOUT, Client};
use banyan_testing::packets::{filters, payload_of, topic_of};
use banyan_testing::wait;
use serde_json::{Value, json};

use super::{ADMIN, By, add_token, add_user, get, login, put, secured, set_role};
use crate::in_process::Node;

const APP: By<'static> = By::User("app");

/// Defines a view, and waits until it is built.
pub(crate) fn define(node: &Node, name: &str, definition: &Value) {
    put(node, ADMIN, &format!("/v1/views/{name}"), definition).ok();
    wait::until("the index", ANSWER_TIMEOUT, || {
        (get(node, ADMIN, &format!("/v1/views/{name}/rows")).status == 200).then_some(())
    });
}

/// The user `app` may read a part of the view `all`, and the whole view `plant`.
fn stocked() -> Node {
    let node = secured();
    add_user(&node, "app", &["allow read plant/#"]);
    for topic in ["office/1", "office/2", "plant/1", "plant/2"] {
        put(&node, ADMIN, &format!("/v1/topics/{topic}"), &json!(1)).ok();
    }
    for (name, filter) in [("all", "#"), ("plant", "plant/#")] {
        define(&node, name, &json!({ "filter": filter, "key": "topic[1]" }));
    }
    node
}

fn topics(page: &Value) -> Vec<&str> {
    let items = page["items"].as_array().unwrap().iter();
    items.map(|item| item["topic"].as_str().unwrap()).collect()
}

/// A client whose window is full with the first message of `filter`, while others wait.
fn stalled(node: &Node, client_id: &str, filter: &str) -> Client {
    let mut client = node.connect(&login(client_id, APP).receive_maximum(1));
    client.follow(filter);
    let first = client.receive(ANSWER_TIMEOUT).unwrap();
    assert!(matches!(first, Packet::Publish(_)));
    client.put_back(first);
    client
}

#[test]
fn queries_and_cursors_show_only_readable_rows() {
    let node = stocked();
    for path in [
        "views/all/rows?records=true",
        "views/all/changes",
        "topics?where=$",
        "changes?where=$",
    ] {
        assert_eq!(
            topics(&get(&node, APP, &format!("/v1/{path}")).ok().json()),
            ["plant/1", "plant/2"],
            "{path}"
        );
    }
    for view in ["plant", "all"] {
        let rows = |query: &str| get(&node, APP, &format!("/v1/views/{view}/rows?{query}")).ok().json();
        assert_eq!(
            [
                &rows("count=true")["count"],
                &rows("group_level=0")["items"][0]["count"]
            ],
            [2, 2]
        );
    }
    get(&node, APP, "/v1/views/plant/changes?group_level=1").ok();
    get(&node, APP, "/v1/views/all/changes?group_level=1").problem(403);
    for topic in ["office/3", "office/4"] {
        put(&node, ADMIN, &format!("/v1/topics/{topic}"), &json!("{")).ok();
    }
    let borrow = |query: &str, continued: &str| {
        let page = get(&node, ADMIN, &format!("/v1/views/all/{query}")).ok().json();
        get(
            &node,
            APP,
            &format!("/v1/views/all/{continued}={}", page["next"].as_str().unwrap()),
        )
    };
    let rows = borrow("rows?limit=1", "rows?cursor");
    assert!(!rows.text.contains("office"), "{rows:?}");
    let groups = borrow("rows?group_level=1&limit=1", "rows?cursor").ok().json();
    let own = get(&node, APP, "/v1/views/all/rows?group_level=1").json();
    let [groups, own] = [&groups, &own].map(|page| page["items"].as_array().unwrap());
    assert!(own.ends_with(groups), "{groups:?}");
    let errors = borrow("errors?limit=1", "rows?cursor");
    assert!((400..500).contains(&errors.status), "{errors:?}");
    borrow("changes?limit=1", "changes?since").problem(410);
}

#[test]
fn event_source_takes_a_reading_token_in_its_url() {
    let node = stocked();
    let (_, reads) = add_token(&node, "app", json!({ "rules": ["allow read #"] }));
    let (_, writes) = add_token(&node, "app", json!({ "rules": ["allow read,put #"] }));
    let ask = |query: &str, token: &str| {
        get(
            &node,
            By::Nobody,
            &format!("/v1/views/all/{query}&access_token={token}"),
        )
    };
    let events = ask("changes?feed=eventsource&limit=2", &reads).ok().text;
    assert!(events.contains("plant/2"), "{events}");
    assert!(!events.contains("office"), "{events}");
    ask("changes?feed=eventsource&group_level=0", &reads).problem(403);
    ask("changes?feed=eventsource", "bnyn_a_b").problem(401);
    ask("changes?feed=eventsource", &writes).problem(400);
    ask("changes?feed=normal", &reads).problem(400);
    assert!(matches!(ask("rows?limit=1", &reads).status, 400 | 401));
}

#[test]
fn subscriptions_are_judged_by_the_records() {
    let node = stocked();
    let mut client = node.connect(&login("app", APP));
    let subscribe = filters(&[
        "$view/all/groups",
        "$view/all/rows/office/#",
        "$view/#",
        "$view/plant/groups",
    ]);
    assert_eq!(
        client.subscribe(&subscribe).unwrap().reasons,
        [NotAuthorized, NotAuthorized, NotAuthorized, GrantedQoS1]
    );
    assert_eq!(client.next().topic, "$view/plant/groups");
    client.follow("$view/later/groups");
    define(&node, "later", &json!({ "filter": "#", "key": "$" }));
    assert!(payload_of(&client.next()).contains("no right"));

    add_user(&node, "curious", &["allow read $view/#"]);
    let mut client = node.connect(&login("curious", By::User("curious")));
    let subscribe = filters(&["$view/#", "$view/all/rows/#", "$view/all/groups"]).property("banyan-marker", "on");
    assert_eq!(
        client.subscribe(&subscribe).unwrap().reasons,
        [GrantedQoS1, GrantedQoS1, NotAuthorized]
    );
    client.expect("$SYS/marker", "");
    client.expect("$SYS/marker", "");
}

#[test]
fn revocation_discards_waiting_messages() {
    let node = stocked();
    let mut rows = stalled(&node, "rows", "$view/all/rows/#");
    let mut groups = stalled(&node, "groups", "$view/plant/groups/+");
    set_role(&node, "app", &["allow read office/#"]);
    for topic in ["$view/all/rows/plant/1", "$SYS/reset", "$view/all/rows/office/1"] {
        assert_eq!(topic_of(&rows.next()), topic);
    }
    assert_eq!(groups.next().topic, "$view/plant/groups/\"1\"");
    assert!(payload_of(&groups.next()).contains("no right"));
    set_role(&node, "app", &["allow read #"]);
    for topic in ["$SYS/reset", "$view/plant/groups/\"1\""] {
        assert_eq!(topic_of(&groups.next()), topic);
    }
}
