//! Followers of rows and groups.

use tokio::time::timeout;

use super::*;

fn follow_all(node: &Node, since: Since) -> ViewFeed {
    node.follow(&Access::free(), KeyRange::default(), None, since)
}

#[tokio::test(start_paused = true)]
async fn a_feed_has_the_present_rows_then_only_the_differences_in_its_range() {
    let node = Node::with_cities().await;
    let germany = KeyRange::of_prefix(&banyan_document::Value::parse(r#"["DE"]"#).unwrap()).unwrap();
    let mut feed = node.follow(&Access::free(), germany, None, Since::Beginning);
    assert_eq!(
        node.changes(&mut feed).await,
        Ok(json!([["c/Berlin", [34]], ["c/Bonn", [3]]]))
    );
    node.put_city("Lyon", "FR", 5).await;
    node.put_city("Berlin", "DE", 34).await;
    node.put_city("Bonn", "FR", 3).await;
    assert_eq!(node.changes(&mut feed).await, Ok(json!([["c/Bonn", []]])));
}

#[tokio::test(start_paused = true)]
async fn a_group_that_has_gone_is_reported_without_rows() {
    let node = Node::with_cities().await;
    let mut feed = node.follow(&Access::free(), KeyRange::default(), Some(1), Since::Beginning);
    assert_eq!(
        node.changes(&mut feed).await,
        Ok(json!([[["CH"], 1], [["DE"], 2], [["FR"], 1]]))
    );
    node.put_city("Bern", "FR", 1).await;
    assert_eq!(node.changes(&mut feed).await, Ok(json!([[["CH"], 0], [["FR"], 2]])));
}

#[tokio::test(start_paused = true)]
async fn a_follower_waits_until_a_write_and_then_at_most_for_one_short_rest() {
    let node = Node::with_cities().await;
    let mut feed = follow_all(&node, Since::Now);
    assert_eq!(node.changes(&mut feed).await, Ok(json!([])));
    timeout(Duration::from_secs(100), feed.changed()).await.unwrap_err();
    node.delete("c/Bonn").await;
    timeout(Duration::from_millis(100), feed.changed()).await.unwrap();
    assert_eq!(node.changes(&mut feed).await, Ok(json!([["c/Bonn", []]])));
}

#[tokio::test(start_paused = true)]
async fn a_cursor_continues_in_another_feed() {
    let node = Node::with_cities().await;
    let batch = follow_all(&node, Since::Now).next(100).await.unwrap();
    let text = batch.text_of(&batch.cursor);
    drop(batch);
    node.put_city("Lyon", "FR", 5).await;
    let mut feed = follow_all(&node, Since::parse(NAME, &text).unwrap());
    assert_eq!(node.changes(&mut feed).await, Ok(json!([["c/Lyon", [5]]])));
    assert_eq!(Since::parse("other", &text), None);
}

#[tokio::test(start_paused = true)]
async fn a_follower_must_begin_again_after_a_replacement_and_ends_with_its_view() {
    let node = Node::with_cities().await;
    let mut feed = follow_all(&node, Since::Beginning);
    node.changes(&mut feed).await.unwrap();
    node.define(json!({"filter": "c/Bern", "key": "$.people", "value": "$.country"}))
        .await;
    assert_eq!(node.changes(&mut feed).await, Err(ViewError::TooOld));
    feed.restart();
    assert_eq!(node.changes(&mut feed).await, Ok(json!([["c/Bern", ["CH"]]])));
    node.change(ViewChange::Delete).await;
    assert_eq!(node.changes(&mut feed).await, Err(ViewError::NotFound));
}
