//! The tables of a node, and the parties that use their columns.
//!
//! A column counts in full for each of its parties. Beyond the limit, the party with the most gives way, its least recently used column
//! first. A column is dropped when its last party has given way. One that is wanted or being filled is no exception.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};
use std::sync::{Arc, Weak};
use std::time::Duration;

use banyan_core::party::Party;
use banyan_document::columns::Table;
use banyan_document::{INPUTS_MAX, Input};
use tokio::time::Instant;

use super::{Demand, Scope};

/// A party keeps a column for so long after its last query.
pub(super) const IDLE_MAX: Duration = Duration::from_secs(15 * 60);
/// A party that has lost a column before it was filled reads the store for so long. Otherwise each query would begin a pass in vain.
const CROWDED_TIME: Duration = Duration::from_secs(60);
/// Each column counts as this fraction of the limit beyond its size, which bounds their number.
const ITEMS_MAX: usize = 16_384;
/// The columns of one party in one table. Each makes the table slower to advance, also for other parties.
const COLUMNS_OF_PARTY_MAX: usize = INPUTS_MAX;
/// The tables of a set that are found again while a reader still has them.
const RECENT_MAX: usize = 8;
/// The parties that are recorded for one column.
const HOLDERS_MAX: usize = 8;

pub(super) type SetId = u64;

/// Held while the table of a set is advanced or extended.
pub(super) type TableLock = Arc<tokio::sync::Mutex<()>>;

/// See the module.
pub(super) struct Sets {
    by_id: BTreeMap<SetId, Set>,
    last_id: SetId,
    bytes_max: usize,
    crowded_at: BTreeMap<Party, Instant>,
}

/// The columns of one scope.
struct Set {
    scope: Scope,
    version: Option<Version>,
    /// By revision, the latest last.
    recent: VecDeque<(u64, Weak<Table>)>,
    /// The columns that the table has or should have; `None` stands for the roots.
    items: BTreeMap<Option<Input>, Item>,
    filler: Filler,
    table_lock: TableLock,
}

/// A table, and the revision whose objects it has.
#[derive(Clone)]
pub(super) struct Version {
    pub table: Arc<Table>,
    pub revision: u64,
}

#[derive(Default)]
struct Item {
    /// The latest parties that have used it, and when.
    holders: Vec<(Party, Instant)>,
    /// The memory of the column in the table of the set, and in that of a running pass.
    bytes: usize,
    filling_bytes: usize,
}

/// The state of the task that fills the missing columns of a set.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Filler {
    Absent,
    /// The next pass has not begun. A column was last wanted at this time.
    Waiting(Instant),
    Reading,
}

impl Default for Sets {
    fn default() -> Self {
        Self {
            by_id: BTreeMap::new(),
            last_id: 0,
            bytes_max: usize::MAX / 8,
            crowded_at: BTreeMap::new(),
        }
    }
}

impl Set {
    fn has(&self, input: Option<&Input>) -> bool {
        (self.version.as_ref()).is_some_and(|version| version.table.bytes_of(input).is_some())
    }

    fn has_all(&self, inputs: &[Input]) -> bool {
        self.has(None) && inputs.iter().all(|input| self.has(Some(input)))
    }

    fn hold(&mut self, demand: &Demand) {
        let now = Instant::now();
        for input in demand.inputs.iter().cloned().map(Some).chain([None]) {
            let holders = &mut self.items.entry(input).or_default().holders;
            holders.retain(|(party, _)| *party != demand.party);
            holders.insert(0, (demand.party, now));
            holders.truncate(HOLDERS_MAX);
        }
    }

    /// The columns that `party` holds, each with its last use. The roots sort after the columns of the same time.
    fn held_by(&self, party: Party) -> impl Iterator<Item = (Instant, bool, &Option<Input>)> {
        self.items.iter().filter_map(move |(input, item)| {
            let (_, used_at) = item.holders.iter().find(|(holder, _)| *holder == party)?;
            Some((*used_at, input.is_none(), input))
        })
    }

    /// Drops the columns without a party, and counts the others. Returns whether a party is left.
    fn settle(&mut self) -> bool {
        self.items
            .retain(|input, item| input.is_none() || !item.holders.is_empty());
        let is_wanted = |input: &Input| self.items.contains_key(&Some(input.clone()));
        if let Some(Version { table, .. }) = &mut self.version
            && !table.inputs().all(is_wanted)
        {
            Arc::make_mut(table).retain(is_wanted);
        }
        for (input, item) in &mut self.items {
            let of_table = (self.version.as_ref()).and_then(|version| version.table.bytes_of(input.as_ref()));
            item.bytes = of_table.unwrap_or(0) + input.as_ref().map_or(self.scope.bytes(), |input| 2 * input.bytes());
        }
        self.items.values().any(|item| !item.holders.is_empty())
    }
}

/// For queries.
impl Sets {
    /// The smallest table that serves `demand`.
    pub fn find(&self, demand: &Demand) -> Option<(SetId, Version)> {
        let serving =
            (self.by_id.iter()).filter(|(_, set)| set.scope.covers(&demand.scope) && set.has_all(&demand.inputs));
        let versions = serving.filter_map(|(id, set)| Some((*id, set.version.clone()?)));
        versions.min_by_key(|(_, version)| version.table.row_count())
    }

    /// As [`find`](Self::find), and counts as a use.
    pub fn use_for(&mut self, demand: &Demand) -> Option<(SetId, TableLock)> {
        let (id, _) = self.find(demand)?;
        let set = self.by_id.get_mut(&id)?;
        set.hold(demand);
        Some((id, Arc::clone(&set.table_lock)))
    }

    /// Adds the columns of `demand` to a set whose pass has not begun, or else to the set of its own scope. Also returns whether the
    /// caller must start the filler of that set.
    pub fn want(&mut self, demand: &Demand) -> Option<(SetId, bool)> {
        if self
            .crowded_at
            .get(&demand.party)
            .is_some_and(|at| at.elapsed() < CROWDED_TIME)
        {
            return None;
        }
        let is_filling = |set: &Set| match set.filler {
            Filler::Absent => false,
            Filler::Waiting(_) => true,
            Filler::Reading => (demand.inputs.iter()).all(|input| set.items.contains_key(&Some(input.clone()))),
        };
        let find = |is_fit: &dyn Fn(&Set) -> bool| self.by_id.iter().find(|(_, set)| is_fit(set)).map(|(id, _)| *id);
        let found = find(&|set| is_filling(set) && set.scope.covers(&demand.scope));
        let found = found.or_else(|| find(&|set| set.scope.equals(&demand.scope)));
        if found.is_none() {
            self.last_id += 1;
        }
        let id = found.unwrap_or(self.last_id);
        let set = self.by_id.entry(id).or_insert_with(|| Set {
            scope: demand.scope.clone(),
            version: None,
            recent: VecDeque::new(),
            items: BTreeMap::new(),
            filler: Filler::Absent,
            table_lock: TableLock::default(),
        });
        set.hold(demand);
        let needs_filler = set.filler == Filler::Absent;
        if set.filler != Filler::Reading {
            set.filler = Filler::Waiting(Instant::now());
        }
        let mut held = Vec::from_iter(
            set.held_by(demand.party)
                .map(|(at, is_roots, input)| (at, is_roots, input.clone())),
        );
        held.sort();
        // The party keeps the roots and its latest columns.
        for (.., input) in held.iter().rev().skip(1 + COLUMNS_OF_PARTY_MAX) {
            self.release(id, input, demand.party);
        }
        self.settle(id);
        Some((id, needs_filler))
    }

    /// Whether columns of exactly this `scope` are being filled.
    pub fn is_filling_scope(&self, scope: &Scope) -> bool {
        (self.by_id.values()).any(|set| set.filler != Filler::Absent && set.scope.equals(scope))
    }

    /// Whether `inputs` are not all there yet, but will be.
    pub fn is_filling(&self, id: SetId, inputs: &[Input]) -> bool {
        self.by_id.get(&id).is_some_and(|set| {
            let is_wanted = |input: &Input| set.items.contains_key(&Some(input.clone()));
            set.filler != Filler::Absent && !set.has_all(inputs) && inputs.iter().all(is_wanted)
        })
    }

    pub fn get(&self, id: SetId) -> Option<(Scope, Option<Version>)> {
        self.by_id.get(&id).map(|set| (set.scope.clone(), set.version.clone()))
    }

    /// The table of a set at `revision`, if that needs no advance.
    pub fn at(&self, id: SetId, revision: u64) -> Option<Arc<Table>> {
        let set = self.by_id.get(&id)?;
        let present = set.version.as_ref().filter(|version| version.revision == revision);
        let recent = || set.recent.iter().rfind(|(other, _)| *other == revision)?.1.upgrade();
        present.map(|version| Arc::clone(&version.table)).or_else(recent)
    }

    /// Lets [`at`](Self::at) find `table`.
    pub fn remember(&mut self, id: SetId, revision: u64, table: &Arc<Table>) {
        if let Some(set) = self.by_id.get_mut(&id) {
            set.recent.drain(..set.recent.len().saturating_sub(RECENT_MAX - 1));
            set.recent.push_back((revision, Arc::downgrade(table)));
        }
    }

    /// Replaces the table of a set. Without one, its next pass fills all its columns.
    pub fn install(&mut self, id: SetId, version: Option<Version>) {
        if let Some(set) = self.by_id.get_mut(&id) {
            set.version = version;
        }
        self.settle(id);
    }
}

/// For fillers.
impl Sets {
    /// When a column was last wanted of a set that waits for its pass.
    pub fn wanted_at(&self, id: SetId) -> Option<Instant> {
        match self.by_id.get(&id)?.filler {
            Filler::Waiting(at) => Some(at),
            Filler::Absent | Filler::Reading => None,
        }
    }

    pub fn table_lock(&self, id: SetId) -> Option<TableLock> {
        self.by_id.get(&id).map(|set| Arc::clone(&set.table_lock))
    }

    /// Returns the scope, and an empty table of the missing columns.
    pub fn begin_pass(&mut self, id: SetId) -> Option<(Scope, Table)> {
        let set = self.by_id.get_mut(&id)?;
        assert!(matches!(set.filler, Filler::Waiting(_)), "a set has one filler");
        set.filler = Filler::Reading;
        let missing = Table::new(set.items.keys().flatten().filter(|input| !set.has(Some(input))));
        (!set.has(None) || missing.inputs().next().is_some()).then(|| (set.scope.clone(), missing))
    }

    /// Counts the `parts` of a running pass, and drops their columns that are no longer wanted. Returns whether the pass is still of use.
    pub fn count_pass(&mut self, id: SetId, parts: &mut [Table]) -> bool {
        for (input, item) in self.by_id.get_mut(&id).into_iter().flat_map(|set| &mut set.items) {
            item.filling_bytes = parts.iter().filter_map(|part| part.bytes_of(input.as_ref())).sum();
        }
        self.make_room();
        self.by_id.get(&id).is_some_and(|set| {
            let is_wanted = |input: &Input| set.items.contains_key(&Some(input.clone()));
            if parts.first().is_some_and(|part| !part.inputs().all(is_wanted)) {
                // All parts keep the same columns, so that they can be concatenated.
                for part in &mut *parts {
                    part.retain(is_wanted);
                }
            }
            !set.has(None) || parts.iter().any(|part| part.inputs().next().is_some())
        })
    }

    /// Whether a set misses a column that the `table` of its pass lacks too.
    pub fn wants_more_than(&self, id: SetId, table: &Table) -> bool {
        self.by_id.get(&id).is_some_and(|set| {
            let mut inputs = set.items.keys().map(Option::as_ref);
            inputs.any(|input| !set.has(input) && table.bytes_of(input).is_none())
        })
    }

    /// Returns whether the filler continues, because further columns were wanted meanwhile. It ends after a pass that `has_failed`.
    pub fn end_pass(&mut self, id: SetId, has_failed: bool) -> bool {
        let Some(set) = self.by_id.get_mut(&id) else {
            return false;
        };
        for item in set.items.values_mut() {
            item.filling_bytes = 0;
        }
        let continues = !has_failed && set.items.keys().any(|input| !set.has(input.as_ref()));
        set.filler = if continues {
            Filler::Waiting(Instant::now())
        } else {
            Filler::Absent
        };
        continues
    }
}

/// Memory.
impl Sets {
    pub fn bytes(&self) -> usize {
        self.items().map(|item| item.bytes + item.filling_bytes).sum()
    }

    pub fn column_count(&self) -> usize {
        let versions = self.by_id.values().filter_map(|set| set.version.as_ref());
        versions.map(|version| version.table.inputs().count()).sum()
    }

    pub fn trim(&mut self, bytes_max: usize) {
        self.bytes_max = bytes_max.min(usize::MAX / 8);
        self.crowded_at.retain(|_, at| at.elapsed() < CROWDED_TIME);
        let now = Instant::now();
        self.by_id.retain(|_, set| {
            let mut has_released = false;
            for item in set.items.values_mut() {
                let count = item.holders.len();
                item.holders.retain(|(_, used_at)| now - *used_at < IDLE_MAX);
                has_released |= item.holders.len() < count;
            }
            !has_released || set.settle()
        });
        self.make_room();
    }

    /// Lets one party give way although there is room, and forgives it.
    pub fn drop_one(&mut self) {
        self.give_way(1);
        self.crowded_at.clear();
    }

    fn items(&self) -> impl Iterator<Item = &Item> {
        self.by_id.values().flat_map(|set| set.items.values())
    }

    fn weight(&self, item: &Item) -> usize {
        item.bytes + item.filling_bytes + self.bytes_max / ITEMS_MAX
    }

    fn settle(&mut self, id: SetId) {
        if self.by_id.get_mut(&id).is_some_and(|set| !set.settle()) {
            self.by_id.remove(&id);
        }
        self.make_room();
    }

    fn make_room(&mut self) {
        loop {
            let weight: usize = self.items().map(|item| self.weight(item)).sum();
            if weight <= self.bytes_max || !self.give_way(weight - self.bytes_max) {
                break;
            }
        }
    }

    /// Takes columns, each from the party with the most, until so much `weight` has no party. Returns whether it has taken any.
    fn give_way(&mut self, mut weight: usize) -> bool {
        let mut held = BTreeMap::<Party, Vec<_>>::new();
        for (id, set) in &self.by_id {
            for (input, item) in &set.items {
                for (party, used_at) in &item.holders {
                    let column = (*used_at, input.is_none(), input.clone(), *id, self.weight(item));
                    held.entry(*party).or_default().push(Reverse(column));
                }
            }
        }
        let mut parties = BinaryHeap::new();
        for (party, columns) in &mut held {
            columns.sort();
            parties.push((columns.iter().map(|Reverse(column)| column.4).sum::<usize>(), *party));
        }
        let mut changed = BTreeSet::new();
        while weight > 0
            && let Some((total, party)) = parties.pop()
        {
            let Some(Reverse((.., input, id, own))) = held.get_mut(&party).and_then(Vec::pop) else {
                continue;
            };
            parties.push((total - own, party));
            self.release(id, &input, party);
            changed.insert(id);
            let item = self.by_id.get(&id).and_then(|set| set.items.get(&input));
            if item.is_none_or(|item| item.holders.is_empty()) {
                weight = weight.saturating_sub(own);
            }
        }
        self.by_id.retain(|id, set| !changed.contains(id) || set.settle());
        !changed.is_empty()
    }

    fn release(&mut self, id: SetId, input: &Option<Input>, party: Party) {
        let Some(set) = self.by_id.get_mut(&id) else { return };
        if set.filler != Filler::Absent && !set.has(input.as_ref()) {
            self.crowded_at.insert(party, Instant::now());
        }
        if let Some(item) = set.items.get_mut(input) {
            item.holders.retain(|(holder, _)| *holder != party);
        }
    }
}
