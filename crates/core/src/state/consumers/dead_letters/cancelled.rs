//! A message of a removed tenant may still wait for a group or sink of others. Its dead letter would store it again.

use crate::keyspace::cancellation::Cancellations;
use crate::keyspace::sync::Table;
use crate::limits::CANCELLED_FILTERS_MAX;
use crate::state::Change;
use crate::state::consumers::Consumers;
use crate::state::rows::{Rows, SMALL_WORK};
use crate::topic::TopicFilter;

impl Consumers {
    /// Lets no message of `filters` up to the present revision become a dead letter.
    pub(in crate::state) fn cancel_letters(&mut self, rows: &mut Rows, filters: &[TopicFilter]) {
        let mut list = self.cancellations.0.clone();
        rows.add_work(list.len() * filters.len() * SMALL_WORK);
        list.retain(|(_, filter)| !filters.contains(filter));
        list.extend(filters.iter().map(|filter| (rows.revision(), filter.detach())));
        list.drain(..list.len().saturating_sub(CANCELLED_FILTERS_MAX));
        let former = std::mem::replace(&mut self.cancellations, Cancellations(list));
        let [old, new] = [&former, &self.cancellations].map(|row| (!row.0.is_empty()).then_some(row));
        rows.replace(Table::Cancellations.key(&[]), old, new);
    }

    /// Whether the message `change` must not become a dead letter.
    pub(super) fn is_cancelled(&self, rows: &mut Rows, change: &Change) -> bool {
        let list = &self.cancellations.0;
        let later = &list[list.partition_point(|(revision, _)| *revision < change.revision)..];
        rows.add_work(later.len() * SMALL_WORK);
        later.iter().any(|(_, filter)| filter.matches(&change.topic))
    }
}
