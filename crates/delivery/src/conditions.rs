//! `where` of a SUBSCRIBE. The connection tests each message just before it sends it, so a slow condition delays no other client.

use std::collections::BTreeMap;

use banyan_broker::{Delivery, DeliveryOptions, Message};
use banyan_core::topic::{FilterTrie, TopicFilter};
use banyan_document::{Condition, Fields};
use banyan_mqtt::connection::NewSubscription;
use banyan_mqtt::reason::ReasonCode;
use banyan_runtime::blocking;

use crate::Driver;

/// Most subscriptions with a condition on one connection. Each may hold compiled regular expressions.
const CONDITIONS_MAX: usize = 100;
/// Bytes that a connection tests before other tasks get a turn. Beyond twice as many, a test is blocking work.
const TURN_BYTES_MAX: usize = 2 * 1024;

/// The subscriptions of a connection that has used `where`.
#[derive(Default)]
pub(crate) struct Conditions {
    /// Also those without a condition: the dispatcher makes one delivery of all that match.
    subscriptions: FilterTrie<(), (TopicFilter, DeliveryOptions)>,
    conditions: BTreeMap<TopicFilter, Condition>,
    tested_bytes: usize,
}

impl Conditions {
    pub(crate) fn remove(&mut self, filter: &TopicFilter) {
        self.subscriptions.remove(filter, &());
        self.conditions.remove(filter);
    }

    /// Whether the subscription to `filter` delivers `message`.
    pub(crate) fn admit(&mut self, filter: &TopicFilter, message: &Message) -> bool {
        let is_deletion = message.payload().is_empty() && (message.retain() || message.topic().is_system());
        let Some(condition) = self.conditions.get(filter).filter(|_| !is_deletion) else {
            return true;
        };
        let fields = Fields {
            topic: message.topic().as_str(),
            timestamp_us: message.time_us().unwrap_or_default(),
            publisher: banyan_core::publisher::name(message.publisher()),
            content_type: message.metadata().content_type(),
        };
        self.tested_bytes += fields.topic.len() + message.payload().len() + fields.content_type.map_or(0, str::len);
        blocking::read(self.tested_bytes > 2 * TURN_BYTES_MAX, || {
            condition.is_met_by(fields, message.payload())
        })
    }

    /// Reduces `delivery` to the subscriptions that admit its message; `None` if none does.
    pub(crate) fn narrow(&mut self, mut delivery: Delivery, client_id: &[u8]) -> Option<Delivery> {
        if delivery.shared {
            return Some(delivery);
        }
        let (message, mut matching) = (&delivery.message, Vec::new());
        self.subscriptions
            .for_each_match(message.topic(), &mut |(), found| matching.push(found.clone()));
        matching.retain(|(filter, options)| {
            !(options.no_local && message.is_from(client_id)) && self.admit(filter, message)
        });
        let options = || matching.iter().map(|(_, options)| options);
        delivery.qos = delivery.qos.min(options().map(|options| options.qos).max()?);
        // The retained messages of status topics pass through the outbox too.
        delivery.retain &= message.topic().is_system() || options().any(|options| options.retain_as_published);
        delivery
            .subscription_ids
            .retain(|id| options().any(|options| options.subscription_id == Some(*id)));
        Some(delivery)
    }

    /// Whether the connection must yield to other tasks, after which its next turn begins.
    pub(crate) fn ends_turn(&mut self) -> bool {
        let ends = self.tested_bytes >= TURN_BYTES_MAX;
        if ends {
            self.tested_bytes = 0;
        }
        ends
    }
}

impl Driver {
    /// Sets or removes the condition of `new`, before [`subscribe`](Self::subscribe).
    ///
    /// # Errors
    /// The reason to refuse the subscription.
    pub fn set_condition(
        &mut self,
        new: &NewSubscription,
        condition: Option<&Condition>,
    ) -> Result<(), (ReasonCode, String)> {
        if condition.is_some() && self.conditions.is_none() {
            let all = self.conditions.insert(Box::default());
            for (filter, options) in self.context.broker.subscriptions_of(&self.outbox) {
                all.subscriptions.insert(&filter, (), (filter.clone(), options));
            }
        }
        let (Some(all), Some((filter, options))) = (&mut self.conditions, DeliveryOptions::of_plain(new)) else {
            return Ok(());
        };
        all.conditions.remove(filter);
        if let Some(condition) = condition {
            if all.conditions.len() >= CONDITIONS_MAX {
                let detail =
                    format!("more than {CONDITIONS_MAX} subscriptions with where; combine them, or define a view");
                return Err((ReasonCode::QuotaExceeded, detail));
            }
            all.conditions.insert(filter.clone(), condition.clone());
        }
        all.subscriptions.insert(filter, (), (filter.clone(), options));
        Ok(())
    }
}
