//! What values do to a tree. Devices resolve no conflicts, so three rules do it for them:
//!
//! 1. A value extends the winner, with a time after that of every value in the tree. The deletion of a topic extends all live branches.
//! 2. A live branch that ends in a value is closed if any value in the tree is newer.
//! 3. An edit that has lost to a value which its author had not seen is closed by the next value. Otherwise it would win again
//!    when rule 2 closes the branch that it lost to, and replace a newer value. An edit whose history was cut and has no value left is
//!    not closed: its author may have seen any of them.
//!
//! Closings follow from the tree alone and have the same id everywhere. A tree without values behaves as in CouchDB.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use super::{Content, Rev, RevTree};
use crate::limits::{LIVE_BRANCHES_MAX, LIVE_HISTORY_MIN};
use crate::planted::{Bug, planted};

impl RevTree {
    /// Adds the value of the topic, written at `time_us`, and returns its revision, which wins.
    pub fn add_value(&mut self, time_us: u64, content: &Content) -> Rev {
        let parent = self.winner().map(|winner| winner.rev.clone());
        let rev = Rev::of_value(parent.as_ref(), self.time_of_next_value(time_us), Some(content));
        self.add_child(parent.as_ref(), &rev, true);
        rev
    }

    /// Adds the deletion of the topic at `time_us`.
    pub fn add_deletion(&mut self, time_us: u64) {
        let time_us = self.time_of_next_value(time_us);
        for parent in self.live().cloned().collect::<Vec<_>>() {
            self.add_child(Some(&parent), &Rev::of_value(Some(&parent), time_us, None), false);
        }
    }

    /// Closes the branches that rules 2 and 3 end.
    pub fn close_outdated(&mut self) {
        let losers = LazyCell::new(|| self.losers());
        // Ids of values begin with their time.
        let Some((newest, _)) = self.values().max_by_key(|(rev, _)| (&rev.id, rev.generation)) else {
            return;
        };
        let is_outdated = |rev: &&Rev| match rev.value_time_us() {
            Some(_) => *rev != newest,
            None => losers.contains(rev),
        };
        self.close(self.live().filter(is_outdated).cloned().collect());
    }

    /// Closes the lowest live branches beyond [`LIVE_BRANCHES_MAX`], and returns their number.
    pub fn close_excess(&mut self) -> usize {
        let excess: Vec<_> = self.live().skip(LIVE_BRANCHES_MAX).cloned().collect();
        let count = excess.len();
        self.close(excess);
        count
    }

    /// Closes all live branches except that of `kept`.
    pub fn close_all_but(&mut self, kept: &Rev) {
        self.close(self.live().filter(|rev| *rev != kept).cloned().collect());
    }

    /// The edits among `revs` that rule 3 has closed, here or on another cluster.
    pub fn lost_edits(&self, revs: impl IntoIterator<Item = Rev>) -> Vec<Rev> {
        let losers = LazyCell::new(|| self.losers());
        let is_closed_edit = |rev: &Rev| rev.value_time_us().is_none() && self.contains(&rev.closing());
        revs.into_iter()
            .filter(|rev| is_closed_edit(rev) && losers.contains(rev))
            .collect()
    }

    /// Marks a lost edit as resolved, in a way that replicates: by a second deletion on its branch.
    pub fn dismiss(&mut self, edit: &Rev) {
        self.close(vec![edit.closing()]);
    }

    /// Whether a lost edit was resolved, here or on another cluster.
    #[must_use]
    pub fn is_dismissed(&self, edit: &Rev) -> bool {
        self.contains(&edit.closing().closing())
    }

    /// The edits to which rule 3 applies, whether they are leaves or not. One pass in each direction, however many branches there are.
    fn losers(&self) -> BTreeSet<&Rev> {
        // For each revision: the time of the last value on its path, and the generation at which the path begins.
        let mut paths = BTreeMap::<_, (Option<u64>, u64)>::new();
        for rev in self.revs() {
            let of_parent = self.path(rev).nth(1).and_then(|parent| paths.get(parent));
            let (seen_us, first) = of_parent.copied().unwrap_or((None, rev.generation));
            paths.insert(rev, (rev.value_time_us().or(seen_us), first));
        }
        let newest_us = self.values().map(|(_, time_us)| time_us).max();
        // The latest of the values that rank above the current revision, except the newest of all.
        let (mut above_us, mut losers) = (None, BTreeSet::new());
        for (rev, (seen_us, first)) in paths.into_iter().rev() {
            // The value that its author had seen may have left the history.
            let is_cut = seen_us.is_none() && first > 1 && rev.generation - first + 1 >= LIVE_HISTORY_MIN as u64;
            match rev.value_time_us() {
                None => losers.extend((seen_us < above_us && !is_cut).then_some(rev)),
                time_us if time_us < newest_us => above_us = above_us.max(time_us),
                _ => {}
            }
        }
        losers
    }

    fn close(&mut self, leaves: Vec<Rev>) {
        for leaf in leaves {
            self.add_child(Some(&leaf), &leaf.closing(), false);
        }
    }

    fn time_of_next_value(&self, time_us: u64) -> u64 {
        let earlier = self.values().filter(|_| !planted(Bug::P44));
        earlier.map(|(_, earlier_us)| earlier_us + 1).fold(time_us, u64::max)
    }

    /// All values, also deletions and ancestors, with their times.
    fn values(&self) -> impl Iterator<Item = (&Rev, u64)> {
        self.revs().filter_map(|rev| Some((rev, rev.value_time_us()?)))
    }
}
