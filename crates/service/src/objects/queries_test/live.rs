//! Results that stay current: what they contain, what they cost, and how they end.

use std::assert_matches;

use tokio::time::{Instant, sleep, timeout};

use super::*;
use crate::objects::live::LiveQuery;

/// The longest wait for an update, by the paused clock.
const PATIENCE: Duration = Duration::from_secs(7_200);

/// A live query, with the result that its updates have built.
struct Follower {
    live: LiveQuery,
    result: ObjectPage,
}

impl Follower {
    async fn try_next(&mut self) -> Result<&ObjectPage, QueryError> {
        let update = timeout(PATIENCE, self.live.next(|| false)).await.expect("an update")?;
        update.apply(&mut self.result);
        Ok(&self.result)
    }

    async fn next(&mut self) -> &ObjectPage {
        self.try_next().await.unwrap()
    }

    async fn next_count(&mut self) -> u64 {
        self.next().await.count.unwrap()
    }

    async fn next_object(&mut self) -> Value {
        json!(self.next().await.items[0].json)
    }
}

impl Node {
    fn try_follow(&self, access: &Arc<Access>, filter: &str, query: Query) -> Result<Follower, QueryError> {
        Ok(Follower {
            live: LiveQuery::new(
                self.service.objects(),
                access,
                roots_of(filter),
                (query.into(), 0),
                self.revision(),
            )?,
            result: ObjectPage::default(),
        })
    }

    /// Follows a query, and takes its first result.
    async fn follow(&self, filter: &str, query: Query) -> Follower {
        let mut follower = self.try_follow(&Access::free(), filter, query).unwrap();
        follower.next().await;
        follower
    }
}

#[tokio::test(start_paused = true)]
async fn the_longest_and_the_empty_root_are_followed() {
    let node = Node::start().await;
    for (filter, root) in [("t/+", format!("t/{}", "x".repeat(1_021))), ("+", String::new())] {
        let mut found = node.follow(filter, query("$[''] == 1", &[], PAGE)).await;
        assert_eq!(found.result.count, Some(0));
        node.put(&format!("{root}/"), 1).await;
        assert_eq!(topics(found.next().await), [root]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_costs_one_object_and_an_emptied_result_is_filled_again() {
    let node = Node::start().await;
    let topic = |index: u32| format!("d/{index}/level");
    node.put_each((100..700).map(|index| (topic(index), index))).await;
    let mut first = node
        .follow("d/+", query("$.level > 99", &[], ordered("$.level", false, 1)))
        .await;
    assert_eq!(first.result.count, Some(600));
    let rows = node.row_count();
    node.put(&topic(500), 0).await;
    assert_eq!(first.next_count().await, 599);
    assert_eq!((node.row_count() - rows, node.scan_count()), (1, 1));
    node.put_each((100..500).map(|index| (topic(index), 0))).await;
    let result = first.next().await;
    assert_eq!((topics(result), result.count), (vec!["d/501"], Some(199)));
}

#[tokio::test(start_paused = true)]
async fn a_new_value_costs_an_object_only_if_the_result_can_depend_on_it() {
    let node = Node::start().await;
    for topic in ["d/a/state", "d/a/presence", "d/a/desired", "d/b/presence", "d/c/state"] {
        node.put(topic, 1).await;
    }
    let mut desired = node.follow("d/+", query("$.state == 1", &["$.desired"], PAGE)).await;
    let mut count = node.follow("d/+", query("$.state == 1", &[], Goal::Count)).await;
    assert_eq!([desired.result.count, count.result.count], [Some(2); 2]);
    let rows = node.row_count();
    node.put("d/a/presence", 2).await;
    node.put("d/c/state", 2).await;
    assert_eq!([desired.next_count().await, count.next_count().await], [1, 1]);
    assert_eq!(node.row_count() - rows, 2, "one topic for each");
    node.put("d/a/desired", 2).await;
    assert_eq!(desired.next_object().await, json!({"desired": 2}));

    let mut whole = node.follow("d/+", query("$.state == 1", &[], PAGE)).await;
    node.put("d/a/presence", 3).await;
    assert_eq!(whole.next_object().await["presence"], 3);

    let mut newest = node
        .follow("d/+", query("", &["$.desired"], ordered("timestamp", true, 1)))
        .await;
    node.put("d/b/presence", 2).await;
    assert_eq!(topics(newest.next().await), ["d/b"]);

    // A topic that no path names still decides whether its object exists.
    let mut all = node.follow("d/+", query("", &[], Goal::Count)).await;
    node.put("d/d/presence", 1).await;
    assert_eq!(all.next_count().await, 4);
    node.delete("d/d/presence").await;
    assert_eq!(all.next_count().await, 3);
}

#[tokio::test(start_paused = true)]
async fn equal_queries_read_a_change_once() {
    let node = Node::start().await;
    node.put("d/a/level", 1).await;
    let question = || query("$.level == 1", &[], Goal::Count);
    let (mut one, mut other) = (
        node.follow("d/+", question()).await,
        node.follow("d/+", question()).await,
    );
    let rows = node.row_count();
    node.put("d/a/level", 2).await;
    assert_eq!([one.next_count().await, other.next_count().await], [0, 0]);
    assert_eq!(node.row_count() - rows, 1);
}

#[tokio::test(start_paused = true)]
async fn an_age_follows_the_clock_without_a_write_or_a_scan() {
    let node = Node::start().await;
    node.put("d/a/state", 1).await;
    let mut silent = node.follow("d/+", query("age($.state) > 60", &[], Goal::Count)).await;
    assert_eq!(silent.result.count, Some(0));
    for _ in 0..2 {
        let (written, revision) = (Instant::now(), node.revision());
        let result = silent.next().await;
        assert_eq!((result.count, result.revision), (Some(1), revision));
        assert!(
            (59..=62).contains(&written.elapsed().as_secs()),
            "{:?}",
            written.elapsed()
        );
        node.put("d/a/state", 2).await;
        assert_eq!(silent.next_count().await, 0);
    }
    assert_eq!(node.scan_count(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_client_that_stalls_continues_with_a_scan_of_the_latest_state() {
    let node = Node::start().await;
    node.put("d/a/level", 0).await;
    let mut follower = node.follow("d/+", query("", &[], PAGE)).await;
    for (stall_s, scan_count) in [(4, 1), (6, 2)] {
        let sending = async {
            node.put("d/a/level", "skipped").await;
            node.put("d/a/level", stall_s).await;
            sleep(Duration::from_secs(stall_s)).await;
        };
        follower.live.while_sending(sending).await;
        assert_eq!(follower.next_object().await, json!({"level": stall_s}));
        assert_eq!(node.scan_count(), scan_count);
    }
}

#[tokio::test(start_paused = true)]
async fn a_result_follows_the_rights_of_its_user_and_ends_with_that_user() {
    let node = Node::start().await;
    node.put_each(["d/a/level", "d/b/level"].map(|topic| (topic.to_owned(), 1)))
        .await;
    let ann = node.add_reader("ann", &["allow read d/a/#"]).await;
    let mut follower = node.try_follow(&ann, "d/+", query("", &[], PAGE)).unwrap();
    assert_eq!(topics(follower.next().await), ["d/a"]);
    node.set_role("ann", &["allow read d/b/#"]).await;
    assert_eq!(topics(follower.next().await), ["d/b"]);
    node.write(banyan_core::command::SecurityChange::DeleteUser("ann".into()))
        .await;
    let ended = follower.try_next().await;
    assert_matches!(ended, Err(QueryError::Refused(_)));
}

#[tokio::test(start_paused = true)]
async fn an_object_is_a_doubt_while_the_topics_that_the_query_needs_exceed_the_limit() {
    let node = Node::start().await;
    node.put("d/a/state", json!({"level": 1})).await;
    let mut follower = node.follow("d/+", query("", &["$.state.level"], PAGE)).await;
    node.put_each(oversized("d/a/log")).await;
    node.put("d/a/state", json!({"level": 2})).await;
    assert_eq!(follower.next_object().await, json!({"state": {"level": 2}}));
    node.put_each(oversized("d/a/state/level")).await;
    let result = follower.next().await;
    assert_eq!(
        (result.items.len(), result.mismatched, &*result.doubts[0].topic),
        (0, 1, "d/a")
    );
    node.delete("d/a/state/level/0").await;
    assert_eq!(follower.next_object().await, json!({"state": {"level": 2}}));
    assert!(follower.result.doubts.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_result_takes_memory_until_it_is_dropped_and_none_begins_without_room() {
    let node = Node::start().await;
    let results = &node.service.budgets().results;
    node.put("d/a/text", "x".repeat(100_000)).await;
    let follower = node.follow("d/+", query("", &[], PAGE)).await;
    assert!(results.taken_count() > 300_000, "{}", results.taken_count());
    drop(follower);
    assert_eq!(results.taken_count(), 0);

    let ann = node.add_reader("ann", &["allow read #"]).await;
    let _taken = Vec::from_iter((0..40).filter_map(|party| {
        let mut permit = results.try_take(&Party::User(party))?;
        (0..27)
            .rev()
            .any(|power| permit.try_resize(1 << power))
            .then_some(permit)
    }));
    let refused = node.try_follow(&ann, "d/+", query("", &[], PAGE)).err();
    assert_matches!(refused, Some(QueryError::Full));
}

#[tokio::test(start_paused = true)]
async fn a_live_query_follows_a_table_without_reading_and_goes_on_without_one() {
    let node = Node::with_fleet(3_000).await;
    let mut low = node.follow("d/+/+", query("$.state.n < 1", &[], Goal::Count)).await;
    let mut models = node
        .follow("d/+/+", query("$.state.model == 7", &[], Goal::Count))
        .await;
    let (rows, scans) = (node.row_count(), node.scan_count());
    node.put("d/1/1/state", json!({ "n": 0, "model": 7 })).await;
    assert_eq!([low.next_count().await, models.next_count().await], [31, 1]);
    assert_eq!((node.row_count(), node.scan_count()), (rows, scans));

    node.service.objects().columns.trim(0);
    node.put("d/1/3/state", json!({ "n": 0 })).await;
    assert_eq!(low.next_count().await, 32);
    node.delete("d/1/1/state").await;
    assert_eq!([low.next_count().await, models.next_count().await], [31, 0]);
}
