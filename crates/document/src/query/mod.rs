//! Queries of objects. An [`Evaluation`] gets the objects of one revision in the order of their topics, and holds only its result.
//!
//! | file | concept |
//! |---|---|
//! | `select` | the paths that are returned |
//! | this one | condition, order, limit and totals |

mod select;

use std::collections::BTreeMap;

use banyan_api::object::{GROUPS_MAX, ObjectGroup, ObjectItem, ObjectPage, RESULT_BYTES_MAX};
use serde_json::value::RawValue;

pub use self::select::Selection;
use crate::object::{Members, Object};
use crate::path::SingularPath;
use crate::{Condition, Document, Fields, Parameters, Part, Path, Value, key, number};

/// Values are ordered by this many bytes of their keys.
const ORDER_BYTES_MAX: usize = 1024;

/// A path that selects at most one value.
#[derive(Debug)]
pub struct Field(SingularPath);

/// The form of a result.
#[derive(Debug)]
pub enum Goal {
    /// The first objects by topic.
    Page {
        /// Their greatest number.
        limit: usize,
    },
    /// The first objects by a value. Those without it come last, and ties are ordered by topic.
    Ordered {
        /// The value.
        by: Field,
        /// Whether the greatest comes first.
        is_descending: bool,
        /// Their greatest number.
        limit: usize,
    },
    /// Only their number.
    Count,
    /// Their number and totals, for each value of a path.
    Groups {
        /// Without it, all objects are one group.
        by: Option<Field>,
        /// The numbers to add up.
        total: Option<Field>,
    },
}

/// A question about objects.
pub struct Query {
    /// Without it, every object matches.
    pub condition: Option<Condition>,
    /// Those of the condition.
    pub parameters: Parameters,
    /// The time for `age()`, microseconds since the Unix epoch.
    pub now_us: u64,
    /// The paths that are returned.
    pub selection: Selection,
    /// The form of the result.
    pub goal: Goal,
}

/// A result exceeds a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TooLarge {
    /// See [`RESULT_BYTES_MAX`].
    #[error("the result exceeds {} MiB; lower the limit, or select fewer paths", RESULT_BYTES_MAX >> 20)]
    Items,
    /// See [`GROUPS_MAX`].
    #[error("there are more than {GROUPS_MAX} groups, or their keys exceed {} MiB; group by a path with fewer values", RESULT_BYTES_MAX >> 20)]
    Groups,
}

/// The place of an object in a result: whether it lacks the value, the key of that, and its number among the matches.
type Rank = (bool, Vec<u8>, u64);

/// A query that is being answered.
pub struct Evaluation {
    query: Query,
    /// The members that decide about an object, and those that are returned.
    deciding: Members,
    returned: Members,
    text: String,
    match_count: u64,
    mismatched: u64,
    items: BTreeMap<Rank, ObjectItem>,
    groups: BTreeMap<Vec<u8>, Totals>,
    /// Of `items` and of the keys of `groups`.
    bytes: usize,
}

#[derive(Default)]
struct Totals {
    count: u64,
    /// Sum, minimum and maximum.
    numbers: Option<(f64, f64, f64)>,
}

impl Field {
    /// # Errors
    /// The remedy for a text that is no such path.
    pub fn parse(text: &str) -> Result<Self, String> {
        let path = Path::parse(text).map_err(|error| error.message)?.into_singular();
        path.map(Self)
            .ok_or_else(|| "write a path without a wildcard".to_owned())
    }
}

impl Evaluation {
    /// Begins without objects.
    pub fn new(query: Query) -> Self {
        let mut deciding = query
            .condition
            .as_ref()
            .map(Condition::members)
            .cloned()
            .unwrap_or_default();
        let fields = match &query.goal {
            Goal::Page { .. } | Goal::Count => [None, None],
            Goal::Ordered { by, .. } => [Some(by), None],
            Goal::Groups { by, total } => [by.as_ref(), total.as_ref()],
        };
        fields.into_iter().flatten().for_each(|field| deciding.add(&field.0));
        Self {
            deciding,
            returned: query.selection.members(),
            query,
            text: String::new(),
            match_count: 0,
            mismatched: 0,
            items: BTreeMap::new(),
            groups: BTreeMap::new(),
            bytes: 0,
        }
    }

    /// Whether a page is full, so that it takes no further object.
    pub fn is_full(&self) -> bool {
        matches!(self.query.goal, Goal::Page { limit } if self.items.len() >= limit || self.bytes >= RESULT_BYTES_MAX)
    }

    /// Takes the next object: the topics at and beneath `root`, in key order.
    ///
    /// # Errors
    /// The result exceeds a limit.
    pub fn add(&mut self, root: &str, parts: &[Part<'_>]) -> Result<(), TooLarge> {
        let object = Object {
            root_bytes: root.len(),
            parts,
        };
        let Some(newest) = object.newest() else { return Ok(()) };
        let fields = Fields {
            topic: root,
            content_type: None,
            ..newest.fields
        };
        let mut text = std::mem::take(&mut self.text);
        text.clear();
        let folded = object.fold(&self.deciding, &mut text);
        let added = self.decide(object, &Document::with_text(fields, folded, &text));
        self.text = text;
        added
    }

    fn decide(&mut self, object: Object<'_>, document: &Document<'_>) -> Result<(), TooLarge> {
        let Query {
            condition,
            parameters,
            now_us,
            goal,
            ..
        } = &self.query;
        let (is_met, has_mismatch) = condition.as_ref().map_or((true, false), |condition| {
            condition.evaluate(document, Some((object, parameters, *now_us)))
        });
        self.mismatched += u64::from(has_mismatch);
        self.match_count += u64::from(is_met);
        let key_of = |field: &Field| field.0.select(document).map(|value| key::encode(&value));
        match goal {
            _ if !is_met => Ok(()),
            Goal::Count => Ok(()),
            Goal::Page { .. } => {
                self.insert((false, Vec::new(), self.match_count), object, document.fields.topic);
                Ok(())
            }
            Goal::Ordered {
                by,
                is_descending,
                limit,
            } => {
                // No key is a prefix of another, so inverted bytes have the opposite order.
                let mask = if *is_descending { u8::MAX } else { 0 };
                let bytes = key_of(by).into_iter().flatten().take(ORDER_BYTES_MAX);
                let key = Vec::from_iter(bytes.map(|byte| byte ^ mask));
                self.rank(
                    (key.is_empty(), key, self.match_count),
                    *limit,
                    object,
                    document.fields.topic,
                )
            }
            Goal::Groups { by, total } => {
                let key = by
                    .as_ref()
                    .and_then(key_of)
                    .unwrap_or_else(|| key::encode(&Value::Null));
                let number = match total.as_ref().and_then(|total| total.0.select(document)).as_deref() {
                    Some(Value::Number(number)) => Some(*number),
                    Some(Value::Null) | None => None,
                    Some(_) => {
                        self.mismatched += u64::from(!has_mismatch);
                        None
                    }
                };
                self.count_in_group(key, number)
            }
        }
    }

    /// Puts an object among the first `limit`, if it belongs there.
    fn rank(&mut self, rank: Rank, limit: usize, object: Object<'_>, root: &str) -> Result<(), TooLarge> {
        if self.items.len() >= limit {
            let Some(last) = self.items.last_entry().filter(|last| rank < *last.key()) else {
                return Ok(());
            };
            let (rank, item) = last.remove_entry();
            self.bytes -= bytes_of(&rank, &item);
        }
        self.insert(rank, object, root);
        (self.bytes <= RESULT_BYTES_MAX).then_some(()).ok_or(TooLarge::Items)
    }

    fn insert(&mut self, rank: Rank, object: Object<'_>, root: &str) {
        let mut text = String::new();
        object.fold(&self.returned, &mut text);
        let selected = self.query.selection.of(&text).unwrap_or_else(|| "{}".to_owned());
        let item = ObjectItem {
            topic: root.to_owned(),
            json: raw(selected),
        };
        self.bytes += bytes_of(&rank, &item);
        self.items.insert(rank, item);
    }

    fn count_in_group(&mut self, key: Vec<u8>, number: Option<f64>) -> Result<(), TooLarge> {
        let key_bytes = key.len();
        let totals = self.groups.entry(key).or_default();
        self.bytes += if totals.count == 0 { key_bytes } else { 0 };
        totals.count += 1;
        if let Some(number) = number {
            let (sum, min, max) = totals.numbers.unwrap_or((0.0, number, number));
            totals.numbers = Some((sum + number, min.min(number), max.max(number)));
        }
        let fits = self.groups.len() <= GROUPS_MAX && self.bytes <= RESULT_BYTES_MAX;
        fits.then_some(()).ok_or(TooLarge::Groups)
    }

    /// The result, without a revision and a cursor.
    pub fn finish(self) -> ObjectPage {
        let group = |(key, Totals { count, numbers }): (Vec<u8>, Totals)| ObjectGroup {
            key: raw(key::decode(&key).unwrap_or(Value::Null).to_string()),
            count,
            sum: numbers.and_then(|(sum, ..)| number(sum)),
            min: numbers.and_then(|(_, min, _)| number(min)),
            max: numbers.and_then(|(.., max)| number(max)),
        };
        let goal = self.query.goal;
        ObjectPage {
            count: Some(self.match_count).filter(|_| !matches!(goal, Goal::Page { .. })),
            mismatched: self.mismatched,
            items: self.items.into_values().collect(),
            groups: matches!(goal, Goal::Groups { .. }).then(|| self.groups.into_iter().map(group).collect()),
            ..ObjectPage::default()
        }
    }
}

fn bytes_of((_, key, _): &Rank, item: &ObjectItem) -> usize {
    key.len() + item.topic.len() + item.json.get().len()
}

/// `json` is valid, because it consists of parsed values.
fn raw(json: String) -> Box<RawValue> {
    RawValue::from_string(json).unwrap_or_default()
}
