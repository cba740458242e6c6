//! Quotas of subtrees. The harness compares their use with the rows after each entry.

use std::num::NonZeroU64;

use super::*;
use crate::command::{Quota, SetQuota};

fn set(root: &str, topics: u64) -> Operation {
    let quota = Some(Quota {
        bytes: None,
        topics: NonZeroU64::new(topics),
    });
    SetQuota {
        topic: topic(root),
        quota,
    }
    .into()
}

#[test]
fn a_large_subtree_is_counted_while_it_changes() {
    let mut harness = Harness::new();
    let large = "x".repeat(1 << 20);
    for number in 0..40 {
        harness.batch(&[put(&format!("a/{number:02}"), &large).into()]);
    }
    harness.batch(&[set("a", 0)]);
    let mut round_count = 0;
    while harness.state.quotas_due() {
        round_count += 1;
        let (first, last) = (format!("a/{round_count:02}"), format!("a/{:02}", 40 - round_count));
        harness.batch(&[
            put(&first, "small").into(),
            delete(&last).into(),
            put(&format!("{last}/new"), "1").into(),
        ]);
        harness.restore();
        harness.items(&[Item::CountQuotas]);
    }
    assert!(round_count > 0);
    assert_eq!(harness.state.definitions().quotas["a"].topics, 40);
}

#[test]
fn each_quota_above_a_topic_applies() {
    let mut harness = Harness::new();
    harness.batch(&[set("a", 3), set("a/b", 1)]);
    for (text, is_stored) in [
        ("a/b", true),
        ("a/b/c", false),
        ("a/bc", true),
        ("a", true),
        ("a/", false),
        ("a/b", true),
        ("ab", true),
    ] {
        harness.batch(&[put(text, "1").into()]);
        assert_eq!(harness.get(text).is_some(), is_stored, "{text}");
    }
    harness.batch(&[delete("a/b").into(), put("a/b/c", "1").into()]);
    assert!(harness.get("a/b/c").is_some());
}
