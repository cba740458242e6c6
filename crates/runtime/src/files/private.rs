//! Files with values, hashes or keys, which only their owner may read.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::Path;

use rustix::fs::Mode;

/// Permissions of the group and of other users.
const NOT_OWNER: u32 = 0o077;

/// Makes all files private that this process creates from now on, also those of libraries.
pub fn from_now_on() {
    rustix::process::umask(Mode::RWXG | Mode::RWXO);
}

/// Creates an empty private file in place of whatever has its name: an existing file would keep its permissions and its readers,
/// and a link would lead elsewhere.
///
/// # Errors
/// Those of the file system.
pub fn create(path: &Path) -> io::Result<File> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => File::options().write(true).create_new(true).mode(0o600).open(path),
    }
}

/// Removes the permissions of the group and of other users from `path`.
///
/// # Errors
/// Those of the file system, for example if `path` belongs to another user.
pub fn restrict(path: &Path) -> io::Result<()> {
    let mode = fs::metadata(path)?.permissions().mode();
    match mode & NOT_OWNER {
        0 => Ok(()),
        _ => fs::set_permissions(path, Permissions::from_mode(mode & !NOT_OWNER)),
    }
}
