//! Finds in the table of a fleet the objects whose alerts may change. Only those are read from the store.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use banyan_core::planted::{Bug, planted};
use banyan_core::store::StoreError;
use banyan_document::columns::{Position, Row, Table, View, compare_roots};

use super::fleet::Fleet;
use super::judge::Turn;
use super::schedule::{RANGE_OBJECTS, Range, Times};

/// So many rows take as long as one object that is read.
const ROWS_PER_READ: usize = 8;

impl Fleet {
    /// Judges the objects that differ between its table and `later`, which it keeps. Once `is_done` with the weight of the last, the
    /// others become due. Without one of the tables it does nothing, and the changes must be [considered](Self::concerned).
    pub fn follow_table(
        &mut self,
        turn: &mut Turn,
        later: Option<&Arc<Table>>,
        mut is_done: impl FnMut(&Turn, usize) -> bool,
    ) -> Result<(), StoreError> {
        let Some((former, later)) = self.table.take().zip(later) else {
            return Ok(());
        };
        let Some((old, new)) = former.view(&self.inputs).zip(later.view(&self.inputs)) else {
            return Ok(());
        };
        self.table = Some(Arc::clone(later));
        let mut has_room = true;
        for [before, after] in former.changes(later, &[self.roots.filter()]) {
            self.work += 1;
            let row = after.map(|at| new.row(at)).or_else(|| before.map(|at| old.row(at)));
            let root = row.map_or("", Row::root);
            match (before.zip(after)).and_then(|both| self.pass_change(turn, [&old, &new], both.into())) {
                Some(next) => self.schedule.note(root, &next),
                None if has_room => {
                    let work = self.judge_object(turn, root)?;
                    has_room = !is_done(turn, work);
                }
                None => self.defer(root, turn.now_us),
            }
        }
        Ok(())
    }

    /// When the object must be judged again, if its change concerns no judge now.
    fn pass_change(&self, turn: &Turn, views: [&View<'_>; 2], [before, after]: [Position; 2]) -> Option<Times> {
        let (mut next, mut first) = (self.never(), 0);
        for (at, judge) in self.judges.iter().enumerate() {
            let rows = [views[0].row(before), views[1].row(after)].map(|row| row.from_column(first));
            let at_us = judge.pass_change(rows, turn.moment());
            next.note(at, at_us.or_else(|| planted(Bug::UnjudgedRow).then_some(u64::MAX))?);
            first += judge.rule.inputs().len();
        }
        Some(next)
    }

    /// As [`judge_range`](Self::judge_range), for the judges that are due.
    pub fn review_range(
        &mut self,
        turn: &mut Turn,
        range: &Range,
        mut is_done: impl FnMut(&Turn, usize) -> bool,
    ) -> Result<Option<String>, StoreError> {
        let (table, filter) = (self.table.clone(), self.roots.filter().to_owned());
        let view = table.as_ref().and_then(|table| table.view(&self.inputs));
        let (Some(view), Some(mut next)) = (view, self.schedule.times_of(range).cloned()) else {
            return self.judge_range(turn, range, is_done);
        };
        if next.earliest_us() <= self.unchecked_us {
            return self.judge_range(turn, range, is_done);
        }
        let is_within = |root| range.end.as_deref().is_none_or(|end| compare_roots(root, end).is_lt());
        let mut within = (view.rows_from(&filter, range.start.as_deref())).take_while(|row| is_within(row.root()));
        let rows = Vec::from_iter(within.by_ref().take(RANGE_OBJECTS));
        let rest = within.next().map(Row::root);
        let bounds = [range.start.as_deref(), rest.or(range.end.as_deref())];
        let mut suspects = BTreeSet::new();
        for at in next.take_due(turn.now_us) {
            let first = self.judges.iter().take(at).map(|judge| judge.rule.inputs().len()).sum();
            let Some(judge) = self.judges.get_mut(at) else { continue };
            let mut objects = BTreeMap::new();
            if judge.has_objects(&turn.snapshot) {
                objects.extend((turn.snapshot).alert_objects(
                    &judge.name,
                    self.roots.levels.into(),
                    bounds,
                    usize::MAX,
                )?);
            }
            for row in &rows {
                let state = objects.remove(row.root()).map(|object| object.state);
                match judge.pass_row(turn, row.from_column(first), state) {
                    Some(at_us) => next.note(at, at_us),
                    None => drop(suspects.insert(row.root().to_owned())),
                }
            }
            // These have no topics any more.
            suspects.extend(objects.into_keys());
        }
        self.schedule.judged(range, rest, rows.len(), next);
        let mut work = rows.len() / ROWS_PER_READ;
        for root in suspects {
            work += self.judge_object(turn, &root)?;
        }
        is_done(turn, work);
        Ok(rest.map(str::to_owned))
    }
}
