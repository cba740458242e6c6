//! A view grants nothing: a client gets the rows of the topics that it may read, and their groups.

use std::assert_matches;

use super::*;

/// A view of two rows in `office`, and two in `plant`, with a client that may read the latter.
async fn stocked() -> (Node, Arc<Access>) {
    let node = Node::start().await;
    for (topic, value) in [("office/1", 10), ("office/2", 20), ("plant/1", 1), ("plant/2", 2)] {
        node.put(topic, value).await;
    }
    node.define(json!({"filter": "#", "key": ["topic[1]"], "value": "$"}))
        .await;
    let app = node.add_reader("app", &["allow read plant/#"]).await;
    (node, app)
}

fn numbered(prefix: &str, count: usize) -> impl Iterator<Item = (String, u32)> {
    (0..count).map(move |number| (format!("{prefix}{number}"), 1))
}

#[tokio::test(start_paused = true)]
async fn rows_and_counts_are_those_of_readable_topics_and_errors_need_an_administrator() {
    let (node, app) = stocked().await;
    assert_eq!(
        node.read_as(&app, Subject::Rows).await,
        Ok(json!([["plant/1", 1], ["plant/2", 2]]))
    );
    assert_eq!(node.reading(&app, Subject::Rows).count().await, Ok(2));
    let errors = node.read_as(&app, Subject::Errors).await;
    assert_matches!(errors, Err(ViewError::Refused(_)));
}

#[tokio::test(start_paused = true)]
async fn groups_contain_only_readable_rows_and_are_refused_if_those_are_too_many() {
    let (node, app) = stocked().await;
    // A large group has stored totals, which include the hidden rows.
    node.put_each(numbered("office/n", 100).chain(numbered("plant/n", 100)))
        .await;
    assert_eq!(
        node.read_as(&app, Subject::Groups(0)).await,
        Ok(json!([{"key": null, "count": 102, "sum": 103, "min": 1, "max": 2}]))
    );
    node.put_each(numbered("plant/n", 4_200)).await;
    let refused = node.reading(&app, Subject::Rows).count().await.unwrap_err();
    assert!(matches!(refused, ViewError::Refused(_)), "{refused}");
    assert!(refused.to_string().contains("a query of objects"), "{refused}");
}

#[tokio::test(start_paused = true)]
async fn a_few_readable_rows_are_found_behind_thousands_of_hidden_ones() {
    let (node, app) = stocked().await;
    node.put_each(numbered("office/1.", 3_000)).await;
    node.put("plant/3", 3).await;
    node.read(Subject::Rows).await.unwrap();
    let rows_read = || node.replica.snapshot().store().rows_read();
    for (direction, expected) in [(Direction::Ascending, [1, 2, 3]), (Direction::Descending, [3, 2, 1])] {
        let (before, query) = (
            rows_read(),
            Query::new(Subject::Records, vec![KeyRange::default()], direction),
        );
        let mut reading = node.views.query(&app, NAME.to_owned(), node.revision(), query);
        let expected = expected.map(|number| json!([format!("plant/{number}"), number]));
        assert_eq!(rendered(&reading.next(3).await.unwrap()), json!(expected));
        assert!(!reading.has_more());
        let read = rows_read() - before;
        assert!((3..1_000).contains(&read), "{read} records were read");
    }
}

#[tokio::test(start_paused = true)]
async fn the_cursor_of_another_client_continues_with_the_rights_of_this_one() {
    let (node, app) = stocked().await;
    let mut reading = node.reading(&Access::free(), Subject::Rows);
    reading.next(1).await.unwrap();
    let mut borrowed = node
        .views
        .resume(&app, NAME.to_owned(), &reading.cursor().unwrap())
        .unwrap();
    assert_eq!(
        rendered(&borrowed.next(10).await.unwrap()),
        json!([["plant/1", 1], ["plant/2", 2]])
    );
}

#[tokio::test(start_paused = true)]
async fn a_follower_begins_again_when_its_rights_change() {
    let (node, app) = stocked().await;
    let mut feed = node.follow(&app, KeyRange::default(), None, Since::Beginning);
    assert_eq!(
        node.changes(&mut feed).await,
        Ok(json!([["plant/1", [1]], ["plant/2", [2]]]))
    );
    node.put("office/1", 11).await;
    assert_eq!(node.changes(&mut feed).await, Ok(json!([])));
    node.set_role("app", &["allow read +/1"]).await;
    assert_eq!(node.changes(&mut feed).await, Err(ViewError::TooOld));
    feed.restart();
    assert_eq!(
        node.changes(&mut feed).await,
        Ok(json!([["office/1", [11]], ["plant/1", [1]]]))
    );
}

#[tokio::test(start_paused = true)]
async fn following_groups_and_trying_a_definition_need_the_right_to_the_whole_filter() {
    let (node, app) = stocked().await;
    let mut feed = node.follow(&app, KeyRange::default(), Some(0), Since::Beginning);
    let refused = node.changes(&mut feed).await;
    assert_matches!(refused, Err(ViewError::Refused(_)));
    for (filter, tried) in [("#", None), ("plant/#", Some(2))] {
        let definition = Definition::parse(json!({"filter": filter, "key": "$"}).to_string().as_bytes());
        let trial = node
            .views
            .try_out(&app, definition.unwrap(), node.replica.snapshot())
            .await;
        assert_eq!(trial.ok().map(|trial| trial.tried), tried, "{filter}");
    }
    node.set_role("app", &["allow read #"]).await;
    assert_eq!(node.changes(&mut feed).await, Ok(json!([[null, 4]])));
}
