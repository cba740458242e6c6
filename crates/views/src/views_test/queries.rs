//! The revision that a query reads, and its cursors.

use tokio::time::{Instant, sleep};

use super::*;
use crate::fresh::BEHIND_TIMEOUT;

#[tokio::test(start_paused = true)]
async fn a_query_contains_the_whole_write_before_it_and_ends_the_rest_of_the_worker() {
    let node = Node::start().await;
    node.define(json!({"filter": "a/+", "key": "topic[1]", "value": "$"}))
        .await;
    for amount in 1..20 {
        node.put_together([("a/1".to_owned(), amount), ("a/2".to_owned(), -amount)])
            .await;
        let begun = Instant::now();
        assert_eq!(
            node.read(Subject::Rows).await,
            Ok(json!([["a/1", amount], ["a/2", -amount]]))
        );
        assert!(begun.elapsed() < Duration::from_millis(5), "{:?}", begun.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn a_query_stops_waiting_for_a_revision_that_does_not_come() {
    let node = Node::with_cities().await;
    let query = node.reading(&Access::free(), Subject::Rows).position();
    let mut reading = node
        .views
        .query(&Access::free(), NAME.to_owned(), node.revision() + 1, query);
    let begun = Instant::now();
    assert_eq!(reading.next(1).await, Err(ViewError::Behind));
    assert_eq!(begun.elapsed().as_secs(), BEHIND_TIMEOUT.as_secs());
}

#[tokio::test(start_paused = true)]
async fn groups_count_all_rows_and_add_up_the_numbers() {
    let node = Node::with_cities().await;
    node.put("c/Atlantis", r#"{"country":null,"people":"many"}"#).await;
    assert_eq!(
        node.read(Subject::Groups(0)).await.unwrap()[0],
        json!({"key": null, "count": 5, "sum": 59, "min": 1, "max": 34})
    );
    let groups = node.read(Subject::Groups(1)).await.unwrap();
    let sums = groups
        .as_array()
        .unwrap()
        .iter()
        .map(|group| json!([group["key"], group["sum"]]));
    assert_eq!(
        Value::from_iter(sums),
        json!([[[null], null], [["CH"], 1], [["DE"], 37], [["FR"], 21]])
    );
    for (subject, count) in [(Subject::Rows, 5), (Subject::Groups(1), 4)] {
        assert_eq!(node.reading(&Access::free(), subject).count().await, Ok(count));
    }
}

/// The first row, and the cursor of the others.
async fn first_page(node: &Node) -> String {
    let mut reading = node.reading(&Access::free(), Subject::Rows);
    assert_eq!(rendered(&reading.next(1).await.unwrap()), json!([["c/Bern", 1]]));
    reading.cursor().unwrap()
}

async fn next_page(node: &Node, cursor: &str) -> Result<(Value, Option<String>), ViewError> {
    let mut reading = node.views.resume(&Access::free(), NAME.to_owned(), cursor)?;
    Ok((rendered(&reading.next(2).await?), reading.cursor()))
}

#[tokio::test(start_paused = true)]
async fn later_pages_ignore_writes_and_a_new_definition() {
    let node = Node::with_cities().await;
    let cursor = first_page(&node).await;
    node.delete("c/Berlin").await;
    node.put_city("Paris", "FR", 22).await;
    node.define(json!({"filter": "other", "key": "$"})).await;
    let (second, cursor) = next_page(&node, &cursor).await.unwrap();
    assert_eq!(second, json!([["c/Berlin", 34], ["c/Bonn", 3]]));
    assert_eq!(
        next_page(&node, &cursor.unwrap()).await,
        Ok((json!([["c/Paris", 21]]), None))
    );
}

#[tokio::test(start_paused = true)]
async fn a_cursor_expires_one_lease_after_its_last_use() {
    let node = Node::with_cities().await;
    let cursor = first_page(&node).await;
    node.delete("c/Bonn").await;
    for _ in 0..2 {
        sleep(LEASE - Duration::from_secs(1)).await;
        next_page(&node, &cursor).await.unwrap();
    }
    sleep(2 * LEASE).await;
    assert_eq!(next_page(&node, &cursor).await, Err(ViewError::Expired));
}

#[tokio::test(start_paused = true)]
async fn a_cursor_is_refused_for_another_view_and_when_it_is_cut_short() {
    let node = Node::with_cities().await;
    let cursor = first_page(&node).await;
    for (name, text) in [("other", &cursor[..]), (NAME, &cursor[..cursor.len() - 4])] {
        let resumed = node.views.resume(&Access::free(), name.to_owned(), text);
        assert_eq!(resumed.err(), Some(ViewError::InvalidCursor), "{name}");
    }
}
