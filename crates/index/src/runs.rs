//! Runs: consecutive rows with a stored summary. The totals of a range are those of the runs within it, and of the rows at its two
//! ends.
//!
//! Nodes may divide the same rows into different runs. Sums are exact, so their answers are equal anyway.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;

use banyan_core::store::Direction::Ascending;
use banyan_core::store::{Layered, StoreError, StoreSnapshot};
use bytes::Bytes;
use imbl::OrdMap;

use crate::format::{self, Kind};
use crate::range::KeyRange;
use crate::summary::Summary;

/// A longer run is split.
const RUN_ROWS_MAX: u64 = 384;

/// Summaries by the place at which their run begins; the first begins at the empty place. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Runs(OrdMap<Bytes, Arc<Summary>>);

impl Runs {
    /// The summary of the rows in `range`.
    pub(crate) fn summarize(&self, index: &dyn StoreSnapshot, range: &KeyRange) -> Result<Summary, StoreError> {
        let mut summary = Summary::default();
        let upper = range.upper();
        let ends = match self.0.get_next(&range.lower).zip(self.0.get_prev(&upper)) {
            Some(((first, _), (last, _))) if first < last => {
                self.0
                    .range::<_, Bytes>(first..last)
                    .for_each(|(_, run)| summary.merge(run));
                vec![
                    KeyRange::new(range.lower.clone(), first.clone()),
                    KeyRange::new(last.clone(), upper),
                ]
            }
            _ => vec![range.clone()],
        };
        for row in ends.iter().flat_map(|end| end.read(index, Kind::Row, Ascending)) {
            summary.add(&row?.1);
        }
        Ok(summary)
    }
}

/// A run whose summary is not in [`Runs`] yet.
struct Changed {
    end: Bytes,
    summary: Box<Summary>,
}

/// Keeps the runs equal to the rows of an index.
pub(crate) struct RunWriter {
    runs: Runs,
    /// The runs that have changed since they were settled, by their start. They may be stale, too long or too short.
    unsettled: BTreeMap<Bytes, Changed>,
    /// Runs that differ from the store.
    unsaved: BTreeSet<Bytes>,
}

impl RunWriter {
    pub(crate) fn open(index: &dyn StoreSnapshot) -> Result<Self, StoreError> {
        let mut runs = OrdMap::unit(Bytes::new(), Arc::default());
        for row in KeyRange::default().read(index, Kind::Run, Ascending) {
            let (start, summary) = row?;
            runs.insert(Bytes::copy_from_slice(&start), Arc::new(format::decode(&summary)?));
        }
        Ok(Self {
            runs: Runs(runs),
            unsettled: BTreeMap::new(),
            unsaved: BTreeSet::new(),
        })
    }

    /// Changes the summary of the run with a row at `place`.
    pub(crate) fn change(&mut self, place: &[u8], change: impl FnOnce(&mut Summary)) {
        let before = self
            .unsettled
            .range_mut::<[u8], _>((Unbounded, Included(place)))
            .next_back();
        if let Some((_, run)) = before.filter(|(_, run)| place < &run.end[..]) {
            return change(&mut run.summary);
        }
        let (start, summary) = self
            .runs
            .0
            .get_prev(place)
            .expect("the first run begins before all rows");
        let (end, mut summary) = (self.end_of(start), Box::new(Summary::clone(summary)));
        change(&mut summary);
        self.unsettled.insert(start.clone(), Changed { end, summary });
    }

    /// The place at which the run from `start` on ends.
    fn end_of(&self, start: &Bytes) -> Bytes {
        let next = self.runs.0.range::<_, Bytes>((Excluded(start), Unbounded)).next();
        next.map_or_else(|| KeyRange::default().upper(), |(end, _)| end.clone())
    }

    /// Corrects the changed runs by the rows of `index`.
    pub(crate) fn settle(&mut self, index: &dyn StoreSnapshot) -> Result<&Runs, StoreError> {
        for (start, Changed { summary, .. }) in std::mem::take(&mut self.unsettled) {
            self.runs.0.insert(start.clone(), summary.into());
            let run = &self.runs.0[&start];
            if run.is_stale() || run.count > RUN_ROWS_MAX {
                self.recount(index, &start)?;
            }
            self.join_if_short(&start);
            self.unsaved.insert(start);
        }
        Ok(&self.runs)
    }

    /// Adds the changed runs to the next checkpoint.
    pub(crate) fn save(&mut self, layer: &mut Layered) -> Result<(), StoreError> {
        self.settle(&layer.snapshot())?;
        for start in std::mem::take(&mut self.unsaved) {
            match self.runs.0.get(&start) {
                Some(run) => layer.put(&Kind::Run.key(&start), format::encode(&**run).into()),
                None => layer.delete(&Kind::Run.key(&start)),
            }
        }
        Ok(())
    }

    /// Summarizes a run from its rows, in equal parts if it is too long.
    fn recount(&mut self, index: &dyn StoreSnapshot, start: &Bytes) -> Result<(), StoreError> {
        let count = self.runs.0[start].count.max(1);
        let part_rows = count.div_ceil(count.div_ceil(RUN_ROWS_MAX));
        let end = self.end_of(start);
        let mut part = (start.clone(), Summary::default());
        for row in KeyRange::new(start.clone(), end).read(index, Kind::Row, Ascending) {
            let (place, value) = row?;
            if part.1.count == part_rows {
                self.insert(std::mem::replace(
                    &mut part,
                    (Bytes::copy_from_slice(&place), Summary::default()),
                ));
            }
            part.1.add(&value);
        }
        self.insert(part);
        Ok(())
    }

    /// Appends a short run to the previous one, so that removed rows leave no runs behind.
    fn join_if_short(&mut self, start: &Bytes) {
        let run = &self.runs.0[start];
        if run.count < RUN_ROWS_MAX / 8
            && let Some((previous_start, previous)) = self.runs.0.range::<_, Bytes>(..start).next_back()
            && previous.count + run.count <= RUN_ROWS_MAX
        {
            let mut joined = Summary::clone(previous);
            joined.merge(run);
            self.insert((previous_start.clone(), joined));
            self.runs.0.remove(start);
        }
    }

    fn insert(&mut self, (start, summary): (Bytes, Summary)) {
        self.unsaved.insert(start.clone());
        self.runs.0.insert(start, Arc::new(summary));
    }
}
