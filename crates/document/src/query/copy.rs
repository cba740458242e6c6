//! A live result as its client has it, and the update that leads from there to the present one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use banyan_api::object::{ObjectDoubt, ObjectGroup, ObjectUpdate};

use super::Goal;
use super::evaluation::{Evaluation, Row};
use super::groups::Totals;

/// See the module. The default is that of a client that has nothing.
#[derive(Default)]
pub struct ClientCopy {
    /// `None` before the first update.
    summary: Option<Summary>,
    rows: BTreeMap<Vec<u8>, Arc<Row>>,
    groups: BTreeMap<Vec<u8>, Totals>,
}

/// The fields that each update repeats.
#[derive(PartialEq)]
struct Summary {
    count: u64,
    mismatched: u64,
    too_large: u64,
    doubts: Vec<ObjectDoubt>,
    after: Option<String>,
}

/// The elements that a sorted map has lost, and those that are new or changed, with their indexes.
struct Difference<V> {
    gone: Vec<(Vec<u8>, V)>,
    placed: Vec<(usize, Vec<u8>, V)>,
}

impl ClientCopy {
    /// The update, without its revision, after which the copy equals `result`. That must be [exact](Evaluation::is_exact).
    pub fn update(&mut self, result: &mut Evaluation) -> Option<ObjectUpdate> {
        let mut update = ObjectUpdate {
            reset: self.summary.is_none(),
            ..Self::unchanged(result)
        };
        let summary = Summary {
            count: update.count,
            mismatched: update.mismatched,
            too_large: update.too_large,
            doubts: update.doubts.clone(),
            after: update.after.clone(),
        };
        let former = self.summary.replace(summary);
        if std::mem::take(&mut result.is_touched) {
            self.update_rows(result, &mut update);
            self.update_groups(result, &mut update);
        }
        (former != self.summary || update.has_elements()).then_some(update)
    }

    /// Whether it has had an update.
    pub const fn has_result(&self) -> bool {
        self.summary.is_some()
    }

    /// An update that changes nothing in a copy that equals `result`.
    pub fn unchanged(result: &Evaluation) -> ObjectUpdate {
        let has_groups = matches!(result.query.goal, Goal::Groups { .. });
        ObjectUpdate {
            count: result.counts.matches,
            mismatched: result.mismatched(),
            too_large: result.too_large(),
            doubts: result.doubts(),
            after: result.after(),
            removed_groups: has_groups.then(Vec::new),
            groups: has_groups.then(Vec::new),
            ..ObjectUpdate::default()
        }
    }

    fn update_rows(&mut self, result: &Evaluation, update: &mut ObjectUpdate) {
        let rows = result.returned_rows();
        let Difference { gone, placed } = follow(&mut self.rows, rows.map(|(rank, row)| (rank, Arc::clone(row))));
        let moved = BTreeSet::from_iter(placed.iter().map(|(.., row)| &row.topic));
        let removed = gone.iter().filter(|(_, row)| !moved.contains(&row.topic));
        update.removed = removed.map(|(_, row)| row.topic.clone()).collect();
        update.items = placed.iter().map(|(index, _, row)| row.render(Some(*index))).collect();
    }

    fn update_groups(&mut self, result: &Evaluation, update: &mut ObjectUpdate) {
        let (Some(removed), Some(groups)) = (&mut update.removed_groups, &mut update.groups) else {
            return;
        };
        let totals = result.groups.iter().map(|(key, group)| (key, group.totals()));
        let Difference { gone, placed } = follow(&mut self.groups, totals);
        removed.extend(gone.into_iter().map(|(key, totals)| totals.render(&key).key));
        groups.extend(placed.into_iter().map(|(index, key, totals)| ObjectGroup {
            index: Some(index),
            ..totals.render(&key)
        }));
    }
}

/// Makes `copy` equal to `present`, which is sorted.
fn follow<'a, V: Clone + PartialEq>(
    copy: &mut BTreeMap<Vec<u8>, V>,
    present: impl Iterator<Item = (&'a Vec<u8>, V)>,
) -> Difference<V> {
    let mut gone = Vec::new();
    let mut placed = Vec::new();
    let mut former = std::mem::take(copy).into_iter().peekable();
    *copy = BTreeMap::from_iter(present.enumerate().map(|(index, (key, value))| {
        gone.extend(std::iter::from_fn(|| former.next_if(|(other, _)| other < key)));
        match former.next_if(|(other, _)| other == key) {
            Some((key, same)) if same == value => (key, value),
            _ => {
                placed.push((index, key.clone(), value.clone()));
                (key.clone(), value)
            }
        }
    }));
    gone.extend(former);
    Difference { gone, placed }
}
