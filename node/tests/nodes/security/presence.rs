//! Presence within the object of a device, by its user and that user's attributes.

use banyan_testing::client::{ANSWER_TIMEOUT, Client};
use banyan_testing::wait::until;
use serde_json::{Value, json};

use super::{ADMIN, By, Node, PASSWORD, add_user, delete, get, login, put, secured, set_role};

fn fleet(template: &str) -> Node {
    let node = secured();
    set_role(&node, "device", &["allow write fleet/%{city}/%u/state"]);
    set_city(&node, "v1", Some("berlin"));
    set_city(&node, "v2", Some("paris"));
    set_city(&node, "v3", None);
    set_template(&node, template);
    node
}

fn set_city(node: &Node, user: &str, city: Option<&str>) {
    let attributes = Value::from_iter(city.map(|city| ("city", city)));
    let settings = json!({ "roles": ["device"], "password": PASSWORD, "attributes": attributes });
    put(node, ADMIN, &format!("/v1/security/users/{user}"), &settings).ok();
}

fn set_template(node: &Node, template: &str) {
    put(node, ADMIN, "/v1/presence", &json!({ "topic": template })).ok();
}

fn connect(node: &Node, client_id: &str, user: &str) -> Client {
    Client::connect_soon(node.server().mqtt_addresses()[0], &login(client_id, By::User(user)))
}

/// Waits until `count` clients are connected. Returns `online` of each topic that `by` may read.
fn online(node: &Node, by: By<'_>, count: usize) -> Value {
    let items = |by, path| get(node, by, path).ok().json()["items"].as_array().unwrap().clone();
    until("the connections", ANSWER_TIMEOUT, || {
        (items(ADMIN, "/v1/sessions").len() == count).then_some(())
    });
    let values = items(by, "/v1/topics?filter=%23");
    Value::from_iter(
        values
            .iter()
            .map(|item| (item["topic"].as_str().unwrap(), item["json"]["online"].clone())),
    )
}

#[test]
fn a_user_is_online_while_any_of_its_connections_is() {
    let node = fleet("fleet/%{city}/%u/presence");
    add_user(&node, "ann", &["allow read fleet/berlin/#"]);
    let [first, second, _paris, _homeless] =
        [("a", "v1"), ("b", "v1"), ("c", "v2"), ("d", "v3")].map(|(id, user)| connect(&node, id, user));
    assert_eq!(
        online(&node, ADMIN, 4),
        json!({ "fleet/berlin/v1/presence": true, "fleet/paris/v2/presence": true })
    );
    let again = connect(&node, "b", "v1");
    drop(second);
    first.cut();
    assert_eq!(
        online(&node, By::User("ann"), 3),
        json!({ "fleet/berlin/v1/presence": true })
    );
    again.disconnect();
    assert_eq!(
        online(&node, By::User("ann"), 2),
        json!({ "fleet/berlin/v1/presence": false })
    );
}

#[test]
fn no_topic_stays_online_after_a_move_a_deletion_or_another_template() {
    let node = fleet("fleet/%{city}/%u/presence");
    let _connections = [connect(&node, "a", "v1"), connect(&node, "b", "v2")];
    set_city(&node, "v1", Some("rome"));
    let _moved = connect(&node, "a", "v1");
    delete(&node, ADMIN, "/v1/security/users/v2").ok();
    let mut expected =
        json!({ "fleet/berlin/v1/presence": false, "fleet/paris/v2/presence": false, "fleet/rome/v1/presence": true });
    assert_eq!(online(&node, ADMIN, 1), expected);
    let mut former = "fleet/rome/v1/presence";
    for (template, topic) in [("by/%u", "by/v1"), ("id/%c", "id/a"), ("both/%u/%c", "both/v1/a")] {
        set_template(&node, template);
        expected
            .as_object_mut()
            .unwrap()
            .remove(std::mem::replace(&mut former, topic));
        expected[topic] = true.into();
        assert_eq!(online(&node, ADMIN, 1), expected);
    }
    delete(&node, ADMIN, "/v1/presence").ok();
    assert_eq!(online(&node, ADMIN, 1).as_object().unwrap().len(), 2);
    for wrong in ["%u/presence", "%{city}/%u", "a/%u%c", "a/%x", "a/%{}", "a/%c/%c"] {
        put(&node, ADMIN, "/v1/presence", &json!({ "topic": wrong })).problem(400);
    }
}

#[test]
fn a_connected_device_leaves_its_topic_when_its_attribute_changes() {
    let node = fleet("fleet/%{city}/%u/presence");
    let [mut moved, _stays] = [connect(&node, "a", "v1"), connect(&node, "b", "v2")];
    set_city(&node, "v1", Some("rome"));
    let expected =
        json!({ "fleet/berlin/v1/presence": false, "fleet/paris/v2/presence": true, "fleet/rome/v1/presence": true });
    until("the move", ANSWER_TIMEOUT, || {
        (online(&node, ADMIN, 2) == expected).then_some(())
    });
    moved.write("fleet/rome/v1/state", "still connected");
}

#[test]
fn the_tenant_can_be_the_first_level() {
    let node = fleet("%{tenant}/%u/presence");
    let set_tenant = |tenant| put(&node, ADMIN, "/v1/security/users/v1", &json!({ "tenant": tenant })).ok();
    set_tenant("acme");
    let [mut sold, _without_tenant] = [connect(&node, "a", "v1"), connect(&node, "b", "v2")];
    assert_eq!(online(&node, ADMIN, 2), json!({ "acme/v1/presence": true }));
    set_tenant("globex");
    sold.end();
    assert_eq!(online(&node, ADMIN, 1), json!({ "acme/v1/presence": false }));
}

#[test]
fn identifiers_that_a_library_has_drawn_have_no_presence() {
    let chosen = "live-0123456789abcdef01234567";
    for (template, level) in [("presence/%c", chosen), ("presence/%u", "v2")] {
        let node = fleet(template);
        connect(&node, &format!("{chosen}-banyan-unnamed"), "v1").disconnect();
        let _chosen = connect(&node, chosen, "v2");
        assert_eq!(online(&node, ADMIN, 1), json!({ format!("presence/{level}"): true }));
    }
}

#[test]
fn topics_of_two_templates_may_have_the_same_name() {
    let node = fleet("p/%c");
    let _connections = [("a", "v1"), ("v1", "v2"), ("z", "v1"), ("", "v3")].map(|(id, user)| connect(&node, id, user));
    set_template(&node, "p/%u");
    assert_eq!(
        online(&node, ADMIN, 4),
        json!({ "p/v1": true, "p/v2": true, "p/v3": true })
    );
    set_template(&node, "p/%c");
    assert_eq!(
        online(&node, ADMIN, 4),
        json!({ "p/a": true, "p/v1": true, "p/z": true })
    );
}
