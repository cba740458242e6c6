//! Recognises the messages that came from this cluster. Those of a copy of the cluster, and copies under another topic, are new.

use banyan_service::jobs::JobKind;
use banyan_service::jobs::local_node::NodeHandle;
use banyan_service::jobs::sinks::{SinkKind, short_id};
use parking_lot::Mutex;

use crate::link::Renaming;
use crate::link::marks::Marks;

/// A message that came from this cluster.
pub(super) struct Echo {
    /// The id of the sink that has sent it under the topic with which it returns.
    pub(super) of_sink: Option<u32>,
}

/// The sinks of this cluster. The lock only makes the runner `Sync`.
#[derive(Default)]
pub(super) struct Echoes(Mutex<OwnSinks>);

#[derive(Default)]
struct OwnSinks {
    revisions: Vec<u64>,
    renamings: Vec<(u32, Renaming)>,
}

impl Echoes {
    /// The message with `marks` has the topic `theirs` at the broker, and would have `ours` here.
    pub(super) fn find(&self, node: &NodeHandle, marks: &Marks, theirs: &str, ours: &str) -> Option<Echo> {
        if marks.has_long(node.cluster_id()) {
            return Some(Echo { of_sink: None });
        }
        marks.short_of(node.cluster_id()).find_map(|mark| {
            let sinks = &mut *self.0.lock();
            sinks.refresh(node);
            match sinks.renamings.iter().find(|(id, _)| *id == mark.link) {
                Some(_) if mark.has_topic(theirs) => Some(Some(mark.link)),
                Some((_, renaming)) => mark.has_topic(&renaming.rename(ours)).then_some(None),
                None => (node.snapshot().start_ids().any(|start| short_id(start) == mark.link)).then_some(None),
            }
            .map(|of_sink| Echo { of_sink })
        })
    }
}

impl OwnSinks {
    fn refresh(&mut self, node: &NodeHandle) {
        let sinks = node.definitions().sinks;
        let revisions = Vec::from_iter(sinks.iter().map(|(_, sink)| sink.revision));
        if revisions != self.revisions {
            let renamings = sinks.iter().filter_map(|(_, sink)| {
                let definition = SinkKind::definition(sink).ok()?;
                let id = definition.link_id();
                Some((id, Renaming::of(&definition.settings.mqtt.unwrap_or_default()).ok()?))
            });
            (self.renamings, self.revisions) = (renamings.collect(), revisions);
        }
    }
}
