//! The file `log/identity`: a copy of `node-id`, `cluster-id` and `founding`, which have no checksums.
//!
//! The copy is made once the node has data. From then on the three change only when the log is moved aside, by any version, and the copy goes
//! with it. It has the length (u32) and the bytes of each file, and then a CRC-32C of all that; numbers are big-endian.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::{array, fs};

use bytes::{Buf, BufMut};

use crate::data_dir::{NODE_ID, RECOVERING, RESTORING};
use crate::disk::{Disk, SystemDisk};
use crate::in_place;

const COPY: &str = "log/identity";
const FILES: [&str; 3] = [NODE_ID, "cluster-id", "founding"];

/// The contents of the files that tie a data directory to its node and its cluster.
#[derive(Debug)]
pub struct Identity {
    data_dir: PathBuf,
    contents: [Vec<u8>; 3],
}

impl Identity {
    /// Reads the files, which must be final, and makes their copy if there is none. Blocks.
    ///
    /// # Errors
    /// I/O errors.
    pub fn seal(data_dir: &Path) -> io::Result<Self> {
        let path = data_dir.join(COPY);
        let data_dir = data_dir.to_owned();
        if let Some(contents) = fs::read(&path).ok().and_then(|copy| decode(&copy)) {
            return Ok(Self { data_dir, contents });
        }
        let [node_id, cluster_id, founding] = FILES.map(|name| fs::read(data_dir.join(name)));
        let contents = [node_id?, cluster_id?, founding?];
        let temporary = path.with_extension("new");
        fs::write(&temporary, encode(&contents))?;
        fs::File::open(&temporary)?.sync_all()?;
        fs::rename(&temporary, &path)?;
        SystemDisk.sync_dir(&data_dir.join("log"))?;
        Ok(Self { data_dir, contents })
    }

    /// Restores those of the files and their copy that are damaged. Blocks.
    ///
    /// # Errors
    /// I/O errors.
    pub fn scrub(&self) -> io::Result<()> {
        let copy = encode(&self.contents);
        let mut files = FILES.iter().zip(&self.contents).chain([(&COPY, &copy)]);
        files.try_for_each(|(name, bytes)| in_place::restore(&SystemDisk, &self.data_dir.join(name), bytes))
    }
}

/// Whether the log in `data_dir` was written in another cluster than both other files name. One of them alone may be damaged.
pub(crate) fn has_foreign_log(data_dir: &Path) -> bool {
    let copied = fs::read(data_dir.join(COPY)).ok().and_then(|copy| decode(&copy));
    let differs = |(name, copied): (&&str, &Vec<u8>)| fs::read(data_dir.join(name)).is_ok_and(|found| found != *copied);
    copied.is_some_and(|copied| FILES.iter().zip(&copied).skip(1).all(differs))
}

/// Restores a file that differs from the copy, in a directory that is locked. `given_id` is the node id in the settings.
///
/// If several files differ, or the settings confirm another node id, the directory was put together by hand. Then the files stay, and the copy is
/// dropped.
pub(crate) fn check_at_start(data_dir: &Path, given_id: Option<u64>) -> io::Result<()> {
    let path = data_dir.join(COPY);
    let Some(copy) = read(&path)? else { return Ok(()) };
    let Some(contents) = decode(&copy) else {
        fs::remove_file(&path)?;
        in_place::report(&path, &"it had a wrong checksum, and is made again");
        return Ok(());
    };
    let [node_id, cluster_id, founding] = FILES.map(|name| read(&data_dir.join(name)));
    let found = [node_id?, cluster_id?, founding?];
    let id_text = String::from_utf8_lossy(found[0].as_deref().unwrap_or_default());
    if id_text.starts_with(RESTORING) || id_text.starts_with(RECOVERING) {
        return Ok(());
    }
    let copied_id = String::from_utf8_lossy(&contents[0]).trim().parse().ok();
    let is_other_node = given_id.is_some() && given_id != copied_id;
    let differing = Vec::from_iter((0..FILES.len()).filter(|at| found[*at].as_ref() != Some(&contents[*at])));
    match differing[..] {
        [] => Ok(()),
        [at] if !is_other_node => {
            let file = data_dir.join(FILES[at]);
            SystemDisk.open(&file, true)?;
            in_place::restore(&SystemDisk, &file, &contents[at])?;
            SystemDisk.sync_dir(data_dir)
        }
        // The start is refused, and the copy may be needed once the settings are corrected.
        _ if is_other_node && found[0].is_some() && id_text.trim().parse().ok() != given_id => Ok(()),
        _ => {
            tracing::warn!(copy = %path.display(), "the log was written under another identity than the data directory has now");
            fs::remove_file(&path)
        }
    }
}

fn read(path: &Path) -> io::Result<Option<Vec<u8>>> {
    match fs::read(path) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(None),
        bytes => bytes.map(Some),
    }
}

fn encode(contents: &[Vec<u8>; 3]) -> Vec<u8> {
    let mut copy = Vec::new();
    for bytes in contents {
        copy.put_u32(bytes.len() as u32);
        copy.put_slice(bytes);
    }
    copy.put_u32(crc32c::crc32c(&copy));
    copy
}

fn decode(copy: &[u8]) -> Option<[Vec<u8>; 3]> {
    let (mut rest, crc) = copy.split_last_chunk()?;
    if crc32c::crc32c(rest).to_be_bytes() != *crc {
        return None;
    }
    let [node_id, cluster_id, founding] = array::from_fn(|_| {
        let len = rest.try_get_u32().ok()? as usize;
        rest.split_off(..len).map(<[u8]>::to_vec)
    });
    Some([node_id?, cluster_id?, founding?])
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::data_dir::{DataDir, DataDirError};

    const CONTENTS: [&str; 3] = ["1\n", "4711", r#"{"has_data":{"id":8}}"#];

    fn sealed() -> tempfile::TempDir {
        let directory = tempfile::tempdir().unwrap();
        fs::create_dir(directory.path().join("log")).unwrap();
        for (name, text) in FILES.iter().zip(CONTENTS) {
            fs::write(directory.path().join(name), text).unwrap();
        }
        Identity::seal(directory.path()).unwrap();
        directory
    }

    #[test]
    fn no_flipped_bit_changes_the_identity() {
        let directory = sealed();
        let dir = directory.path();
        for path in FILES.iter().chain(&[COPY]).map(|name| dir.join(name)) {
            let sound = fs::read(&path).unwrap();
            for at in 0..sound.len() {
                let mut damaged = sound.clone();
                damaged[at] ^= 2 << (at % 7);
                fs::write(&path, &damaged).unwrap();
                assert_eq!(DataDir::open(dir, None).unwrap().node_id(), Some(1));
                let identity = Identity::seal(dir).unwrap();
                assert_eq!(fs::read(&path).unwrap(), sound);
                fs::write(&path, &damaged).unwrap();
                identity.scrub().unwrap();
                assert_eq!(fs::read(&path).unwrap(), sound);
            }
        }
    }

    #[test]
    fn deliberate_changes_stay() {
        let directory = sealed();
        let dir = directory.path();
        fs::write(dir.join(NODE_ID), format!("{RECOVERING} out x\n")).unwrap();
        assert_matches!(DataDir::open(dir, None), Err(DataDirError::Recovering(_)));
        fs::write(dir.join(NODE_ID), "3\n").unwrap();
        assert_eq!(DataDir::open(dir, Some(3)).unwrap().node_id(), Some(3));
        assert!(!dir.join(COPY).exists());
    }
}
