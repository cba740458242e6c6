//! What values do to a tree. Devices resolve no conflicts, so three rules do it for them:
//!
//! 1. A value extends the winner, with a time after that of every value in the tree. The deletion of a topic extends all live branches.
//! 2. A live branch that ends in a value is closed if any value in the tree is newer.
//! 3. An edit that has lost to a value which its author had not seen is closed by the next value. Otherwise it would win again
//!    when rule 2 closes the branch that it lost to, and replace a newer value.
//!
//! Closings follow from the tree alone and have the same id everywhere. A tree without values behaves as in CouchDB.

use std::cell::LazyCell;

use super::{Content, Rev, RevTree};
use crate::limits::{HISTORY_REVISIONS, LIVE_BRANCHES_MAX};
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
        let values: Vec<_> = self.values().collect();
        // Ids of values begin with their time.
        let Some((newest, _)) = values.iter().max_by_key(|(rev, _)| (&rev.id, rev.generation)) else {
            return;
        };
        let is_outdated = |rev: &&Rev| match rev.value_time_us() {
            Some(_) => rev != newest,
            None => self.has_lost_to(rev, &values),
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
        let values = LazyCell::new(|| self.values().collect::<Vec<_>>());
        let is_closed_edit = |rev: &Rev| rev.value_time_us().is_none() && self.contains(&rev.closing());
        revs.into_iter()
            .filter(|rev| is_closed_edit(rev) && self.has_lost_to(rev, &values))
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

    fn has_lost_to(&self, edit: &Rev, values: &[(&Rev, u64)]) -> bool {
        let seen_us = self.path(edit).take(HISTORY_REVISIONS).find_map(Rev::value_time_us);
        let newest_us = values.iter().map(|(_, time_us)| *time_us).max();
        let mut winners = values.iter().filter(|(value, _)| *value > edit);
        winners.any(|&(_, time_us)| seen_us < Some(time_us) && Some(time_us) < newest_us)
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
