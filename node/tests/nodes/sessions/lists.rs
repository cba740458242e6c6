//! `GET /v1/sessions` and `GET /v1/groups`.

use banyan_api::group::Groups;
use banyan_api::session::Sessions;
use banyan_testing::packets::event;

use super::{go_away, resume, session};
use crate::in_process::Node;

fn subscribe_and_go_away(node: &Node, client_id: &str, filter: &str) {
    let mut client = resume(node.mqtt(), &session(client_id), false);
    client.follow(filter);
    go_away(client, node, client_id);
}

fn publish(node: &Node, topics: &[&str]) {
    let mut publisher = node.client("publisher");
    for topic in topics {
        publisher.publish(event(topic, "x")).expect("PUBACK");
    }
}

#[test]
fn sessions_are_searched_and_ordered_by_lag() {
    let node = Node::start();
    for (client_id, filter) in [("Oven-1", "none"), ("lamp", "a"), ("oven-2", "+")] {
        subscribe_and_go_away(&node, client_id, filter);
    }
    publish(&node, &["a", "b", "a"]);
    let list = |query: &str| {
        let page: Sessions = serde_json::from_str(&node.get(&format!("/v1/sessions?{query}")).1).unwrap();
        let items = page
            .items
            .iter()
            .map(|item| format!("{}:{}", item.client_id, item.lag_messages));
        (items.collect::<Vec<_>>().join(" "), page.next)
    };
    assert_eq!(list("order=lag&limit=2"), ("oven-2:3 lamp:2".into(), None));
    assert_eq!(list("order=lag&contains=OVEN").0, "oven-2:3 Oven-1:0");
    let (first, next) = list("contains=oven&limit=1");
    assert_eq!(first, "Oven-1:0");
    assert_eq!(
        list(&format!("contains=oven&limit=1&cursor={}", next.unwrap())),
        ("oven-2:3".into(), None)
    );
    for path in ["/v1/sessions?order=age", "/v1/sessions?order=lag&cursor=YQ"] {
        assert_eq!(node.get(path).0, 400);
    }
}

#[test]
fn groups_show_members_and_waiting_messages() {
    let node = Node::start();
    subscribe_and_go_away(&node, "away", "$share/archive/jobs/+");
    let mut worker = resume(node.mqtt(), &session("worker"), false);
    worker.follow("$share/work/jobs/1");
    publish(&node, &["jobs/1", "other", "jobs/2"]);
    let list = |query: &str| serde_json::from_str::<Groups>(&node.get(&format!("/v1/groups?{query}")).1).unwrap();
    let first = list("limit=1");
    let archive = &first.items[0];
    assert_eq!((&*archive.group, &*archive.filter), ("archive", "jobs/+"));
    assert_eq!((archive.waiting_messages, archive.members[0].node), (2, None));
    let second = list(&format!("limit=1&cursor={}", first.next.unwrap()));
    let work = &second.items[0];
    assert_eq!((work.waiting_messages, work.member_count, &second.next), (0, 1, &None));
    assert_eq!((work.members[0].node, work.members[0].unacknowledged), (Some(1), 1));
    assert_eq!(list("contains=WORK").items, second.items);
}
