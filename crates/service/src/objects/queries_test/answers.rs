//! Single answers: the scan, its rights and its limits.

use std::assert_matches;
use std::collections::BTreeMap;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::*;

const LEAVES: [&str; 4] = ["a", "b/x", "b/y", "c"];

fn path_of(leaf: &str) -> String {
    format!("$.{}", leaf.replace('/', "."))
}

fn number_at(object: &Value, leaf: &str) -> Option<i64> {
    object.pointer(&format!("/{leaf}")).and_then(Value::as_i64)
}

/// A plain fold of `values` by the second level of their topics.
fn folded<'a>(values: impl Iterator<Item = &'a (String, i64)>) -> BTreeMap<String, Value> {
    let mut objects = BTreeMap::new();
    for (topic, value) in values {
        let levels = Vec::from_iter(topic.split('/'));
        let object = objects.entry(levels[..2].join("/")).or_insert(Value::Null);
        *levels[2..].iter().fold(object, |value, level| &mut value[level]) = json!(value);
    }
    objects
}

/// The items of all pages.
async fn all_pages(node: &Node, access: &Arc<Access>, condition: &str, limit: usize) -> Value {
    let (lists, question) = (node.service.lists(), || query(condition, &[], Goal::Page { limit }));
    let mut page = node.ask(access, "d/+", question()).await.unwrap();
    let mut items = page.items;
    while let Some(text) = page.next {
        let cursor = lists.decode_cursor(&text, access).await.unwrap().unwrap();
        let mut list = lists.resume(access, cursor, None).unwrap();
        page = node
            .service
            .objects()
            .query(&mut list, &roots_of("d/+"), node.evaluation(question()))
            .await
            .unwrap()
            .into_page();
        items.append(&mut page.items);
    }
    json!(items)
}

#[tokio::test(start_paused = true)]
async fn any_query_equals_a_fold_filter_and_sort_of_the_readable_topics() {
    let (node, mut random) = (Node::start().await, StdRng::seed_from_u64(85));
    // More topics than one chunk has, so objects span two.
    let topics = (0..900).flat_map(|device| LEAVES.map(|leaf| format!("d/{device:03}/{leaf}")));
    let values =
        Vec::from_iter(topics.filter_map(|topic| random.random_bool(0.8).then(|| (topic, random.random_range(0..9)))));
    node.put_each(values.clone()).await;
    for user in 0..6 {
        let leaves = Vec::from_iter(LEAVES.into_iter().filter(|_| user == 0 || random.random_bool(0.7)));
        let own = format!("d/00{user}/");
        let rules = leaves.iter().map(|leaf| format!("allow read d/+/{leaf}"));
        let rules = Vec::from_iter(rules.chain([format!("allow read {own}#")]));
        let access = node.add_reader(&format!("u{user}"), &rules).await;
        let is_readable = |topic: &str| topic.starts_with(&own) || leaves.contains(&&topic[own.len()..]);
        let objects = folded(values.iter().filter(|(topic, _)| is_readable(topic)));
        for _ in 0..8 {
            let [tested, sorted] = [(); 2].map(|()| *LEAVES.choose(&mut random).unwrap());
            let (bound, limit) = (random.random_range(0..9), random.random_range(100..400));
            let condition = format!("!({} < {bound})", path_of(tested));
            let matches = objects
                .iter()
                .filter(|(_, object)| number_at(object, tested).is_none_or(|value| value >= bound));
            let mut expected = Vec::from_iter(matches.map(|(topic, json)| json!({"topic": topic, "json": json})));
            assert_eq!(
                all_pages(&node, &access, &condition, limit).await,
                json!(expected),
                "{rules:?} {condition}"
            );

            let is_descending = random.random();
            let question = query(&condition, &[], ordered(&path_of(sorted), is_descending, limit));
            let first = node.ask(&access, "d/+", question).await.unwrap();
            assert_eq!(first.count, Some(expected.len() as u64));
            let sign = if is_descending { -1 } else { 1 };
            expected.sort_by_key(|item| number_at(&item["json"], sorted).map_or(99, |value| sign * value));
            expected.truncate(limit);
            assert_eq!(json!(first.items), json!(expected), "{rules:?} {condition} {sorted}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn long_queries_need_a_permit_and_short_ones_do_not() {
    let node = Node::start().await;
    let value = json!("x".repeat(1_000));
    node.put_each((0..3_000).map(|index| (format!("many/{index}/a"), &value)))
        .await;
    node.put("few/1/a", 1).await;
    // With rights to a part of each object, it gets no columns.
    let bob = node.add_reader("bob", &["allow read +/+/a"]).await;
    let count = async |filter| Ok::<_, QueryError>(node.ask(&bob, filter, query("", &[], Goal::Count)).await?.count);
    let pool = &node.service.budgets().queries;
    let parties = (0..100).flat_map(|party| [party; 40]).map(Party::User);
    let taken = Vec::from_iter(parties.filter_map(|party| pool.try_take(&party)));
    let refused = count("many/+").await;
    assert_matches!(refused, Err(QueryError::Busy(_)));
    assert_eq!(count("few/+").await.unwrap(), Some(1));
    drop(taken);
    assert_eq!(count("many/+").await.unwrap(), Some(3_000));
}

#[tokio::test(start_paused = true)]
async fn a_large_object_is_a_doubt_of_the_queries_that_need_its_large_topics() {
    let node = Node::start().await;
    node.put("d/small/level", 2).await;
    node.put("d/large/level", 1).await;
    node.put_each(oversized("d/large/log")).await;
    let ask = async |selected: &[&str], goal| node.ask(&Access::free(), "d/+", query("", selected, goal)).await;
    assert_eq!(ask(&[], Goal::Count).await.unwrap().count, Some(2));
    assert_eq!(
        topics(&ask(&["$.level"], ordered("timestamp", true, 1)).await.unwrap()),
        ["d/large"]
    );
    assert_eq!(
        topics(&ask(&[], ordered("$.level", true, 1)).await.unwrap()),
        ["d/small"]
    );
    assert_eq!(
        ask(&[], ordered("$.level", true, 1)).await.unwrap().mismatched,
        0,
        "it is not returned"
    );
    for (question, count) in [
        (query("", &[], ordered("$.level", false, 2)), 2),
        (query("$.log != $.level", &[], ordered("topic", false, 1)), 1),
    ] {
        let page = node.ask(&Access::free(), "d/+", question).await.unwrap();
        assert_eq!(
            (topics(&page), page.count, page.mismatched),
            (vec!["d/small"], Some(count), 1)
        );
        assert!(
            page.doubts[0].topic == "d/large" && page.doubts[0].cause.contains("1 MiB"),
            "{page:?}"
        );
    }
}
