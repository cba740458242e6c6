//! Reads one page of steps, in turns: by topic or by group, and then by time.
//!
//! The topics of a group may lie anywhere. So a page of groups visits all topics, and holds only its own rows. Whenever it has too many,
//! its end moves closer, and the later topics read no versions beyond that end.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use banyan_api::object::{DOUBTS_MAX, ObjectDoubt};
use banyan_api::past::{PastPage, PastStep};
use banyan_core::keyspace::TopicRecord;
use banyan_core::keyspace::history::Stamp;
use banyan_core::store::Direction;
use banyan_core::topic::TopicName;
use banyan_steps::Figures;

use super::page::{EXAMINED_MAX, PageError, PageStart, TOPIC_WORK, Topics, Values};
use super::steps::{Steps, TopicSteps};

/// The size of a row as JSON, without its name. Bytes.
const ROW_BYTES: usize = 320;
const DIP: &str = "a single low reading is left out of `increase`";

/// See the module.
pub struct Report {
    values: Arc<Values>,
    steps: Arc<Steps>,
    topics: Topics,
    /// The first place of the page, and the first that follows it.
    first: Option<Place>,
    next: Option<Place>,
    /// By key and start.
    rows: BTreeMap<(Key, u64), Row>,
    rows_max: usize,
    bytes_max: usize,
}

/// The name of a topic or group with U+0000 for each slash, so that it sorts as topics do.
type Key = Arc<str>;

/// A time within a step of a topic or group. Without a time, it is the first step.
type Place = (Key, Option<u64>);

struct Row {
    figures: Figures,
    doubt: Option<ObjectDoubt>,
}

impl Report {
    /// Begins a page of at most `rows_max` steps and about `bytes_max` bytes at `place`.
    ///
    /// # Errors
    /// The histories cannot be read.
    pub fn begin(
        values: Arc<Values>,
        steps: Arc<Steps>,
        place: Option<PageStart>,
        rows_max: usize,
        bytes_max: usize,
    ) -> Result<Self, PageError> {
        let first_topic = place.as_ref().filter(|_| steps.group_by.is_empty());
        Ok(Self {
            topics: values.topics_from(first_topic.map(|(name, _)| name.as_str()))?,
            first: place.map(|(name, stamp)| (key_of(&name), stamp.map(|stamp| stamp.timestamp_us))),
            next: None,
            rows: BTreeMap::new(),
            rows_max,
            bytes_max,
            values,
            steps,
        })
    }

    /// Does the work of one turn, and blocks. Returns whether the page is complete.
    ///
    /// # Errors
    /// See [`PageError`].
    pub fn work(&mut self) -> Result<bool, PageError> {
        let (is_grouped, mut examined) = (!self.steps.group_by.is_empty(), 0);
        while is_grouped || self.next.is_none() {
            let Some((topic, current)) = self.topics.next()? else {
                break;
            };
            if !is_grouped && (self.rows.len() >= self.rows_max || examined >= EXAMINED_MAX) {
                self.next = Some((key_of(topic.as_str()), None));
                break;
            }
            examined += self.add_topic(&topic, current)?;
            if is_grouped && examined >= EXAMINED_MAX {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The complete page, and the place from which the caller makes the cursor.
    #[must_use]
    pub fn finish(mut self) -> (PastPage, Option<PageStart>) {
        let mut rows = Vec::from_iter(std::mem::take(&mut self.rows));
        if self.is_descending() {
            rows.reverse();
        }
        let steps = Vec::from_iter(
            rows.iter()
                .map(|((key, at_us), row)| self.render(key, *at_us, &row.figures)),
        );
        let page = PastPage {
            mismatched: steps.iter().map(|step| step.mismatched).sum(),
            doubts: rows
                .into_iter()
                .filter_map(|(_, row)| row.doubt)
                .take(DOUBTS_MAX)
                .collect(),
            steps: Some(steps),
            ..self.values.empty_page()
        };
        (
            page,
            self.next.map(|(key, at_us)| (name_of(&key), at_us.map(Stamp::before))),
        )
    }

    /// Returns its work.
    fn add_topic(&mut self, topic: &TopicName, current: Option<TopicRecord>) -> Result<usize, PageError> {
        let key = self.key_of_topic(topic);
        let Some(times) = self.times_of(&key) else { return Ok(1) };
        self.rows_max = self.rows_max.min(self.bytes_max / (ROW_BYTES + key.len())).max(1);
        let steps_max = match self.steps.group_by.is_empty() {
            true => self.rows_max.saturating_sub(self.rows.len()).max(1),
            false => self.rows_max,
        };
        let mut reader = TopicSteps {
            values: &self.values,
            steps: &self.steps,
            topic,
            current,
            examined: TOPIC_WORK,
            doubts: BTreeMap::new(),
        };
        let (steps, rest_us) = reader.read(times, steps_max)?;
        let TopicSteps {
            examined, mut doubts, ..
        } = reader;
        let examined = examined + steps.len();
        for (at_us, figures) in steps {
            let cause = match doubts.remove(&at_us) {
                cause if figures.unreadable > 0 => cause,
                _ => (figures.dips > 0).then(|| DIP.to_owned()),
            };
            let row = self.rows.entry((Arc::clone(&key), at_us)).or_insert_with(|| Row {
                figures: Figures::default(),
                doubt: None,
            });
            row.figures.join(&figures);
            if let Some(cause) = cause.filter(|_| row.doubt.is_none()) {
                let topic = topic.to_string();
                row.doubt = Some(ObjectDoubt { topic, cause });
            }
        }
        if let Some(rest_us) = rest_us {
            self.end_at(key, rest_us);
        }
        while self.rows.len() > self.rows_max
            && let Some((key, at_us)) = self.last_row()
        {
            self.end_at(key, at_us);
        }
        Ok(examined)
    }

    /// The times of the steps of `key` that lie within the page; `None` if it has none.
    fn times_of(&self, key: &Key) -> Option<Range<u64>> {
        let mut times = self.values.selection.times.clone();
        for (place, is_first) in [(&self.first, true), (&self.next, false)] {
            let Some((bound, at_us)) = place else { continue };
            match (self.in_order(key.cmp(bound)), at_us) {
                (Ordering::Less, _) if is_first => return None,
                (Ordering::Greater, _) | (Ordering::Equal, None) if !is_first => return None,
                (Ordering::Equal, Some(at_us)) => {
                    let step = self.steps.calendar.step_at(*at_us);
                    let edge_us = if self.is_descending() { step.end } else { step.start };
                    if is_first == self.is_descending() {
                        times.end = times.end.min(edge_us);
                    } else {
                        times.start = times.start.max(edge_us);
                    }
                }
                _ => {}
            }
        }
        Some(times)
    }

    /// Ends the page before the step of `key` that contains `at_us`.
    fn end_at(&mut self, key: Key, at_us: u64) {
        let first = (Arc::clone(&key), self.steps.calendar.step_at(at_us).start);
        while let Some(last) = self.last_row().filter(|last| self.in_order(last.cmp(&first)).is_ge()) {
            self.rows.remove(&last);
        }
        self.next = Some((key, Some(at_us)));
    }

    fn last_row(&self) -> Option<(Key, u64)> {
        let mut keys = self.rows.keys();
        if self.is_descending() {
            keys.next()
        } else {
            keys.next_back()
        }
        .cloned()
    }

    fn is_descending(&self) -> bool {
        self.values.selection.direction == Direction::Descending
    }

    fn in_order(&self, ascending: Ordering) -> Ordering {
        if self.is_descending() {
            ascending.reverse()
        } else {
            ascending
        }
    }

    /// A level that the topic lacks counts as an empty one.
    fn key_of_topic(&self, topic: &TopicName) -> Key {
        if self.steps.group_by.is_empty() {
            return key_of(topic.as_str());
        }
        let level = |index: &i64| match usize::try_from(*index) {
            Ok(index) => topic.as_str().split('/').nth(index),
            Err(_) => topic.as_str().rsplit('/').nth(index.unsigned_abs() as usize - 1),
        };
        let levels = self.steps.group_by.iter().map(|index| level(index).unwrap_or_default());
        Vec::from_iter(levels).join("\0").into()
    }

    fn render(&self, key: &str, at_us: u64, figures: &Figures) -> PastStep {
        let is_grouped = !self.steps.group_by.is_empty();
        PastStep {
            topic: (!is_grouped).then(|| name_of(key)),
            group: is_grouped.then(|| name_of(key)),
            topics: is_grouped.then_some(figures.topics),
            at: at_us,
            ends_at: figures.end_us,
            from: self.steps.calendar.zone().format(at_us),
            count: figures.count,
            min: figures.min(),
            max: figures.max(),
            sum: figures.sum,
            last: figures.last(),
            mean: figures.mean(),
            average: figures.average(),
            increase: figures.increase,
            resets: figures.resets,
            mismatched: figures.unreadable + figures.dips,
        }
    }
}

fn key_of(name: &str) -> Key {
    name.replace('/', "\0").into()
}

fn name_of(key: &str) -> String {
    key.replace('\0', "/")
}
