//! Root works on a data directory as its owner, so that the node can open every file afterwards, also after an interruption.

use std::fs::Metadata;
use std::io;
use std::marker::PhantomData;
use std::os::unix::fs::MetadataExt;

use rustix::process::{Gid, Uid, getegid, geteuid};

/// While this exists, new files of this thread and of the threads that it starts belong to another user than root.
pub(super) struct AsOwner {
    /// The group before the change; `None` if nothing has changed.
    former_group: Option<Gid>,
    _of_one_thread: PhantomData<*const ()>,
}

impl AsOwner {
    /// Changes to the owner of `file` if this thread is root's.
    pub(super) fn of(file: &Metadata) -> io::Result<Self> {
        let changes = geteuid().is_root() && file.uid() != 0;
        let guard = Self {
            former_group: changes.then(getegid),
            _of_one_thread: PhantomData,
        };
        if changes {
            change_to(Uid::from_raw(file.uid()), Gid::from_raw(file.gid()))?;
        }
        Ok(guard)
    }
}

impl Drop for AsOwner {
    fn drop(&mut self) {
        if let Some(group) = self.former_group {
            // After a failure the thread has fewer rights, never more.
            let _ = change_to(Uid::ROOT, group);
        }
    }
}

#[cfg(target_os = "linux")]
fn change_to(user: Uid, group: Gid) -> io::Result<()> {
    use rustix::thread::{CapabilitySet, capabilities, set_capabilities, set_thread_res_gid, set_thread_res_uid};

    set_thread_res_gid(None, group, None)?;
    set_thread_res_uid(None, user, None)?;
    if user.is_root() {
        return Ok(());
    }
    // The owner may be unable to reach the directory, such as a container's volume on its host.
    let mut sets = capabilities(None)?;
    sets.effective = match sets.permitted.contains(CapabilitySet::DAC_READ_SEARCH) {
        true => CapabilitySet::DAC_READ_SEARCH,
        false => sets.permitted & CapabilitySet::DAC_OVERRIDE,
    };
    Ok(set_capabilities(None, sets)?)
}

#[cfg(not(target_os = "linux"))]
fn change_to(_: Uid, _: Gid) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}
