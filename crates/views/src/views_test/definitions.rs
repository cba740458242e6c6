//! The life of a definition and of its index.

use banyan_alarms::AlarmKind;
use banyan_core::command::Put;
use banyan_core::metadata::MetadataBuilder;
use banyan_core::store::StoreError;
use banyan_storage::StoreOpenError;
use banyan_testing::replica::put;

use super::*;

fn of_member(member: &str) -> Value {
    json!({"filter": "t", "key": "topic[0]", "value": format!("$.{member}")})
}

async fn with_topic() -> Node {
    let node = Node::start().await;
    node.put("t", r#"{"a":1,"b":2}"#).await;
    node
}

#[tokio::test(start_paused = true)]
async fn the_former_definition_answers_until_its_replacement_is_built() {
    let node = with_topic().await;
    let first = node.define(of_member("a")).await;
    (0..3).for_each(|_| node.stores.fail_to_open_index(StoreOpenError::InUse));
    let second = node.put_view(of_member("b")).await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(node.read(Subject::Rows).await, Ok(json!([["t", 1]])));
    let status = node.status().await;
    assert_eq!(status.active.revision, first);
    assert_eq!(status.replacement.map(|stored| stored.revision), Some(second));
    assert_eq!(node.stores.index_count(), 2);

    node.await_definition(second).await;
    assert_eq!(node.read(Subject::Rows).await, Ok(json!([["t", 2]])));
    assert_eq!(node.status().await.active_since, second + 1);
    until("removal of the former index", || node.stores.index_count() == 1).await;
}

#[tokio::test(start_paused = true)]
async fn a_deleted_view_leaves_no_index() {
    let node = with_topic().await;
    node.define(of_member("a")).await;
    node.change(ViewChange::Delete).await;
    assert_eq!(node.read(Subject::Rows).await, Err(ViewError::NotFound));
    until("removal of the index", || node.stores.index_count() == 0).await;
}

#[tokio::test(start_paused = true)]
async fn an_index_that_cannot_be_opened_is_paused_with_an_alarm_until_it_can() {
    let node = with_topic().await;
    node.stores.fail_to_open_index(StoreOpenError::InUse);
    let definition = node.put_view(of_member("a")).await;
    let reason = "the index is paused: another process uses the index";
    assert_eq!(
        node.read(Subject::Rows).await,
        Err(ViewError::Unavailable(reason.to_owned()))
    );
    until("alarm", || node.alarms.is_raised(AlarmKind::ViewBehind)).await;

    node.await_definition(definition).await;
    assert_eq!(node.read(Subject::Rows).await, Ok(json!([["t", 1]])));
    until("end of the alarm", || !node.alarms.is_raised(AlarmKind::ViewBehind)).await;
}

#[tokio::test(start_paused = true)]
async fn damage_that_a_reader_meets_discards_the_index_and_builds_it_again() {
    let node = with_topic().await;
    let definition = node.define(of_member("a")).await;
    let error = node
        .views
        .on_damage(definition, StoreError("a wrong checksum".to_owned()));
    assert!(error.is_temporary());
    node.await_state(ViewState::Paused).await;
    until("removal of the index", || node.stores.index_count() == 0).await;
    node.await_definition(definition).await;
    assert_eq!(node.read(Subject::Rows).await, Ok(json!([["t", 1]])));
}

#[tokio::test(start_paused = true)]
async fn a_silent_function_stops_its_own_definition_for_good() {
    let (node, silent) = (with_topic().await, json!({"filter": "t", "map": "function hang() {}"}));
    node.put_view(silent.clone()).await;
    node.await_state(ViewState::Failed).await;
    assert_eq!(node.read(Subject::Rows).await, Err(ViewError::Failed));

    node.define(of_member("a")).await;
    node.put_view(silent).await;
    until("failure of the replacement", || {
        node.replica.catalog()[NAME].latest().has_failed
    })
    .await;
    assert_eq!(node.read(Subject::Rows).await, Ok(json!([["t", 1]])));
}

#[tokio::test(start_paused = true)]
async fn records_that_cannot_be_indexed_are_listed_until_they_work() {
    let node = Node::start().await;
    node.define(json!({"filter": "+", "key": "$.tags[*]", "where": "!$.hidden", "value": {"n": "$.n"}}))
        .await;
    for (topic, payload) in [
        ("fine", r#"{"tags":["b","a"]}"#),
        ("hidden", r#"{"tags":["a"],"hidden":true}"#),
        ("text", "ON"),
        ("broken", "{tags"),
        ("long", &json!({"tags": ["a", "x".repeat(5_000)]}).to_string()),
        ("many", &json!({"tags": vec![0; 1_001]}).to_string()),
    ] {
        node.put(topic, payload).await;
    }
    let payload = vec![0xFF].into();
    node.write(Put {
        payload,
        ..put("bytes", "")
    })
    .await;
    let mut metadata = MetadataBuilder::new();
    metadata.content_type("application/msgpack");
    let metadata = metadata.build().unwrap();
    node.write(Put {
        metadata,
        ..put("packed", 5)
    })
    .await;
    let fine = json!(["fine", {"n": null}]);
    assert_eq!(node.read(Subject::Rows).await, Ok(json!([fine, fine])));
    assert_eq!(
        node.read(Subject::Errors).await,
        Ok(json!(["broken", "bytes", "long", "many", "packed"]))
    );

    node.put("broken", r#"{"tags":["a"],"n":1}"#).await;
    for topic in ["bytes", "long", "packed"] {
        node.delete(topic).await;
    }
    assert_eq!(
        node.read(Subject::Rows).await,
        Ok(json!([["broken", {"n": 1}], fine, fine]))
    );
    let errors = node.reading(&Access::free(), Subject::Errors).next(10).await.unwrap();
    let [
        Item {
            content: Content::Error(error),
            ..
        },
    ] = &errors[..]
    else {
        panic!("{errors:?}")
    };
    assert_eq!(error.message, "the record has more than 1000 rows");
    assert_eq!(node.index().errors, 1);
}
