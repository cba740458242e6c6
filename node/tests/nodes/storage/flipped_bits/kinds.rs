//! The kinds of files in a data directory, and what a flipped bit in each leads to.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// The value of the last writes before a bit flips.
pub(super) const RECENT: &str = "written after the last checkpoint";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    /// Nothing depends on the bit.
    Harmless,
    /// The node repairs the file.
    InPlace,
    /// The node needs other members.
    Needed,
}

/// The bit that flips.
#[derive(Clone, Copy)]
pub(super) enum Place {
    /// In the largest file, at this offset.
    Largest(u64),
    /// In the file with the lowest number.
    Oldest(u64),
    /// In the file with the highest number.
    Newest(u64),
    /// In the first value [`RECENT`] of the file with the highest number.
    Recent,
}

pub(super) struct Kind {
    pub(super) name: &'static str,
    /// Paths within the data directory. A `*` stands for any part of a name.
    paths: &'static str,
    pub(super) place: Place,
    pub(super) running: Need,
    pub(super) stopped: Need,
}

const fn kind(name: &'static str, paths: &'static str, place: Place, running: Need, stopped: Need) -> Kind {
    Kind {
        name,
        paths,
        place,
        running,
        stopped,
    }
}

#[rustfmt::skip]
pub(super) const KINDS: &[Kind] = {
    use Need::{Harmless, InPlace, Needed};
    use Place::{Largest, Newest, Oldest, Recent};
    &[
        kind("node-id", "node-id", Largest(0), InPlace, InPlace),
        kind("cluster-id", "cluster-id", Largest(3), InPlace, InPlace),
        kind("founding", "founding", Largest(22), InPlace, InPlace),
        kind("their copy", "log/identity", Largest(4), InPlace, InPlace),
        kind("vote", "log/vote", Largest(33), InPlace, InPlace),
        kind("mark", "log/mark", Largest(33), InPlace, InPlace),
        kind("witnessed", "log/witnessed", Largest(20), InPlace, InPlace),
        kind("checkpoint", "checkpoint", Largest(6), InPlace, InPlace),
        kind("format of the state", "state/version", Largest(3), InPlace, InPlace),
        kind("pointer to a list", "state/keyspaces/2/current", Largest(0), InPlace, InPlace),
        kind("list of partitions", "state/keyspaces/*/partition-tables", Largest(9), InPlace, InPlace),
        kind("list of tables", "state/keyspaces/2/v*", Newest(40), InPlace, Needed),
        kind("list of the catalog", "state/keyspaces/0/v*", Newest(40), InPlace, Needed),
        kind("table of the catalog", "state/keyspaces/0/tables/*", Newest(60), InPlace, Needed),
        kind("table of a view", "views/*/keyspaces/1/tables/*", Largest(50), InPlace, InPlace),
        kind("list of a view", "views/*/keyspaces/1/v*", Newest(40), InPlace, InPlace),
        kind("old segment", "log/*.log", Oldest(4_150), InPlace, InPlace),
        kind("last segment, behind the checkpoint", "log/*.log", Newest(4_150), InPlace, InPlace),
        kind("last segment, after the checkpoint", "log/*.log", Recent, InPlace, Needed),
        kind("last segment, header", "log/*.log", Newest(20), InPlace, Needed),
        kind("spare segment", "log/spare-*", Largest(4_150), Harmless, Harmless),
        kind("lock", "lock", Largest(0), Harmless, Harmless),
        kind("journal", "state/*.jnl", Largest(40), Needed, Needed),
        kind("table", "state/keyspaces/2/tables/*", Largest(5_000), Needed, Needed),
        kind("table of a partition", "state/partitions/*/*", Largest(5_000), Needed, Needed),
    ]
};

/// Files that are empty, that no start depends on, or that have the format and the checks of a kind above.
const OTHERS: &[&str] = &[
    "repairs",
    "contact",
    "entry-nonce",
    "requires-secret",
    "log/lock",
    "log/members",
    "state/lock",
    "state/owner",
    "state/keyspaces/*/current",
    "state/keyspaces/1/v*",
    "views/*/lock",
    "views/*/version",
    "views/*/*.jnl",
    "views/*/keyspaces/*/current",
    "views/*/keyspaces/0/v*",
    "views/*/keyspaces/0/tables/*",
];

fn matches(paths: &str, path: &Path) -> bool {
    let is_match = |(pattern, name): (&str, &std::ffi::OsStr)| match (pattern.split_once('*'), name.to_string_lossy()) {
        (Some((start, end)), name) => name.starts_with(start) && name.ends_with(end),
        (None, name) => name == pattern,
    };
    paths.split('/').count() == path.iter().count() && paths.split('/').zip(path).all(is_match)
}

/// All files and folders below `directory`.
pub(in crate::storage) fn tree(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path());
    paths.flat_map(|path| tree(&path).into_iter().chain([path])).collect()
}

/// The files in `data_dir` that the tables above lack.
pub(super) fn unknown_files(data_dir: &Path) -> Vec<PathBuf> {
    let known = || KINDS.iter().map(|kind| kind.paths).chain(OTHERS.iter().copied());
    let mut files = tree(data_dir);
    files.retain(|file| file.is_file() && !known().any(|paths| matches(paths, file.strip_prefix(data_dir).unwrap())));
    files
}

pub(in crate::storage) fn flip(path: &Path, offset: u64) {
    let (file, mut byte) = (OpenOptions::new().read(true).write(true).open(path).unwrap(), [0]);
    file.read_exact_at(&mut byte, offset).unwrap();
    // The lowest bit leaves a digit a digit.
    file.write_all_at(&[byte[0] ^ if byte[0] == b'1' { 2 } else { 1 }], offset)
        .unwrap();
}

impl Kind {
    /// The file and offset of the bit; `None` if there is no such file, or only an empty one.
    pub(super) fn find(&self, data_dir: &Path) -> Option<(PathBuf, u64)> {
        let bytes = |file: &PathBuf| file.metadata().map_or(0, |file| file.len());
        let mut files = tree(data_dir);
        files.retain(|file| matches(self.paths, file.strip_prefix(data_dir).unwrap()) && bytes(file) > 0);
        files.sort_by_key(|file| (file.as_os_str().len(), file.clone()));
        match self.place {
            Place::Largest(offset) => Some((files.into_iter().max_by_key(bytes)?, offset)),
            Place::Oldest(offset) => Some((files.into_iter().next()?, offset)),
            Place::Newest(offset) => Some((files.pop()?, offset)),
            Place::Recent => {
                let file = files.pop()?;
                let offset = fs::read(&file)
                    .ok()?
                    .windows(RECENT.len())
                    .position(|one| one == RECENT.as_bytes())?;
                Some((file, offset as u64))
            }
        }
    }

    /// Whether its repair removes files that later flips need.
    pub(super) fn is_dropped(&self) -> bool {
        self.is_segment() || self.paths.starts_with("views/")
    }

    pub(super) fn is_segment(&self) -> bool {
        self.paths == "log/*.log"
    }
}
