//! Puts a new state in its place within the data directory, which may be a mount point, a link, or lie in a directory of root.
//!
//! That takes several renames. Meanwhile the file `node-id` contains the current [`Step`] in place of a number, so no version of the
//! node starts on the directory, and a repeated command continues. The last rename brings the new `node-id`.
//!
//! | interrupted | the node | the repeated command |
//! |---|---|---|
//! | recovery, while it builds the state | starts on its old data | begins again |
//! | recovery, while it moves files | refuses to start | moves the rest |
//! | restore | refuses to start | begins again |

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use banyan_runtime::files::private;
use banyan_storage::data_dir;
use banyan_storage::data_dir::{PARTS, RECOVERING, RESTORING};
use banyan_storage::disk::FileLock;

use super::OfflineError;
use super::data_directory::{DataDirectory, contents};
use super::new_dir::{FILES, UNFINISHED, remove, sync_dir};

pub(super) const NODE_ID: &str = "node-id";
/// Beginning of the name of the directory with the data before a recovery.
pub(super) const FORMER: &str = "before-recovery-";

/// The progress of an unfinished change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Step {
    /// The directory contains nothing of value.
    Restoring,
    /// The new state is complete, and the old files are moving into the directory of this name.
    MovingOut(String),
    /// They are all there, and the new files are moving up.
    MovingIn(String),
}

impl Step {
    /// `None` if no change is unfinished.
    pub(super) fn read(directory: &Path) -> Result<Option<Self>, OfflineError> {
        let path = directory.join(NODE_ID);
        let bytes = match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            bytes => bytes.map_err(OfflineError::io(path))?,
        };
        let text = String::from_utf8_lossy(&bytes);
        let recovery = text.trim().strip_prefix(RECOVERING);
        let recovery = recovery.and_then(|rest| rest.trim().split_once(' '));
        Ok(match recovery.filter(|(_, former)| !former.contains('/')) {
            Some(("out", former)) => Some(Self::MovingOut(former.to_owned())),
            Some(("in", former)) => Some(Self::MovingIn(former.to_owned())),
            _ => text.starts_with(RESTORING).then_some(Self::Restoring),
        })
    }

    /// Atomic and durable.
    pub(super) fn write(&self, directory: &Path) -> Result<(), OfflineError> {
        let text = match self {
            Self::Restoring => RESTORING.to_owned(),
            Self::MovingOut(former) => format!("{RECOVERING} out {former}"),
            Self::MovingIn(former) => format!("{RECOVERING} in {former}"),
        };
        // Hidden, so that a directory with only this file is empty.
        let temporary = directory.join(".step");
        let write = || {
            let mut file = private::create(&temporary)?;
            file.write_all(format!("{text}\n").as_bytes())?;
            file.sync_all()?;
            fs::rename(&temporary, directory.join(NODE_ID))
        };
        write().map_err(OfflineError::io(&temporary))?;
        sync_dir(directory)
    }
}

/// A locked directory that a restore fills. If dropped before [`finish`](Self::finish), it is left as it was found.
pub(super) struct Restoring<'a> {
    path: &'a Path,
    is_created: bool,
    is_done: bool,
    _lock: FileLock,
}

impl<'a> Restoring<'a> {
    pub(super) fn begin(place: &'a DataDirectory, snapshot: &fs::Metadata) -> Result<Self, OfflineError> {
        let path = place.path.as_path();
        let is_created = !path.exists();
        if is_created {
            create_durably(path).map_err(OfflineError::io(path))?;
        }
        let lock = data_dir::lock(path)?;
        // A node may have used it before the lock was taken.
        place.check_empty(snapshot)?;
        let restoring = Self {
            path,
            is_created,
            is_done: false,
            _lock: lock,
        };
        Step::Restoring.write(path)?;
        restoring.clear()?;
        Ok(restoring)
    }

    /// Moves the complete new state into its place.
    pub(super) fn finish(mut self) -> Result<(), OfflineError> {
        move_in(self.path)?;
        self.is_done = true;
        Ok(())
    }

    /// Removes what a restore writes, except its step.
    fn clear(&self) -> Result<(), OfflineError> {
        let mut names = FILES.into_iter().filter(|name| *name != NODE_ID).chain([UNFINISHED]);
        names.try_for_each(|name| remove(&self.path.join(name)))?;
        sync_dir(self.path)
    }
}

impl Drop for Restoring<'_> {
    fn drop(&mut self) {
        // After an error here, the step remains, and the next restore removes the rest.
        if !self.is_done && Step::Restoring.write(self.path).and_then(|()| self.clear()).is_ok() {
            let _ = [NODE_ID, "lock"].map(|name| remove(&self.path.join(name)));
            if self.is_created {
                let _ = fs::remove_dir(self.path);
            }
        }
    }
}

/// Continues a recovery at `step`, which is recorded in the locked `directory`. Returns the directory with the old data.
pub(super) fn replace(directory: &Path, step: &Step) -> Result<PathBuf, OfflineError> {
    let (Step::MovingOut(former) | Step::MovingIn(former)) = step else {
        return Err(data_dir::DataDirError::Restoring(directory.to_owned()).into());
    };
    let finish = || {
        if matches!(step, Step::MovingOut(_)) {
            move_out(directory, &directory.join(former))?;
            Step::MovingIn(former.clone()).write(directory)?;
        }
        move_in(directory)
    };
    finish().map_err(|error| OfflineError::Interrupted(Box::new(error)))?;
    Ok(directory.join(former))
}

/// Moves every file of the old cluster into `former`, which becomes a complete data directory.
fn move_out(directory: &Path, former: &Path) -> Result<(), OfflineError> {
    // The node keeps its id.
    let (from, to) = (directory.join(UNFINISHED).join(NODE_ID), former.join(NODE_ID));
    let node_id = fs::read(&from).map_err(OfflineError::io(from))?;
    create_durably(former).map_err(OfflineError::io(former))?;
    let copied = private::create(&to).and_then(|mut file| file.write_all(&node_id).and_then(|()| file.sync_all()));
    copied.map_err(OfflineError::io(to))?;
    for name in contents(directory)? {
        if name == NODE_ID || name == UNFINISHED {
            continue;
        }
        let path = directory.join(&name);
        // A mount or another user's directory, for example with certificates, is not the node's.
        let is_foreign = |error: &io::Error| {
            let kind = error.kind();
            (kind == ErrorKind::ResourceBusy || kind == ErrorKind::PermissionDenied && path.is_dir())
                && !PARTS.iter().any(|part| name == *part)
        };
        match fs::rename(&path, former.join(&name)) {
            Err(error) if !is_foreign(&error) => return Err(OfflineError::io(&path)(error)),
            _ => {}
        }
    }
    sync_dir(former)?;
    sync_dir(directory)
}

fn move_in(directory: &Path) -> Result<(), OfflineError> {
    let new = directory.join(UNFINISHED);
    let move_up =
        |name: &Path| fs::rename(new.join(name), directory.join(name)).map_err(OfflineError::io(new.join(name)));
    for name in contents(&new)?.iter().filter(|name| *name != NODE_ID) {
        move_up(Path::new(name))?;
    }
    // A volume may belong to root. The new files in it are private in any case.
    let _ = private::restrict(directory);
    sync_dir(&new)?;
    sync_dir(directory)?;
    move_up(Path::new(NODE_ID))?;
    sync_dir(directory)?;
    // It is empty, and harmless if it remains.
    let _ = fs::remove_dir(&new);
    Ok(())
}

/// Creates a private directory, with parents that others can pass through.
fn create_durably(path: &Path) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let missing: Vec<_> = path.ancestors().take_while(|path| !path.exists()).collect();
    for (depth, directory) in missing.into_iter().enumerate().rev() {
        DirBuilder::new().mode(0o700).create(directory)?;
        if depth > 0 {
            fs::set_permissions(directory, std::os::unix::fs::PermissionsExt::from_mode(0o755))?;
        }
        File::open(directory.parent().unwrap_or(directory))?.sync_all()?;
    }
    Ok(())
}
