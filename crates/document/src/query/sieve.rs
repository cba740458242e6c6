//! Adds most objects of a table to a result from a few of their cells, many at a time, and without the general evaluation.
//!
//! It takes only the objects for which that would give the same place, and would find neither a doubt nor a time for a review.

use super::mixture::Types;
use super::share::Place;
use super::{Evaluation, Field, Goal, Query};
use crate::columns::{Chunk, Codes};
use crate::condition::{Masker, Operator, compare};
use crate::datum::Datum;
use crate::exact::is_long;
use crate::input::Source;
use crate::key;

/// See the module.
pub(super) struct Sieve<'a> {
    condition: Masker<'a>,
    rest: Rest<'a>,
}

/// The place of an object that meets the condition.
enum Rest<'a> {
    Unknown,
    Counted,
    /// The object is beyond the rows if its number in `column` compares so with `beyond`.
    Ordered {
        column: usize,
        operator: Operator,
        beyond: Option<f64>,
    },
    Grouped(Box<Grouping<'a>>),
}

/// Collects the objects of one chunk by their groups.
struct Grouping<'a> {
    /// The field and the column of the key, and the column of the numbers.
    by: Option<(&'a Field, usize)>,
    total: Option<usize>,
    /// The place in `buckets` for each value; `None` if the general evaluation is needed.
    places: Codes<Option<usize>, 64>,
    /// Those from `used_count` on are only kept for their memory.
    buckets: Vec<Bucket>,
    used_count: usize,
}

#[derive(Default)]
struct Bucket {
    key: Vec<u8>,
    types: Types,
    numbers: Vec<Option<f64>>,
}

/// The positions of the set `bits`.
pub(super) fn each_bit(mut bits: u64) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let bit = (bits != 0).then(|| bits.trailing_zeros() as usize)?;
        bits &= bits - 1;
        Some(bit)
    })
}

impl<'a> Sieve<'a> {
    pub fn of(query: &'a Query) -> Self {
        let condition = query.condition.as_ref();
        Self {
            condition: condition.map_or_else(Masker::always, |condition| condition.masker(&query.of_condition)),
            rest: Rest::of(query).unwrap_or(Rest::Unknown),
        }
    }

    /// Takes some of the `rows`, which are bits from the row `first` on, and returns the others.
    /// [`end_chunk`](Self::end_chunk) must follow.
    #[inline]
    pub fn take(&mut self, evaluation: &mut Evaluation, chunk: &Chunk<'_>, (first, rows): (usize, u64)) -> u64 {
        let masks = self.condition.masks(chunk, first);
        let unknown = match chunk.knows_all {
            true => 0,
            false => (each_bit(rows).filter(|bit| !chunk.knows(first + bit))).fold(0, |bits, bit| bits | 1 << bit),
        };
        let met = rows & masks.met & !unknown;
        let added = match &mut self.rest {
            _ if met == 0 => 0,
            Rest::Counted => {
                evaluation.insert_many(Place::Counted, Types::default(), met.count_ones().into());
                met
            }
            Rest::Ordered {
                column,
                operator,
                beyond: Some(beyond),
            } => {
                let beyond = met & compare(chunk, *column, first, *operator, *beyond).met;
                evaluation.insert_many(
                    Place::Beyond,
                    Types { numbers: 1, strings: 0 },
                    beyond.count_ones().into(),
                );
                beyond
            }
            Rest::Grouped(grouping) => grouping.take(evaluation, chunk, first, met),
            Rest::Unknown | Rest::Ordered { .. } => 0,
        };
        rows & !(masks.unmet & !unknown) & !added
    }

    /// Adds the objects that it has collected.
    pub fn end_chunk(&mut self, evaluation: &mut Evaluation) {
        if let Rest::Grouped(grouping) = &mut self.rest {
            for bucket in grouping
                .buckets
                .iter_mut()
                .take(std::mem::take(&mut grouping.used_count))
            {
                evaluation.insert_many(Place::Counted, bucket.types, bucket.numbers.len() as u64);
                evaluation.insert_numbers(&bucket.key, &bucket.numbers);
            }
            grouping.places = Codes::new();
        }
    }

    /// Records that the object in `row` is beyond the rows. Ties are ordered by topic, so each later object with the same number is too.
    pub fn learn_beyond(&mut self, chunk: &Chunk<'_>, row: usize) {
        if let Rest::Ordered {
            column,
            operator,
            beyond,
        } = &mut self.rest
            && let Datum::Number(number) = chunk.value(*column, row)
            && !is_long(number)
        {
            let nearer = if matches!(operator, Operator::LessOrEqual) {
                f64::max
            } else {
                f64::min
            };
            *beyond = Some(beyond.map_or(number, |beyond| nearer(beyond, number)));
        }
    }
}

impl<'a> Rest<'a> {
    fn of(query: &'a Query) -> Option<Self> {
        let mut bindings = query.of_fields.iter();
        let mut column = |field: &'a Field| field.column(bindings.next()?);
        match &query.goal {
            Goal::Page { .. } => None,
            Goal::Count => Some(Self::Counted),
            Goal::Ordered { order, .. } => {
                let [(field, is_descending)] = &order.fields[..] else {
                    return None;
                };
                Some(Self::Ordered {
                    column: column(field)?,
                    operator: if *is_descending {
                        Operator::LessOrEqual
                    } else {
                        Operator::GreaterOrEqual
                    },
                    beyond: None,
                })
            }
            Goal::Groups { by, total } => Some(Self::Grouped(Box::new(Grouping {
                by: match by {
                    Some(field) => Some((field, column(field)?)),
                    None => None,
                },
                total: match total {
                    Some(field) => Some(column(field)?),
                    None => None,
                },
                places: Codes::new(),
                buckets: Vec::new(),
                used_count: 0,
            }))),
        }
    }
}

impl Grouping<'_> {
    /// Returns those of the `rows` that it has taken.
    fn take(&mut self, evaluation: &Evaluation, chunk: &Chunk<'_>, first: usize, rows: u64) -> u64 {
        let mut taken = 0;
        for (bit, row) in each_bit(rows).map(|bit| (bit, first + bit)) {
            let number = match self.total.map(|column| chunk.value(column, row)) {
                Some(Datum::Number(number)) => Some(number),
                None | Some(Datum::Absent | Datum::Null) => None,
                Some(_) => continue,
            };
            let place = self
                .places
                .get(self.by.map_or(0, |(_, column)| chunk.code(column, row)), || {
                    let (value, mut types) = (
                        self.by.map_or(Datum::Null, |(_, column)| chunk.value(column, row)),
                        Types::default(),
                    );
                    match (value, self.by) {
                        (Datum::Broken | Datum::Compound(_), _) => return None,
                        (Datum::Number(number), _) if is_long(number) => return None,
                        (_, Some((field, _))) => types.note(0, field, value),
                        (_, None) => {}
                    }
                    if types.strings != 0 && evaluation.lists_string_at(chunk.row(row).topic()) {
                        return None;
                    }
                    if self.used_count == self.buckets.len() {
                        self.buckets.push(Bucket::default());
                    }
                    let bucket = self.buckets.get_mut(self.used_count)?;
                    bucket.key.clear();
                    bucket.numbers.clear();
                    bucket.types = types;
                    key::put(value, &mut bucket.key);
                    self.used_count += 1;
                    Some(self.used_count - 1)
                });
            if let Some(bucket) = place.and_then(|place| self.buckets.get_mut(place)) {
                bucket.numbers.push(number);
                taken |= 1 << bit;
            }
        }
        taken
    }
}
