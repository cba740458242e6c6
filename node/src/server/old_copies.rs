//! Deletes [old copies](banyan_storage::old_copies) when the disk needs their space, the oldest first.
//!
//! A copy is deleted only if it belongs to the founding of this node, and only while newer data is known to exist: this node has caught up
//! since, or the others have a quorum without it. A copy from before a restore or a recovery may hold writes that no member has.
//!
//! The small files of `removed-N` stay, because they count the repairs that a machine is granted.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use banyan_alarms::AlarmKind;
use banyan_runtime::blocking;
use banyan_service::Layers;
use banyan_storage::data_dir::PARTS;
use banyan_storage::disk::Disk;
use banyan_storage::old_copies::{STATE, bytes_in, delete, has_room_beside};

use super::files;
use super::founding::Record;
use super::listed::ListedNode;

/// Pause between two checks. Longer than the alarms need to notice the space of a deleted copy.
const PAUSE: Duration = Duration::from_secs(2);

/// An old copy that still has data.
struct OldCopy {
    directory: PathBuf,
    /// The directories to delete.
    parts: Vec<PathBuf>,
}

impl OldCopy {
    /// The copies of the founding `founding_id`, the oldest first. Blocks.
    fn all(disk: &dyn Disk, data_dir: &Path, founding_id: u64) -> Vec<Self> {
        let of_former_id = |name: &String| {
            name.strip_prefix("removed-")?.parse::<u64>().ok()?;
            let directory = data_dir.join(name);
            // Numbers of directories are reused, while ids only grow.
            let node_id = files::read_number(disk, &directory.join(files::REMOVED)).ok()??;
            let record = Record::read(disk, &directory).ok()??;
            let parts = PARTS
                .into_iter()
                .chain([STATE])
                .map(|part| directory.join(part))
                .collect();
            (record.founding()?.id == founding_id).then_some((node_id, Self { directory, parts }))
        };
        let names = disk.list(data_dir).unwrap_or_default();
        let mut copies: Vec<_> = names.iter().filter_map(of_former_id).collect();
        copies.sort_by_key(|(node_id, _)| *node_id);
        let state = Self {
            directory: data_dir.join(STATE),
            parts: vec![data_dir.join(STATE)],
        };
        let copies = copies.into_iter().map(|(_, copy)| copy).chain([state]);
        copies.filter(|copy| copy.bytes(disk) > 0).collect()
    }

    fn bytes(&self, disk: &dyn Disk) -> u64 {
        self.parts.iter().map(|part| bytes_in(disk, part)).sum()
    }

    /// Returns whether it has succeeded. Blocks.
    fn delete(&self, disk: &dyn Disk) -> bool {
        let (directory, bytes) = (self.directory.display(), self.bytes(disk));
        let deleted = self.parts.iter().try_for_each(|part| delete(disk, part));
        match &deleted {
            Ok(()) => tracing::warn!(%directory, bytes, "old copy deleted, since the disk needs its space"),
            Err(error) => {
                tracing::warn!(%directory, %error, "cannot delete an old copy, although the disk needs its space");
            }
        }
        deleted.is_ok()
    }
}

/// Makes room for a fresh copy, which is expected to be as large as the latest old one. The other members must have a quorum. Blocks.
pub(super) fn make_room(disk: &dyn Disk, data_dir: &Path, founding_id: u64) {
    let copies = OldCopy::all(disk, data_dir, founding_id);
    let Some(latest) = copies.last() else { return };
    for copy in &copies {
        if has_room_beside(disk, data_dir, &latest.directory) {
            return;
        }
        copy.delete(disk);
    }
}

/// Deletes one copy after the other while this node has the alarm `disk-space`. Runs as long as the node.
pub(super) async fn run(layers: Layers, data_dir: PathBuf, listed: Option<Arc<ListedNode>>) {
    let founding_id = layers.peers.identity().founded().await.founding_id;
    let mut undeletable = Vec::new();
    loop {
        tokio::time::sleep(PAUSE).await;
        if !layers.alarms.is_raised(AlarmKind::DiskSpace) {
            continue;
        }
        let (disk, data_dir) = (Arc::clone(&layers.components.disk), data_dir.clone());
        let copies = blocking::run(move || OldCopy::all(&*disk, &data_dir, founding_id)).await;
        let Some(oldest) = copies.into_iter().find(|copy| !undeletable.contains(&copy.directory)) else {
            continue;
        };
        let has_newer_data = match &listed {
            _ if layers.replica.has_own_origin() => layers.replica.has_contact().await,
            Some(listed) => listed.others_have_quorum(founding_id).await,
            None => false,
        };
        if has_newer_data {
            let disk = Arc::clone(&layers.components.disk);
            undeletable.extend(blocking::run(move || (!oldest.delete(&*disk)).then_some(oldest.directory)).await);
        }
    }
}
