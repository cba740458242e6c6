//! The upkeep of a live result: after any changes, the client's copy equals a new answer to the query.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use banyan_api::object::{ObjectPage, ObjectUpdate};
use banyan_document::query::{ClientCopy, Evaluation, Field, Goal, Order, Query, Selection};
use banyan_document::{Condition, Fields, Object, Parameters, Part};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

const SECOND_US: u64 = 1_000_000;

/// The payload and the timestamp of each topic of one object.
type Topics = BTreeMap<String, (String, u64)>;

/// A node and its client.
struct Followed {
    query: Arc<Query>,
    objects: BTreeMap<String, Topics>,
    now_us: u64,
    live: Evaluation,
    sent: ClientCopy,
    copy: ObjectPage,
    scan_count: u32,
}

fn with_object<T>(root: &str, topics: Option<&Topics>, work: impl FnOnce(Object<'_>) -> T) -> Option<T> {
    let parts = Vec::from_iter(topics?.iter().map(|(topic, (payload, timestamp_us))| Part {
        fields: Fields {
            topic,
            timestamp_us: *timestamp_us,
            publisher: "p",
            content_type: None,
        },
        payload: payload.as_bytes(),
        is_alert: false,
        bytes: payload.len(),
    }));
    Object::new(root, &parts).map(work)
}

fn field(path: &str) -> Field {
    Field::parse(path).unwrap()
}

fn ordered(path: &str, is_descending: bool, limit: usize) -> Goal {
    let order = Order::default().then_by(field(path), is_descending).unwrap();
    Goal::Ordered { order, limit }
}

fn groups(by: Option<&str>) -> Goal {
    Goal::Groups {
        by: by.map(field),
        total: Some(field("$.a")),
    }
}

impl Followed {
    fn new(condition: &str, goal: Goal) -> Self {
        let condition = (!condition.is_empty()).then(|| Condition::parse_of_query(condition).unwrap());
        let query = Arc::new(Query::new(condition, Selection::default(), goal, &Parameters::default()).unwrap());
        let now_us = 1_800_000_000 * SECOND_US;
        Self {
            live: Evaluation::live(Arc::clone(&query), now_us),
            query,
            objects: BTreeMap::new(),
            now_us,
            sent: ClientCopy::default(),
            copy: ObjectPage::default(),
            scan_count: 0,
        }
    }

    fn scan(&self, mut evaluation: Evaluation) -> Evaluation {
        for (root, topics) in &self.objects {
            if !evaluation.is_full() {
                with_object(root, Some(topics), |object| evaluation.add(object).unwrap());
            }
        }
        evaluation
    }

    /// Lets time pass, and writes or deletes topics `ROOT/MEMBER` at one revision. Returns the update.
    fn change(&mut self, passed_us: u64, writes: impl IntoIterator<Item = (String, Option<String>)>) -> Option<Value> {
        self.now_us += passed_us;
        let (before, now_us) = (self.objects.clone(), self.now_us);
        let mut roots = BTreeSet::from_iter(self.live.due(now_us).map(str::to_owned));
        for (topic, payload) in writes {
            let root = topic.split('/').next().unwrap().to_owned();
            let topics = self.objects.entry(root.clone()).or_default();
            match payload {
                Some(payload) => topics.insert(topic, (payload, now_us)),
                None => topics.remove(&topic),
            };
            roots.insert(root);
        }
        for root in &roots {
            let reach = self.query.deciding();
            let folded =
                [&before, &self.objects].map(|all| with_object(root, all.get(root), |object| object.parse(reach)));
            self.live
                .replace(folded.each_ref().map(Option::as_ref), now_us, |take| {
                    with_object(root, self.objects.get(root), take);
                });
        }
        self.live.arrive(now_us);
        if !self.live.is_exact() {
            self.scan_count += 1;
            self.live = self.scan(Evaluation::live(Arc::clone(&self.query), now_us));
        }
        let update = serde_json::to_string(&self.sent.update(&mut self.live)?).unwrap();
        serde_json::from_str::<ObjectUpdate>(&update)
            .unwrap()
            .apply(&mut self.copy);
        serde_json::from_str(&update).ok()
    }

    #[track_caller]
    fn assert_current(&self, context: &str) {
        let mut fresh = self
            .scan(Evaluation::new(Arc::clone(&self.query), self.now_us))
            .finish()
            .unwrap();
        if fresh.count.is_none() {
            // A page does not count the objects after it.
            (fresh.count, fresh.mismatched) = (self.copy.count, self.copy.mismatched);
            fresh.too_large = self.copy.too_large;
            (fresh.doubts, fresh.after) = (self.copy.doubts.clone(), self.copy.after.clone());
        }
        assert_eq!(json!(self.copy), json!(fresh), "{context}");
    }
}

fn put(topic: &str, payload: impl Into<Value>) -> (String, Option<String>) {
    (topic.to_owned(), Some(payload.into().to_string()))
}

#[test]
fn any_live_result_equals_a_new_answer_after_each_change() {
    const CONDITIONS: [&str; 5] = [
        "",
        "$.a < 300",
        "$.a != $.b || !$.c.d",
        "age($.a) > 5 && $.b != 3 && age($) < timestamp",
        "age($.c) >= $.b || age($.a) < age($.b)",
    ];
    let mut scan_count = 0;
    for seed in 0..30 {
        let mut random = StdRng::seed_from_u64(seed);
        let limit = *[1, 7, 500].choose(&mut random).unwrap();
        let goal = match seed / 5 {
            0 => Goal::Page { limit },
            1 => ordered("$.a", random.random(), limit),
            2 => ordered("timestamp", false, limit),
            3 => Goal::Count,
            4 => groups(None),
            _ => groups(Some("$.b")),
        };
        let mut followed = Followed::new(CONDITIONS[seed as usize % 5], goal);
        for step in 0..12 {
            // Some steps empty a range of objects, which uses up the reserves.
            let (count, deleted_share) = *[(1, 0.2), (20, 0.2), (900, 0.1), (900, 0.9)]
                .choose(&mut random)
                .unwrap();
            let writes = Vec::from_iter((0..count).map(|_| {
                let member = *["a", "b", "c"].choose(&mut random).unwrap();
                let payload = match (member, random.random_range(0..40)) {
                    (_, 0) => json!("7"),
                    (_, 2) => json!("{broken"),
                    ("a", 1) => json!(1.7e308),
                    ("a", _) => json!(f64::from(random.random_range(0..6_000)) / 10.0),
                    _ => json!(random.random_range(0..9)),
                };
                let topic = format!("d{}/{member}", random.random_range(0..450));
                (topic, (!random.random_bool(deleted_share)).then(|| payload.to_string()))
            }));
            // Whole seconds meet the bounds of the conditions exactly.
            followed.change(*[0, 1, SECOND_US, 5 * SECOND_US].choose(&mut random).unwrap(), writes);
            followed.assert_current(&format!("seed {seed}, step {step}"));
        }
        scan_count += followed.scan_count;
    }
    assert!(scan_count > 0, "no reserve was used up");
}

#[test]
fn an_update_names_only_what_has_changed() {
    let mut followed = Followed::new("$.a < 20", ordered("$.a", false, 2));
    let item = |topic, index, a| json!({ "topic": topic, "index": index, "json": { "a": a } });
    let first = followed
        .change(0, [put("x/a", 5), put("y/a", 9), put("z/a", 15)])
        .unwrap();
    assert_eq!(
        (&first["reset"], &first["items"]),
        (&json!(true), &json!([item("x", 0, 5), item("y", 1, 9)]))
    );
    assert_eq!(
        followed.change(1, [put("z/a", 16), put("w/a", 50), put("x/a", 5)]),
        None
    );
    assert_eq!(
        followed.change(1, [put("x/a", 30)]).unwrap(),
        json!({ "revision": 0, "count": 2, "mismatched": 0, "removed": ["x"], "items": [item("z", 1, 16)] })
    );
    let moved = followed.change(1, [put("z/a", 1)]).unwrap();
    assert_eq!(
        (&moved["removed"], &moved["items"]),
        (&json!([]), &json!([item("z", 0, 1)]))
    );
    assert_eq!(followed.scan_count, 0);
}

#[test]
fn steady_changes_need_no_scan() {
    for goal in [ordered("$.a", false, 50), groups(None)] {
        let (mut followed, mut random) = (Followed::new("age($.a) < 3600", goal), StdRng::seed_from_u64(1));
        for _ in 0..30 {
            let writes =
                (0..400).map(|_| put(&format!("d{}/a", random.random_range(0..2_000)), random.random::<f64>()));
            followed.change(SECOND_US, writes);
        }
        followed.assert_current("");
        assert_eq!(followed.scan_count, 0);
    }
}

#[test]
fn an_age_is_no_time() {
    let mut followed = Followed::new("age($) > timestamp", Goal::Count);
    followed.change(0, [put("d/a", 1)]);
    assert_eq!(followed.change(followed.now_us + SECOND_US, []), None);
    followed.assert_current("");
}

#[test]
fn more_objects_than_are_reviewed_follow_the_clock() {
    let mut followed = Followed::new("age($) > 60", Goal::Count);
    for batch in 0..3 {
        followed.change(
            SECOND_US,
            (0..2_500).map(|number| put(&format!("d{batch}-{number}/a"), 1)),
        );
    }
    let counts = [58 * SECOND_US, 1, SECOND_US, SECOND_US].map(|passed_us| {
        followed.change(passed_us, []);
        followed.copy.count.unwrap()
    });
    assert_eq!((counts, followed.scan_count), ([0, 2_500, 5_000, 7_500], 2));
}
