//! The result of a query, as objects are added and removed.
//!
//! It holds the result and nothing about the other objects. So a change is the removal of the object as it was, and the addition of the
//! object as it is. A live result also holds a reserve of the next objects, extremes, doubts and times. When one of those is used up, it is
//! no longer [exact](Evaluation::is_exact), and the caller evaluates all objects again.

use std::collections::BTreeMap;
use std::sync::Arc;

use banyan_api::object::{DOUBTS_MAX, GROUPS_MAX, ObjectDoubt, ObjectItem, ObjectPage, RESULT_BYTES_MAX};
use banyan_core::keyspace::topic::put_topic_key;

use super::firsts::Firsts;
use super::groups::Group;
use super::mixture::{Mixture, Types};
use super::select::Selected;
use super::share::{Doubt, Place, Share};
use super::{Answer, Goal, Order, Query, TooLarge, raw};
use crate::document::alone_if_large;
use crate::input::Source;
use crate::{Fit, Folded, Object};

/// The reserves of a live result: objects after its last one, numbers at each end of a group, doubts, and objects that wait for the clock.
const SPARE_ROWS: usize = 256;
const SPARE_EXTREMES: usize = 32;
const SPARE_DOUBTS: usize = 64;
const REVIEWS_MAX: usize = 4_096;
/// Approximate memory of an entry of a map, without its texts, of the numbers of a group, and of a doubt. Bytes.
const ENTRY_BYTES: usize = 128;
const EXTREMES_BYTES: usize = 1_536;
const DOUBT_BYTES: usize = 320;

/// An object of the result.
#[derive(PartialEq, Eq)]
pub(super) struct Row {
    pub topic: String,
    /// `None` if it is too large to be returned. It then keeps its place, and is a doubt while that is within the limit.
    pub selected: Option<Selected>,
}

/// The numbers of objects in a result.
#[derive(Clone, Copy, Default)]
pub(super) struct Counts {
    pub matches: u64,
    /// Without those of the [`Mixture`].
    mismatched: u64,
    /// The mismatched objects that are too large to be judged.
    too_large: u64,
    /// The matches that are rows, or follow the rows.
    ranked: u64,
}

/// See the module.
pub struct Evaluation {
    pub(super) query: Arc<Query>,
    is_live: bool,
    /// The time for `age()`, microseconds since the Unix epoch.
    now_us: u64,
    pub(super) counts: Counts,
    /// The first objects, by rank.
    pub(super) rows: Firsts<Vec<u8>, Arc<Row>>,
    pub(super) groups: BTreeMap<Vec<u8>, Group>,
    /// The first doubts, by the key of their root.
    doubts: Firsts<Vec<u8>, ObjectDoubt>,
    mixture: Box<Mixture>,
    /// The roots whose verdict the clock may change, by that time.
    reviews: Firsts<(u64, String), ()>,
    /// The size of the texts of `rows`, and of the keys of `groups`.
    bytes: usize,
    /// Whether a row was too large to be returned.
    has_cut_rows: bool,
    /// Whether `rows` or `groups` may have changed since a client's copy was compared with them.
    pub(super) is_touched: bool,
    /// Whether an object was removed that was not counted. That is a bug: tests panic, and a release repeats the scan.
    is_miscounted: bool,
}

impl Row {
    pub fn render(&self, index: Option<usize>) -> ObjectItem {
        let (json, computed) = self.selected.clone().unwrap_or_default();
        ObjectItem {
            topic: self.topic.clone(),
            index,
            json: raw(json),
            computed: computed.map(raw),
        }
    }

    pub fn bytes(&self, rank: &[u8]) -> usize {
        let of_selected = |(json, computed): &Selected| json.len() + computed.as_ref().map_or(0, String::len);
        rank.len() + self.topic.len() + self.selected.as_ref().map_or(0, of_selected)
    }
}

impl Counts {
    #[inline]
    fn of(share: &Share<'_>) -> Self {
        Self {
            matches: (share.place != Place::Outside).into(),
            mismatched: share.doubt.is_some().into(),
            too_large: matches!(share.doubt, Some(Doubt::TooLarge)).into(),
            ranked: matches!(share.place, Place::Row | Place::Beyond).into(),
        }
    }

    #[inline]
    fn combine(self, other: Self, operation: fn(u64, u64) -> Option<u64>) -> Option<Self> {
        Some(Self {
            matches: operation(self.matches, other.matches)?,
            mismatched: operation(self.mismatched, other.mismatched)?,
            too_large: operation(self.too_large, other.too_large)?,
            ranked: operation(self.ranked, other.ranked)?,
        })
    }
}

impl Evaluation {
    /// Begins a single answer, without objects.
    pub fn new(query: Arc<Query>, now_us: u64) -> Self {
        Self {
            query,
            is_live: false,
            now_us,
            counts: Counts::default(),
            rows: Firsts::default(),
            groups: BTreeMap::new(),
            doubts: Firsts::default(),
            mixture: Box::default(),
            reviews: Firsts::default(),
            bytes: 0,
            has_cut_rows: false,
            is_touched: true,
            is_miscounted: false,
        }
    }

    /// Begins a live result, without objects.
    pub fn live(query: Arc<Query>, now_us: u64) -> Self {
        Self {
            is_live: true,
            ..Self::new(query, now_us)
        }
    }

    /// An evaluation of the same question at the same time, without objects.
    #[must_use]
    pub fn emptied(&self) -> Self {
        Self {
            is_live: self.is_live,
            ..Self::new(Arc::clone(&self.query), self.now_us)
        }
    }

    /// The question. The [`Folded`] of [`replace`](Self::replace) must have what [decides](Query::deciding) it.
    pub const fn query(&self) -> &Arc<Query> {
        &self.query
    }

    /// Whether it is a page, which takes its objects in the order of their topics until it is full.
    pub fn is_paged(&self) -> bool {
        !self.is_live && matches!(self.query.goal, Goal::Page { .. })
    }

    /// Whether it is a page that takes no further object.
    pub fn is_full(&self) -> bool {
        self.fills_within(1)
    }

    /// Whether it is a page that `factor` times the objects so far would fill.
    pub fn fills_within(&self, factor: usize) -> bool {
        self.is_paged()
            && (self.rows.held.len() * factor >= self.query.limit() || self.bytes * factor >= RESULT_BYTES_MAX)
    }

    /// The number of objects that it holds.
    pub fn row_count(&self) -> usize {
        self.rows.held.len()
    }

    /// The root of the last object that it holds.
    pub fn last_root(&self) -> Option<&str> {
        self.rows.held.last_key_value().map(|(_, row)| row.topic.as_str())
    }

    /// Whether it is a page that returns each object that it reads.
    pub fn takes_all(&self) -> bool {
        self.is_paged() && self.query.condition.is_none()
    }

    /// Takes a further object.
    ///
    /// # Errors
    /// There are too many groups.
    pub fn add(&mut self, object: Object<'_>) -> Result<(), TooLarge> {
        self.replace_unparsed([None, Some(object)], self.now_us);
        self.check_groups()
    }

    /// Removes an object as it was at the time of this result, and adds it as it is at `now_us`. `read` passes its topics to its
    /// argument; it is called only if the object is among the first ones. [`arrive`](Self::arrive) follows the last change.
    pub fn replace(
        &mut self,
        [before, after]: [Option<&Folded>; 2],
        now_us: u64,
        read: impl FnOnce(&mut dyn FnMut(Object<'_>)),
    ) {
        let query = Arc::clone(&self.query);
        let mut key = Vec::new();
        if let Some(before) = before {
            before.with_source(|source| self.take_back(&query, (source, before.fit), &mut key));
        }
        if after
            .is_some_and(|after| after.with_source(|source| self.take(&query, (source, after.fit), now_us, &mut key)))
        {
            read(&mut |object| self.insert_object(std::mem::take(&mut key), object));
        }
    }

    /// Removes an object as it was at the time of this result. `query` is its own, and `key` a buffer.
    pub(super) fn take_back<'a>(&mut self, query: &'a Query, object: (&impl Source<'a>, Fit), key: &mut Vec<u8>) {
        let share = query.share_of(object, self.now_us, self.rows.horizon(), key);
        self.remove(&share, object.0.topic(), key);
    }

    /// Adds an object as it is at `now_us`. Returns whether its row must [follow](Self::insert_row), at the rank in `key`.
    pub(super) fn take<'a>(
        &mut self,
        query: &'a Query,
        object: (&impl Source<'a>, Fit),
        now_us: u64,
        key: &mut Vec<u8>,
    ) -> bool {
        let share = query.share_of(object, now_us, self.rows.horizon(), key);
        self.insert(&share, || object.0.topic(), key);
        share.place == Place::Row
    }

    /// As [`replace`](Self::replace), for objects that are not parsed yet.
    pub fn replace_unparsed(&mut self, objects: [Option<Object<'_>>; 2], now_us: u64) {
        let _alone = alone_if_large(objects.iter().flatten().map(|object| object.bytes()).sum());
        let [before, after] = objects;
        if let Some(before) = before {
            self.replace([Some(&before.parse(self.query.deciding())), None], now_us, |_| ());
        }
        if let Some(after) = after {
            self.replace([None, Some(&after.parse(self.query.deciding()))], now_us, |take| {
                take(after);
            });
        }
    }

    /// The roots that must be [replaced](Self::replace) at `now_us`, also if they have not changed.
    pub fn due(&self, now_us: u64) -> impl Iterator<Item = &str> {
        let due = self.reviews.held.keys().take_while(move |(at_us, _)| *at_us <= now_us);
        due.map(|(_, root)| root.as_str())
    }

    /// The time of this result.
    pub const fn now_us(&self) -> u64 {
        self.now_us
    }

    /// Ends the changes that lead to the time `now_us`, which is not before that of this result.
    pub fn arrive(&mut self, now_us: u64) {
        assert!(now_us >= self.now_us, "the time of a result never goes back");
        self.now_us = now_us;
        self.reviews.held = self.reviews.held.split_off(&(now_us + 1, String::new()));
    }

    /// Whether no reserve is used up. After a pass over all objects, only a result that is too large is not exact.
    pub fn is_exact(&self) -> bool {
        !self.is_miscounted
            && self.rows.has(self.query.limit())
            && self.doubts.has(DOUBTS_MAX)
            && self.mixture.has(DOUBTS_MAX)
            && self.reviews.admits(&(self.now_us + 1, String::new()))
            && (!self.is_touched || self.groups.values().all(Group::is_exact))
    }

    /// # Errors
    /// There are too many groups.
    pub fn check_groups(&self) -> Result<(), TooLarge> {
        let fits = self.groups.is_empty() || self.groups.len() <= GROUPS_MAX && self.bytes <= RESULT_BYTES_MAX;
        if !fits {
            return Err(TooLarge::Groups);
        }
        Ok(())
    }

    /// # Errors
    /// The first objects have not fitted.
    pub fn check_rows(&self) -> Result<(), TooLarge> {
        if !self.rows.has(self.query.limit()) {
            return Err(TooLarge::Items);
        }
        Ok(())
    }

    /// Whether the update of a client's copy may take more than about a millisecond.
    pub fn has_large_change(&self) -> bool {
        self.is_touched && self.bytes() > 512 * 1024
    }

    /// The approximate memory of the result, in bytes.
    pub fn bytes(&self) -> usize {
        let has_totals = matches!(self.query.goal, Goal::Groups { total: Some(_), .. });
        let group_bytes = 2 * ENTRY_BYTES + if has_totals { EXTREMES_BYTES } else { 0 };
        let root_bytes = self.reviews.held.keys().next().map_or(0, |(_, root)| root.len());
        self.bytes
            + self.rows.held.len() * ENTRY_BYTES
            + self.groups.len() * group_bytes
            + self.doubts.held.len() * DOUBT_BYTES
            + self.mixture.root_count() * ENTRY_BYTES
            + self.reviews.held.len() * (ENTRY_BYTES / 2 + root_bytes)
    }

    /// The result, without a revision and a cursor.
    ///
    /// # Errors
    /// The result is too large.
    pub fn finish(self) -> Result<ObjectPage, TooLarge> {
        self.into_answer().map(Answer::into_page)
    }

    /// As [`finish`](Self::finish), with its objects as text.
    ///
    /// # Errors
    /// The result is too large.
    pub fn into_answer(self) -> Result<Answer, TooLarge> {
        self.check_rows()?;
        let groups = self.groups.iter().map(|(key, group)| group.totals().render(key));
        let page = ObjectPage {
            count: (!self.is_paged()).then_some(self.counts.matches),
            mismatched: self.mismatched(),
            too_large: self.too_large(),
            doubts: self.doubts(),
            groups: matches!(self.query.goal, Goal::Groups { .. }).then(|| groups.collect()),
            after: if self.is_paged() { None } else { self.after() },
            ..ObjectPage::default()
        };
        let rows = self.returned_rows().map(|(_, row)| Arc::clone(row)).collect();
        Ok(Answer { page, rows })
    }

    /// The root and the JSON of each object that a client gets.
    pub fn returned_json(&self) -> impl Iterator<Item = (&str, &str)> {
        (self.returned_rows()).filter_map(|(_, row)| Some((row.topic.as_str(), row.selected.as_ref()?.0.as_str())))
    }

    /// The rows that a client gets, by rank.
    pub(super) fn returned_rows(&self) -> impl Iterator<Item = (&Vec<u8>, &Arc<Row>)> {
        let rows = self.rows.held.iter().take(self.query.limit());
        rows.filter(|(_, row)| row.selected.is_some())
    }

    /// The rows that a client would get, if they were not too large.
    fn cut_rows(&self) -> impl Iterator<Item = &Arc<Row>> {
        let count = if self.has_cut_rows { self.query.limit() } else { 0 };
        self.rows.held.values().take(count).filter(|row| row.selected.is_none())
    }

    pub(super) fn mismatched(&self) -> u64 {
        self.counts.mismatched + self.mixture.doubt_count() + self.cut_rows().count() as u64
    }

    pub(super) fn too_large(&self) -> u64 {
        self.counts.too_large + self.cut_rows().count() as u64
    }

    pub(super) fn doubts(&self) -> Vec<ObjectDoubt> {
        let fields = self.query.goal.fields();
        let own = self
            .doubts
            .held
            .iter()
            .take(DOUBTS_MAX)
            .map(|(key, doubt)| (key, doubt.clone()));
        let counted = own.chain(self.mixture.doubts(&fields, DOUBTS_MAX));
        let mut by_key = BTreeMap::from_iter(counted.map(|(key, doubt)| (key.clone(), doubt)));
        by_key.extend(self.cut_rows().take(DOUBTS_MAX).map(|row| {
            let (topic, cause) = (row.topic.clone(), Doubt::TooLarge.to_string());
            (key_of(&topic), ObjectDoubt { topic, cause })
        }));
        by_key.into_values().take(DOUBTS_MAX).collect()
    }

    /// The most doubts of one kind that it holds.
    const fn doubts_max(&self) -> usize {
        DOUBTS_MAX + if self.is_live { SPARE_DOUBTS } else { 0 }
    }

    /// The position of its last row, if others follow.
    pub(super) fn after(&self) -> Option<String> {
        let last = self
            .query
            .limit()
            .checked_sub(1)
            .filter(|last| self.counts.ranked > *last as u64 + 1)?;
        let rank = self.rows.held.keys().nth(last)?;
        Some(match &self.query.goal {
            Goal::Ordered { order, .. } => order.position_of(rank),
            _ => Order::default().position_of(rank),
        })
    }

    /// The most rows that it holds.
    pub(super) fn rows_max(&self) -> usize {
        self.query.limit() + if self.is_live { SPARE_ROWS } else { 0 }
    }

    /// Counts an object. Its row, if it has one, [follows](Self::insert_row).
    #[inline]
    pub(super) fn insert<'a>(&mut self, share: &Share<'_>, root: impl Fn() -> &'a str, key: &[u8]) {
        self.counts = (self.counts.combine(Counts::of(share), u64::checked_add)).unwrap_or(self.counts);
        if let Some(doubt) = share.doubt {
            self.insert_doubt(root(), doubt);
        }
        if share.types != Types::default() {
            self.mixture.add(share.types, &root, self.doubts_max());
        }
        if self.is_live
            && let Some(at_us) = share.review_at_us
        {
            self.review(at_us, root());
        }
        if let Place::Group(number) = share.place {
            self.insert_numbers(key, &[number]);
        }
    }

    /// Counts so many objects at `place`, which need neither a row nor a doubt.
    #[inline]
    pub(super) fn insert_many(&mut self, place: Place, types: Types, count: u64) {
        self.counts.matches += count;
        self.counts.ranked += if place == Place::Beyond { count } else { 0 };
        self.mixture.add_many(types, count);
    }

    /// Adds objects that are counted already to the group of `key`, each with its number.
    #[inline]
    pub(super) fn insert_numbers(&mut self, key: &[u8], numbers: &[Option<f64>]) {
        let extremes_max = if self.is_live { SPARE_EXTREMES } else { 1 };
        let add_to = |group: &mut Group| numbers.iter().for_each(|number| group.add(*number, extremes_max));
        match self.groups.get_mut(key) {
            Some(group) => add_to(group),
            None => {
                self.bytes += key.len();
                add_to(self.groups.entry(key.to_vec()).or_default());
            }
        }
        self.is_touched = true;
    }

    /// Whether the object at `root` may have to be named as a doubt, if its first field is a string.
    pub(super) fn lists_string_at(&self, root: &str) -> bool {
        self.mixture.lists(&key_of(root))
    }

    fn insert_doubt(&mut self, root: &str, doubt: Doubt<'_>) {
        let key = key_of(root);
        if self.doubts.admits(&key) {
            let topic = root.to_owned();
            let cause = doubt.to_string();
            self.doubts.insert(key, ObjectDoubt { topic, cause }, self.doubts_max());
        }
    }

    fn review(&mut self, at_us: u64, root: &str) {
        if self
            .reviews
            .horizon()
            .is_none_or(|(horizon_us, horizon)| (at_us, root) < (*horizon_us, horizon))
        {
            self.reviews.insert((at_us, root.to_owned()), (), REVIEWS_MAX);
        }
    }

    pub(super) fn insert_object(&mut self, rank: Vec<u8>, object: Object<'_>) {
        let selected = (object.fit() == Fit::Needed).then(|| self.query.select(object));
        self.insert_row(rank, object.root().to_owned(), selected);
    }

    pub(super) fn insert_row(&mut self, rank: Vec<u8>, topic: String, selected: Option<Selected>) {
        self.has_cut_rows |= selected.is_none();
        let row = Row { topic, selected };
        self.bytes += row.bytes(&rank);
        self.rows.held.insert(rank, Arc::new(row));
        self.is_touched = true;
        // A page ends its scan instead.
        while !self.is_paged()
            && (self.rows.held.len() > self.rows_max() || self.bytes > RESULT_BYTES_MAX)
            && let Some((rank, row)) = self.rows.evict()
        {
            self.bytes -= row.bytes(rank);
        }
    }

    fn remove(&mut self, share: &Share<'_>, root: &str, key: &[u8]) {
        let Some(counts) = self.counts.combine(Counts::of(share), u64::checked_sub) else {
            debug_assert!(false, "{root} is removed, but was not counted");
            self.is_miscounted = true;
            return;
        };
        self.counts = counts;
        self.mixture.remove(share.types, root);
        if share.doubt.is_some() {
            self.doubts.held.remove(&key_of(root));
        }
        if let Some(at_us) = share.review_at_us {
            self.reviews.held.remove(&(at_us, root.to_owned()));
        }
        match share.place {
            Place::Row if let Some(row) = self.rows.held.remove(key) => self.bytes -= row.bytes(key),
            Place::Group(number) if let Some(group) = self.groups.get_mut(key) => {
                group.remove(number);
                if group.count == 0 {
                    self.groups.remove(key);
                    self.bytes -= key.len();
                }
            }
            _ => return,
        }
        self.is_touched = true;
    }
}

fn key_of(root: &str) -> Vec<u8> {
    let mut key = Vec::with_capacity(1 + root.len());
    put_topic_key(root.as_bytes(), &mut key);
    key
}
