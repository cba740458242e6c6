//! Raises an alarm before this node runs out of memory, open files or inodes. Disk space has an alarm of its own.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use banyan_alarms::{AlarmKind, Alarms};
use banyan_runtime::blocking;
use banyan_runtime::metrics::process;
use banyan_runtime::net::open_files::ClientFiles;

const INTERVAL: Duration = Duration::from_secs(3);
/// The share of a limit that raises the alarm, and the smaller one that keeps it, percent.
const USED_PERCENT: (u64, u64) = (90, 85);
/// A checkpoint, a compaction or a snapshot creates far fewer files.
const FREE_INODES_MIN: u64 = 1_000;
const MIB: u64 = 1024 * 1024;

pub(super) async fn watch(alarms: Alarms, node_id: u64, files: Arc<ClientFiles>, data_dir: PathBuf) {
    let memory_max = blocking::run(process::memory_bytes_max).await;
    loop {
        let percent = if alarms.is_raised(AlarmKind::RunningOut) {
            USED_PERCENT.1
        } else {
            USED_PERCENT.0
        };
        let (files, data_dir) = (Arc::clone(&files), data_dir.clone());
        let shortages = blocking::run(move || shortages(percent, memory_max, &files, &data_dir)).await;
        alarms.set(
            AlarmKind::RunningOut,
            node_id,
            (!shortages.is_empty()).then(|| shortages.join("; ")),
        );
        tokio::time::sleep(INTERVAL).await;
    }
}

fn shortages(percent: u64, memory_max: Option<u64>, files: &ClientFiles, data_dir: &Path) -> Vec<String> {
    let is_short = |(used, max): &(u64, u64)| *used >= max.saturating_mul(percent) / 100;
    let memory = process::resident_bytes().zip(memory_max).filter(is_short);
    let connections = Some(files.usage()).filter(is_short);
    let inodes = process::free_inodes(data_dir).filter(|free| *free < FREE_INODES_MIN);
    let texts = [
        memory.map(|(used, max)| format!("it uses {} of {} MiB of memory", used / MIB, max / MIB)),
        connections.map(|(used, max)| format!("it has {used} connections, and its limit of open files allows {max}")),
        inodes.map(|free| format!("its file system has {free} free inodes")),
    ];
    texts.into_iter().flatten().collect()
}
