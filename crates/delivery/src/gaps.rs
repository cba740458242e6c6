//! The notice `$SYS/gap`, which a session receives in place of messages that retention has dropped.
//!
//! The session's cursor moves past the gap, so a notice that is lost with its connection would leave no trace. Therefore the gap is
//! stored in the session before the notice is sent, and stays there until the client has acknowledged it.

use std::sync::Arc;

use banyan_broker::{Delivery, Message};
use banyan_core::command::Event;
use banyan_core::gap::Gap;
use banyan_core::metadata::Metadata;
use banyan_core::planted::{Bug, planted};
use banyan_core::tenant::Qualified;
use banyan_core::topic::TopicName;
use banyan_mqtt::connection::Connection;
use banyan_mqtt::packet::QoS;
use bytes::Bytes;

use crate::Driver;
use crate::batch::Outgoing;
use crate::driver::Collected;

/// A gap that the client has not acknowledged.
pub(crate) struct GapNotice {
    gap: Gap,
    /// `None` until it is sent.
    packet_id: Option<u16>,
}

impl Driver {
    /// Sends a notice of `gap` before any further message.
    pub(crate) fn notify_of(&mut self, gap: Gap) {
        let gap = gap.with(self.gap_notice.as_ref().map(|former| former.gap));
        self.gap_notice = Some(Box::new(GapNotice { gap, packet_id: None }));
    }

    /// Whether a notice is neither sent nor stored, so that the cursor must not pass its gap.
    pub(crate) fn owes_gap_notice(&self) -> bool {
        self.gap_notice
            .as_ref()
            .is_some_and(|notice| notice.packet_id.is_none())
    }

    /// Adds an unsent notice to the next `Progress`. `None`: there is none.
    pub(crate) fn take_gap_notice(&mut self, connection: &mut Connection) -> Option<Collected> {
        let notice = self.gap_notice.as_mut().filter(|notice| notice.packet_id.is_none())?;
        let (gap, snapshot) = (notice.gap, self.context.state.snapshot());
        let session = snapshot.session(self.outbox.client_id());
        let mut rows = session.iter().flat_map(|session| session.subscriptions.values());
        let qos = if rows.any(|row| row.subscription.options.qos > 0) {
            notice.packet_id = connection.reserve(QoS::AtLeastOnce);
            if notice.packet_id.is_none() {
                return Some(Collected::Blocked);
            }
            self.next.progress.gap = (!planted(Bug::Notice)).then_some(gap);
            QoS::AtLeastOnce
        } else {
            // The client has not agreed to acknowledge anything.
            self.gap_notice = None;
            self.next.progress.noticed = Some(gap);
            QoS::AtMostOnce
        };
        let event = event_of(self.outbox.client_id(), gap, qos);
        let delivery = Delivery {
            message: Arc::new(Message::of_event(event, snapshot.log_time_us)),
            qos,
            retain: false,
            subscription_ids: Vec::new(),
            shared: false,
            latest: false,
        };
        let packet_id = self.gap_notice.as_ref().and_then(|notice| notice.packet_id);
        self.next.messages.push(Outgoing::Message(delivery, packet_id));
        self.context.broker.count_gap();
        Some(Collected::More)
    }

    /// The gap whose notice the client acknowledges with `packet_id`, if it does.
    pub(crate) fn acknowledged_gap(&mut self, packet_id: u16) -> Option<Gap> {
        let notice = self.gap_notice.take_if(|notice| notice.packet_id == Some(packet_id));
        notice.map(|notice| notice.gap)
    }
}

fn event_of(client_id: &Bytes, Gap { from, through }: Gap, qos: QoS) -> Event {
    let name = format!("$SYS/gap/{}", Qualified::of_bytes(client_id).name);
    // The client identifier is omitted if it is not valid in a topic name (wildcards, too long).
    let topic = TopicName::parse(&name).unwrap_or_else(|_| TopicName::parse("$SYS/gap").expect("a topic name"));
    Event {
        topic,
        payload: Bytes::from(format!(r#"{{"from":{from},"through":{through}}}"#)),
        metadata: Metadata::default(),
        publisher: Bytes::new(),
        qos: qos as u8,
        expiry_s: None,
    }
}
