//! Votes, log ids, memberships and the metadata of snapshots.

use std::collections::{BTreeMap, BTreeSet};

use banyan_peer::wire::WireError;
use openraft::BasicNode;
use openraft::impls::leader_id_adv::LeaderId;

use super::{Fields, Format};
use crate::types::{LogId, Membership, NodeId, SnapshotMeta, StoredMembership, Vote};

impl Format for Vote {
    type Fields = (u64, NodeId, bool);

    fn fields(&self) -> Self::Fields {
        (self.leader_id.term, self.leader_id.node_id, self.committed)
    }

    fn from_fields((term, node_id, committed): Self::Fields) -> Result<Self, WireError> {
        let leader_id = LeaderId { term, node_id };
        Ok(Self { leader_id, committed })
    }
}

impl Format for LogId {
    type Fields = (u64, NodeId, u64);

    fn fields(&self) -> Self::Fields {
        (self.leader_id.term, self.leader_id.node_id, self.index)
    }

    fn from_fields((term, node_id, index): Self::Fields) -> Result<Self, WireError> {
        Ok(Self::new(LeaderId { term, node_id }, index))
    }
}

impl Format for Membership {
    type Fields = (Vec<BTreeSet<NodeId>>, BTreeMap<NodeId, String>);

    fn fields(&self) -> Self::Fields {
        let addresses = self.nodes().map(|(id, node)| (*id, node.addr.clone()));
        (self.get_joint_config().clone(), addresses.collect())
    }

    fn from_fields((voters, addresses): Self::Fields) -> Result<Self, WireError> {
        let nodes = addresses.into_iter().map(|(id, addr)| (id, BasicNode { addr }));
        Self::new(voters, nodes.collect::<BTreeMap<_, _>>()).map_err(WireError::new)
    }
}

impl Format for StoredMembership {
    type Fields = (Option<Fields<LogId>>, Fields<Membership>);

    fn fields(&self) -> Self::Fields {
        (self.log_id().fields(), self.membership().fields())
    }

    fn from_fields((log_id, membership): Self::Fields) -> Result<Self, WireError> {
        Ok(Self::new(
            Format::from_fields(log_id)?,
            Format::from_fields(membership)?,
        ))
    }
}

impl Format for SnapshotMeta {
    /// The text is always empty.
    type Fields = (Option<Fields<LogId>>, Fields<StoredMembership>, String);

    fn fields(&self) -> Self::Fields {
        (self.last_log_id.fields(), self.last_membership.fields(), String::new())
    }

    fn from_fields((last_log_id, last_membership, _): Self::Fields) -> Result<Self, WireError> {
        Ok(Self {
            last_log_id: Format::from_fields(last_log_id)?,
            last_membership: Format::from_fields(last_membership)?,
        })
    }
}
