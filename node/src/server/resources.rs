//! Raises an alarm before this node runs out of memory, open files or inodes. Disk space has an alarm of its own.

use std::sync::Arc;
use std::time::Duration;

use banyan_alarms::{AlarmKind, Alarms};
use banyan_runtime::blocking;
use banyan_runtime::metrics::process;
use banyan_runtime::net::open_files::ClientFiles;
use banyan_service::Service;

const INTERVAL: Duration = Duration::from_secs(3);
/// The share of a limit that raises the alarm, and the smaller one that keeps it, percent.
const USED_PERCENT: (u64, u64) = (90, 85);
/// A checkpoint, a compaction or a snapshot creates far fewer files.
const FREE_INODES_MIN: u64 = 1_000;

pub(super) async fn watch(service: Service, alarms: Alarms, files: Arc<ClientFiles>) {
    loop {
        let percent = if alarms.is_raised(AlarmKind::RunningOut) {
            USED_PERCENT.1
        } else {
            USED_PERCENT.0
        };
        let (shared, files) = (service.clone(), Arc::clone(&files));
        let shortages = blocking::run(move || shortages(percent, &shared, &files)).await;
        alarms.set(
            AlarmKind::RunningOut,
            service.node_id(),
            (!shortages.is_empty()).then(|| shortages.join("; ")),
        );
        tokio::time::sleep(INTERVAL).await;
    }
}

fn shortages(percent: u64, service: &Service, files: &ClientFiles) -> Vec<String> {
    let connections = Some(files.usage()).filter(|(used, max)| *used >= max.saturating_mul(percent) / 100);
    let inodes = process::free_inodes(service.data_dir()).filter(|free| *free < FREE_INODES_MIN);
    let texts = [
        service.memory().shortage(percent),
        connections.map(|(used, max)| format!("it has {used} connections, and its limit of open files allows {max}")),
        inodes.map(|free| format!("its file system has {free} free inodes")),
    ];
    texts.into_iter().flatten().collect()
}
