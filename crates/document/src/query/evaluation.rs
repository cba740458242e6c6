//! The result of a query, as objects are added and removed.
//!
//! It holds the result and nothing about the other objects. So a change is the removal of the object as it was, and the addition of the
//! object as it is. A live result also holds a reserve of the next objects, extremes and times. When one of those is used up, it is no
//! longer [exact](Evaluation::is_exact), and the caller evaluates all objects again.

use std::collections::BTreeMap;
use std::sync::Arc;

use banyan_api::object::{GROUPS_MAX, ObjectItem, ObjectPage, RESULT_BYTES_MAX};
use banyan_core::keyspace::topic::put_topic_key;

use super::firsts::Firsts;
use super::groups::Group;
use super::{Field, Goal, Query, TooLarge, raw};
use crate::condition::ConditionResult;
use crate::document::alone_if_large;
use crate::{Folded, Members, Object, Value, key};

/// Values are ordered by this many bytes of their keys.
const ORDER_BYTES_MAX: usize = 1024;
/// The reserves of a live result: objects after its last one, numbers at each end of a group, and objects that wait for the clock.
const SPARE_ROWS: usize = 256;
const SPARE_EXTREMES: usize = 32;
const REVIEWS_MAX: usize = 4_096;
/// Approximate memory of an entry of a map, without its texts, and of the numbers of a group. Bytes.
const ENTRY_BYTES: usize = 128;
const EXTREMES_BYTES: usize = 1_536;

/// An object of the result.
#[derive(PartialEq, Eq)]
pub(super) struct Row {
    pub topic: String,
    /// Empty if the object is too large. That fails the query only once the row is among those that it returns.
    json: String,
}

/// The part that one object has in a result.
struct Share {
    verdict: ConditionResult,
    /// The key of its group. Or its rank: whether it lacks the value, the key of that, and the key of its root.
    key: Vec<u8>,
    /// Its number for the totals.
    number: Option<f64>,
}

/// See the module.
pub struct Evaluation {
    pub(super) query: Arc<Query>,
    is_live: bool,
    /// The time for `age()`, microseconds since the Unix epoch.
    now_us: u64,
    /// The members that decide about an object, and those that are returned.
    deciding: Arc<Members>,
    returned: Arc<Members>,
    pub(super) match_count: u64,
    pub(super) mismatched: u64,
    /// By rank.
    pub(super) rows: Firsts<Vec<u8>, Arc<Row>>,
    pub(super) groups: BTreeMap<Vec<u8>, Group>,
    /// The roots whose verdict the clock may change, by that time.
    reviews: Firsts<(u64, String), ()>,
    /// Of the texts of `rows`, and of the keys of `groups`.
    bytes: usize,
    /// Whether `rows` or `groups` may have changed since a client's copy was compared with them.
    pub(super) is_touched: bool,
    /// Whether an object was removed that was not counted. That is a bug: tests panic, and a release repeats the scan.
    is_miscounted: bool,
}

impl Row {
    pub fn render(&self, index: Option<usize>) -> ObjectItem {
        ObjectItem {
            topic: self.topic.clone(),
            index,
            json: raw(self.json.clone()),
        }
    }

    const fn bytes(&self, rank: &[u8]) -> usize {
        rank.len() + self.topic.len() + self.json.len()
    }
}

impl Evaluation {
    /// Begins a single answer, without objects.
    pub fn new(query: Arc<Query>, now_us: u64) -> Self {
        Self {
            deciding: Arc::new(query.deciding()),
            returned: Arc::new(query.selection.members()),
            query,
            is_live: false,
            now_us,
            match_count: 0,
            mismatched: 0,
            rows: Firsts::default(),
            groups: BTreeMap::new(),
            reviews: Firsts::default(),
            bytes: 0,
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

    /// The members that the [`Folded`] of [`replace`](Self::replace) must have.
    pub const fn deciding(&self) -> &Arc<Members> {
        &self.deciding
    }

    /// The members that the objects of the result have.
    pub const fn returned(&self) -> &Arc<Members> {
        &self.returned
    }

    /// The members on whose values the result depends. Other topics matter only when they are created or deleted.
    pub fn watched(&self) -> Members {
        self.deciding.influencing(match self.query.goal {
            Goal::Page { .. } | Goal::Ordered { .. } => &self.returned,
            Goal::Count | Goal::Groups { .. } => &self.deciding,
        })
    }

    fn is_paged(&self) -> bool {
        !self.is_live && matches!(self.query.goal, Goal::Page { .. })
    }

    /// Whether a page is full, so that it takes no further object. Its objects come in the order of their topics.
    pub fn is_full(&self) -> bool {
        self.is_paged() && (self.rows.held.len() >= self.query.limit() || self.bytes >= RESULT_BYTES_MAX)
    }

    /// Takes a further object.
    ///
    /// # Errors
    /// There are too many groups.
    pub fn add(&mut self, object: Object<'_>) -> Result<(), TooLarge> {
        let _alone = alone_if_large(object.bytes());
        let folded = object.parse(&self.deciding);
        if let Some(rank) = self.insert(&folded, self.now_us) {
            self.insert_row(rank, folded.root(), object);
        }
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
        if let Some(before) = before {
            self.remove(before);
        }
        if let Some(after) = after
            && let Some(mut rank) = self.insert(after, now_us)
        {
            read(&mut |object| self.insert_row(std::mem::take(&mut rank), after.root(), object));
        }
    }

    /// As [`replace`](Self::replace), for objects that are not parsed yet.
    pub fn replace_unparsed(&mut self, objects: [Option<Object<'_>>; 2], now_us: u64) {
        let _alone = alone_if_large(objects.iter().flatten().map(|object| object.bytes()).sum());
        let [before, after] = objects;
        let before = before.map(|object| object.parse(&self.deciding));
        self.replace([before.as_ref(), None], now_us, |_| ());
        drop(before);
        let folded = after.map(|object| object.parse(&self.deciding));
        self.replace([None, folded.as_ref()], now_us, |take| after.into_iter().for_each(take));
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
        self.now_us = now_us;
        self.reviews.held = self.reviews.held.split_off(&(now_us + 1, String::new()));
    }

    /// Whether no reserve is used up. After a pass over all objects, only a result that is too large is not exact.
    pub fn is_exact(&self) -> bool {
        !self.is_miscounted
            && self.rows.has(self.query.limit())
            && self.reviews.admits(&(self.now_us + 1, String::new()))
            && (!self.is_touched || self.groups.values().all(Group::is_exact))
    }

    /// # Errors
    /// There are too many groups.
    pub fn check_groups(&self) -> Result<(), TooLarge> {
        let fits = self.groups.is_empty() || self.groups.len() <= GROUPS_MAX && self.bytes <= RESULT_BYTES_MAX;
        fits.then_some(()).ok_or(TooLarge::Groups)
    }

    /// # Errors
    /// The first objects have not fitted, or one of them has not.
    pub fn check_rows(&self) -> Result<(), TooLarge> {
        let mut returned = self.rows.held.values().take(self.query.limit());
        if self.is_touched
            && let Some(row) = returned.find(|row| row.json.is_empty())
        {
            return Err(TooLarge::Object(row.topic.clone()));
        }
        self.rows.has(self.query.limit()).then_some(()).ok_or(TooLarge::Items)
    }

    /// Whether the update of a client's copy may take more than about a millisecond.
    pub fn has_large_change(&self) -> bool {
        self.is_touched && self.bytes() > 512 * 1024
    }

    /// Its approximate memory.
    pub fn bytes(&self) -> usize {
        let has_totals = matches!(self.query.goal, Goal::Groups { total: Some(_), .. });
        let group_bytes = 2 * ENTRY_BYTES + if has_totals { EXTREMES_BYTES } else { 0 };
        let root_bytes = self.reviews.held.keys().next().map_or(0, |(_, root)| root.len());
        self.bytes
            + self.rows.held.len() * ENTRY_BYTES
            + self.groups.len() * group_bytes
            + self.reviews.held.len() * (ENTRY_BYTES / 2 + root_bytes)
    }

    /// The result, without a revision and a cursor.
    ///
    /// # Errors
    /// It is too large.
    pub fn finish(self) -> Result<ObjectPage, TooLarge> {
        self.check_rows()?;
        let groups = self.groups.iter().map(|(key, group)| group.totals().render(key));
        let rows = self.rows.held.values().take(self.query.limit());
        Ok(ObjectPage {
            count: Some(self.match_count).filter(|_| !self.is_paged()),
            mismatched: self.mismatched,
            items: rows.map(|row| row.render(None)).collect(),
            groups: matches!(self.query.goal, Goal::Groups { .. }).then(|| groups.collect()),
            ..ObjectPage::default()
        })
    }

    fn share_of(&self, folded: &Folded, now_us: u64) -> Share {
        let (query, document) = (&*self.query, folded.document());
        let verdict = match &query.condition {
            Some(condition) => condition.evaluate(&document, Some((&folded.times, &query.parameters, now_us))),
            None => ConditionResult {
                is_met: true,
                has_mismatch: false,
                review_at_us: None,
            },
        };
        let mut share = Share {
            verdict,
            key: Vec::new(),
            number: None,
        };
        let key_of = |field: &Field| field.0.select(&document).map(|value| key::encode(&value));
        match &query.goal {
            _ if !verdict.is_met => {}
            Goal::Count => {}
            Goal::Page { .. } => put_topic_key(folded.root().as_bytes(), &mut share.key),
            Goal::Ordered { by, is_descending, .. } => {
                // No key is a prefix of another, so inverted bytes have the opposite order.
                let mask = if *is_descending { u8::MAX } else { 0 };
                let key = key_of(by).unwrap_or_default();
                share
                    .key
                    .reserve(key.len().min(ORDER_BYTES_MAX) + folded.root().len() + 2);
                share.key.push(key.is_empty().into());
                share
                    .key
                    .extend(key.iter().take(ORDER_BYTES_MAX).map(|byte| byte ^ mask));
                put_topic_key(folded.root().as_bytes(), &mut share.key);
            }
            Goal::Groups { by, total } => {
                share.key = by
                    .as_ref()
                    .and_then(key_of)
                    .unwrap_or_else(|| key::encode(&Value::Null));
                match total.as_ref().and_then(|total| total.0.select(&document)).as_deref() {
                    Some(Value::Number(number)) => share.number = Some(*number),
                    Some(Value::Null) | None => {}
                    Some(_) => share.verdict.has_mismatch = true,
                }
            }
        }
        share
    }

    /// Counts an object. Returns its rank if it needs a row.
    fn insert(&mut self, folded: &Folded, now_us: u64) -> Option<Vec<u8>> {
        let Share { verdict, key, number } = self.share_of(folded, now_us);
        self.match_count += u64::from(verdict.is_met);
        self.mismatched += u64::from(verdict.has_mismatch);
        if let Some(at_us) = verdict.review_at_us.filter(|_| self.is_live) {
            self.review((at_us, folded.root().to_owned()));
        }
        match self.query.goal {
            _ if !verdict.is_met => None,
            Goal::Count => None,
            Goal::Page { .. } | Goal::Ordered { .. } => self.rows.admits(&key).then_some(key),
            Goal::Groups { .. } => {
                let key_bytes = key.len();
                let group = self.groups.entry(key).or_default();
                self.bytes += if group.count == 0 { key_bytes } else { 0 };
                group.add(number, if self.is_live { SPARE_EXTREMES } else { 1 });
                self.is_touched = true;
                None
            }
        }
    }

    fn review(&mut self, review: (u64, String)) {
        if self.reviews.admits(&review) {
            self.reviews.held.insert(review, ());
        }
        if self.reviews.held.len() > REVIEWS_MAX {
            self.reviews.evict();
        }
    }

    fn insert_row(&mut self, rank: Vec<u8>, root: &str, object: Object<'_>) {
        let mut json = String::new();
        if !object.is_cut {
            object.fold(&self.returned, &mut json);
            json = self.query.selection.of(&json).unwrap_or_else(|| "{}".to_owned());
        }
        let topic = root.to_owned();
        let row = Row { topic, json };
        self.bytes += row.bytes(&rank);
        self.rows.held.insert(rank, Arc::new(row));
        self.is_touched = true;
        let rows_max = self.query.limit() + if self.is_live { SPARE_ROWS } else { 0 };
        while !self.is_paged()
            && (self.rows.held.len() > rows_max || self.bytes > RESULT_BYTES_MAX)
            && let Some((rank, row)) = self.rows.evict()
        {
            self.bytes -= row.bytes(rank);
        }
    }

    fn remove(&mut self, folded: &Folded) {
        let Share { verdict, key, number } = self.share_of(folded, self.now_us);
        let match_count = self.match_count.checked_sub(verdict.is_met.into());
        let Some(counts) = match_count.zip(self.mismatched.checked_sub(verdict.has_mismatch.into())) else {
            debug_assert!(false, "{} is removed, but was not counted", folded.root());
            self.is_miscounted = true;
            return;
        };
        (self.match_count, self.mismatched) = counts;
        if let Some(at_us) = verdict.review_at_us {
            self.reviews.held.remove(&(at_us, folded.root().to_owned()));
        }
        if !verdict.is_met {
            return;
        }
        if let Some(row) = self.rows.held.remove(&key) {
            self.bytes -= row.bytes(&key);
            self.is_touched = true;
        } else if let Some(group) = self.groups.get_mut(&key) {
            group.remove(number);
            if group.count == 0 {
                self.groups.remove(&key);
                self.bytes -= key.len();
            }
            self.is_touched = true;
        }
    }
}
