use super::*;
use crate::testing::Tree;

/// Reads the feed of `a/#` in pages of `rows`, each from the cursor of the former. Returns topics, and `-` for deletions.
async fn feed(rows: usize, every: Option<Coverage>) -> String {
    let mut tree = Tree::new();
    for topic in ["a/1", "a/x/1", "a/x/2", "b", "a/2", "a/1"] {
        tree.put(topic, "1");
    }
    tree.delete("a/x/+");
    let (snapshot, filters) = (tree.snapshot(), vec!["a/#".parse().unwrap()]);
    let bounds = Bounds {
        rows,
        bytes: usize::MAX,
        examined: usize::MAX,
    };
    let (mut cursor, mut more, mut topics) = ("0".to_owned(), true, Vec::new());
    while more {
        let (access, position) = (Access::free(), FeedCursor::parse(&cursor, &snapshot).unwrap());
        let readable = access.readable_of_any(&filters);
        let mut reader = ChangeReader::new(access, filters.clone(), readable, Shown::brief(), position);
        reader.every = every;
        let mut items = Vec::new();
        (_, more) = reader.read(&snapshot, bounds, &mut items).await.unwrap();
        assert!(items.len() <= rows);
        topics.extend(
            items
                .into_iter()
                .map(|item| item.record.topic + if item.deleted { "-" } else { "" }),
        );
        cursor = reader.cursor.to_string();
    }
    topics.join(" ")
}

#[tokio::test]
async fn a_feed_has_the_latest_changes_and_continues_within_a_revision() {
    for rows in 1..=5 {
        assert_eq!(feed(rows, None).await, "a/2 a/1 a/x/1- a/x/2-");
    }
}

#[tokio::test]
async fn a_feed_from_a_history_has_every_change() {
    for rows in 1..=8 {
        assert_eq!(
            feed(rows, Some(Coverage::default())).await,
            "a/1 a/x/1 a/x/2 a/2 a/1 a/x/1- a/x/2-"
        );
    }
}
