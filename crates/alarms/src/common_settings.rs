//! Settings that must be equal on all nodes: compares them, and keeps one node's mistake from deciding for the cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use banyan_consensus::leader::housekeeping::DiscardLimits;
use banyan_core::state::Retention;
use banyan_peer::{Codec, Request, kinds};
use serde::{Deserialize, Serialize};

/// Requests the settings of a node.
pub const COMMON_SETTINGS: Request<(), CommonSettings> =
    Request::new(kinds::COMMON_SETTINGS, Codec::EMPTY, Codec::JSON);

/// The settings of one node, under their own names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommonSettings {
    /// Storage for messages that wait.
    pub message_keep_bytes: u64,
    /// Age at which they are dropped.
    pub message_keep_s: u64,
    /// Silence after which the connections of a node end.
    pub node_lost_s: u64,
    /// Names that are not control properties, in a fixed order.
    pub plain_user_properties: Vec<String>,
}

impl CommonSettings {
    fn values(&self) -> [(&'static str, String); 4] {
        [
            ("message_keep_bytes", self.message_keep_bytes.to_string()),
            ("message_keep_s", self.message_keep_s.to_string()),
            ("node_lost_s", self.node_lost_s.to_string()),
            ("plain_user_properties", format!("{:?}", self.plain_user_properties)),
        ]
    }
}

/// The last answer of each member, this node included.
pub(crate) type Reported = BTreeMap<u64, CommonSettings>;

/// The largest value of each limit among `voters`, once a majority has answered. Every majority overlaps that one, so the leader discards
/// nothing that a majority would keep.
pub(crate) fn discard_limits(reported: &Reported, voters: &[u64]) -> Option<DiscardLimits> {
    let answers = Vec::from_iter(voters.iter().filter_map(|id| reported.get(id)));
    let largest = |value: fn(&CommonSettings) -> u64| answers.iter().copied().map(value).max();
    let limits = DiscardLimits {
        retention: Retention {
            keep_bytes: largest(|settings| settings.message_keep_bytes)?,
            keep_us: largest(|settings| settings.message_keep_s)?.saturating_mul(1_000_000),
        },
        node_lost: Duration::from_secs(largest(|settings| settings.node_lost_s)?),
    };
    (answers.len() > voters.len() / 2).then_some(limits)
}

/// Describes the settings in which `node_id` differs from another member, and has no majority on its side.
pub(crate) fn difference(reported: &Reported, node_id: u64) -> Option<String> {
    let all = BTreeMap::from_iter(reported.iter().map(|(id, settings)| (*id, settings.values())));
    let differences = all.get(&node_id)?.iter().enumerate().filter_map(|(at, (name, own))| {
        let others = all.iter().filter(|(_, values)| values[at].1 != *own);
        let others = Vec::from_iter(others.map(|(id, values)| format!("{} at node {id}", values[at].1)));
        (2 * others.len() >= all.len()).then(|| format!("{name} is {own} here, but {}", others.join(" and ")))
    });
    Some(Vec::from_iter(differences).join("; ")).filter(|text| !text.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The nodes from 1 with these values of `message_keep_bytes`.
    fn reported(keep_bytes: &[u64]) -> Reported {
        let settings = |message_keep_bytes| CommonSettings {
            message_keep_bytes,
            message_keep_s: 60,
            node_lost_s: 10,
            plain_user_properties: Vec::new(),
        };
        (1..).zip(keep_bytes.iter().map(|bytes| settings(*bytes))).collect()
    }

    #[test]
    fn the_largest_limit_of_a_majority_applies() {
        let limit = |keep_bytes: &[u64]| {
            discard_limits(&reported(keep_bytes), &[1, 2, 3]).map(|limits| limits.retention.keep_bytes)
        };
        assert_eq!(limit(&[5]), None);
        assert_eq!(limit(&[5, 9]), Some(9));
        assert_eq!(limit(&[5, 5, 5, 9]), Some(5), "node 4 is a learner");
    }

    #[test]
    fn only_nodes_without_a_majority_are_blamed() {
        let blamed =
            |keep_bytes: &[u64]| Vec::from_iter((1..=3).filter(|id| difference(&reported(keep_bytes), *id).is_some()));
        assert!(blamed(&[9, 9, 9]).is_empty());
        assert_eq!(blamed(&[9, 5, 9]), [2]);
        assert_eq!(blamed(&[9, 5]), [1, 2]);
        let text = difference(&reported(&[5, 9, 9]), 1).unwrap();
        assert_eq!(text, "message_keep_bytes is 5 here, but 9 at node 2 and 9 at node 3");
    }
}
