//! When this node last sent a complete backup. A file of its data directory keeps that over restarts.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use banyan_runtime::blocking;
use banyan_storage::disk::Disk;
use parking_lot::Mutex;

/// Contains microseconds since the epoch, decimal. It is not synced: after a crash, a backup may seem older than it is.
const FILE: &str = "last-backup";

/// The time of the last backup.
pub struct LastBackup {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    time_us: Mutex<Option<u64>>,
}

impl LastBackup {
    pub(crate) fn open(disk: Arc<dyn Disk>, data_dir: &Path) -> Self {
        let path = data_dir.join(FILE);
        let stored = disk
            .read(&path)
            .ok()
            .and_then(|bytes| String::from_utf8(bytes).ok()?.parse().ok());
        Self {
            disk,
            path,
            time_us: Mutex::new(stored),
        }
    }

    pub(crate) fn time_us(&self) -> Option<u64> {
        *self.time_us.lock()
    }

    /// Records that a backup was sent to its end at `time_us`.
    pub async fn record(&self, time_us: u64) {
        *self.time_us.lock() = Some(time_us);
        let disk = Arc::clone(&self.disk);
        let path = self.path.clone();
        let write =
            move || -> io::Result<()> { disk.open(&path, true)?.write_at(0, format!("{time_us:020}").as_bytes()) };
        if let Err(error) = blocking::run(write).await {
            tracing::warn!(%error, "cannot store the time of the last backup");
        }
    }
}
