//! The migrations of a state whose feature level rises.

use super::{CHANGES_MEANINGS, MARKS_KEPT_VALUES, MARKS_MEANINGS, TELLS_COPIES_APART};
use crate::feature::{COUNTS_DOCUMENTS, DROPS_MARKS, FeatureLevel, HAS_EXPLICIT_RULES, SENDS_LATE_WRITES};
use crate::state::{ApplyError, State};

impl State {
    /// Adapts the rows to the present level, which an entry has just raised from `former`. That may skip levels.
    pub(in crate::state) fn migrate_from(&mut self, former: FeatureLevel) -> Result<(), ApplyError> {
        let level = self.rows.level();
        let has_reached = |gate| former < gate && level >= gate;
        self.consumers.follow_level(&mut self.rows, former);
        self.topics.begin_names(&mut self.rows);
        if has_reached(MARKS_KEPT_VALUES) {
            self.subtrees.begin_marks(self.rows.revision());
        }
        if has_reached(TELLS_COPIES_APART) {
            let id = self.cluster.origins().values().fold(0, |id, row| id ^ row.nonce);
            self.consumers.begin_epoch_of_sinks(&mut self.rows, id);
        }
        if has_reached(COUNTS_DOCUMENTS) {
            self.subtrees.begin_counting_documents(&mut self.rows)?;
        }
        // A definition that has passed level 6 has no mark, because its meaning is unknown.
        if former < CHANGES_MEANINGS && level >= MARKS_MEANINGS {
            self.consumers.mark_policies_of_0_4(&mut self.rows)?;
            self.consumers.mark_sinks_of_0_4(&mut self.rows);
            self.jobs.mark_jobs_of_0_4(&mut self.rows);
        }
        if has_reached(HAS_EXPLICIT_RULES) {
            self.access.convert_rules(&mut self.rows);
        }
        if has_reached(DROPS_MARKS) {
            self.consumers.drop_marks_of_policies(&mut self.rows)?;
            self.consumers.drop_marks_of_sinks(&mut self.rows);
            self.jobs.drop_marks_of_jobs(&mut self.rows);
        }
        if has_reached(SENDS_LATE_WRITES) {
            self.consumers.begin_sending_late(&mut self.rows);
        }
        Ok(())
    }
}
