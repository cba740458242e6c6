//! The small files of a data directory that tie it to its cluster. Each is replaced as a whole.
//!
//! | name | holds |
//! |---|---|
//! | `node-id` | the node, decimal |
//! | `cluster-id` | the cluster, decimal |
//! | `founding` | the founding of the cluster, as JSON (`founding/record.rs`) |
//! | `entry-nonce` | identifies the directory to the cluster that it joined with a token, decimal |
//! | `removed` | present once the node was removed from the cluster: it never starts on this data again |
//! | `requires-secret` | present once the cluster accepts only peers that prove their secret |
//! | `begins-with-rules` | present if the node has had `admin_password_file` since its cluster was new |

use std::path::Path;

use banyan_runtime::files::text;
use banyan_storage::disk::Disk;
use banyan_storage::os_error::{remedy, remedy_in};

use super::RunError;

pub(super) const NODE_ID: &str = "node-id";
pub(super) const CLUSTER_ID: &str = "cluster-id";
pub(super) const FOUNDING: &str = "founding";
pub(super) const NONCE: &str = "entry-nonce";
pub(super) const REMOVED: &str = "removed";
/// A node must know this also while its state is damaged.
pub(super) const REQUIRES_SECRET: &str = "requires-secret";
/// The state cannot show this, because a member without the setting accepts writes before there is an administrator.
pub(super) const BEGINS_WITH_RULES: &str = "begins-with-rules";

/// The contents of the file; `None` if it does not exist.
pub(super) fn read(disk: &dyn Disk, path: &Path) -> Result<Option<Vec<u8>>, RunError> {
    match disk.read(path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(unreadable(path, &error)),
    }
}

pub(super) fn read_number(disk: &dyn Disk, path: &Path) -> Result<Option<u64>, RunError> {
    let parse = |text: Vec<u8>| {
        let number = text::read_from(&text[..], text::SMALL_BYTES_MAX)
            .ok()
            .and_then(|text| text.trim().parse().ok());
        number.ok_or_else(|| unreadable(path, &"it does not contain a number"))
    };
    read(disk, path)?.map(parse).transpose()
}

/// Replaces the file durably: after a crash it has its former or its new contents.
pub(super) fn write(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> Result<(), RunError> {
    let write = || {
        let temporary = path.with_extension("new");
        let file = disk.open(&temporary, true)?;
        file.set_len(0)?;
        file.write_at(0, bytes)?;
        file.sync()?;
        drop(file);
        disk.rename(&temporary, path)?;
        disk.sync_dir(path.parent().unwrap_or(Path::new(".")))
    };
    write().map_err(|error: std::io::Error| {
        let remedy = remedy(&error, path);
        RunError::DataDirectory(format!("{} cannot be written: {error}{remedy}", path.display()))
    })
}

pub(super) fn write_number(disk: &dyn Disk, path: &Path, number: u64) -> Result<(), RunError> {
    write(disk, path, number.to_string().as_bytes())
}

/// The error of a file that cannot be read.
pub(super) fn unreadable(path: &Path, why: &dyn std::fmt::Display) -> RunError {
    let why = why.to_string();
    RunError::DataDirectory(format!("{} cannot be read: {why}{}", path.display(), remedy_in(&why)))
}
