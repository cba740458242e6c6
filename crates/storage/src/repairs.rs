//! The file `repairs` of a data directory: how often the node has repaired damage by itself. It stays when the node takes a new id, because
//! it describes the machine.
//!
//! Each line has a kind, its count, and the time (microseconds since the epoch) and reason of its last repair. No start depends on the
//! file, so lines that cannot be read are skipped.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use parking_lot::Mutex;

use crate::disk::Disk;

const FILE: &str = "repairs";
const FILE_NEW: &str = "repairs.new";
/// Longest stored reason.
const REASON_CHARACTERS_MAX: usize = 300;

/// Held while the file is replaced: two parts of a node can find damage at the same time.
static WRITING: Mutex<()> = Mutex::new(());

/// The extent of a repair.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RepairKind {
    /// A file that is not needed was dropped, or one that can be derived was rebuilt.
    File,
    /// The state was replaced, and the node has kept its log and its id.
    State,
    /// The node has given up its data and its id.
    Node,
}

impl RepairKind {
    /// Every kind.
    pub const ALL: [Self; 3] = [Self::File, Self::State, Self::Node];

    /// The stable name of the kind.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::File => "file",
            Self::State => "state",
            Self::Node => "node",
        }
    }

    /// Counts a repair of the damage that `reason` describes. Blocks. A failure is only logged: it must not prevent the repair.
    pub fn record(self, disk: &dyn Disk, data_dir: &Path, now_us: u64, reason: &str) {
        let _writing = WRITING.lock();
        let mut repairs = Repairs::read(disk, data_dir);
        let reason = reason.chars().take(REASON_CHARACTERS_MAX);
        let tally = Tally {
            count: repairs.count(self).saturating_add(1),
            last_us: now_us,
            reason: reason.map(|one| if one.is_control() { ' ' } else { one }).collect(),
        };
        repairs.0.insert(self, tally);
        if let Err(error) = repairs.write(disk, data_dir) {
            tracing::warn!(%error, kind = self.name(), "cannot count a repair in the file `repairs`");
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Tally {
    count: u64,
    last_us: u64,
    reason: String,
}

/// The repairs of a data directory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Repairs(BTreeMap<RepairKind, Tally>);

impl Repairs {
    /// Reads the file. Blocks.
    #[must_use]
    pub fn read(disk: &dyn Disk, data_dir: &Path) -> Self {
        let parse = |line: &str| {
            let mut words = line.splitn(4, ' ');
            let name = words.next()?;
            let kind = RepairKind::ALL.into_iter().find(|kind| kind.name() == name)?;
            let tally = Tally {
                count: words.next()?.parse().ok()?,
                last_us: words.next()?.parse().ok()?,
                reason: words.next()?.chars().take(REASON_CHARACTERS_MAX).collect(),
            };
            Some((kind, tally))
        };
        let bytes = disk.read(&data_dir.join(FILE)).unwrap_or_default();
        Self(String::from_utf8_lossy(&bytes).lines().filter_map(parse).collect())
    }

    /// The number of repairs of this kind.
    #[must_use]
    pub fn count(&self, kind: RepairKind) -> u64 {
        self.0.get(&kind).map_or(0, |tally| tally.count)
    }

    /// The time (microseconds since the epoch) and the reason of the last repair.
    #[must_use]
    pub fn last(&self) -> Option<(u64, &str)> {
        let last = self.0.values().max_by_key(|tally| tally.last_us)?;
        Some((last.last_us, &last.reason))
    }

    fn write(&self, disk: &dyn Disk, data_dir: &Path) -> io::Result<()> {
        let lines = self.0.iter().map(|(kind, tally)| {
            let Tally { count, last_us, reason } = tally;
            format!("{} {count} {last_us} {reason}\n", kind.name())
        });
        let file = disk.open(&data_dir.join(FILE_NEW), true)?;
        file.set_len(0)?;
        file.write_at(0, lines.collect::<String>().as_bytes())?;
        file.sync()?;
        disk.rename(&data_dir.join(FILE_NEW), &data_dir.join(FILE))?;
        disk.sync_dir(data_dir)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::MemoryDisk;

    #[test]
    fn counts_survive_a_crash_and_a_damaged_line() {
        let (disk, dir) = (MemoryDisk::new(), Path::new("/data"));
        assert_eq!(Repairs::read(&disk, dir).last(), None);
        RepairKind::Node.record(&disk, dir, 1, "first");
        RepairKind::File.record(&disk, dir, 2, "second");
        RepairKind::Node.record(&disk, dir, 3, "two\nlines");
        disk.crash(&mut |_| 0);
        let counts = || RepairKind::ALL.map(|kind| Repairs::read(&disk, dir).count(kind));
        assert_eq!(counts(), [1, 0, 2]);
        assert_eq!(Repairs::read(&disk, dir).last(), Some((3, "two lines")));
        disk.open(&dir.join(FILE), false).unwrap().write_at(0, b"\xff").unwrap();
        assert_eq!(counts(), [0, 0, 2]);
    }
}
