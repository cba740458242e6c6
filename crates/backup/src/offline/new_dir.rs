//! Builds and verifies the files of a new cluster, in a directory of their own within the data directory.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use banyan_consensus::apply::checkpoint_mark::CheckpointMark;
use banyan_consensus::founding::encode_members;
use banyan_core::keyspace::meta::{MEMBERSHIP_KEY, POSITION_KEY, StatePosition};
use banyan_core::state::{Digest, State, founding_id, founding_position, push_indexed};
use banyan_core::store::{Store, WriteBatch};
use banyan_runtime::files::private;
use banyan_storage::disk::SystemDisk;
use banyan_storage::lsm::LsmStore;
use banyan_storage::owner::Owner;
use bytes::Bytes;

use super::{CACHE_BYTES, OfflineError};

/// Name of the directory in which the files are built.
pub(super) const UNFINISHED: &str = "unfinished";
/// All names that [`NewDir`] writes. A repeated restore removes them.
pub(super) const FILES: [&str; 4] = ["state", "checkpoint", "cluster-id", "node-id"];
/// Bytes written to the store at a time.
const BATCH_BYTES: usize = 8 * 1024 * 1024;

/// Identity of a new data directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Founding {
    /// The node's id.
    pub node_id: u64,
    /// Id of the new cluster.
    pub cluster_id: u64,
    /// All initial members, including the node itself, with the addresses of their peer listeners.
    pub members: BTreeMap<u64, String>,
}

/// The files of a data directory that are being written. If dropped before [`finish`](Self::finish), they are removed.
pub struct NewDir {
    temporary: PathBuf,
    store: Option<LsmStore>,
    batch: WriteBatch,
    batch_bytes: usize,
    is_done: bool,
}

impl NewDir {
    /// Begins within `data_dir`, which the caller has locked. Removes the files of an earlier attempt.
    ///
    /// # Errors
    /// The disk reports an error.
    pub fn create(data_dir: &Path) -> Result<Self, OfflineError> {
        let mut new_dir = Self {
            temporary: data_dir.join(UNFINISHED),
            store: None,
            batch: WriteBatch::new(),
            batch_bytes: 0,
            is_done: false,
        };
        remove(&new_dir.temporary)?;
        let state = new_dir.temporary.join("state");
        let created = DirBuilder::new().recursive(true).mode(0o700).create(&state);
        created.map_err(OfflineError::io(&state))?;
        new_dir.store = Some(LsmStore::open(&state, CACHE_BYTES)?);
        Ok(new_dir)
    }

    /// Adds a row of an image, and the index rows derived from it.
    ///
    /// # Errors
    /// The row is malformed, or the disk reports an error.
    pub fn push(&mut self, key: Bytes, value: Bytes) -> Result<(), OfflineError> {
        self.batch_bytes += key.len() + value.len();
        push_indexed(key, value, &mut self.batch)?;
        if self.batch_bytes >= BATCH_BYTES {
            self.write()?;
        }
        Ok(())
    }

    fn write(&mut self) -> Result<(), OfflineError> {
        self.batch_bytes = 0;
        let batch = std::mem::take(&mut self.batch);
        match &self.store {
            Some(store) => Ok(store.write(batch)?),
            None => Ok(()),
        }
    }

    /// Completes the directory: a state at `position` with the cluster and node in `founding`. Reads everything back
    /// and compares its digest with that of the position.
    ///
    /// # Errors
    /// The rows do not match the position, or the disk reports an error.
    pub fn finish(mut self, position: &StatePosition, founding: &Founding) -> Result<Digest, OfflineError> {
        let applied = founding_id(position.applied.map_or(0, |applied| applied.index));
        let position = founding_position(applied, position);
        let membership = encode_members(&founding.members, applied);
        let membership = membership.map_err(|error| OfflineError::Refused(error.to_string()))?;
        self.batch
            .push((Bytes::from_static(&POSITION_KEY), Some(position.encode())));
        self.batch.push((Bytes::from_static(&MEMBERSHIP_KEY), Some(membership)));
        self.write()?;
        drop(self.store.take());
        let digest = read_back(&self.temporary)?;

        let disk = Arc::new(SystemDisk);
        let claimed = Owner::of_cluster(founding.cluster_id).claim(&*disk, &self.temporary);
        claimed.map_err(|error| OfflineError::Refused(error.to_string()))?;
        let mark = CheckpointMark::new(disk, &self.temporary);
        mark.write(applied.index).map_err(OfflineError::io(&self.temporary))?;
        write_line(&self.temporary, "node-id", founding.node_id)?;
        write_line(&self.temporary, "cluster-id", founding.cluster_id)?;
        sync_dir(&self.temporary)?;
        sync_dir(self.temporary.parent().unwrap_or(&self.temporary))?;
        self.is_done = true;
        Ok(digest)
    }
}

impl Drop for NewDir {
    fn drop(&mut self) {
        if !self.is_done {
            drop(self.store.take());
            // If this fails, the next attempt removes it.
            let _ = fs::remove_dir_all(&self.temporary);
        }
    }
}

/// The digest of the state in `directory`, computed from every row.
fn read_back(directory: &Path) -> Result<Digest, OfflineError> {
    let store = LsmStore::open(&directory.join("state"), CACHE_BYTES)?;
    let mut state = State::open(Arc::new(store))?;
    let snapshot = state.snapshot();
    let found = snapshot.full_digest()?;
    if found == snapshot.digest() {
        return Ok(found);
    }
    let expected = snapshot.digest();
    let text = format!("the new state is damaged: its digest after writing is {found}, not {expected}");
    Err(OfflineError::Damaged(text))
}

/// Removes a file or a directory, if it exists.
pub(super) fn remove(path: &Path) -> Result<(), OfflineError> {
    let removed = match path.is_dir() {
        true => fs::remove_dir_all(path),
        false => fs::remove_file(path),
    };
    match removed {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(OfflineError::io(path)(error)),
        _ => Ok(()),
    }
}

pub(super) fn sync_dir(path: &Path) -> Result<(), OfflineError> {
    let synced = File::open(path).and_then(|directory| directory.sync_all());
    synced.map_err(OfflineError::io(path))
}

fn write_line(directory: &Path, name: &str, number: u64) -> Result<(), OfflineError> {
    let path = directory.join(name);
    let written = private::create(&path).and_then(|mut file| writeln!(file, "{number}").and_then(|()| file.sync_all()));
    written.map_err(OfflineError::io(&path))
}
