//! Copies of a node's disk, like the snapshots of a virtual machine.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use banyan_core::store::{Direction, Store, StoreSnapshot};
use banyan_settings::Entry;
use banyan_storage::disk::MemoryDisk;

use super::{SimNode, address};
use crate::cluster::observe;
use crate::components::net::PEER_PORT;

/// The synced data of a node at one moment, without its indexes.
pub struct Image {
    /// The node whose disk it shows.
    pub node_id: u64,
    /// The paths are relative to the data directory.
    files: BTreeMap<PathBuf, Vec<u8>>,
    rows: Arc<dyn StoreSnapshot>,
    /// The copy contains no later log entry.
    pub last_index: u64,
}

impl Image {
    /// The contents of its files and rows.
    pub(crate) fn contents(&self) -> impl Iterator<Item = Vec<u8>> {
        let rows = self.rows.range(&[], None, Direction::Ascending).flatten();
        self.files
            .values()
            .cloned()
            .chain(rows.map(|(_, value)| value.to_vec()))
    }
}

impl SimNode {
    /// Copies its disk, as a power loss at this moment would leave it.
    pub(crate) fn copy_disk(&self) -> Image {
        let files = self.disk.durable_files().into_iter().map(|(path, bytes)| {
            let relative = path.strip_prefix(&self.settings.data_dir).unwrap_or(&path);
            (relative.to_owned(), bytes)
        });
        Image {
            node_id: self.id,
            files: files.collect(),
            rows: self.stores.contents().fork().snapshot(),
            last_index: u64::MAX,
        }
    }

    /// Copies its disk, if it runs and has taken part in a cluster.
    #[must_use]
    pub fn image(&self) -> Option<Image> {
        self.server().filter(|server| server.replica().has_own_origin())?;
        let (_, last) = observe::open_log(MemoryDisk::from_files(self.disk.durable_files()), self)?
            .ends()
            .ok()?;
        let stored_index = observe::stored_id(self).map_or(0, |id| id.index);
        Some(Image {
            last_index: last?.index.max(stored_index),
            ..self.copy_disk()
        })
    }

    /// Replaces its data while it is down. With the image of another node it also takes that one's id, as the only member of
    /// its cluster.
    pub fn load(&self, image: &Image) {
        self.wipe();
        // The image is of a running node, so it has no mark of a removal. The other nodes must tell it again.
        self.removals.store(0, Ordering::Relaxed);
        if image.node_id != self.id {
            self.loaded_id.store(image.node_id, Ordering::Relaxed);
            *self.entry.lock() = Entry::None;
        }
        for (path, bytes) in &image.files {
            let path = self.settings.data_dir.join(path);
            self.disk.memory().replace(&path, Some(bytes.clone()));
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
