//! Data that a node has set aside within its data directory, for people who look for the cause of damage. It is kept only while there is room.
//!
//! | name | contents |
//! |---|---|
//! | `removed-N` | the [`PARTS`](crate::data_dir::PARTS) and the small files of an id that the node has given up |
//! | `removed-state` | the last state that was replaced in place |

use std::io;
use std::path::Path;

use crate::disk::Disk;

/// The directory of a damaged state that was replaced in place.
pub const STATE: &str = "removed-state";
/// A fresh copy may be larger than the old one by this part of it: it is not compacted yet, and writes go on.
const MARGIN_SHARE: u64 = 4;

/// Whether the disk of `data_dir` can keep the directory `old`, and take a fresh copy of its contents too. True if its free space is
/// unknown. Blocks.
#[must_use]
pub fn has_room_beside(disk: &dyn Disk, data_dir: &Path, old: &Path) -> bool {
    let Ok(Some(space)) = disk.space(data_dir) else {
        return true;
    };
    let bytes = bytes_in(disk, old);
    space.free_bytes >= bytes.saturating_add(bytes / MARGIN_SHARE)
}

/// The size of the files in and below `directory`, as far as they can be read. Blocks.
#[must_use]
pub fn bytes_in(disk: &dyn Disk, directory: &Path) -> u64 {
    let of_entry = |name: &String| {
        let path = directory.join(name);
        let of_file = disk.open(&path, false).and_then(|file| file.len());
        of_file.unwrap_or_else(|_| bytes_in(disk, &path))
    };
    disk.list(directory).unwrap_or_default().iter().map(of_entry).sum()
}

/// Deletes `directory` with its contents, if it exists. Blocks.
///
/// # Errors
/// The operating system's.
pub fn delete(disk: &dyn Disk, directory: &Path) -> io::Result<()> {
    match disk.remove_dir_all(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::disk::SystemDisk;

    #[test]
    fn a_copy_is_measured_and_deleted_with_its_subdirectories() {
        let data_dir = tempfile::tempdir().unwrap();
        let old = data_dir.path().join(STATE);
        fs::create_dir_all(old.join("tables")).unwrap();
        fs::write(old.join("journal"), [0; 10]).unwrap();
        fs::write(old.join("tables/1"), [0; 5]).unwrap();
        assert_eq!(bytes_in(&SystemDisk, &old), 15);
        assert!(has_room_beside(&SystemDisk, data_dir.path(), &old));

        let free_bytes = SystemDisk.space(&old).unwrap().unwrap().free_bytes;
        let sparse = fs::File::create(old.join("tables/2")).unwrap();
        sparse.set_len(2 * free_bytes).unwrap();
        assert!(!has_room_beside(&SystemDisk, data_dir.path(), &old));

        for _ in 0..2 {
            delete(&SystemDisk, &old).unwrap();
        }
        assert!(!old.exists());
    }
}
