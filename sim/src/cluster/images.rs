//! Puts whole clusters onto disk images, as with the copy of an SD card. No node can notice that.

use super::Cluster;
use super::node::Image;

impl Cluster {
    /// Copies the disks of all nodes of `cluster` at one moment.
    pub(crate) fn images_of(&self, cluster: usize) -> Vec<Image> {
        let members = self.initial_members[cluster].iter();
        members.map(|id| self.nodes[id].copy_disk()).collect()
    }

    /// Restarts the nodes of `cluster` on the `images` of its own disks, or of another cluster of one node. Returns the images that
    /// these have replaced.
    pub(crate) fn start_from(&mut self, cluster: usize, images: &[Image]) -> Vec<Image> {
        let members = self.initial_members[cluster].clone();
        members.iter().for_each(|id| self.stop_now(*id));
        let replaced = self.images_of(cluster);
        for (id, image) in members.into_iter().zip(images) {
            self.note(format!("n{id} starts from an image of n{}", image.node_id));
            self.nodes[&id].load(image);
            self.restart(id);
        }
        replaced
    }
}
