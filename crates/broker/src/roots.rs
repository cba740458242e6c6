//! The first levels in which a node has seen events. They explain a tree that stays empty although devices publish.

use banyan_core::topic::TopicName;

const ROOTS_MAX: usize = 8;

/// The first few that differ.
#[derive(Debug, Default)]
pub(crate) struct EventRoots(pub(crate) Vec<String>);

impl EventRoots {
    pub(crate) fn note(&mut self, topic: &TopicName) {
        let is_beneath =
            |root: &String| matches!(topic.as_bytes().strip_prefix(root.as_bytes()), Some([] | [b'/', ..]));
        if self.0.len() < ROOTS_MAX && !self.0.iter().any(is_beneath) && !topic.is_system() {
            self.0.extend(topic.levels().next().map(str::to_owned));
        }
    }
}
