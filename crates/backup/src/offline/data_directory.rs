//! Checks that a restore or recovery can work in a directory. Nothing here changes it, so a dry run makes the same checks.

use std::ffi::{OsStr, OsString};
use std::fs::{self, Metadata};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use banyan_storage::data_dir::PARTS;
use rustix::process::geteuid;

use super::OfflineError;
use super::new_dir::{FILES, UNFINISHED};
use super::owner::AsOwner;
use super::switch::{FORMER, NODE_ID, Step};

/// A file system with less room than the new state may need. How well a state compresses is not known beforehand.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Shortage {
    /// Free space, bytes.
    pub free_bytes: u64,
    /// Estimated size of the new state, bytes.
    pub needed_bytes: u64,
}

/// A data directory that this thread may write, or create.
pub(super) struct DataDirectory {
    pub(super) path: PathBuf,
    /// `path`, or its nearest ancestor that exists.
    existing: PathBuf,
    _as_owner: AsOwner,
}

impl DataDirectory {
    /// The place of a restore from the file `snapshot`: it is missing or empty.
    pub(super) fn empty(path: &Path, snapshot: &Metadata) -> Result<Self, OfflineError> {
        let (existing, metadata) = nearest_directory(path)?;
        let place = Self::enter(path, existing, &metadata)?;
        place.check_empty(snapshot)?;
        check_writable(&place.existing)?;
        Ok(place)
    }

    /// The directory of a node.
    pub(super) fn of_node(path: &Path) -> Result<Self, OfflineError> {
        let metadata = fs::metadata(path.join(NODE_ID)).map_err(|error| match error.kind() {
            ErrorKind::NotFound | ErrorKind::NotADirectory => {
                OfflineError::Refused(format!("{} is not the data directory of a node", path.display()))
            }
            _ => denied(path, error),
        })?;
        let place = Self::enter(path, path.to_owned(), &metadata)?;
        if geteuid().as_raw() != metadata.uid() {
            return Err(OfflineError::Refused(format!(
                "the files in {} belong to user {}, which could not open yours: run the command as that user, or as root",
                path.display(),
                metadata.uid()
            )));
        }
        check_writable(path)?;
        for part in PARTS.map(|part| path.join(part)).iter().filter(|part| part.is_dir()) {
            check_writable(part)?;
            if is_mount_point(part, path) {
                return Err(OfflineError::Refused(format!(
                    "{} is a mount point, so it cannot be moved aside: copy the data directory to one file system with \
                     `cp -a`, and recover the copy",
                    part.display()
                )));
            }
        }
        Ok(place)
    }

    fn enter(path: &Path, existing: PathBuf, owned: &Metadata) -> Result<Self, OfflineError> {
        let as_owner = AsOwner::of(owned).map_err(|error| {
            OfflineError::Refused(format!(
                "cannot work as user {}, the owner of {}: {error}; run the command as that user",
                owned.uid(),
                existing.display()
            ))
        })?;
        Ok(Self {
            path: path.to_owned(),
            existing,
            _as_owner: as_owner,
        })
    }

    /// Accepts what an interrupted restore has left, and the snapshot itself: a container may have no other place for it.
    pub(super) fn check_empty(&self, snapshot: &Metadata) -> Result<(), OfflineError> {
        if !self.path.exists() {
            return Ok(());
        }
        let is_interrupted = Step::read(&self.path)? == Some(Step::Restoring);
        let is_left_over = |name: &OsString| name == UNFINISHED || FILES.iter().any(|file| name == file);
        let is_snapshot = |name: &OsString| {
            let file = fs::metadata(self.path.join(name));
            file.is_ok_and(|file| (file.dev(), file.ino()) == (snapshot.dev(), snapshot.ino()))
        };
        let mut names = contents(&self.path)?;
        names.retain(|name| !(is_snapshot(name) || is_interrupted && is_left_over(name)));
        if names.is_empty() {
            return Ok(());
        }
        let mut listed: Vec<_> = names.iter().take(4).map(|name| name.to_string_lossy()).collect();
        listed.extend((names.len() > listed.len()).then(|| "…".into()));
        Err(OfflineError::Exists(format!(
            "{} ({})",
            self.path.display(),
            listed.join(", ")
        )))
    }

    /// Compares the free space with `needed_bytes`.
    pub(super) fn shortage(&self, needed_bytes: u64) -> Option<Shortage> {
        let space = rustix::fs::statvfs(&self.existing).ok()?;
        let free_bytes = space.f_bavail.saturating_mul(space.f_frsize);
        (free_bytes < needed_bytes).then_some(Shortage {
            free_bytes,
            needed_bytes,
        })
    }
}

/// The names in `directory`, in order, without those that stay through a restore or recovery.
pub(super) fn contents(directory: &Path) -> Result<Vec<OsString>, OfflineError> {
    let names = fs::read_dir(directory).and_then(|entries| entries.map(|entry| Ok(entry?.file_name())).collect());
    let mut names: Vec<OsString> = names.map_err(|error| denied(directory, error))?;
    names.retain(|name| !stays(name));
    names.sort();
    Ok(names)
}

/// The lock, the data before earlier recoveries, and what file systems and shells create: a node writes no hidden files.
fn stays(name: &OsStr) -> bool {
    let name = name.to_string_lossy();
    name == "lock" || name == "lost+found" || name.starts_with('.') || name.starts_with(FORMER)
}

/// Size of the files below `path` on their disk, bytes.
pub(super) fn bytes_in(path: &Path) -> u64 {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => bytes_in(&entry.path()),
        metadata => metadata.map_or(0, |metadata| metadata.blocks() * 512),
    };
    entries.map(size).sum()
}

fn nearest_directory(path: &Path) -> Result<(PathBuf, Metadata), OfflineError> {
    // Without a slash at the end, which would hide a link.
    let absolute = std::path::absolute(path).map_err(OfflineError::io(path))?;
    let mut place: PathBuf = absolute.components().collect();
    loop {
        let refused = |reason: &str| Err(OfflineError::Refused(format!("{} {reason}", place.display())));
        match fs::metadata(&place) {
            Ok(metadata) if metadata.is_dir() => return Ok((place, metadata)),
            Ok(_) => return refused("is a file: name a directory for the data"),
            Err(error) if !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                return Err(denied(&place, error));
            }
            Err(_) if place.is_symlink() => {
                return refused("is a link to a directory that does not exist: mount its disk, or create it");
            }
            Err(error) => {
                if !place.pop() {
                    return Err(OfflineError::io(path)(error));
                }
            }
        }
    }
}

/// Writes a file without a name, which also finds a read-only or full file system.
fn check_writable(directory: &Path) -> Result<(), OfflineError> {
    let written = tempfile::tempfile_in(directory).and_then(|mut file| file.write_all(&[0; 4096]));
    written.map_err(|error| denied(directory, error))
}

/// rename(2) compares the mounts of its paths before it looks for the file. Unlike device numbers, this also finds bind mounts.
fn is_mount_point(part: &Path, parent: &Path) -> bool {
    let absent = ".banyan-absent";
    let renamed = fs::rename(part.join(absent), parent.join(absent));
    !part.is_symlink() && renamed.is_err_and(|error| error.kind() == ErrorKind::CrossesDevices)
}

fn denied(path: &Path, error: io::Error) -> OfflineError {
    let owner = path.ancestors().find_map(|path| fs::metadata(path).ok());
    let advice = match (error.kind(), owner) {
        (ErrorKind::PermissionDenied, Some(owner)) => format!(
            "it belongs to user {}, and this command runs as user {}. The node's user must own the data directory: create it \
             with `install -d -m 700 -o USER DIR` or repair it with `chown -R USER DIR`, and run the command as that user or \
             as root",
            owner.uid(),
            geteuid().as_raw()
        ),
        (ErrorKind::ReadOnlyFilesystem, _) => "mount it for writing".to_owned(),
        (ErrorKind::StorageFull | ErrorKind::QuotaExceeded, _) => "make room for the new state".to_owned(),
        _ => return OfflineError::io(path)(error),
    };
    OfflineError::Refused(format!("cannot write in {}: {error}; {advice}", path.display()))
}
