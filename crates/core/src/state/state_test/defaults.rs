//! Expiry for a subtree.

use std::num::NonZeroU32;

use super::*;
use crate::command::{Defaults, SetDefaults};

#[test]
fn the_deepest_default_applies_also_after_a_restore() {
    let mut harness = Harness::new();
    for (root, expiry_s) in [("a", 10), ("a/b", 20), ("a/b/c", 0)] {
        let defaults = Some(Defaults {
            expiry_s: NonZeroU32::new(expiry_s),
        });
        harness.batch(&[SetDefaults {
            topic: topic(root),
            defaults,
        }
        .into()]);
    }
    harness.restore();
    for (text, expiry_s, expected_s) in [
        ("a", None, Some(10)),
        ("a/bc", None, Some(10)),
        ("a/b/", None, Some(20)),
        ("a/b/x", Some(99), Some(99)),
        ("a/b/c/d", None, None),
        ("ab", None, None),
    ] {
        harness.batch(&[Put {
            expiry_s,
            ..put(text, "1")
        }
        .into()]);
        let left_s = harness
            .get(text)
            .unwrap()
            .expires_at_us()
            .map(|at| (at - harness.now_us) / 1_000_000);
        assert_eq!(left_s, expected_s, "{text}");
    }
}
