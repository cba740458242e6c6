//! The membership of a cluster that starts with an existing state: restored from a backup, or recovered from the data
//! of one node.

use std::collections::{BTreeMap, BTreeSet};

use banyan_core::state::AppliedId;
use banyan_peer::wire::WireError;
use bytes::Bytes;
use openraft::BasicNode;

use crate::apply::state_machine::log_id_of;
use crate::format;
use crate::replica::ClusterMember;
use crate::types::{Membership, NodeId, StoredMembership};

/// The membership row of a state at `applied`, in which `members` (with the addresses of their peer listeners) are voters.
///
/// # Errors
/// There are no members, or more than can be written.
pub fn encode_members(members: &BTreeMap<NodeId, String>, applied: AppliedId) -> Result<Bytes, WireError> {
    let voters: BTreeSet<_> = members.keys().copied().collect();
    let nodes: BTreeMap<_, _> = members
        .iter()
        .map(|(id, address)| (*id, BasicNode::new(address)))
        .collect();
    let membership = Membership::new(vec![voters], nodes).map_err(WireError::new)?;
    Ok(format::encode(&StoredMembership::new(
        Some(log_id_of(applied)),
        membership,
    )))
}

/// The members in a membership row, by id.
///
/// # Errors
/// The row is unreadable.
pub fn members_of_state(row: &[u8]) -> Result<Vec<ClusterMember>, WireError> {
    Ok(members_of_membership(
        format::decode::<StoredMembership>(row)?.membership(),
    ))
}

/// The membership row that corresponds to a membership entry of the log at `applied`.
///
/// # Errors
/// The entry is unreadable.
pub fn row_of_entry(payload: &[u8], applied: AppliedId) -> Result<Bytes, WireError> {
    let membership = format::decode::<Membership>(payload)?;
    Ok(format::encode(&StoredMembership::new(
        Some(log_id_of(applied)),
        membership,
    )))
}

/// The members of a membership, by id.
pub(crate) fn members_of_membership(membership: &Membership) -> Vec<ClusterMember> {
    let voters: BTreeSet<_> = membership.voter_ids().collect();
    let member = |(node_id, node): (&NodeId, &BasicNode)| ClusterMember {
        node_id: *node_id,
        peer_address: node.addr.clone(),
        voter: voters.contains(node_id),
    };
    membership.nodes().map(member).collect()
}

#[cfg(test)]
mod tests {
    use banyan_core::state::founding_id;

    use super::*;

    #[test]
    fn members_come_back_as_they_went() {
        let members = BTreeMap::from([(3, "c:1".to_owned()), (1, "a:1".to_owned())]);
        let row = encode_members(&members, founding_id(7)).unwrap();
        let read = members_of_state(&row).unwrap();
        let ids: Vec<_> = read
            .iter()
            .map(|member| (member.node_id, &member.peer_address[..], member.voter))
            .collect();
        assert_eq!(ids, [(1, "a:1", true), (3, "c:1", true)]);
        assert!(members_of_state(&row[1..]).is_err());
    }
}
