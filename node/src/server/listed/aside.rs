//! Moves the data of a removed node into a directory `removed-N` within its data directory, which may be a mount point.
//!
//! The file `removed` moves last. Until then, each start continues the work in the same directory.

use std::io;
use std::path::{Path, PathBuf};

use banyan_consensus::apply::checkpoint_mark;
use banyan_storage::data_dir::PARTS;
use banyan_storage::disk::Disk;
use banyan_storage::old_copies;
use banyan_storage::os_error::remedy;
use banyan_storage::verdict::DirectoryVerdict;

use crate::server::founding::Record;
use crate::server::{RunError, files};

/// Other files stay: they may be the operator's, such as certificates.
const FILES: [&str; 8] = [
    DirectoryVerdict::Damaged.file(),
    checkpoint_mark::FILE,
    banyan_consensus::time::CONTACT_FILE,
    files::NODE_ID,
    files::CLUSTER_ID,
    files::NONCE,
    files::BEGINS_WITH_RULES,
    files::REQUIRES_SECRET,
];

/// The names of the directories for data that is moved aside, in the order of their use.
pub(super) fn directories(data_dir: &Path) -> impl Iterator<Item = PathBuf> {
    (1_u64..).map(|number| data_dir.join(format!("removed-{number}")))
}

/// Leaves an empty data directory with `nonce`, which can join a cluster but never founds one.
pub(in crate::server) fn set_aside(disk: &dyn Disk, data_dir: &Path, nonce: u64) -> Result<(), RunError> {
    let is_used = |aside: &PathBuf| files::read(disk, &aside.join(files::REMOVED)).map(|removed| removed.is_some());
    let unused =
        directories(data_dir).find_map(|aside| is_used(&aside).map(|is_used| (!is_used).then_some(aside)).transpose());
    let aside = unused.expect("the names never end")?;
    let move_all = |names: &[&str]| {
        move_durably(disk, data_dir, &aside, names).map_err(|error| {
            RunError::DataDirectory(format!(
                "this node was removed from its cluster, and cannot move its data to {}: {error}{}; alternatively, give the node an empty data directory",
                aside.display(),
                remedy(&error, data_dir)
            ))
        })
    };
    move_all(&PARTS)?;
    move_all(&[old_copies::STATE])?;
    move_all(&FILES)?;
    if Record::read(disk, data_dir)?.is_some_and(|record| record.founding().is_some()) {
        move_all(&[files::FOUNDING])?;
    }
    let claimed_by = files::read_number(disk, &data_dir.join(files::REMOVED))?;
    Record::Waiting { nonce, claimed_by }.write(disk, data_dir)?;
    move_all(&[files::REMOVED])?;
    tracing::warn!(node = claimed_by, directory = %aside.display(), "data of the removed node moved aside; it is kept while the disk has room");
    Ok(())
}

fn move_durably(disk: &dyn Disk, from: &Path, to: &Path, names: &[&str]) -> io::Result<()> {
    disk.create_dir_all(to)?;
    for name in disk.list(from)? {
        if names.contains(&name.as_str()) {
            disk.rename(&from.join(&name), &to.join(&name))?;
        }
    }
    disk.sync_dir(to)?;
    disk.sync_dir(from)
}
