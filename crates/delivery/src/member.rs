//! A connection as a member of groups: its window, and the messages of groups that its client has not acknowledged.

use std::collections::BTreeMap;

use banyan_broker::Workload;
use banyan_core::position::MessagePosition;

use crate::window::Window;

/// The place of an unacknowledged message in the replicated session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Recorded {
    /// It is in flight, under its packet identifier.
    InFlight,
    /// It is only assigned, under this position.
    Assigned(MessagePosition),
}

/// It exists once a group has assigned a message that must be acknowledged.
#[derive(Debug)]
pub(crate) struct Member {
    pub(crate) window: Window,
    /// By packet identifier.
    unacknowledged: BTreeMap<u16, Recorded>,
    /// Whether the only one of them was sent alone.
    is_alone: bool,
}

impl Member {
    pub(crate) fn new() -> Box<Self> {
        Box::new(Self {
            window: Window::new(),
            unacknowledged: BTreeMap::new(),
            is_alone: false,
        })
    }

    pub(crate) fn workload(&self) -> Workload {
        match (self.unacknowledged.is_empty(), self.is_alone) {
            (true, _) => Workload::Idle,
            (false, false) => Workload::Busy,
            (false, true) => Workload::Alone,
        }
    }

    /// Adds a message that is sent, or will be after a commit.
    pub(crate) fn begin(&mut self, packet_id: u16, recorded: Recorded, is_alone: bool) {
        assert!(
            !is_alone || self.unacknowledged.is_empty(),
            "a message is sent alone only to an idle member"
        );
        assert!(
            self.workload() != Workload::Alone,
            "no message joins one that was sent alone"
        );
        self.unacknowledged.insert(packet_id, recorded);
        self.is_alone = is_alone;
    }

    /// Removes the message with `packet_id`; `None` if no group has assigned it.
    pub(crate) fn finish(&mut self, packet_id: u16) -> Option<Recorded> {
        self.unacknowledged.remove(&packet_id)
    }

    /// The unacknowledged messages that are only assigned.
    pub(crate) fn assigned(&self) -> impl Iterator<Item = MessagePosition> {
        self.unacknowledged.values().filter_map(|recorded| match recorded {
            Recorded::InFlight => None,
            Recorded::Assigned(position) => Some(*position),
        })
    }
}
