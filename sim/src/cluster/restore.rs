//! Replaces a cluster by a new one with an earlier state. `snapshot restore` writes real files, so this builds the same rows in memory.

use std::error::Error;

use banyan_consensus::founding::encode_members;
use banyan_core::keyspace::meta::{MEMBERSHIP_KEY, POSITION_KEY};
use banyan_core::state::{ImageSum, StateSnapshot, founding_id, founding_position, push_indexed};
use banyan_core::store::{Store, WriteBatch};
use bytes::Bytes;
use rand::RngExt;

use super::Cluster;
use super::node::peer_address;

impl Cluster {
    /// Stops the nodes of `cluster`, and replaces their data by `backup`. They keep their ids and addresses.
    pub(crate) fn restore(&mut self, cluster: usize, backup: &StateSnapshot) {
        self.restore_to(&self.initial_members[cluster].clone(), backup);
    }

    /// Stops `members`, and gives them the data of a new cluster with the state `backup`.
    pub(crate) fn restore_to(&mut self, members: &[u64], backup: &StateSnapshot) {
        self.note(format!(
            "{members:?} are restored from a backup of revision {}",
            backup.revision
        ));
        let rows = founding_rows(backup, members).expect("the state of a node is a valid image");
        let cluster_id: u64 = self.random.random();
        for &id in members {
            self.stop_now(id);
            let node = &self.nodes[&id];
            node.wipe();
            node.stores()
                .contents()
                .write(rows.clone())
                .expect("writes to memory do not fail");
            node.name_cluster(cluster_id.to_string().into_bytes());
        }
    }
}

fn founding_rows(backup: &StateSnapshot, members: &[u64]) -> Result<WriteBatch, Box<dyn Error>> {
    let (mut rows, mut sum) = (WriteBatch::new(), ImageSum::default());
    for (key, value) in backup.image_after(None, usize::MAX)? {
        sum.add(&key, &value)?;
        push_indexed(key, value, &mut rows)?;
    }
    let applied = founding_id(backup.applied.map_or(0, |applied| applied.index));
    let position = founding_position(applied, &sum.position_of_another_cluster(backup.position()));
    let addresses = members.iter().map(|id| (*id, peer_address(*id).to_string())).collect();
    rows.push((Bytes::from_static(&POSITION_KEY), Some(position.encode())));
    rows.push((
        Bytes::from_static(&MEMBERSHIP_KEY),
        Some(encode_members(&addresses, applied)?),
    ));
    Ok(rows)
}
