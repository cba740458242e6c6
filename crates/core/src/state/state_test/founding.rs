//! The first entry of a cluster that started with the state of another one.

use std::assert_matches;

use super::*;
use crate::feature::FeatureLevel;
use crate::keyspace::meta::StatePosition;
use crate::state::former::RESTARTS_REVISIONS;

#[test]
fn the_first_entry_moves_the_revision_past_the_former_clusters() {
    let mut node = Harness::new();
    node.run(put("a", "1"));
    node.run(put("b", "1"));
    node.restore();
    let snapshot = node.state.snapshot();
    assert!(snapshot.position().is_founding());
    assert_eq!(
        (snapshot.revision, snapshot.compacted_revision),
        (2, StatePosition::FOUNDING)
    );
    // A new leader's first entry and membership changes contain no time. A node may stop after them.
    node.state.apply_blank(next_id(&node.state));
    node.state
        .set_membership(next_id(&node.state), Bytes::from_static(b"members"));
    node.checkpoint();
    node.state = open(&node.store);
    assert!(node.state.snapshot().position().is_founding());

    node.now_us += 5;
    let applied = node.items(&[]);
    assert_eq!(applied, Applied::default(), "no topic changes");
    let snapshot = node.state.snapshot();
    assert!(!snapshot.position().is_founding());
    assert_eq!(
        (snapshot.revision, snapshot.compacted_revision),
        (START_US + 5, START_US + 5)
    );
    assert_eq!(node.get("a").unwrap().revision(), 1, "topics keep their revisions");
    node.now_us += 1_000;
    assert_matches!(node.run(put("a", "2")), Outcome::Applied { revision, .. } if revision == START_US + 6);
}

/// Log time is behind the revision without a real clock, or after restoring a backup of a restored cluster at the same
/// moment.
#[test]
fn the_revision_grows_though_log_time_is_behind_it() {
    let mut node = Harness::new();
    node.restore();
    node.items(&[]);
    let first = node.state.revision();
    node.run(put("a", "1"));
    node.restore();
    node.items(&[]);
    // It leaves room for the revisions that the former cluster has used since its backup.
    let second = START_US + 2 + START_US / 1_000;
    assert_eq!((first, node.state.revision()), (START_US, second));
    assert_eq!(node.state.snapshot().compacted_revision, second);
}

#[test]
fn a_restored_state_has_the_level_at_which_its_first_entry_is_understood() {
    for level in [FeatureLevel::FIRST, FeatureLevel::KNOWN] {
        let mut node = Harness::at(level);
        node.restore();
        assert_eq!(node.state.feature_level(), level.max(RESTARTS_REVISIONS));
    }
}
