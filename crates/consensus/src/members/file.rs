//! The members and their addresses, stored beside the log. A node [without a state](crate::stateless) finds the sources of a copy in it,
//! since the last membership may have been purged from its log.
//!
//! The file contains the id, address and vote of each member ([`wire`]), and then their CRC-32C, big-endian. No decision of Raft
//! depends on it. Each start writes it again if it differs.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use banyan_peer::wire;
use banyan_runtime::blocking;
use banyan_storage::disk::Disk;
use banyan_storage::fatal::{Fatal, FatalError};
use tokio::sync::watch;

use crate::replica::ClusterMember;
use crate::types::NodeId;

/// It lies in the directory of the log, so that a recovery discards both together.
const FILE: &str = "members";

type Row = (NodeId, String, bool);

/// The file of one data directory.
#[derive(Clone)]
pub(crate) struct MembersFile {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
}

impl MembersFile {
    pub(crate) fn new(disk: Arc<dyn Disk>, data_dir: &Path) -> Self {
        Self {
            disk,
            directory: data_dir.join("log"),
        }
    }

    /// Empty if the file is missing or damaged.
    pub(crate) fn read(&self) -> Vec<ClusterMember> {
        let bytes = self.disk.read(&self.directory.join(FILE)).unwrap_or_default();
        let checked = bytes.split_last_chunk();
        let checked = checked.filter(|(rows, crc)| crc32c::crc32c(rows).to_be_bytes() == **crc);
        let rows: Option<Vec<Row>> = checked.and_then(|(rows, _)| wire::decode(rows).ok());
        let member = |(node_id, peer_address, voter)| ClusterMember {
            node_id,
            peer_address,
            voter,
        };
        rows.into_iter().flatten().map(member).collect()
    }

    /// Stores `members` if they differ from the stored ones. A full disk is no error. Blocks.
    pub(crate) fn save(&self, members: &[ClusterMember]) -> Result<(), FatalError> {
        if members.is_empty() || self.read() == members {
            return Ok(());
        }
        match self.write(members) {
            Err(error) if !matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) => {
                Err(FatalError::Storage(format!("log/{FILE}: {error}")))
            }
            _ => Ok(()),
        }
    }

    /// Stores each change of the `members`.
    pub(crate) async fn follow(self, mut members: watch::Receiver<Arc<[ClusterMember]>>, fatal: Fatal) {
        while members.changed().await.is_ok() {
            let (file, members) = (self.clone(), Arc::clone(&members.borrow_and_update()));
            if let Err(error) = blocking::run(move || file.save(&members)).await {
                return fatal.stop(error);
            }
        }
    }

    fn write(&self, members: &[ClusterMember]) -> io::Result<()> {
        let row = |member: &ClusterMember| (member.node_id, member.peer_address.clone(), member.voter);
        let mut bytes = wire::encode(&Vec::<Row>::from_iter(members.iter().map(row))).to_vec();
        bytes.extend(crc32c::crc32c(&bytes).to_be_bytes());
        let file = self.disk.open(&self.directory.join(FILE), true)?;
        file.write_at(0, &bytes)?;
        file.set_len(bytes.len() as u64)?;
        file.sync()?;
        self.disk.sync_dir(&self.directory)
    }
}

#[cfg(test)]
mod tests {
    use banyan_storage::disk::MemoryDisk;

    use super::*;

    #[test]
    fn members_survive_a_crash_and_a_damaged_file_names_none() {
        let disk = MemoryDisk::new();
        let file = MembersFile::new(Arc::new(disk.clone()), Path::new("/data"));
        let members = [1, 2, 3].map(|node_id| ClusterMember {
            node_id,
            peer_address: format!("node-{node_id}:7000"),
            voter: node_id < 3,
        });
        file.save(&members).unwrap();
        file.save(&members[1..]).unwrap();
        disk.crash(&mut |_| 0);
        assert_eq!(file.read(), members[1..]);
        disk.damage(Path::new("/data/log/members"), 5, 1);
        assert_eq!(file.read(), []);
        file.save(&members).unwrap();
        assert_eq!(file.read(), members);
    }
}
