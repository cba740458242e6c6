//! Copies of a node's disk, like the snapshots of a virtual machine.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use banyan_core::store::{Direction, Store, StoreSnapshot};
use banyan_storage::disk::MemoryDisk;

use super::{SimNode, address};
use crate::cluster::observe;
use crate::components::net::PEER_PORT;

/// The synced data of a node at one moment, without its indexes.
pub struct Image {
    files: BTreeMap<PathBuf, Vec<u8>>,
    rows: Arc<dyn StoreSnapshot>,
    /// The copy contains no later log entry.
    pub last_index: u64,
}

impl SimNode {
    /// Copies its disk, if it runs and has taken part in a cluster.
    #[must_use]
    pub fn image(&self) -> Option<Image> {
        self.server().filter(|server| server.replica().has_own_origin())?;
        let files = self.disk.durable_files();
        let (_, last) = observe::open_log(MemoryDisk::from_files(files.clone()), self)?
            .ends()
            .ok()?;
        let stored_index = observe::stored_id(self).map_or(0, |id| id.index);
        Some(Image {
            files,
            rows: self.stores.contents().fork().snapshot(),
            last_index: last?.index.max(stored_index),
        })
    }

    /// Replaces its data while it is down.
    pub fn load(&self, image: &Image) {
        self.wipe();
        // The image is of a running node, so it has no mark of a removal. The other nodes must tell it again.
        self.removals.store(0, Ordering::Relaxed);
        for (path, bytes) in &image.files {
            self.disk.memory().replace(path, Some(bytes.clone()));
        }
        let rows = image.rows.range(&[], None, Direction::Ascending).flatten();
        let written = self
            .stores
            .contents()
            .write(rows.map(|(key, value)| (key, Some(value))).collect());
        written.expect("writes to memory do not fail");
    }

    /// Gives it the host `name` before its first start.
    pub(in crate::cluster) fn move_to(&mut self, name: String) {
        self.settings.peer_advertise = address(&name, PEER_PORT);
        self.name = name;
    }
}
