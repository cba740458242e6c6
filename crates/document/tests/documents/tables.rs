//! A table that follows single records gives queries, live queries and alerts what the objects themselves would.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;

use banyan_api::object::ObjectPage;
use banyan_core::command::AlertState;
use banyan_document::alert::{Loss, Moment, Rule, Wait, next_state};
use banyan_document::columns::{Patcher, Table, Written};
use banyan_document::query::{
    ClientCopy, Evaluation, Field, Goal, Order, Pass, Query, Selection, Side, Step, TooLarge,
};
use banyan_document::{Condition, Fields, Input, Object, Parameters, Part, Reach};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::json;

const S: u64 = 1_000_000;
const BELOW: [&str; 11] = [
    "/s",
    "/s",
    "/s",
    "/s",
    "/m",
    "/m",
    "",
    "/s/n",
    "/m/0",
    "/s/.value",
    "/alerts/x",
];
const CONDITIONS: [&str; 17] = [
    "$.s.n > 3",
    "$.s.n > 3 && $.m.t != 'a' || !$.m",
    "$.s.n >= $.m.n || $.s.t in ['a', 'b']",
    "$.n < 5 || $.s == 7",
    "age($.s) > 5 && $.s.t != 'c'",
    "age($) > 3",
    "$.s.t == 'a' && age($.s) > 1 || !($.s.t != 'b' || $.s.n > 3)",
    "!($.s.t == 'a' || $.m.n in [1, 4, 9007199254740993]) && $.s",
    "$.m.t || $.s.n != 2",
    "age($.m.t) < 4 || $.s.n",
    "$.m[0] == 7 || length($.s) > 2",
    "$.alerts || $.s.n == 2",
    "includes($.s, $.m)",
    "publisher == 'p1' || timestamp < 0",
    "text($.s.n) == '2.50' || contains($.s.t, 'LONG')",
    "!($.s.n <= 3) && topic != 'd3'",
    "$.s['.value'].n > 1 || length($) == 2",
];
const SELECTIONS: [&[&str]; 4] = [
    &[],
    &["$.s.n", "$.m.t"],
    &["$.s", "$.n", "number($.m.n)"],
    &["$.m.n", "time($.s)"],
];

#[derive(Clone)]
struct Record {
    payload: String,
    timestamp_us: u64,
    publisher: &'static str,
}

/// The records of each object, by their levels.
#[derive(Clone, Default)]
struct Store(BTreeMap<String, BTreeMap<Vec<String>, (String, Record)>>);

fn part<'a>((topic, record): &'a (String, Record)) -> Part<'a> {
    Part {
        fields: Fields {
            topic,
            timestamp_us: record.timestamp_us,
            publisher: record.publisher,
            content_type: None,
        },
        payload: record.payload.as_bytes(),
        is_alert: topic.contains("/alerts/"),
        bytes: record.payload.len(),
    }
}

impl Store {
    fn with_object<T>(&self, root: &str, with_alerts: bool, work: impl FnOnce(Object<'_>) -> T) -> Option<T> {
        let parts = self.0.get(root)?.values().map(part);
        Object::new(
            root,
            &Vec::from_iter(parts.filter(|part| with_alerts || !part.is_alert)),
        )
        .map(work)
    }

    fn answer(&self, mut evaluation: Evaluation) -> Evaluation {
        for root in self.0.keys() {
            self.with_object(root, true, |object| evaluation.add(object).unwrap());
        }
        evaluation
    }

    /// Makes some changes, and brings `table` to them. Returns the number of those that needed no other topic.
    fn change(&mut self, table: &mut Table, now_us: u64, random: &mut StdRng) -> usize {
        let (mut unpatched, mut patched_count) = (BTreeSet::new(), 0);
        for _ in 0..*[1, 30, 700].choose(random).unwrap() {
            let root = format!("d{}", random.random_range(0..600));
            let topic = format!("{root}{}", BELOW.choose(random).unwrap());
            let (records, levels) = (
                self.0.entry(root.clone()).or_default(),
                topic.split('/').map(str::to_owned).collect(),
            );
            if random.random_bool(if topic.ends_with(['s', 'm']) { 0.1 } else { 0.7 }) {
                records.remove(&levels);
                unpatched.insert(root);
                continue;
            }
            let row = (topic, any_record(now_us, random));
            let is_created = records.insert(levels, row.clone()).is_none();
            let (root, part) = (&root, part(&row));
            match table.patch(&mut Patcher::default(), Written { root, part, is_created }, now_us) {
                true => patched_count += 1,
                false => drop(unpatched.insert(root.clone())),
            }
        }
        let mut rows = table.new_rows(now_us);
        for root in &unpatched {
            (self.with_object(root, true, |object| rows.push(object))).unwrap_or_else(|| rows.push_deleted(root));
        }
        table.update(&rows);
        patched_count
    }
}

fn any_record(now_us: u64, random: &mut StdRng) -> Record {
    let n = *[
        "1",
        "2",
        "2.50",
        "4",
        "7",
        "\"5\"",
        "\"nan\"",
        "null",
        "9007199254740993",
    ]
    .choose(random)
    .unwrap();
    let t = match random.random_range(0..300) {
        0 => "long".repeat(20_000),
        1..5 => "long".repeat(300),
        _ => ["a", "b", "c", "2027-01-04T08:00Z"].choose(random).unwrap().to_string(),
    };
    Record {
        payload: match random.random_range(0..12) {
            0 => n.to_owned(),
            1 => format!(r#"{{"s":{n},"m":[{n}]}}"#),
            2 => r#"{"n":nan}"#.to_owned(),
            _ => format!(r#"{{"n":{n},"t":"{t}"}}"#),
        },
        timestamp_us: now_us - random.random_range(0..2) * S,
        publisher: ["p1", "p2"].choose(random).unwrap(),
    }
}

fn any_query(seed: usize, random: &mut StdRng) -> Arc<Query> {
    let mut selection = Selection::default();
    SELECTIONS[seed % SELECTIONS.len()]
        .iter()
        .for_each(|text| selection.add(text).unwrap());
    let (limit, field) = (*[3, 1_000].choose(random).unwrap(), |text| Field::parse(text).unwrap());
    let goal = match random.random_range(0..4) {
        0 => Goal::Count,
        1 => Goal::Groups {
            by: Some(field("$.m.t")),
            total: Some(field("$.s.n")),
        },
        _ => Goal::Ordered {
            order: Order::default().then_by(field("$.s.n"), random.random()).unwrap(),
            limit,
        },
    };
    let condition = Condition::parse_of_query(CONDITIONS[seed % CONDITIONS.len()]).unwrap();
    Arc::new(Query::new(Some(condition), selection, goal, &Parameters::default()).unwrap())
}

#[test]
fn a_pass_and_a_live_result_equal_a_new_answer_after_each_change() {
    let mut patched_count = 0;
    for seed in 0..2 * CONDITIONS.len() + 1 {
        let mut random = StdRng::seed_from_u64(seed as u64);
        let (query, mut now_us) = (any_query(seed, &mut random), 1_800_000_000 * S);
        let inputs = query.inputs_with_selected().filter(|_| random.random_bool(0.7));
        let (mut table, mut store) = (Arc::new(Table::new(inputs.unwrap_or(query.inputs()))), Store::default());
        let (mut live, mut sent, mut copy) = (
            Evaluation::live(Arc::clone(&query), now_us),
            ClientCopy::default(),
            ObjectPage::default(),
        );
        for step in 0..14 {
            let (former, former_table) = (store.clone(), Arc::clone(&table));
            now_us += random.random_range(1..4) * S;
            patched_count += store.change(Arc::make_mut(&mut table), now_us, &mut random);
            let empty = Evaluation::new(Arc::clone(&query), now_us);
            let expected = json!(store.answer(empty.emptied()).finish().unwrap());

            let mut pass = Pass::new(empty, Arc::clone(&table), &["+"], None);
            let read = |root: &str, take: &mut dyn FnMut(Object<'_>)| {
                store.with_object(root, true, take).ok_or(TooLarge::Items)
            };
            assert!(pass.work(read, || false).unwrap());
            assert!(
                json!(pass.finish().0.finish().unwrap()) == expected,
                "a pass, seed {seed}, step {step}"
            );

            let mut changes = Step::new(&live, [former_table, Arc::clone(&table)], &["+"], now_us);
            let mut read = |side, root: &str, take: &mut dyn FnMut(Object<'_>)| {
                (if side == Side::Before { &former } else { &store })
                    .with_object(root, true, take)
                    .ok_or("no object")
            };
            while !changes.work(&mut live, &mut read, || true).unwrap() {}
            live.arrive(now_us);
            if !live.is_exact() {
                live = store.answer(Evaluation::live(Arc::clone(&query), now_us));
            }
            sent.update(&mut live)
                .into_iter()
                .for_each(|update| update.apply(&mut copy));
            assert!(json!(copy) == expected, "a live result, seed {seed}, step {step}");
        }
    }
    assert!(patched_count > 5_000, "{patched_count}");
}

#[test]
fn an_alert_passes_only_the_rows_whose_state_stays() {
    let mut passed_count = 0;
    for (seed, condition) in (0..).zip(CONDITIONS) {
        let mut random = StdRng::seed_from_u64(seed);
        let parse = |text| Condition::parse_of_query(text).unwrap();
        let rule = Rule::new(parse(condition), (seed % 2 == 0).then(|| parse("$.s.n < 2")), &[]).unwrap();
        let columns = Vec::from_iter(rule.inputs().iter().cloned().map(Input::into_column));
        let (mut table, mut store, mut now_us) = (Table::new(&columns), Store::default(), 1_800_000_000 * S);
        let mut states = BTreeMap::<String, Option<AlertState>>::new();
        for step in 0..14 {
            now_us += S;
            let moment = Moment { now_us, lapses: &[] };
            let judge = |store: &Store, root: &str, state| {
                let parsed = store.with_object(root, false, |object| object.parse(&Reach::of(rule.inputs())));
                let Ok(found) = rule.judge((root, parsed.as_ref()), state, moment, |_| {
                    Ok::<_, Infallible>(Loss::Expired)
                });
                (
                    found,
                    next_state(state, (found.verdict, found.causes), now_us, Wait::default()),
                )
            };
            // The reviews have been done.
            for root in store.0.keys() {
                let state = states.entry(root.clone()).or_default();
                *state = judge(&store, root, *state).1;
            }
            let former = table.clone();
            store.change(&mut table, now_us, &mut random);
            let (old, new) = (former.view(&columns).unwrap(), table.view(&columns).unwrap());
            for (before, after) in former
                .changes(&table, &["+"])
                .into_iter()
                .filter_map(|[before, after]| before.zip(after))
            {
                let (row, context) = (new.row(after), format!("{condition}, step {step}"));
                let state = states[row.root()];
                let (found, next) = judge(&store, row.root(), state);
                if rule.is_unaffected([old.row(before), row], moment).is_some() {
                    assert_eq!(next, state, "{context}: {}", row.root());
                    passed_count += 1;
                }
                assert!(
                    rule.judge_row(row, state, moment).is_none_or(|of_row| of_row == found),
                    "{context}"
                );
            }
        }
    }
    assert!(passed_count > 2_000, "{passed_count}");
}
