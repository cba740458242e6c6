//! The invariants that every applied entry must keep.
//!
//! The invariants are checked in all builds, before an outcome or a change leaves the state: a node that stops does less harm than one that hands
//! its subscribers a wrong order. The cost follows the size of the entry, not that of the state.

use super::{Applied, Change};
use crate::keyspace::meta::StatePosition;

/// Checks an entry that has led from `before` to `after`, with the results `applied`.
pub(super) fn assert_entry(before: &StatePosition, after: &StatePosition, applied: &Applied) {
    assert!(before.revision <= after.revision, "the revision has decreased");
    assert!(before.log_time_us <= after.log_time_us, "log time has decreased");
    assert!(before.fence <= after.fence, "the fence has decreased");
    assert!(
        before.feature_level <= after.feature_level,
        "the feature level has decreased"
    );
    assert!(
        after.compacted_revision <= after.revision,
        "the compacted revision exceeds the revision"
    );
    assert!(
        before.is_founding() || before.compacted_revision <= after.compacted_revision,
        "the compacted revision has decreased"
    );

    // Subscribers resume after a position, so they would miss a change that breaks one of these.
    let changes = &applied.changes;
    assert!(changes.is_sorted_by_key(Change::position), "changes are out of order");
    if let (Some(first), Some(last)) = (changes.first(), changes.last()) {
        assert!(
            before.revision < first.revision,
            "a change has the revision of an earlier entry"
        );
        assert!(
            last.revision <= after.revision,
            "a change has the revision of a later entry"
        );
    }
    assert!(
        applied.closed.iter().all(|closed| closed.fence <= after.fence),
        "a connection was closed before it began"
    );
}
