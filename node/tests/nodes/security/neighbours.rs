//! A careless user takes nothing from the others.

use serde_json::json;

use super::{ADMIN, By, add_user, get, put, secured_in_memory};

#[test]
fn unfinished_lists_end_only_the_cursors_of_their_user() {
    let node = secured_in_memory();
    let first_page = |user: &str| {
        for topic in ["1", "2"] {
            put(
                &node,
                By::User(user),
                &format!("/v1/topics/{user}/{topic}"),
                &json!("x"),
            )
            .ok();
        }
        let page = get(&node, By::User(user), &format!("/v1/topics?filter={user}/%23&limit=1"))
            .ok()
            .json();
        format!("/v1/topics?cursor={}", page["next"].as_str().unwrap())
    };
    for user in ["a", "b"] {
        add_user(&node, user, &["allow read,write %u/#"]);
    }
    let (of_a, of_b) = (first_page("a"), Vec::from_iter((0..70).map(|_| first_page("b"))));
    get(&node, By::User("a"), &of_a).ok();
    assert!(
        get(&node, By::User("b"), &of_b[0])
            .problem(410)
            .1
            .contains("most of them are of this user")
    );
}

#[test]
fn a_feed_under_many_rules_has_exactly_the_readable_changes() {
    let node = secured_in_memory();
    let rules = Vec::from_iter((0..200).map(|number| format!("allow read r/+/{number}")));
    add_user(&node, "a", &Vec::from_iter(rules.iter().map(String::as_str)));
    for topic in ["r/x/7", "r/x/200", "r/7", "r/y/199"] {
        put(&node, ADMIN, &format!("/v1/topics/{topic}"), &json!("x")).ok();
    }
    let page = get(&node, By::User("a"), "/v1/changes").ok().json();
    let topics = Vec::from_iter(page["items"].as_array().unwrap().iter().map(|item| &item["topic"]));
    assert_eq!(topics, ["r/x/7", "r/y/199"]);
}
