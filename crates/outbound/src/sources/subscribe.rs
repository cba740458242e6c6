//! The SUBSCRIBE and UNSUBSCRIBE packets of a source, and their answers.

use std::collections::BTreeMap;

use banyan_mqtt::packet::{RetainHandling, SubAck, Subscribe, SubscribeFilter, Unsubscribe};
use banyan_mqtt::{Packet, QoS, ReasonCode};

use super::old_values::{ANSWER_ID, OldValues};
use crate::link::{Session, explained};

/// The most filters of one packet. AWS IoT accepts no more.
const PACKET_FILTERS_MAX: usize = 8;
/// The packet identifier of the first UNSUBSCRIBE. Those of SUBSCRIBE begin at 1.
const FIRST_UNSUBSCRIBE_ID: u16 = 101;

/// The requests of one connection that await their answers.
#[derive(Default)]
pub(super) struct Subscribing {
    /// The filters of each SUBSCRIBE, by packet identifier.
    pending: BTreeMap<u16, Vec<String>>,
    unsubscribe_count: usize,
    qos0_filters: Vec<String>,
}

impl Subscribing {
    /// With 3.1.1, retained messages are sent whatever `values` says.
    pub(super) fn subscribe(&mut self, session: &mut Session, filters: &[String], values: RetainHandling) {
        self.request(session, filters, values, None);
    }

    /// Retained messages are sent for each subscription that is not shared.
    pub(super) fn subscribe_again(&mut self, session: &mut Session, filters: &[String], old_values: OldValues) {
        let answer_id = (old_values == OldValues::Identified).then_some(ANSWER_ID);
        self.request(session, filters, RetainHandling::Send, answer_id);
        if answer_id.is_some() {
            self.request(session, filters, RetainHandling::DoNotSend, None);
        }
    }

    /// Whether a SUBSCRIBE awaits its answer.
    pub(super) fn is_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    fn request(
        &mut self,
        session: &mut Session,
        filters: &[String],
        retain_handling: RetainHandling,
        subscription_id: Option<u32>,
    ) {
        let filter = |text: &String| SubscribeFilter {
            filter: text.clone().into(),
            qos: QoS::AtLeastOnce,
            no_local: false,
            retain_as_published: true,
            retain_handling,
        };
        for (packet_id, filters) in (self.pending.len() as u16 + 1..).zip(filters.chunks(PACKET_FILTERS_MAX)) {
            self.pending.insert(packet_id, filters.to_vec());
            session.queue(&Packet::Subscribe(Box::new(Subscribe {
                packet_id,
                subscription_id,
                user_properties: Vec::new(),
                filters: filters.iter().map(filter).collect(),
            })));
        }
    }

    pub(super) fn unsubscribe(&mut self, session: &mut Session, filters: &[String]) {
        for (packet_id, filters) in (FIRST_UNSUBSCRIBE_ID..).zip(filters.chunks(PACKET_FILTERS_MAX)) {
            self.unsubscribe_count += 1;
            session.queue(&Packet::Unsubscribe(Unsubscribe {
                packet_id,
                user_properties: Vec::new(),
                filters: filters.iter().cloned().map(Into::into).collect(),
            }));
        }
    }

    /// After the last SUBACK, returns the filters for which the broker has granted only QoS 0.
    ///
    /// # Errors
    /// The broker has refused a filter.
    pub(super) fn note_suback(&mut self, ack: &SubAck) -> Result<Option<Vec<String>>, String> {
        let filters = self.pending.remove(&ack.packet_id);
        let filters = filters.ok_or("the broker has confirmed a subscription that this source has not requested")?;
        for (filter, reason) in filters.into_iter().zip(&ack.reasons) {
            if reason.is_failure() {
                return Err(format!(
                    "the broker refuses the subscription to `{filter}`: {}; check the rights of the user there",
                    explained(*reason, ack.reason_string.as_deref())
                ));
            }
            if *reason == ReasonCode::Success && !self.qos0_filters.contains(&filter) {
                self.qos0_filters.push(filter);
            }
        }
        Ok(self.pending.is_empty().then(|| std::mem::take(&mut self.qos0_filters)))
    }

    /// Returns whether this UNSUBACK is the last one.
    pub(super) const fn note_unsuback(&mut self) -> bool {
        self.unsubscribe_count = self.unsubscribe_count.saturating_sub(1);
        self.unsubscribe_count == 0
    }
}
