//! Recovers an administrator whose password is lost, and creates the first one if a node refuses clients without credentials.
//! Write access to the data directory of a member suffices to make a user an administrator with a new password.
//!
//! `banyanctl user recover` [requests](request) it with a file. The node of that directory finds the file within seconds, or when it
//! starts, and removes it before it uses it.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::Path;
use std::sync::Arc;

use banyan_runtime::random::Random;
use banyan_storage::disk::Disk;
use serde::{Deserialize, Serialize};

use crate::{generate_password, hash_now};

/// The name of the file in the data directory.
pub const FILE: &str = "recover-user";
/// Files that together identify a member.
const IDENTITY: [&str; 2] = ["node-id", "cluster-id"];
const VALID_US: u64 = 3_600 * 1_000_000;

/// The file. It is of no use to any other node or cluster.
#[derive(Debug, Serialize, Deserialize)]
pub struct Request {
    /// The name of the user.
    pub user: String,
    /// The hash of its new password.
    pub password: Arc<str>,
    identity: [String; 2],
    /// Microseconds since the Unix epoch.
    pub expires_at: u64,
}

/// Asks the node of `data_dir` to make `user` an administrator with a new password, which is returned. The node may be running or
/// not; the request expires an hour after `now_us`.
///
/// # Errors
/// `data_dir` is not the directory of a member, or cannot be written.
pub fn request(data_dir: &Path, user: &str, now_us: u64, random: &dyn Random) -> io::Result<String> {
    let read = |name: &str| fs::read_to_string(data_dir.join(name));
    let password = generate_password(random);
    let request = Request {
        user: user.to_owned(),
        password: hash_now(&password, random),
        identity: [read(IDENTITY[0])?, read(IDENTITY[1])?],
        expires_at: now_us.saturating_add(VALID_US),
    };
    let temporary = data_dir.join(format!("{FILE}.new"));
    let mut options = OpenOptions::new();
    match fs::remove_file(&temporary) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    // A new file, never one that a link leads to.
    let mut file = options.write(true).create_new(true).mode(0o600).open(&temporary)?;
    // The node must be able to read it, also if root has written it.
    let owner = fs::metadata(data_dir.join(IDENTITY[0]))?;
    if file.metadata()?.uid() != owner.uid() {
        fchown(&file, Some(owner.uid()), Some(owner.gid()))?;
    }
    file.write_all(&serde_json::to_vec(&request)?)?;
    file.sync_all()?;
    fs::rename(&temporary, data_dir.join(FILE))?;
    Ok(password)
}

/// Removes the file and returns its contents, if there is one for this node.
///
/// # Errors
/// The file cannot be read or removed, or is for another node.
pub fn take(disk: &dyn Disk, data_dir: &Path) -> io::Result<Option<Request>> {
    let path = data_dir.join(FILE);
    let text = match disk.read(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    disk.remove(&path)?;
    disk.sync_dir(data_dir)?;
    let request: Request = serde_json::from_slice(&text)?;
    for (name, text) in IDENTITY.iter().zip(&request.identity) {
        if disk.read(&data_dir.join(name))? != text.as_bytes() {
            return Err(io::Error::other("it was made for another node or cluster"));
        }
    }
    Ok(Some(request))
}

#[cfg(test)]
mod tests {
    use banyan_runtime::random::SystemRandom;
    use banyan_storage::disk::SystemDisk;

    use super::*;

    #[test]
    fn a_request_is_for_one_member_and_used_once() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path();
        assert!(request(path, "ann", 0, &SystemRandom).is_err(), "no data directory");
        for name in IDENTITY {
            fs::write(path.join(name), "7\n").unwrap();
        }
        let password = request(path, "ann", 5, &SystemRandom).unwrap();
        assert!(crate::generated_password::is_generated(password.as_bytes()));
        let text = fs::read_to_string(path.join(FILE)).unwrap();
        assert!(!text.contains(&password));
        let taken = take(&SystemDisk, path).unwrap().unwrap();
        assert_eq!((&*taken.user, taken.expires_at), ("ann", VALID_US + 5));
        assert!(take(&SystemDisk, path).unwrap().is_none());
        request(path, "ann", 5, &SystemRandom).unwrap();
        fs::write(path.join("cluster-id"), "8\n").unwrap();
        assert!(take(&SystemDisk, path).is_err());
        assert!(take(&SystemDisk, path).unwrap().is_none(), "it is gone all the same");
    }
}
