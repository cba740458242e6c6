//! The file `founding` of a data directory.

use std::collections::BTreeMap;
use std::path::Path;

use banyan_peer::ClusterIds;
use banyan_storage::disk::Disk;
use banyan_storage::owner::Owner;
use serde::{Deserialize, Serialize};

use crate::server::{RunError, files};

/// One founding of a cluster, the same on all of its founders.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::server) struct Founding {
    /// The id that nodes compare in the handshake.
    pub(in crate::server) id: u64,
    /// The id that clients see.
    pub(in crate::server) cluster_id: u64,
    /// Identifies what was to be founded: a hash of the listed members, and of the backup if there was one. Foundings with the same
    /// settings have the same plan.
    pub(in crate::server) plan: u64,
    /// The nonce of each founder's data directory, by node id. Empty where the founders are not known.
    pub(in crate::server) founders: BTreeMap<u64, u64>,
    /// The peer address of each founder, if they had a list of nodes. That list may change before they have Raft's first membership.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(in crate::server) addresses: BTreeMap<u64, String>,
}

impl Founding {
    /// The founding of a cluster that this node has joined with a token.
    pub(in crate::server) fn joined(ids: ClusterIds) -> Self {
        Self {
            id: ids.founding_id,
            ..Self::of_plan(ids.cluster_id)
        }
    }

    /// A founding whose id is its plan, as in data that has no file `founding`.
    pub(in crate::server) fn of_plan(plan: u64) -> Self {
        Self {
            id: plan,
            cluster_id: plan,
            plan,
            founders: BTreeMap::new(),
            addresses: BTreeMap::new(),
        }
    }

    pub(in crate::server) const fn owner(&self) -> Owner {
        Owner {
            cluster_id: self.cluster_id,
            founding_id: Some(self.id),
        }
    }

    pub(in crate::server) fn ids(&self) -> ClusterIds {
        ClusterIds {
            cluster_id: self.cluster_id,
            founding_id: self.id,
        }
    }
}

/// The contents of the file. A directory passes through these stages in order, and may skip any.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(in crate::server) enum Record {
    /// The node waits for the other members.
    Waiting {
        /// Random, so an emptied directory gets another one.
        nonce: u64,
        /// A node that is not listed, and has taken this one for a member of its cluster. It stays after that node has stopped. With a list of
        /// nodes: any node that was seen with data.
        claimed_by: Option<u64>,
    },
    /// The node belongs to a cluster.
    Founded(Founding),
    /// The node has also stored log entries: if its log is missing, it has lost data.
    HasData(Founding),
}

impl Record {
    pub(in crate::server) fn read(disk: &dyn Disk, data_dir: &Path) -> Result<Option<Self>, RunError> {
        let path = data_dir.join(files::FOUNDING);
        let parse = |bytes: Vec<u8>| serde_json::from_slice(&bytes).map_err(|error| files::unreadable(&path, &error));
        files::read(disk, &path)?.map(parse).transpose()
    }

    /// Stores the record, and then the cluster's id in the file that `banyanctl` reads.
    pub(in crate::server) fn write(&self, disk: &dyn Disk, data_dir: &Path) -> Result<(), RunError> {
        let bytes = serde_json::to_vec(self).expect("numbers are valid JSON");
        files::write(disk, &data_dir.join(files::FOUNDING), &bytes)?;
        match self {
            Self::Founded(founding) => {
                files::write_number(disk, &data_dir.join(files::CLUSTER_ID), founding.cluster_id)
            }
            Self::Waiting { .. } | Self::HasData(_) => Ok(()),
        }
    }

    pub(in crate::server) fn founding(&self) -> Option<&Founding> {
        match self {
            Self::Waiting { .. } => None,
            Self::Founded(founding) | Self::HasData(founding) => Some(founding),
        }
    }
}
