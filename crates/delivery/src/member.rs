//! A connection as a member of groups: its window, and the messages of groups that its client has not acknowledged.

use std::collections::BTreeMap;
use std::time::Duration;

use banyan_broker::{Delivery, Workload};
use banyan_core::command::Sent;
use banyan_core::position::MessagePosition;
use banyan_mqtt::packet::QoS;
use tokio::time::Instant;

use crate::window::Window;

/// Interval at which a member is examined whose client takes no further message.
const BLOCKED_INTERVAL: Duration = Duration::from_millis(250);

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
    /// By packet identifier, each with whether its group would take it back.
    unacknowledged: BTreeMap<u16, (Recorded, bool)>,
    /// Number of those that its client has answered.
    pub(crate) answered_count: u64,
    /// While assigned messages wait for its client: when it is examined next, and `answered_count` at the start of that interval.
    blocked: Option<(Instant, u64)>,
    /// Whether the only one of them was sent alone.
    is_alone: bool,
}

impl Member {
    pub(crate) fn new() -> Box<Self> {
        Box::new(Self {
            window: Window::new(),
            unacknowledged: BTreeMap::new(),
            answered_count: 0,
            blocked: None,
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
    pub(crate) fn begin(&mut self, packet_id: u16, recorded: Recorded, delivery: &Delivery) {
        let is_alone = delivery.is_alone();
        assert!(
            !is_alone || self.unacknowledged.is_empty(),
            "a message is sent alone only to an idle member"
        );
        assert!(
            self.workload() != Workload::Alone,
            "no message joins one that was sent alone"
        );
        self.unacknowledged.insert(
            packet_id,
            (recorded, delivery.qos == QoS::AtLeastOnce && delivery.may_return()),
        );
        self.window.observe(0, true);
        self.is_alone = is_alone;
    }

    /// Removes the message with `packet_id`; `None` if no group has assigned it.
    pub(crate) fn finish(&mut self, packet_id: u16) -> Option<Recorded> {
        let (recorded, _) = self.unacknowledged.remove(&packet_id)?;
        self.answered_count += 1;
        self.window.observe(1, !self.unacknowledged.is_empty());
        Some(recorded)
    }

    /// Whether the message with `packet_id` can be reported as a failed delivery.
    pub(crate) fn may_fail(&self, packet_id: u16) -> bool {
        self.unacknowledged
            .get(&packet_id)
            .is_some_and(|(_, may_fail)| *may_fail)
    }

    /// Records whether assigned messages wait for its client. At the end of each interval in which they have, returns the number of
    /// messages that the client has answered in it.
    pub(crate) fn answered_while_blocked(&mut self, is_blocked: bool) -> Option<u64> {
        if !is_blocked {
            self.blocked = None;
            return None;
        }
        let now = Instant::now();
        let ended = self.blocked.take_if(|(due, _)| now >= *due);
        self.blocked
            .get_or_insert((now + BLOCKED_INTERVAL, self.answered_count));
        ended.map(|(_, former_count)| self.answered_count - former_count)
    }

    /// The end of the current interval of [`answered_while_blocked`](Self::answered_while_blocked).
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.blocked.map(|(due, _)| due)
    }

    /// The unacknowledged messages that are only assigned.
    pub(crate) fn unrecorded(&self) -> impl Iterator<Item = Sent> {
        self.unacknowledged
            .iter()
            .filter_map(|(&packet_id, (recorded, _))| match *recorded {
                Recorded::InFlight => None,
                Recorded::Assigned(position) => Some(Sent {
                    position,
                    packet_id,
                    qos: 1,
                    shared: true,
                }),
            })
    }
}
