//! The choices of a scan of changes.

use super::*;
use crate::state::{ByTopic, ChangeScan, Upcoming};

/// A state with one change in each of the revisions 1 to 10.
fn ten_changes() -> StateSnapshot {
    let mut node = Harness::new();
    for number in 1..=10 {
        node.run(put(&format!("a/{number}"), "1"));
    }
    node.state.snapshot()
}

fn upcoming(revision: u64, count: usize) -> Option<Upcoming> {
    let skip_through = MessagePosition::end_of(revision);
    Some(Upcoming { skip_through, count })
}

#[test]
fn a_watch_skips_forwards_and_within_the_snapshot() {
    let (snapshot, mut scan) = (ten_changes(), ChangeScan::default());
    let mut skip = |upcoming| {
        let mut after = MessagePosition::end_of(4);
        scan.skip_unmatched(&snapshot, &mut after, upcoming);
        let chunk = scan.read_unfiltered(&snapshot, after, 3, usize::MAX).unwrap();
        (after.revision, chunk.rows.len())
    };
    assert_eq!(skip(upcoming(6, 1)), (6, 1));
    assert_eq!(skip(None), (4, 3));
    assert_eq!(skip(upcoming(6, 9)), (6, 3));
    assert_eq!(skip(upcoming(2, 0)), (4, 3), "the watch is behind");
    assert_eq!(skip(upcoming(20, 1)), (10, 0), "the watch is ahead");
}

#[test]
fn a_reader_that_is_far_behind_reads_by_topic_unless_it_is_watched() {
    let (snapshot, mut scan) = (ten_changes(), ChangeScan::new(ByTopic::Behind(5)));
    let mut after = MessagePosition::end_of(4);
    assert!(scan.prefers_topics(&snapshot, after));
    assert!(!scan.prefers_topics(&snapshot, MessagePosition::end_of(5)));
    scan.skip_unmatched(&snapshot, &mut after, upcoming(4, 1));
    assert!(!scan.prefers_topics(&snapshot, after));
}

#[test]
fn a_sparse_chunk_is_followed_by_a_read_by_topic() {
    let (snapshot, mut scan) = (ten_changes(), ChangeScan::new(ByTopic::Sparse(16)));
    let after = MessagePosition::default();
    assert!(!scan.prefers_topics(&snapshot, after));
    scan.count_matches(1, 17);
    assert!(scan.prefers_topics(&snapshot, after));
    scan.count_matches(1, 16);
    assert!(!scan.prefers_topics(&snapshot, after));
}

#[test]
fn a_reader_with_too_many_filters_continues_by_position() {
    let (snapshot, mut scan) = (ten_changes(), ChangeScan::new(ByTopic::Always));
    let filters: Vec<TopicFilter> = (1..=200).map(|number| format!("a/{number}").parse().unwrap()).collect();
    let after = MessagePosition::default();
    for (filter_count, stays_by_topic) in [(10, true), (200, false)] {
        let chunk = scan.read(&snapshot, &filters[..filter_count], after, 99, usize::MAX);
        assert_eq!(chunk.unwrap().rows.len(), 10);
        assert_eq!(scan.prefers_topics(&snapshot, after), stays_by_topic);
    }
}
