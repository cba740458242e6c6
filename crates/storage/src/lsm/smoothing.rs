//! Spreads the disk work for large tables over time, so that syncs of the log do not queue behind it.
//!
//! fjall syncs a table of 64 MiB at once, and deletes all inputs of a compaction together. Each can occupy a disk for hundreds of
//! milliseconds: the deletion if the file system discards freed blocks. So one thread for all folders syncs tables while they grow. It also keeps them open,
//! which delays freeing them, and shortens deleted ones step by step. RocksDB does the same by `bytes_per_sync` and its delete scheduler.
//!
//! Errors are ignored, since all this affects only speed. Linux reports a failed write to fjall's own sync as well.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock, Weak, mpsc};
use std::time::Duration;

use tokio::time::Instant;

/// A table is synced whenever it has grown by this much, and a step frees as much. Smaller tables are left alone.
const STEP_BYTES: u64 = 1024 * 1024;
/// Deleted tables beyond this size, or beyond this fraction of the free space, are freed at once.
const DELETED_BYTES_MAX: u64 = 4096 * STEP_BYTES;
const FREE_SPACE_SHARE: u64 = 8;
/// Only this many of the newest tables may still grow.
const GROWING_MAX: usize = 8;
/// The time between two steps for a folder. It doubles while they find no work.
const INTERVAL_MIN: Duration = Duration::from_millis(20);
const INTERVAL_MAX: Duration = Duration::from_millis(250);

/// Has one folder of tables served, until it is dropped.
pub(super) struct Smoothing {
    _alive: Arc<()>,
}

impl Smoothing {
    /// Keeps the `files_max` newest tables in `folder` open. Older ones are freed at once. Each name begins with a number, up to a `-`.
    pub(super) fn start(folder: &Path, files_max: usize) -> Self {
        static THREAD: LazyLock<mpsc::Sender<Folder>> = LazyLock::new(|| {
            let (sender, added) = mpsc::channel();
            if cfg!(target_os = "linux") {
                let _ = std::thread::Builder::new()
                    .name("banyan-tables".to_owned())
                    .spawn(move || serve(&added));
            }
            sender
        });
        let alive = Arc::new(());
        let _ = THREAD.send(Folder {
            owner: Arc::downgrade(&alive),
            tables: Tables::new(folder.to_owned(), files_max),
            interval: INTERVAL_MAX,
            due_at: None,
        });
        Self { _alive: alive }
    }
}

struct Folder {
    owner: Weak<()>,
    tables: Tables,
    interval: Duration,
    /// `None` before its first step.
    due_at: Option<Instant>,
}

fn serve(added: &mpsc::Receiver<Folder>) {
    let mut folders: Vec<Folder> = Vec::new();
    loop {
        let next = folders.iter().filter_map(|folder| folder.due_at).min();
        folders.extend(match next {
            Some(next) => added.recv_timeout(next - Instant::now()).ok(),
            None => added.recv().ok(),
        });
        folders.retain(|folder| folder.owner.strong_count() > 0);
        for folder in folders
            .iter_mut()
            .filter(|folder| folder.due_at <= Some(Instant::now()))
        {
            folder.interval = match folder.tables.step() {
                true => INTERVAL_MIN,
                false => INTERVAL_MAX.min(2 * folder.interval),
            };
            folder.due_at = Some(Instant::now() + folder.interval);
        }
    }
}

struct Tables {
    directory: PathBuf,
    files_max: usize,
    /// By their numbers, which increase.
    open: BTreeMap<u64, Table>,
    /// Those that have no name any more.
    deleted: Vec<Table>,
}

struct Table {
    file: File,
    /// Its size at the last sync or truncation.
    bytes: u64,
}

impl Tables {
    const fn new(directory: PathBuf, files_max: usize) -> Self {
        Self {
            directory,
            files_max,
            open: BTreeMap::new(),
            deleted: Vec::new(),
        }
    }

    /// Returns whether there was work.
    fn step(&mut self) -> bool {
        let entries = fs::read_dir(&self.directory).into_iter().flatten().flatten();
        let mut files: Vec<(u64, PathBuf)> = entries
            .filter_map(|entry| {
                Some((
                    entry.file_name().to_str()?.split('-').next()?.parse().ok()?,
                    entry.path(),
                ))
            })
            .collect();
        files.sort_unstable();
        let newest = &files[files.len().saturating_sub(self.files_max)..];
        let is_new = |number: &u64| newest.binary_search_by_key(number, |(other, _)| *other).is_ok();
        let left = self.open.extract_if(.., |number, _| !is_new(number));
        // fjall deletes a table after its last reader. Any remaining name, such as a hard link in a copy, keeps the contents.
        let is_deleted = |table: &Table| table.file.metadata().is_ok_and(|file| file.nlink() == 0);
        self.deleted.extend(left.map(|(_, table)| table).filter(is_deleted));
        self.deleted.truncate(self.files_max);
        let mut has_worked = self.free_some();
        for (age, (number, path)) in newest.iter().rev().enumerate() {
            if age < GROWING_MAX || !self.open.contains_key(number) {
                has_worked |= self.sync_if_grown(*number, path).unwrap_or(false);
            }
        }
        has_worked
    }

    fn sync_if_grown(&mut self, number: u64, path: &Path) -> std::io::Result<bool> {
        let bytes = fs::metadata(path)?.len();
        let has_grown = bytes >= self.open.get(&number).map_or(0, |table| table.bytes) + STEP_BYTES;
        if has_grown {
            let file = File::options().write(true).open(path)?;
            file.sync_data()?;
            self.open.insert(number, Table { file, bytes });
        }
        Ok(has_grown)
    }

    fn free_some(&mut self) -> bool {
        let all_bytes: u64 = self.deleted.iter().map(|table| table.bytes).sum();
        let Some(mut table) = self.deleted.pop() else {
            return false;
        };
        let free_bytes =
            rustix::fs::fstatvfs(&table.file).map_or(0, |disk| disk.f_bavail.saturating_mul(disk.f_frsize));
        let may_wait = all_bytes <= DELETED_BYTES_MAX.min(free_bytes / FREE_SPACE_SHARE);
        table.bytes = table.bytes.saturating_sub(STEP_BYTES);
        if may_wait && table.bytes > 0 && table.file.set_len(table.bytes).is_ok() {
            self.deleted.push(table);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1024 * 1024;

    fn create(tables: &Tables, name: &str, mib: u64) -> File {
        let file = File::create(tables.directory.join(name)).unwrap();
        file.set_len(mib * MIB).unwrap();
        file
    }

    fn mib_of(file: &File) -> u64 {
        file.metadata().unwrap().len() / MIB
    }

    #[test]
    fn a_table_is_synced_while_it_grows_and_freed_in_steps() {
        let directory = tempfile::tempdir().unwrap();
        let mut tables = Tables::new(directory.path().to_owned(), 2);
        let file = create(&tables, "1", 0);
        for mib in [1, 3] {
            assert!(!tables.step());
            file.set_len(mib * MIB).unwrap();
            assert!(tables.step());
        }
        fs::rename(directory.path().join("1"), directory.path().join("1-complete")).unwrap();
        assert!(!tables.step());
        fs::remove_file(directory.path().join("1-complete")).unwrap();
        let steps = [(); 4].map(|()| (tables.step(), mib_of(&file)));
        assert_eq!(steps, [(true, 2), (true, 1), (true, 1), (false, 1)]);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn each_folder_is_served_until_its_owner_is_dropped() {
        let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let tables = directories
            .each_ref()
            .map(|directory| directory.path().canonicalize().unwrap().join("1"));
        let wait_until_open = |expected: [bool; 2]| {
            let is_open = |table: &PathBuf| {
                let mut descriptors = fs::read_dir("/proc/self/fd").unwrap().flatten();
                descriptors.any(|descriptor| fs::read_link(descriptor.path()).is_ok_and(|file| file == *table))
            };
            let deadline = Instant::now() + Duration::from_secs(60);
            while tables.each_ref().map(is_open) != expected {
                assert!(Instant::now() < deadline, "never {expected:?}");
                std::thread::yield_now();
            }
        };
        let [first, second] = tables.each_ref().map(|table| {
            File::create(table).unwrap().set_len(MIB).unwrap();
            Smoothing::start(table.parent().unwrap(), 2)
        });
        wait_until_open([true, true]);
        drop(first);
        wait_until_open([false, true]);
        drop(second);
        wait_until_open([false, false]);
    }

    #[test]
    fn too_much_is_freed_at_once() {
        let directory = tempfile::tempdir().unwrap();
        let mut tables = Tables::new(directory.path().to_owned(), 2);
        create(&tables, "1", DELETED_BYTES_MAX / MIB + 1);
        tables.step();
        fs::remove_file(directory.path().join("1")).unwrap();
        assert!(tables.step() && tables.deleted.is_empty());
    }

    #[test]
    fn a_table_with_any_name_is_never_shortened() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name| directory.path().join(name);
        let mut tables = Tables::new(path(""), 2);
        let [old, linked] = ["8", "9"].map(|name| create(&tables, name, 10));
        tables.step();
        fs::hard_link(path("9"), path("copy")).unwrap();
        fs::remove_file(path("9")).unwrap();
        let _newer = ["10", "11"].map(|name| create(&tables, name, 10));
        while tables.step() {}
        assert_eq!([&old, &linked].map(mib_of), [10, 10]);
        assert!(tables.open.keys().eq(&[10, 11]));
    }
}
