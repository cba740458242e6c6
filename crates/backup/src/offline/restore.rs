//! Creates a data directory from a backup: the same on every initial member of the new cluster.

use std::fs::File;
use std::path::Path;

use banyan_core::keyspace::sync::rolled_back;
use banyan_core::keyspace::{KeyKind, subtree_range};
use banyan_core::state::{Digest, ImageError, ImageSum};
use banyan_core::topic::TopicName;
use banyan_runtime::files::packed::unpack;
use banyan_settings::InitialMember;
use bytes::Bytes;
use xxhash_rust::xxh3::Xxh3;

use super::accounts::{Accounts, Review};
use super::data_directory::DataDirectory;
use super::new_dir::{Founding, NewDir};
use super::paused::PausedJobs;
use super::switch::Restoring;
use super::{OfflineError, Shortage};
use crate::data_digest::OwnTopics;
use crate::{BackupError, BackupReader, Header};

/// Called periodically with the rows and bytes of the backup read so far.
pub type OnProgress<'a> = &'a mut dyn FnMut(&ImageSum, u64);

/// Parameters of a restore.
#[derive(Debug, Clone)]
pub struct Restore<'a> {
    /// Path of the backup.
    pub file: &'a Path,
    /// The data directory; it is empty or does not exist.
    pub data_dir: &'a Path,
    /// Id of the node that will use the directory.
    pub node_id: u64,
    /// All initial members of the new cluster, including the node itself.
    pub members: &'a [InitialMember],
    /// Restore only this topic and those beneath it, without sessions.
    pub prefix: Option<&'a TopicName>,
    /// What becomes of users, roles and tokens.
    pub accounts: &'a Accounts,
    /// The restored values of documents count as written now, so that other databases do not bring later deletions and values back.
    pub rolls_back: bool,
    /// Read and check everything, but write nothing.
    pub dry_run: bool,
}

/// The result of a restore.
#[derive(Debug, Clone)]
pub struct Restored {
    /// Header of the backup.
    pub header: Header,
    /// Id of the new cluster.
    pub cluster_id: u64,
    /// Counts of the restored rows.
    pub sum: ImageSum,
    /// Number of users, roles and tokens among them.
    pub account_count: u64,
    /// The jobs among them.
    pub paused: PausedJobs,
    /// Digest of the new state; for a dry run, that of the rows.
    pub digest: Digest,
    /// As [`BackupReader::data_digest`], for the restored rows.
    pub data_digest: u128,
    /// Size of the backup, bytes.
    pub bytes: u64,
    /// For a dry run: whether the disk has less room than that.
    pub shortage: Option<Shortage>,
    /// The user that owns the new files.
    pub owner: u32,
}

impl Restore<'_> {
    /// Restores the backup. After an error the directory is as before.
    ///
    /// # Errors
    /// See [`OfflineError`].
    pub fn run(&self, on_progress: OnProgress<'_>) -> Result<Restored, OfflineError> {
        let members = self.checked_members()?;
        // Opened first: the owner of the directory may not be able to read root's backup.
        let file = File::open(self.file).map_err(OfflineError::io(self.file))?;
        let metadata = file.metadata().map_err(OfflineError::io(self.file))?;
        let place = DataDirectory::empty(self.data_dir, &metadata)?;
        let mut reader = BackupReader::open(unpack(file).map_err(OfflineError::io(self.file))?.reader)?;
        let restoring = (!self.dry_run)
            .then(|| Restoring::begin(&place, &metadata))
            .transpose()?;
        let mut new_dir = (!self.dry_run).then(|| NewDir::create(self.data_dir)).transpose()?;
        let (mut taken, mut paused) = (ImageSum::default(), PausedJobs::default());
        let mut own_topics = OwnTopics::default();
        let header = reader.header().clone();
        let are_taken = self.prefix.is_none() && !self.accounts.are_dropped;
        let mut review = Review::new(self.accounts, are_taken, self.identity(&header).digest128());
        let mut take = |key: Bytes, value: Bytes| -> Result<(), OfflineError> {
            // The reader has checked the rows, and they are in order.
            taken.add(&key, &value).map_err(BackupError::from)?;
            paused.add(&key);
            own_topics.add(&key, &value);
            match &mut new_dir {
                Some(new_dir) => new_dir.push(key, value),
                None => Ok(()),
            }
        };
        while let Some(rows) = reader.next_rows()? {
            for (key, value) in rows {
                while let Some((key, value)) = review.added_before(Some(&key)) {
                    take(key, value)?;
                }
                if review.takes(&key, &value)? && self.takes(&key) {
                    let value = review.adapted(&key, value)?;
                    let value = match self.rolls_back {
                        true => rolled_back(&key, value).map_err(|error| BackupError::from(ImageError::from(error)))?,
                        false => value,
                    };
                    take(key, value)?;
                }
            }
            on_progress(reader.sum(), reader.bytes());
        }
        while let Some((key, value)) = review.added_before(None) {
            take(key, value)?;
        }
        let account_count = review.taken_count();
        let position = match self.prefix {
            Some(_) => taken.position_of_data(&header.position),
            None => taken.position_of_another_cluster(&header.position),
        };
        let founding = Founding {
            node_id: self.node_id,
            cluster_id: self.cluster_id(&header, &taken),
            members,
        };
        let digest = match new_dir {
            Some(new_dir) => new_dir.finish(&position, &founding)?,
            None => taken.digest(),
        };
        restoring.map(Restoring::finish).transpose()?;
        Ok(Restored {
            header,
            cluster_id: founding.cluster_id,
            data_digest: own_topics.digest_of_others(&taken),
            sum: taken,
            account_count,
            paused,
            digest,
            bytes: reader.bytes(),
            shortage: place.shortage(reader.bytes()).filter(|_| self.dry_run),
            owner: rustix::process::geteuid().as_raw(),
        })
    }

    fn takes(&self, key: &Bytes) -> bool {
        let Some(prefix) = self.prefix else { return true };
        match KeyKind::of_key(key) {
            Some(KeyKind::Topic | KeyKind::Tombstone | KeyKind::Defaults) => {
                let (lower, upper) = subtree_range(prefix);
                // These keys differ only in their kind.
                key[1..] >= lower[1..] && key[1..] < upper[1..]
            }
            _ => false,
        }
    }

    fn checked_members(&self) -> Result<std::collections::BTreeMap<u64, String>, OfflineError> {
        let mut members = std::collections::BTreeMap::new();
        for member in self.members {
            if members.insert(member.node_id, member.address.to_string()).is_some() {
                let text = format!("node {} is given twice as a member", member.node_id);
                return Err(OfflineError::Refused(text));
            }
        }
        if !members.contains_key(&self.node_id) {
            let text = format!(
                "node {} is not among the members; add it with its peer address",
                self.node_id
            );
            return Err(OfflineError::Refused(text));
        }
        Ok(members)
    }

    /// The id of the new cluster: the same on all members that restore the same data from the same file, and different
    /// from that of any other cluster.
    fn cluster_id(&self, header: &Header, taken: &ImageSum) -> u64 {
        let mut hash = self.identity(header);
        hash.update(&taken.digest().as_u128().to_be_bytes());
        hash.digest()
    }

    /// A hash of the backup's origin and of the new members.
    fn identity(&self, header: &Header) -> Xxh3 {
        let mut members: Vec<_> = self
            .members
            .iter()
            .map(|member| format!("{}@{}", member.node_id, member.address))
            .collect();
        members.sort();
        let mut hash = Xxh3::new();
        hash.update(b"restored");
        for number in [
            header.cluster_id,
            header.node_id,
            header.taken_at_us,
            header.position.revision,
        ] {
            hash.update(&number.to_be_bytes());
        }
        hash.update(members.join(",").as_bytes());
        hash
    }
}
