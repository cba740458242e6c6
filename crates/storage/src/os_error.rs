//! Adds instructions to errors of the operating system.
//!
//! A full disk, a missing permission or a low limit does not damage data. Messages with such an error also contain the
//! solution, so that no operator removes an intact replica.

use std::io;
use std::path::Path;

use rustix::io::Errno;
use rustix::process::geteuid;

/// How to resolve `error`, which occurred at `path` in a data directory: the end of a message, starting with a
/// semicolon. Empty if the error is self-explanatory.
#[must_use]
pub fn remedy(error: &io::Error, path: &Path) -> String {
    match Errno::from_io_error(error) {
        Some(Errno::ACCESS | Errno::PERM) => grant(path),
        Some(other) => general_remedy(other).to_owned(),
        None => String::new(),
    }
}

/// As [`remedy`], for an error that is only available as text. The text contains the output of [`io::Error`]'s
/// `Display`.
#[must_use]
pub fn remedy_in(text: &str) -> &'static str {
    error_in(text).map_or("", |error| Errno::from_io_error(&error).map_or("", general_remedy))
}

/// Finds an operating system error in `text`, in the format of [`io::Error`]'s `Display`: `… (os error 28)`.
#[must_use]
pub fn error_in(text: &str) -> Option<io::Error> {
    let (_, after) = text.rsplit_once("(os error ")?;
    let (number, _) = after.split_once(')')?;
    number.parse().ok().map(io::Error::from_raw_os_error)
}

/// Whether this error of a *read* means that stored bytes are lost. A bad sector gives EIO, and so does a wrong checksum of the file system.
#[must_use]
pub fn is_unreadable(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        None | Some(Errno::IO | Errno::NOENT | Errno::BADMSG)
    )
}

fn general_remedy(error: Errno) -> &'static str {
    match error {
        Errno::NOSPC | Errno::DQUOT => {
            "; the disk is full: make room and start the node again; no acknowledged data is lost"
        }
        Errno::MFILE | Errno::NFILE => {
            "; the limit of open files is too low: raise it (`LimitNOFILE=` of the unit, `ulimit -n`) and start the node again"
        }
        Errno::AGAIN | Errno::NOMEM => {
            "; the system has no free memory or threads: free some, or raise the limits (`MemoryMax=` and `TasksMax=` of the \
             unit, `ulimit`), and start the node again"
        }
        Errno::ROFS => {
            "; the file system is read-only: find the reason in the kernel log (`dmesg`), make it writable and start the node again"
        }
        Errno::IO => {
            "; the disk failed: see the kernel log (`dmesg`) for details. Start the node again after the disk is repaired, or \
             replace the node (without a list of nodes: `banyanctl member add --replace ID`)"
        }
        Errno::ACCESS | Errno::PERM => "; the user that runs the node must own everything in its data directory",
        _ => "",
    }
}

/// Names the user that needs the permission, and the command that grants it.
fn grant(path: &Path) -> String {
    let uid = geteuid().as_raw();
    let users = std::fs::read_to_string("/etc/passwd").unwrap_or_default();
    let user = match name_of(uid, &users) {
        Some(name) => format!("user {uid} ({name})"),
        None => format!("user {uid}"),
    };
    // The data directory, if `path` is within one.
    let directory = path.ancestors().find(|directory| directory.join("node-id").exists());
    let directory = directory.unwrap_or(path).display();
    match path.exists() {
        true => format!("; the node runs as {user}, which must own the whole directory: `chown -R {uid} {directory}`"),
        false => format!("; the node runs as {user}, which cannot create it: `install -d -o {uid} -m 700 {directory}`"),
    }
}

/// The name of user `uid` in `users`, which has the format of `/etc/passwd`.
fn name_of(uid: u32, users: &str) -> Option<&str> {
    users.lines().find_map(|line| {
        let mut fields = line.split(':');
        let name = fields.next()?;
        (fields.nth(1)?.parse() == Ok(uid)).then_some(name)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_remedy_fits_the_error() {
        let path = Path::new("data/state");
        for (error, expected) in [
            (Errno::NOSPC, "make room"),
            (Errno::DQUOT, "make room"),
            (Errno::MFILE, "LimitNOFILE="),
            (Errno::ROFS, "read-only"),
            (Errno::IO, "dmesg"),
        ] {
            let error = io::Error::from(error);
            assert!(remedy(&error, path).contains(expected), "{error}");
            let text = format!("storage: cannot write: {error}");
            assert!(remedy_in(&text).contains(expected), "{text}");
        }
        assert_eq!(remedy(&io::Error::other("anything"), path), "");
        assert_eq!(remedy_in("the stored state has another digest"), "");
    }

    #[test]
    fn a_missing_right_names_the_user_and_the_data_directory() {
        let directory = tempfile::tempdir().expect("a directory");
        let denied = io::Error::from(Errno::ACCESS);
        let uid = geteuid().as_raw();
        let data_dir = directory.path().display();
        assert!(remedy(&denied, directory.path()).contains(&format!("`chown -R {uid} {data_dir}`")));
        let missing = directory.path().join("missing");
        assert!(remedy(&denied, &missing).contains(&format!("`install -d -o {uid} -m 700 {data_dir}/missing`")));

        std::fs::write(directory.path().join("node-id"), "1\n").expect("writes");
        std::fs::create_dir(directory.path().join("state")).expect("creates");
        let within = directory.path().join("state");
        assert!(remedy(&denied, &within).contains(&format!("`chown -R {uid} {data_dir}`")));
    }

    #[test]
    fn users_are_named() {
        let users = "root:x:0:0:root:/root:/bin/sh\nbanyan:x:65532:65532::/var/lib/banyan:/usr/sbin/nologin\n\n";
        assert_eq!(name_of(65532, users), Some("banyan"));
        assert_eq!(name_of(0, users), Some("root"));
        assert_eq!(name_of(7, users), None);
    }
}
