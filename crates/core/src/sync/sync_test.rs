//! Names of revisions, and the limits of a tree. The rules of values are tested with the state.

use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use crate::limits::{ENDED_BRANCHES_MAX, HISTORY_REVS, LIVE_BRANCHES_MAX, TREE_REVS_MAX};
use crate::wire::FieldReader;

fn rev(text: &str) -> Rev {
    text.parse().unwrap()
}

/// Adds a branch of `length` revisions that all have `id`.
fn add_branch(tree: &mut RevTree, id: &str, length: usize, is_live: bool) -> Rev {
    let leaf = Rev::new(length as u64, id).unwrap();
    tree.add(&leaf, &vec![leaf.id.clone(); length - 1], is_live);
    leaf
}

fn stored(tree: &RevTree) -> RevTree {
    let mut bytes = Vec::new();
    tree.encode(&mut bytes);
    let bytes = Bytes::from(bytes);
    RevTree::decode(&mut FieldReader::new(&bytes, 0..bytes.len())).unwrap()
}

#[test]
fn live_beats_deleted_then_generation_then_id() {
    let mut tree = RevTree::default();
    for (id, length, is_live) in [("z", 11, false), ("b", 10, true), ("y", 9, true), ("a", 10, true)] {
        add_branch(&mut tree, id, length, is_live);
    }
    let order: Vec<_> = tree.leaves().map(|leaf| leaf.rev.to_string()).collect();
    assert_eq!(order, ["10-b", "10-a", "9-y", "11-z"]);
    assert_eq!(tree.leaves_after(&rev("3-a")), [tree.leaf(&rev("10-a")).unwrap()]);
}

#[test]
fn value_id_carries_its_time_and_depends_on_its_parent() {
    let content = Content {
        payload: "21.5".into(),
        ..Content::default()
    };
    let of = |parent: &str, time_us| Rev::of_value(Some(&rev(parent)), time_us, Some(&content));
    assert_eq!(
        of("1-a", 0x0006_5000_0000_0001).to_string(),
        "2-0006500000000001295e3c1b443112d4"
    );
    assert_eq!(of("1-a", 7).value_time_us(), Some(7));
    assert_ne!(of("1-a", 7), of("1-b", 7));
    assert_eq!(of("1-a", 4_200_000_000_000_000).value_time_us(), None, "after 2100");
    assert_eq!(rev("2-00065000000000010000000000000000").value_time_us(), None);
}

#[test]
fn invalid_names_are_refused() {
    for text in [
        "",
        "1",
        "1-",
        "-a",
        "0-a",
        "x-a",
        "1-a b",
        "1-\"",
        "1-ä",
        "9999999999999999-a",
    ] {
        assert_eq!(text.parse::<Rev>(), Err(InvalidRev), "{text}");
    }
}

#[test]
fn long_history_connects_before_it_is_cut() {
    let mut tree = RevTree::default();
    add_branch(&mut tree, "a", 2, true);
    let leaf = add_branch(&mut tree, "a", 1_500, true);
    tree.cut();
    assert_eq!((tree.leaves().count(), tree.path(&leaf).count()), (1, HISTORY_REVS));
    assert_eq!(tree.revs().next(), Some(&rev("501-a")));
    assert_eq!(stored(&tree), tree);
}

#[test]
fn ended_branches_neither_shorten_the_live_one_nor_displace_its_deletion() {
    let mut tree = RevTree::default();
    let values: Vec<_> = (0..=LIVE_BRANCHES_MAX as u64)
        .map(|time_us| Rev::of_value(Some(&rev("90-a")), time_us, Some(&Content::default())))
        .collect();
    for value in &values {
        tree.add_child(Some(value), &value.closing(), false);
    }
    for branch in 0..ENDED_BRANCHES_MAX {
        add_branch(&mut tree, &branch.to_string(), 25, false);
    }
    add_branch(&mut tree, "live", HISTORY_REVS, true);
    let live = tree.add_value(1_000, &Content::default());
    tree.cut();
    assert_eq!(tree.leaves().count(), ENDED_BRANCHES_MAX + 1);
    assert!(!tree.contains(&values[0]), "old values go first");
    assert_eq!(tree.path(&live).count(), HISTORY_REVS);
    assert!(tree.revs().len() <= TREE_REVS_MAX);

    tree.add_deletion(1_001);
    tree.cut();
    assert_eq!(tree.leaves_after(&live).len(), 1);
}

proptest! {
    #[test]
    fn ids_are_ordered_as_text(one in "[0-9a-f]{32}|[0-9a-gA]{1,33}", other in "[0-9a-f]{32}|[0-9a-gA]{1,33}") {
        let [first, second] = [&one, &other].map(|text| text.parse::<RevId>().unwrap());
        prop_assert_eq!(first.cmp(&second), one.cmp(&other));
        prop_assert_eq!(first.to_string(), one);
    }

    /// The id of a revision is its path from the root.
    #[test]
    fn order_of_arrival_does_not_matter(paths in prop::collection::vec("[ab]{1,6}", 1..12)) {
        let add = |mut tree: RevTree, path: &String| {
            let ancestors: Vec<_> = (1..path.len()).rev().map(|end| path[..end].parse().unwrap()).collect();
            tree.add(&Rev::new(path.len() as u64, path).unwrap(), &ancestors, path.ends_with('a'));
            tree
        };
        let tree = paths.iter().fold(RevTree::default(), add);
        prop_assert_eq!(&paths.iter().rfold(RevTree::default(), add), &tree);
        prop_assert_eq!(stored(&tree), tree);
    }
}
