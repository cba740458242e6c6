//! A node with a list of nodes. Its id in the cluster changes, and [`SimNode::id`] only names its host.

use std::path::Path;

use banyan_settings::node_list::{JoinSecret, ListSettings, NodeList};
use banyan_settings::{Entry, Settings};
use banyan_storage::disk::Disk;
use banyan_storage::owner;

use super::{SimNode, peer_address};

const NODES_FILE: &str = "/etc/nodes";

impl SimNode {
    /// Lists the first `count` hosts in its `nodes_file`. A node with other settings uses the file from its next start.
    pub(crate) fn set_list(&self, count: u64) {
        let nodes = NodeList::new((1..=count).map(|host| peer_address(host).to_string())).expect("a valid list");
        self.write_list(&nodes);
        *self.entry.lock() = Entry::Listed(ListSettings {
            nodes,
            file: Some(NODES_FILE.into()),
            secret: JoinSecret::default(),
        });
    }

    /// Does the parts of a start that the program does on real files.
    pub(super) fn prepare_listed_start(&self, settings: &mut Settings) {
        let Entry::Listed(list) = &settings.entry else { return };
        self.write_list(&list.nodes);
        let disk = self.disk.memory();
        if let Ok(id) = disk.read(&settings.data_dir.join("node-id")) {
            settings.node_id = String::from_utf8_lossy(&id).parse().expect("a node id");
        }
        // The node moves its small files aside itself, but this disk cannot rename directories.
        if disk.read(&settings.data_dir.join("removed")).is_ok() {
            let log = disk
                .files()
                .into_keys()
                .filter(|path| path.starts_with(self.log_directory()));
            log.for_each(|path| disk.replace(&path, None));
            disk.replace(&settings.data_dir.join(owner::FILE), None);
            self.stores.wipe();
        }
        settings.drain_on_stop_s = 5;
    }

    fn write_list(&self, nodes: &NodeList) {
        self.disk
            .memory()
            .replace(Path::new(NODES_FILE), Some(nodes.to_string().into_bytes()));
    }
}
