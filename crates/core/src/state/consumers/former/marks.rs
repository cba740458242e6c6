//! Losses below the feature level of counts. Retention then sets only the mark of a backlog, and does not find its consumers.

use crate::gap::Gap;
use crate::keyspace::backlog::BacklogName;
use crate::position::MessagePosition;
use crate::state::consumers::Consumers;
use crate::state::rows::Rows;

impl Consumers {
    /// Retention has dropped the messages of the backlog `name` up to `mark`. The members of the groups that waited for them get a gap.
    pub(in crate::state::consumers) fn groups_missed(&mut self, name: &BacklogName, mark: MessagePosition) {
        let mut missed = Vec::new();
        for group in self.group_marks.behind.iter().filter_map(|text| self.groups.get(text)) {
            let is_affected = name.as_ref().is_none_or(|filter| filter == group.filter.filter());
            if let Some(cursor) = group.cursor.filter(|cursor| is_affected && *cursor < mark) {
                let (from, through) = (cursor.revision, mark.revision);
                missed.extend(group.client_ids().map(|member| (member.clone(), Gap { from, through })));
            }
        }
        missed
            .iter()
            .for_each(|(member, gap)| self.session_missed(member, *gap));
    }

    /// Gives each sink the gap that the marks of its filters stand for. From now on, those marks are not set for sinks.
    pub(super) fn begin_counting(&mut self, rows: &mut Rows) {
        for (name, sink) in self.sinks.clone() {
            if let Some(mark) = self.interest.index.mark_after(&sink.input, self.stored.dropped_through) {
                self.annotate_sink(rows, &name, |queue| queue.lost_through = mark);
            }
        }
    }
}
