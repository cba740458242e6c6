//! Columns change no answer, save the passes over the store, and stay within their memory.

use std::assert_matches;
use std::collections::BTreeMap;

use banyan_api::object::OBJECT_BYTES_MAX;
use banyan_core::command::{ChangeHistory, Condition as Precondition, DeleteFilter, HistoryDefinition, Put};
use banyan_core::state::StateSnapshot;
use banyan_core::store::Direction;
use banyan_document::{Fit, Need, Object, Part, Reach};
use banyan_testing::replica::put;
use futures_util::future::join_all;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::*;

const FILTERS: [&str; 5] = ["f/+/+", "f/a/+", "f/+/7", "f/a-b/+", "f/+"];
const RULES: [&[&str]; 5] = [
    &["allow read #"],
    &["allow read f/a/#"],
    &["allow read f/a-b/#", "allow read f/+/7/#", "allow read f/b/12/#"],
    &["allow read f/+/+/state"],
    &["allow read f/b/#", "allow read f/a/+/meta"],
];
const CONDITIONS: [&str; 13] = [
    "",
    "$.state.n < 5",
    "$.state.n >= 2 && $.meta.name != 'b' && $.meta.tags",
    "$.meta.name <= 'b' && $.state.n != 9007199254740993",
    "!$.meta || $.state == $.meta",
    "$.meta.tags[?@ == 'x' || @ == 9007199254740993]",
    "$.state.n in [1, '3', 9007199254740992] && topic[1] != 'b'",
    "contains($.meta.name, 'AB') || text($.state.n) == '2.0'",
    "age($.state) > 20 && number($.state.n) >= 2",
    "$['.value'].n < 5",
    "$.n == 1 || length($) > 2",
    "publisher == '' && bucket(topic) < 3",
    "time($.meta.name) < timestamp",
];

fn any_goal(random: &mut StdRng) -> Goal {
    let (limit, field) = (*[1, 9, 400].choose(random).unwrap(), |text| Field::parse(text).unwrap());
    match random.random_range(0..6) {
        0 => Goal::Page { limit },
        1 => Goal::Count,
        2 => ordered("$.state.n", random.random(), limit),
        3 => ordered(
            ["timestamp", "$.meta.name", "$.meta.tags"].choose(random).unwrap(),
            random.random(),
            limit,
        ),
        by => Goal::Groups {
            by: Some(field(if by == 4 { "topic[1]" } else { "text($.state.n)" })),
            total: Some(field("$.state.n")),
        },
    }
}

fn any_value(random: &mut StdRng) -> (String, String) {
    let city = ["a", "a", "a-b", "b"].choose(random).unwrap();
    let leaf = ["/state", "/state", "/state", "/meta", "/meta", "/meta/name", "/log", ""]
        .choose(random)
        .unwrap();
    let number = [
        "1",
        "2.0",
        "\"3\"",
        "7",
        "-0.5",
        "null",
        "9007199254740993",
        "9007199254740992",
    ]
    .choose(random)
    .unwrap();
    let name = match random.random_range(0..400) {
        0 => "large".repeat(220_000),
        1..5 => "long ab".repeat(300),
        _ => ["Abc", "b", ""].choose(random).unwrap().to_string(),
    };
    let payload = format!(
        r#"{{"n":{number},"name":"{name}","tags":[{number},"{}"]}}"#,
        ["x", "y"].choose(random).unwrap()
    );
    (format!("f/{city}/{}{leaf}", random.random_range(0..700)), payload)
}

fn delete_filter(filter: &str) -> DeleteFilter {
    DeleteFilter {
        filter: filter.parse().unwrap(),
        limit: 1_000,
        unchanged_since: None,
        publisher: Default::default(),
        found: None,
    }
}

/// Reads all topics, and passes the readable objects to an evaluation one by one.
fn plain_fold(snapshot: &StateSnapshot, access: &Access, filter: &str, mut evaluation: Evaluation) -> Value {
    let (roots, mut rows) = (roots_of(filter), Vec::new());
    let mut scan = snapshot.scan(roots.listing().selection, Direction::Ascending);
    while scan.next_chunk(usize::MAX, usize::MAX, &mut rows).unwrap() {}
    rows.retain(|(topic, _)| access.permissions().may_read(topic));
    let mut objects = rows.chunk_by(|(one, _), (other, _)| roots.root_of(one) == roots.root_of(other));
    while !evaluation.is_full()
        && let Some(rows) = objects.next()
    {
        let root = roots.root_of(&rows[0].0);
        let size_of = |reaches: &[&Reach]| {
            let needed = rows.iter().filter(|(topic, _)| {
                reaches
                    .iter()
                    .any(|one| one.need(root.len(), topic.as_str()) == Need::Value)
            });
            needed.map(crate::read::lists::row_bytes).sum::<usize>()
        };
        let (deciding, returned) = (evaluation.query().deciding(), evaluation.query().returned());
        let fit = match [size_of(&[deciding]), size_of(&[deciding, returned])].map(|bytes| bytes > OBJECT_BYTES_MAX) {
            [true, _] => Fit::Nothing,
            [_, true] => Fit::Deciding,
            _ => Fit::Needed,
        };
        let metadata = Vec::from_iter(rows.iter().map(|(_, record)| record.metadata()));
        let parts = Vec::from_iter(rows.iter().zip(&metadata).map(|((topic, record), metadata)| Part {
            fields: banyan_index::fields(topic, record, metadata),
            payload: record.payload_bytes(),
            is_alert: false,
            bytes: 0,
        }));
        evaluation.add(Object::new(root, &parts).unwrap().cut_to(fit)).unwrap();
    }
    let mut page = evaluation.finish().unwrap();
    (page.revision, page.next) = (snapshot.revision, objects.next().map(|_| String::new()));
    json!(page)
}

impl Node {
    /// With a fleet of `count` devices, which makes each query long.
    pub(super) async fn with_fleet(count: usize) -> Self {
        let node = Self::start().await;
        let value = |device| json!({ "n": device % 100, "serial": format!("s{device}"), "model": device % 3 });
        for first in (0..count).step_by(100) {
            node.put_together(
                (first..first + 100).map(|device| (format!("d/{}/{device}/state", device % 2), value(device))),
            )
            .await;
        }
        node
    }

    async fn count(&self, access: &Arc<Access>, filter: &str, condition: &str) -> u64 {
        self.ask(access, filter, query(condition, &[], Goal::Count))
            .await
            .unwrap()
            .count
            .unwrap()
    }

    async fn change_at_random(&self, random: &mut StdRng) {
        let (topic, payload) = any_value(random);
        match random.random_range(0..10) {
            0 => {
                let expiry_s = Some(random.random_range(1..30));
                self.write(Put {
                    expiry_s,
                    ..put(&topic, payload)
                })
                .await;
            }
            1 => drop(self.propose(delete_filter(&format!("{topic}/#"))).await),
            2 => {
                let values = BTreeMap::from_iter((0..40).map(|_| any_value(random)));
                self.put_together(values).await;
            }
            _ => self.put(&topic, payload).await,
        }
    }
}

#[tokio::test(start_paused = true)]
async fn each_answer_equals_a_plain_fold_while_columns_come_and_go() {
    let (node, mut random) = (Node::start().await, StdRng::seed_from_u64(101));
    let (lists, mut snapshots) = (node.service.lists(), Vec::new());
    node.write(ChangeHistory {
        name: "f".to_owned(),
        condition: Precondition::None,
        definition: Some(Box::new(HistoryDefinition {
            filter: "f/#".parse().unwrap(),
            skip: Vec::new(),
            keep_s: None,
            keep_changes: None,
            keep_bytes: 1 << 30,
        })),
    })
    .await;
    let mut readers = Vec::new();
    for (user, rules) in RULES.iter().enumerate() {
        readers.push(node.add_reader(&format!("u{user}"), rules).await);
    }
    let mut served_count = 0;
    for step in 0..240 {
        for _ in 0..*[0, 1, 8].choose(&mut random).unwrap() {
            node.change_at_random(&mut random).await;
        }
        if step == 200 {
            node.propose(delete_filter("f/a/#")).await;
        }
        tokio::time::sleep(Duration::from_millis(random.random_range(0..2_000))).await;
        node.service
            .objects()
            .columns
            .is_eager
            .store(random.random_bool(0.9), Ordering::Relaxed);
        node.service.objects().columns.trim(if random.random_bool(0.95) {
            1 << 30
        } else {
            random.random_range(0..200_000)
        });
        snapshots.push(node.replica.snapshot());
        let earlier = snapshots[snapshots.len().saturating_sub(random.random_range(1..20))].clone();
        let snapshot = match random.random_range(0..10) {
            0 => (node.replica.snapshot().past(Some(&["f/#".parse().unwrap()])).unwrap())
                .as_of(earlier.revision)
                .unwrap(),
            1..4 => earlier.clone(),
            _ => node.replica.snapshot(),
        };
        let access = &readers[if random.random() {
            0
        } else {
            random.random_range(0..readers.len())
        }];
        let filter = FILTERS[if random.random() {
            0
        } else {
            random.random_range(0..FILTERS.len())
        }];
        let (condition, goal) = (*CONDITIONS.choose(&mut random).unwrap(), any_goal(&mut random));
        let context = format!("step {step}: {filter} {condition} {goal:?}");
        let selected = [&[][..], &["$.state.n", "time($.meta)"]][random.random_range(0..2)];
        let evaluation = node.evaluation(query(condition, selected, goal));
        let (roots, scan_count) = (roots_of(filter), node.scan_count());
        let mut list = lists.start(access, snapshot.clone(), roots.listing());
        let answer = node
            .service
            .objects()
            .query(&mut list, &roots, evaluation.emptied())
            .await
            .expect(&context);
        let (text, mut page) = (answer.to_json().unwrap(), answer.into_page());
        assert!(text == serde_json::to_string(&page).unwrap(), "{context}");
        page.next = page.next.map(|_| String::new());
        served_count += u32::from(node.scan_count() == scan_count);
        // A query that has waited for columns answers at a later revision.
        let answered = [snapshot, node.replica.snapshot()]
            .into_iter()
            .find(|one| one.revision == page.revision);
        let expected = plain_fold(&answered.expect(&context), access, filter, evaluation);
        assert!(
            json!(page) == expected,
            "{context}: {:.2000} instead of {:.2000}",
            json!(page).to_string(),
            expected.to_string()
        );
    }
    assert!(served_count > 40, "columns have served {served_count} queries");
}

#[tokio::test(start_paused = true)]
async fn queries_that_begin_together_share_one_pass_and_later_ones_read_only_what_has_changed() {
    let (node, all) = (Node::with_fleet(6_000).await, Access::free());
    assert_eq!(node.service.objects().columns.bytes(), 0, "nobody has asked");
    let conditions = ["$.state.n < 10", "$.state.serial == 's7'", "$.state.model == 1"];
    let counts = join_all(conditions.map(|condition| node.count(&all, "d/+/+", condition))).await;
    assert_eq!((counts, node.scan_count()), (vec![600, 1, 2_000], 1));

    let (rows, customer) = (node.row_count(), node.add_reader("ann", &["allow read d/1/#"]).await);
    node.put("d/1/7/state", json!({ "n": 99 })).await;
    node.put("d/1/9/position", 1).await;
    node.delete("d/0/2/state").await;
    assert_eq!(node.count(&all, "d/+/+", conditions[0]).await, 598);
    assert_eq!(node.count(&all, "d/0/+", conditions[0]).await, 299);
    assert_eq!(node.count(&customer, "d/+/+", conditions[0]).await, 299);
    node.put("d/1/9/position", 2).await;
    let first = node
        .ask(&all, "d/+/+", query("", &[], ordered("$.state.n", true, 1)))
        .await;
    assert_eq!(topics(&first.unwrap()), ["d/1/1099"]);
    // The two first objects. Each change has replaced its cells by itself.
    assert_eq!((node.row_count() - rows, node.scan_count()), (2, 1));
}

#[tokio::test(start_paused = true)]
async fn a_user_with_many_paths_pushes_out_only_its_own_columns() {
    const BYTES_MAX: usize = 400_000;
    let node = Node::with_fleet(3_000).await;
    let (columns, mut users) = (&node.service.objects().columns, Vec::new());
    for name in ["modest", "greedy"] {
        users.push(node.add_reader(name, &["allow read #"]).await);
    }
    columns.trim(BYTES_MAX);
    node.count(&users[0], "d/+/+", "$.state.serial == 's1'").await;
    for round in 0..8 {
        let paths = Vec::from_iter((0..60).map(|path| format!("$.p{round}_{path}")));
        let large = ["$.state == 1", "text($.state.n) == ''", "time($) > 0", "$.state.n < 0"][round % 4];
        node.count(&users[1], "d/+/+", &format!("{} || {large}", paths.join(" || ")))
            .await;
        assert!(columns.bytes() <= BYTES_MAX && columns.count() <= 130);
        tokio::time::sleep(Duration::from_secs(61)).await;
    }
    let scan_count = node.scan_count();
    assert_eq!(node.count(&users[0], "d/+/+", "$.state.serial == 's2'").await, 1);
    assert_eq!(node.scan_count(), scan_count);
    tokio::time::sleep(Duration::from_secs(15 * 60)).await;
    columns.trim(BYTES_MAX);
    assert_eq!(columns.bytes(), 0, "nobody has asked for long");
}

#[tokio::test(start_paused = true)]
async fn lack_of_time_is_temporary_and_small_queries_go_on_meanwhile() {
    let (node, all) = (Node::with_fleet(3_000).await, Access::free());
    let passes = Vec::from_iter(std::iter::from_fn(|| node.service.budgets().passes.try_take()));
    let late = node.ask(&all, "d/+/+", query("$.state.n < 1", &[], Goal::Count)).await;
    assert_matches!(late, Err(QueryError::Time));
    assert_eq!(node.count(&all, "d/1/+", "$.state.n == 1").await, 30);
    let page = node.ask(&all, "d/+/+", query("$.state.model == 1", &[], PAGE)).await;
    assert_eq!(page.unwrap().items.len(), 100);
    drop(passes);
    banyan_testing::replica::until("the pass", || node.service.objects().columns.count() == 1).await;
    let scan_count = node.scan_count();
    assert_eq!(
        (node.count(&all, "d/+/+", "$.state.n < 1").await, node.scan_count()),
        (30, scan_count)
    );
}

#[tokio::test(start_paused = true)]
async fn the_work_for_a_large_object_follows_what_is_read_of_it() {
    let (node, all) = (Node::with_fleet(3_000).await, Access::free());
    let picture = |number| (format!("d/1/1/camera/pictures/{number}"), json!("x".repeat(200_000)));
    node.put_each((0..30).map(picture)).await;
    node.put("d/1/1/camera/battery", 5).await;
    let condition = "$.camera.battery < 9 && $.camera.pictures && age($) < 60 && $.state.n == 1";
    assert_eq!(node.count(&all, "d/+/+", condition).await, 1);
    let rows = node.row_count();
    node.put_each((25..35).map(picture)).await;
    assert_eq!(node.count(&all, "d/+/+", condition).await, 1);
    assert_eq!(node.row_count(), rows, "a new picture needs no other topic");
    let first = query(
        "$.camera.battery",
        &["$.state.n", "$.camera.battery"],
        ordered("$.state.n", false, 1),
    );
    node.count(&all, "d/+/+", "$.camera.battery && $.state.n").await;
    let rows = node.row_count();
    let page = node.ask(&all, "d/+/+", first).await.unwrap();
    assert_eq!(
        json!(page.items[0].json),
        json!({ "state": { "n": 1 }, "camera": { "battery": 5 } })
    );
    assert!(node.row_count() - rows <= 3, "{}", node.row_count() - rows);
}

#[tokio::test(start_paused = true)]
async fn a_repeated_question_takes_many_selected_values_from_columns() {
    let (node, all) = (Node::with_fleet(3_000).await, Access::free());
    for condition in ["", "$.state.model == 1"] {
        let ask = || {
            node.ask(
                &all,
                "d/+/+",
                query(condition, &["$.state.serial"], Goal::Page { limit: 900 }),
            )
        };
        let first = json!(ask().await.unwrap().items);
        tokio::time::sleep(Duration::from_secs(1)).await;
        let rows = node.row_count();
        assert_eq!((json!(ask().await.unwrap().items), node.row_count()), (first, rows));
    }
}

#[tokio::test(start_paused = true)]
async fn a_repeated_question_reads_only_the_whole_objects_that_have_changed() {
    let (node, all) = (Node::with_fleet(3_000).await, Access::free());
    node.service.objects().columns.trim(1 << 30);
    let narrow = node.add_reader("narrow", &["allow read d/+/+/state"]).await;
    let goals = [
        ("", (|| Goal::Page { limit: 900 }) as fn() -> Goal),
        ("$.state.n < 90", || Goal::Page { limit: 900 }),
        ("$.state.n < 90", || ordered("$.state.n", false, 50)),
    ];
    for (round, (condition, goal)) in goals.into_iter().enumerate() {
        let ask = async |access| {
            let rows = node.row_count();
            let page = node.ask(access, "d/+/+", query(condition, &[], goal())).await.unwrap();
            tokio::time::sleep(Duration::from_secs(1)).await;
            (json!(page.items), node.row_count() - rows)
        };
        let (first, _) = ask(&all).await;
        ask(&all).await;
        // An ordered result also reads the object that follows it.
        let unchanged_rows = u64::from(matches!(goal(), Goal::Ordered { .. }));
        let (again, rows) = ask(&all).await;
        assert_eq!((again == first, rows), (true, unchanged_rows), "{condition}");
        let root = first[0]["topic"].as_str().unwrap();
        node.put(&format!("{root}/secret"), round).await;
        let (changed, rows) = ask(&all).await;
        assert!(
            changed[0]["json"]["secret"] == round && rows < 10,
            "{rows} rows: {}",
            changed[0]
        );
        assert_eq!(ask(&narrow).await.0[0]["json"].get("secret"), None);
        let (again, rows) = ask(&all).await;
        assert_eq!((again == changed, rows), (true, unchanged_rows), "{condition}");
    }
    tokio::time::sleep(Duration::from_secs(16 * 60)).await;
    node.service.objects().columns.trim(1 << 30);
    assert_eq!(node.service.objects().columns.bytes(), 0, "nobody has asked for long");
}
