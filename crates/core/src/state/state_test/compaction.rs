//! Compaction of tombstones.

use std::assert_matches;

use super::*;

#[test]
fn a_chunk_does_not_read_the_tombstones_of_earlier_ones_again() {
    let mut node = Harness::new();
    node.state.topics.replace_tombstone_bounds(TombstoneBounds {
        age_us: 0,
        revisions: 0,
    });
    for number in 0..205 {
        node.run(put(&number.to_string(), "1"));
        node.run(delete(&number.to_string()));
    }
    node.checkpoint();
    let rows_read: Vec<u64> = (0..20)
        .map(|_| {
            let before = node.state.rows.layer().settled_snapshot().rows_read();
            // Not through the harness, whose checks read all rows.
            node.state
                .topics
                .compact(&mut node.state.rows, 10, |_, _, _| Ok(true))
                .unwrap();
            assert!(node.state.compaction_was_full());
            node.state.rows.layer().settled_snapshot().rows_read() - before
        })
        .collect();
    assert!(rows_read[19] <= rows_read[1], "{rows_read:?}");
    node.items(&[Item::Compact { limit: 10 }]);
    assert!(!node.state.compaction_was_full() && node.state.snapshot().tombstone_count == 0);
}

#[test]
fn a_tombstone_goes_when_both_bounds_are_passed() {
    let mut node = Harness::new();
    node.state.topics.replace_tombstone_bounds(TombstoneBounds {
        age_us: 100,
        revisions: 2,
    });
    for text in ["a", "b"] {
        node.run(put(text, "1"));
        node.run(delete(text));
    }
    assert_eq!(
        node.state.compaction_due(),
        Ok(false),
        "old enough by revisions, but not by time"
    );
    node.now_us += 100;
    node.items(&[]);
    assert_eq!(
        node.state.compaction_due(),
        Ok(true),
        "the first tombstone has passed both bounds"
    );
    node.now_us -= 100;
    let (revision, digest) = (node.state.revision(), node.state.digest());
    let applied = node.items(&[Item::Compact { limit: 10 }]);
    assert_eq!(applied, Applied::default());
    assert_eq!(
        (node.state.revision(), node.state.compaction_due()),
        (revision, Ok(false))
    );
    assert_ne!(node.state.digest(), digest);
    assert!(
        node.tombstone("a").is_none() && node.tombstone("b").is_some(),
        "tombstone b has not passed the bound of revisions"
    );
    assert_eq!(node.state.snapshot().compacted_revision, 2);
    // After compaction, an older write creates the topic again.
    assert_matches!(node.run(put_at("a", "old", 5)), Outcome::Applied { created: true, .. });
    node.run(put("c", "1"));
    assert_eq!(node.state.compaction_due(), Ok(true));
    node.items(&[Item::Compact { limit: 0 }]);
    assert!(node.tombstone("b").is_some());
    node.items(&[Item::Compact { limit: 1 }]);
    assert!(node.tombstone("b").is_none());
    assert_eq!(node.state.snapshot().tombstone_count, 0);
}

/// A restored cluster skips more revisions than the retention bound of tombstones; the skipped ones do not count.
#[test]
fn the_revisions_that_a_restore_skips_do_not_age_tombstones() {
    let mut node = Harness::new();
    node.state.topics.replace_tombstone_bounds(TombstoneBounds {
        age_us: 100,
        revisions: 2,
    });
    for text in ["a", "b"] {
        node.run(put(text, "1"));
        node.run(delete(text));
    }
    node.restore();
    node.now_us += 100;
    node.items(&[Item::Compact { limit: 10 }]);
    assert!(node.tombstone("a").is_some() && node.tombstone("b").is_some());
    let first = node.state.revision();
    assert_eq!(first, node.now_us);
    node.run(put("c", "1"));
    assert_eq!(node.state.compaction_due(), Ok(false));
    node.run(delete("c"));
    assert_eq!(node.state.compaction_due(), Ok(true), "two revisions since the restore");
    node.items(&[Item::Compact { limit: 1 }]);
    assert!(node.tombstone("a").is_none() && node.tombstone("b").is_some());
    assert_eq!(
        node.state.snapshot().compacted_revision,
        first,
        "the compacted revision never decreases"
    );
    node.items(&[Item::Compact { limit: 10 }]);
    assert!(node.tombstone("b").is_none() && node.tombstone("c").is_some());
    assert_eq!(node.state.snapshot().compacted_revision, first);
}

#[test]
fn age_alone_is_not_enough_and_neither_are_revisions() {
    let mut node = Harness::new();
    node.run(put("a", "1"));
    node.run(delete("a"));
    node.state.topics.replace_tombstone_bounds(TombstoneBounds {
        age_us: 100,
        revisions: 0,
    });
    assert_eq!(node.state.compaction_due(), Ok(false));
    node.state.topics.replace_tombstone_bounds(TombstoneBounds {
        age_us: 0,
        revisions: 1,
    });
    assert_eq!(node.state.compaction_due(), Ok(false));
    node.items(&[Item::Compact { limit: 10 }]);
    assert!(node.tombstone("a").is_some());
}
