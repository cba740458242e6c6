//! The revisions that an import has written. A later line may replace a value with one of them, but not the value of another client.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The first and last revision of each run. Only the write of another client ends a run, so the size does not depend on the file.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Revisions(BTreeMap<u64, u64>);

impl Revisions {
    pub(super) fn insert(&mut self, revision: u64) {
        if self.contains(revision) {
            return;
        }
        let end = self.0.remove(&revision.saturating_add(1)).unwrap_or(revision);
        match self.0.range_mut(..revision).next_back() {
            Some((_, last)) if *last + 1 == revision => *last = end,
            _ => drop(self.0.insert(revision, end)),
        }
    }

    pub(super) fn contains(&self, revision: u64) -> bool {
        self.0
            .range(..=revision)
            .next_back()
            .is_some_and(|(_, last)| revision <= *last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adjacent_revisions_are_merged_and_gaps_stay() {
        let mut revisions = Revisions::default();
        for revision in [2, 4, 3, 3, 6, 7] {
            revisions.insert(revision);
        }
        assert_eq!(revisions.0.len(), 2);
        assert_eq!(
            Vec::from_iter((0..9).filter(|revision| revisions.contains(*revision))),
            [2, 3, 4, 6, 7]
        );
    }
}
