//! Random writes, crashes, queries and followers, compared with rows that are computed from all documents.
//!
//! Two members have the same rows, one by paths and one by a function. Followers move between them.

mod world;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use banyan_core::store::{Direction, MemoryStore};
use banyan_index::{
    Change, Content, FeedCursor, FollowError, Followed, Follower, IndexSnapshot, KeyRange, Query, Subject,
};
use rand::prelude::*;
use serde_json::{Value, json};

use self::world::{Documents, Member, World};

const DEFINITIONS: [&str; 2] = [
    r#"{"filter":"in/#","key":"$.keys[*]","value":"$.value"}"#,
    r#"{"filter":"in/#","map":"doc => doc.keys.forEach(key => emit(key, doc.value))"}"#,
];

/// A range of keys, as rows or as groups of a level.
#[derive(Debug, Clone)]
struct Selection(RangeInclusive<[i64; 2]>, Option<usize>);

impl Selection {
    fn any(random: &mut StdRng, level: Option<usize>) -> Self {
        let (one, other) = (any_key(random), any_key(random));
        Self(one.min(other)..=one.max(other), level)
    }

    fn ranges(&self) -> Vec<KeyRange> {
        let [start, end] = [self.0.start(), self.0.end()].map(|key| serde_json::from_value(json!(key)).ok());
        vec![KeyRange::between(start.as_ref(), end.as_ref(), true)]
    }

    fn expected(&self, documents: &Documents) -> Vec<Value> {
        let indexed = documents.iter().filter(|(topic, _)| topic.starts_with("in/"));
        let rows = indexed.flat_map(|(topic, (keys, value))| keys.iter().map(move |key| (key, topic, *value)));
        let mut rows: Vec<_> = rows.filter(|(key, ..)| self.0.contains(*key)).collect();
        rows.sort_unstable();
        let Some(level) = self.1 else {
            return rows
                .iter()
                .map(|(key, topic, value)| json!([topic, { "key": key, "value": value }]))
                .collect();
        };
        let groups = rows.chunk_by(|one, other| one.0[..level] == other.0[..level]).map(|rows| {
            let (key, values) = ((level > 0).then(|| &rows[0].0[..level]), || rows.iter().map(|row| row.2));
            json!({ "key": key, "count": rows.len(), "sum": values().sum::<i64>(), "min": values().min(), "max": values().max() })
        });
        groups.collect()
    }

    fn query(&self, snapshot: &IndexSnapshot, direction: Direction, page_items: usize) -> Vec<Value> {
        let mut query = Query::new(self.1.map_or(Subject::Rows, Subject::Groups), self.ranges(), direction);
        let (mut items, mut more) = (Vec::new(), true);
        while more {
            let chunk = query.read(snapshot, page_items).unwrap();
            chunk.items.last().inspect(|last| query.skip_through(last));
            more = chunk.more;
            items.extend(chunk.items.iter().map(|item| match &item.content {
                Content::Row { topic, row, .. } => json!([topic, row.render().unwrap()]),
                Content::Group(totals) => json!(totals.render(&item.place).unwrap()),
                Content::Error(error) => panic!("{error:?}"),
            }));
        }
        if direction == Direction::Descending {
            items.reverse();
        }
        items
    }
}

struct Reader {
    selection: Selection,
    member: usize,
    /// `None` while it is disconnected.
    follower: Option<Follower>,
    cursor: FeedCursor,
    copy: BTreeMap<Vec<u8>, Vec<Value>>,
}

impl Reader {
    /// Reads some changes. Returns whether the copy was complete, and was compared.
    fn read(&mut self, random: &mut StdRng, (snapshot, documents): &(IndexSnapshot, Documents)) -> bool {
        let followed = Followed {
            ranges: self.selection.ranges(),
            group_level: self.selection.1,
        };
        let mut follower = self
            .follower
            .take()
            .unwrap_or_else(|| Follower::new(followed, self.cursor.clone()));
        let (mut items, topics_max) = (Vec::new(), 1 << random.random_range(0..10));
        let more = if follower.skip_to(snapshot) {
            Ok(false)
        } else {
            follower.read(snapshot, &|_| true, topics_max, &mut items)
        };
        if more == Err(FollowError::TooOld) {
            (self.cursor, self.copy) = Default::default();
            return false;
        }
        let breaks_after = random.random_bool(0.2).then(|| random.random_range(0..=items.len()));
        for item in items.into_iter().take(breaks_after.unwrap_or(usize::MAX)) {
            self.cursor = item.cursor;
            match item.change {
                Change::Rows(topic, rows) => self.copy.insert(
                    topic.as_bytes().to_vec(),
                    rows.iter()
                        .map(|row| json!([topic.as_str(), row.render().unwrap()]))
                        .collect(),
                ),
                Change::Group(prefix, totals) if totals.count == 0 => self.copy.remove(&prefix[..]),
                Change::Group(prefix, totals) => self
                    .copy
                    .insert(prefix.to_vec(), vec![json!(totals.render(&prefix).unwrap())]),
            };
        }
        if breaks_after.is_some() {
            self.member = random.random_range(0..DEFINITIONS.len());
            return false;
        }
        self.cursor = self.follower.insert(follower).cursor().clone();
        if more.unwrap() {
            return false;
        }
        let mut copy: Vec<_> = self.copy.values().flatten().cloned().collect();
        copy.sort_by_cached_key(|row| [0, 1].map(|at| row[1]["key"][at].as_i64()));
        assert_eq!(copy, self.selection.expected(documents), "{:?}", self.selection);
        true
    }
}

fn any_key(random: &mut StdRng) -> [i64; 2] {
    [random.random_range(-1..3), random.random_range(0..9)]
}

fn write(random: &mut StdRng, world: &mut World, leaves: u32) {
    let branch = ["in/a", "in/b", "in/c", "out"].choose(random).unwrap();
    let topic = format!("{branch}/{}", random.random_range(0..leaves));
    if random.random_ratio(1, 5) {
        return world.delete(&topic);
    }
    let keys = (0..random.random_range(0..8)).map(|_| any_key(random)).collect();
    world.put(topic, keys, random.random_range(-500..500));
}

fn run(seed: u64, leaves: u32, rounds: usize) {
    println!("seed {seed}");
    let (random, mut world) = (&mut StdRng::seed_from_u64(seed), World::new());
    let mut members = DEFINITIONS.map(|definition| Member::open(definition, MemoryStore::new()));
    let levels = [None, None, Some(0), Some(1), Some(2)];
    let mut readers = levels.map(|level| Reader {
        selection: Selection::any(random, level),
        member: 0,
        follower: None,
        cursor: FeedCursor::default(),
        copy: BTreeMap::new(),
    });
    (0..leaves * 8).for_each(|_| write(random, &mut world, leaves));
    let mut compared = 0;
    for _ in 0..rounds {
        let (member, reader) = (
            random.random_range(0..members.len()),
            readers.choose_mut(random).unwrap(),
        );
        match random.random_range(0..200) {
            0 => world.delete(["in/a/#", "#"].choose(random).unwrap()),
            1..4 => world.drop_tombstones(),
            4..7 => members[member].crash(),
            7..25 => members[member].save(),
            25..60 => (0..=leaves / 4).for_each(|_| write(random, &mut world, leaves)),
            60..120 => members[member].work(&mut world),
            120..140 => {
                let Some((snapshot, documents)) = &members[member].latest else {
                    continue;
                };
                let selection = Selection::any(random, reader.selection.1);
                let direction = *[Direction::Ascending, Direction::Descending].choose(random).unwrap();
                assert_eq!(
                    selection.query(snapshot, direction, random.random_range(1..40)),
                    selection.expected(documents),
                    "{selection:?}"
                );
            }
            _ => {
                let latest = members[reader.member]
                    .latest
                    .as_ref()
                    .filter(|(snapshot, _)| snapshot.revision() >= reader.cursor.revision);
                compared += usize::from(latest.is_some_and(|latest| reader.read(random, latest)));
            }
        }
    }
    assert!(compared > rounds / 50, "only {compared} copies were compared");
}

#[test]
fn few_rows_that_come_and_go_often() {
    (0..10).for_each(|seed| run(seed, 2, 2_000));
}

#[test]
fn enough_rows_for_several_runs() {
    (0..2).for_each(|seed| run(seed, 200, 600));
}

#[test]
fn a_build_continues_at_its_checkpoint() {
    let mut world = World::new();
    (0..100).for_each(|number| world.put(format!("in/{number}"), vec![[0, number]], 1));
    let mut member = Member::open(DEFINITIONS[1], MemoryStore::new());
    member.work(&mut world);
    member.indexer.begin_checkpoint().unwrap().write().unwrap();
    member.crash();
    member.work(&mut world);
    assert_eq!(
        (member.indexer.statistics().scanned, member.indexer.statistics().rows),
        (75, 75)
    );
}
