//! Status topics of this node. They exist only on this node: neither in the log nor in the replicated state.

use std::sync::Arc;

use banyan_core::command::Event;
use banyan_core::metadata::Metadata;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_mqtt::packet::QoS;
use bytes::Bytes;

use crate::{Broker, Delivery, DeliveryOptions, Message, Outbox};

impl Broker {
    /// Sets the value of the status topic `topic`, and notifies subscribers if it has changed. An empty value removes it.
    pub fn publish_status(&self, topic: &TopicName, payload: Bytes) {
        let former = match payload.is_empty() {
            true => self.status.lock().remove(topic),
            false => self.status.lock().insert(topic.clone(), payload.clone()),
        };
        if former.as_ref() != Some(&payload) {
            self.dispatch_event(event(topic, payload), 0);
        }
    }

    /// The value of `topic`, if it is a status topic.
    #[must_use]
    pub fn status(&self, topic: &TopicName) -> Option<Bytes> {
        self.status.lock().get(topic).cloned()
    }

    /// All status topics and their values.
    #[must_use]
    pub fn statuses(&self) -> Vec<(TopicName, Bytes)> {
        let status = self.status.lock();
        status
            .iter()
            .map(|(topic, payload)| (topic.clone(), payload.clone()))
            .collect()
    }

    /// Sends the values of the status topics that match `filters` as retained messages to a connection that has just
    /// subscribed, or has missed changes.
    pub fn send_status<'a>(
        &self,
        outbox: &Outbox,
        filters: impl IntoIterator<Item = (&'a TopicFilter, DeliveryOptions)>,
    ) {
        // All status topics begin with `$SYS`, which a leading wildcard does not match [MQTT-4.7.2-1].
        for (filter, options) in filters.into_iter().filter(|(filter, _)| filter.is_reserved()) {
            let readable = outbox.access().readable(Some(filter));
            let matching: Vec<_> = self
                .status
                .lock()
                .iter()
                .filter(|(topic, _)| readable.contains(topic))
                .map(|(topic, payload)| Delivery {
                    message: Arc::new(Message::of_event(event(topic, payload.clone()), 0)),
                    qos: QoS::AtMostOnce,
                    retain: true,
                    subscription_ids: options.subscription_id.into_iter().collect(),
                    shared: false,
                    latest: false,
                })
                .collect();
            if !matching.is_empty() {
                outbox.push(matching);
            }
        }
    }
}

fn event(topic: &TopicName, payload: Bytes) -> Event {
    Event {
        topic: topic.clone(),
        payload,
        metadata: Metadata::empty(),
        publisher: Bytes::new(),
        qos: QoS::AtMostOnce as u8,
        expiry_s: None,
    }
}
