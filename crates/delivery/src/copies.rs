//! Subscriptions with `banyan-marker=on`. Their client keeps a copy of the topics, which is replaced when it may read other ones.
//!
//! A marker names only a Subscription Identifier, so all subscriptions with one identifier are reset together.

use std::collections::{BTreeMap, BTreeSet};

use banyan_broker::{Delivery, DeliveryOptions};
use banyan_core::topic::{FilterTrie, TopicFilter};
use banyan_mqtt::connection::NewSubscription;
use banyan_mqtt::connection::effect::SubscribeRequest;
use banyan_security::Readable;

use crate::{Driver, Recording};

/// As `since`, it gives a reset: no state has reached it.
pub(crate) const RESET: u64 = u64::MAX;

/// The subscriptions of a connection that have requested a marker.
#[derive(Default)]
pub(crate) struct Copies {
    /// What the client could read of each filter when its copy was loaded.
    readable: BTreeMap<TopicFilter, Readable>,
    /// The filters whose reset has no position in the outbox yet.
    outdated: BTreeSet<TopicFilter>,
    awaited: Option<Box<AwaitedResets>>,
}

/// Resets whose position in the outbox has not been reached.
struct AwaitedResets {
    /// The number of the last one's replay.
    last: u64,
    /// All subscriptions: the revision of the reset, or 0, and the Subscription Identifier.
    subscriptions: FilterTrie<(), (u64, Option<u32>)>,
}

impl Copies {
    pub(crate) fn contains(&self, filter: &TopicFilter) -> bool {
        self.readable.contains_key(filter)
    }

    pub(crate) fn remove(&mut self, filter: &TopicFilter) {
        self.readable.remove(filter);
        self.outdated.remove(filter);
    }

    /// The outbox has reached the replay `number`.
    pub(crate) fn reach(&mut self, number: u64) {
        self.awaited.take_if(|awaited| awaited.last == number);
    }

    /// Reduces `delivery` to the subscriptions for which no awaited reset contains its change. A client that received it, and lost
    /// the connection before the marker, would resume from a revision after the change of its rights.
    pub(crate) fn without_superseded(&self, mut delivery: Delivery) -> Option<Delivery> {
        let message = &delivery.message;
        let position = message.position().filter(|_| message.is_state() && !delivery.shared);
        let (Some(awaited), Some(position)) = (&self.awaited, position) else {
            return Some(delivery);
        };
        let (mut is_superseded, mut needing) = (false, Vec::new());
        awaited.subscriptions.for_each_match(
            message.topic(),
            &mut |(), (reset, id)| match position.revision <= *reset {
                true => is_superseded = true,
                false => needing.push(*id),
            },
        );
        if is_superseded {
            delivery.subscription_ids.retain(|id| needing.contains(&Some(*id)));
        }
        (!is_superseded || !needing.is_empty()).then_some(delivery)
    }
}

impl Driver {
    /// Records whether the subscriptions of `request` have markers.
    pub(crate) fn note_copies(&mut self, request: &SubscribeRequest) {
        for (filter, _) in request.subscriptions.iter().filter_map(DeliveryOptions::of_plain) {
            if !request.marker {
                self.copies.remove(filter);
            } else if !self.copies.contains(filter) {
                let readable = self.outbox.access().readable(Some(filter));
                self.copies.readable.insert(filter.clone(), readable);
            }
        }
    }

    /// Compares the copies with the rights of the client. Returns the subscriptions that [`reset_copies`](Self::reset_copies) will
    /// reset.
    pub(crate) fn find_outdated_copies(&mut self) -> Vec<(TopicFilter, DeliveryOptions)> {
        let mut changed = BTreeSet::new();
        for (filter, former) in &mut self.copies.readable {
            let now = self.outbox.access().readable(Some(filter));
            if now.is_wider_than(former) || former.is_wider_than(&now) {
                changed.insert(filter.clone());
                *former = now;
            }
        }
        if changed.is_empty() {
            return Vec::new();
        }
        let mut outdated = self.context.broker.subscriptions_of(&self.outbox);
        let of_changed = outdated.iter().filter(|(filter, _)| changed.contains(filter));
        let ids: BTreeSet<_> = of_changed.map(|(_, options)| options.subscription_id).collect();
        outdated.retain(|(filter, options)| self.copies.contains(filter) && ids.contains(&options.subscription_id));
        self.copies
            .outdated
            .extend(outdated.iter().map(|(filter, _)| filter.clone()));
        outdated
    }

    /// Sends the outdated copies again, each followed by a marker with `reset=on`.
    pub(crate) fn reset_copies(&mut self) {
        let outdated = std::mem::take(&mut self.copies.outdated);
        if outdated.is_empty() {
            return;
        }
        let all = self.context.broker.subscriptions_of(&self.outbox);
        let mut groups: BTreeMap<Option<u32>, Vec<NewSubscription>> = BTreeMap::new();
        for (filter, options) in all.iter().filter(|(filter, _)| outdated.contains(filter)) {
            let group = groups.entry(options.subscription_id).or_default();
            group.push(options.subscribe_anew(filter.clone()));
        }
        let (mut revisions, mut last) = (BTreeMap::new(), None);
        for (id, subscriptions) in groups {
            let request = SubscribeRequest {
                token: 0,
                subscriptions,
                consistency_local: true,
                since: Some(RESET),
                marker: true,
                condition: None,
                query: None,
            };
            let (number, revision) = self.subscribe_topics(&request, true);
            revisions.insert(id, revision);
            last = Some(number);
        }
        // A persistent session receives every message, and its node knows where it continues.
        let Some(last) = last.filter(|_| self.recording != Recording::All) else {
            return;
        };
        let mut subscriptions = FilterTrie::new();
        for (filter, options) in &all {
            let reset = revisions
                .get(&options.subscription_id)
                .filter(|_| outdated.contains(filter));
            subscriptions.insert(filter, (), (reset.copied().unwrap_or(0), options.subscription_id));
        }
        self.copies.awaited = Some(Box::new(AwaitedResets { last, subscriptions }));
    }
}
