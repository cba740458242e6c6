//! Detects nodes with different states at the same log index.
//!
//! Every node compares its own digests with those reported by the others, at log indexes that both have kept. The
//! digest that a quorum of the voters agrees on is correct; a node with another one has diverged. Without such a quorum
//! it is unknown which node has.

use std::collections::{BTreeMap, BTreeSet};

use banyan_consensus::apply::digests::DigestMark;

/// The digests reported by a member.
pub(crate) struct NodeDigests {
    pub(crate) node_id: u64,
    pub(crate) is_voter: bool,
    pub(crate) digests: Vec<DigestMark>,
}

/// Nodes with different states.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Divergence {
    /// Log index of the difference.
    pub(crate) index: u64,
    /// The diverged nodes; all compared nodes, if the diverged ones are unknown.
    pub(crate) nodes: BTreeSet<u64>,
    /// Whether a quorum of the voters agrees on another state.
    pub(crate) is_decided: bool,
}

/// Compares the digests in `reports`, with `voter_count` voters in all. Returns the last index with a difference, preferably
/// one at which the diverged nodes are known.
pub(crate) fn compare(reports: &[NodeDigests], voter_count: usize) -> Option<Divergence> {
    let mut by_index: BTreeMap<u64, BTreeMap<u128, Vec<&NodeDigests>>> = BTreeMap::new();
    for node in reports {
        for (index, digest) in &node.digests {
            by_index
                .entry(*index)
                .or_default()
                .entry(*digest)
                .or_default()
                .push(node);
        }
    }
    let quorum = voter_count / 2 + 1;
    let differences = by_index.iter().rev().filter(|(_, states)| states.len() > 1);
    let mut undecided = None;
    for (&index, states) in differences {
        let is_right = |holders: &&Vec<&NodeDigests>| holders.iter().filter(|node| node.is_voter).count() >= quorum;
        let right = states
            .iter()
            .find(|(_, holders)| is_right(holders))
            .map(|(digest, _)| *digest);
        let nodes = states
            .iter()
            .filter(|(digest, _)| Some(**digest) != right)
            .flat_map(|(_, holders)| holders.iter().map(|node| node.node_id))
            .collect();
        let divergence = Divergence {
            index,
            nodes,
            is_decided: right.is_some(),
        };
        if divergence.is_decided {
            return Some(divergence);
        }
        undecided.get_or_insert(divergence);
    }
    undecided
}

#[cfg(test)]
mod tests {
    use super::*;

    fn voter(node_id: u64, digests: &[DigestMark]) -> NodeDigests {
        NodeDigests {
            node_id,
            is_voter: true,
            digests: digests.to_vec(),
        }
    }

    fn found(reports: &[NodeDigests], voter_count: usize) -> Option<(u64, Vec<u64>, bool)> {
        let divergence = compare(reports, voter_count)?;
        Some((
            divergence.index,
            divergence.nodes.into_iter().collect(),
            divergence.is_decided,
        ))
    }

    #[test]
    fn equal_states_and_indexes_that_nobody_shares() {
        let reports = [
            voter(1, &[(7, 70), (8, 80)]),
            voter(2, &[(8, 80)]),
            voter(3, &[(6, 60)]),
        ];
        assert_eq!(found(&reports, 3), None);
        assert_eq!(found(&[], 3), None);
    }

    #[test]
    fn the_minority_has_diverged() {
        let reports = [voter(1, &[(8, 80)]), voter(2, &[(8, 81)]), voter(3, &[(8, 80)])];
        assert_eq!(found(&reports, 3), Some((8, vec![2], true)));
    }

    #[test]
    fn of_two_that_differ_nobody_knows() {
        let reports = [voter(1, &[(8, 80)]), voter(2, &[(8, 81)])];
        assert_eq!(found(&reports, 3), Some((8, vec![1, 2], false)));
        assert_eq!(found(&reports, 2), Some((8, vec![1, 2], false)));
    }

    #[test]
    fn an_index_that_decides_counts_more_than_a_later_one() {
        let reports = [
            voter(1, &[(8, 80), (9, 90)]),
            voter(2, &[(8, 81), (9, 91)]),
            voter(3, &[(8, 80)]),
        ];
        assert_eq!(found(&reports, 3), Some((8, vec![2], true)));
    }

    #[test]
    fn learners_may_diverge_and_have_no_say() {
        let learner = |node_id, digest| NodeDigests {
            is_voter: false,
            ..voter(node_id, &[(8, digest)])
        };
        let reports = [voter(1, &[(8, 80)]), learner(4, 81), learner(5, 81), learner(6, 81)];
        assert_eq!(found(&reports, 1), Some((8, vec![4, 5, 6], true)));
        let reports = [voter(1, &[(8, 80)]), learner(4, 81), learner(5, 81)];
        assert_eq!(found(&reports, 3).map(|(_, _, is_decided)| is_decided), Some(false));
    }
}
