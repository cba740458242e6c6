//! Files in which a node that stops leaves a verdict on its data directory for the next start. Each contains the reason, for people.

use std::io;
use std::path::Path;

use crate::disk::Disk;

/// A verdict on a data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DirectoryVerdict {
    /// Its state has diverged: no node starts on it again.
    Diverged,
    /// A read has met damage: a node starts on it only after it has read all of it without an error.
    Damaged,
}

impl DirectoryVerdict {
    /// The name of its file.
    #[must_use]
    pub const fn file(self) -> &'static str {
        match self {
            Self::Diverged => "diverged",
            Self::Damaged => "damaged",
        }
    }

    /// The reason, if the directory has this verdict.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn read(self, disk: &dyn Disk, data_dir: &Path) -> io::Result<Option<String>> {
        match disk.read(&data_dir.join(self.file())) {
            Ok(reason) => Ok(Some(String::from_utf8_lossy(&reason).trim_end().to_owned())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Stores this verdict, durably.
    ///
    /// # Errors
    /// The operating system's.
    pub fn write(self, disk: &dyn Disk, data_dir: &Path, reason: &str) -> io::Result<()> {
        let file = disk.open(&data_dir.join(self.file()), true)?;
        file.write_at(0, format!("{reason}\n").as_bytes())?;
        file.set_len(reason.len() as u64 + 1)?;
        file.sync()?;
        disk.sync_dir(data_dir)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::MemoryDisk;

    #[test]
    fn a_verdict_survives_a_crash_with_its_reason() {
        let disk = MemoryDisk::new();
        let dir = Path::new("/data");
        disk.create_dir_all(dir).unwrap();
        DirectoryVerdict::Diverged.write(&disk, dir, "it differs").unwrap();
        disk.crash(&mut |_| 0);
        assert_eq!(
            DirectoryVerdict::Diverged.read(&disk, dir).unwrap().as_deref(),
            Some("it differs")
        );
        assert_eq!(DirectoryVerdict::Damaged.read(&disk, dir).unwrap(), None);
    }
}
