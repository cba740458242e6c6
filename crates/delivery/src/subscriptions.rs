//! Changes of the subscriptions of a connection.
//!
//! In the state, a subscription starts at the commit of its `Subscribe`. On the connection it starts at the revision R that SUBACK reports,
//! which is not earlier. An event that is committed between the two is not sent.

use std::collections::BTreeSet;
use std::sync::Arc;

use banyan_broker::DeliveryOptions;
use banyan_core::store::StoreError;
use banyan_core::topic::{SubscriptionFilter, TopicFilter, ViewFilter};
use banyan_mqtt::connection::effect::SubscribeRequest;

use crate::copies::RESET;
use crate::replay::Replay;
use crate::{Driver, Recording, resume};

impl Driver {
    /// Subscribes to the plain filters of `request`, and sends their retained messages. Returns the revision R: this node
    /// must have applied everything that was acknowledged before the SUBSCRIBE arrived. `annotates`: whether the client has
    /// requested annotations.
    pub fn subscribe(&mut self, mut request: SubscribeRequest, annotates: bool) -> u64 {
        self.unrecorded.follow_change();
        if (request.subscriptions.iter()).any(|new| matches!(new.filter, SubscriptionFilter::Shared(_))) {
            // The rules may have changed in the entry that has stored it.
            self.authorization.check_shared();
        }
        let views: Vec<_> = request
            .subscriptions
            .extract_if(.., |new| ViewFilter::of(new.filter.filter()).is_some())
            .collect();
        // The marker of this request must not precede a reset that is due.
        if self.recording != Recording::All && !self.authorization.is_at(self.outbox.access().revision()) {
            self.find_outdated_copies();
        }
        self.reset_copies();
        self.note_copies(&request);
        let revision = match request.subscriptions.is_empty() {
            true => self.context.state.snapshot().revision,
            false => self.subscribe_topics(&request, annotates).1,
        };
        for new in &views {
            self.subscribe_view(new, &request, revision);
        }
        revision
    }

    /// Sends the retained messages of the subscriptions in [`Step::grown`](crate::Step::grown) again.
    pub fn subscribe_anew(&mut self, mut request: SubscribeRequest, annotates: bool) {
        self.reset_copies();
        // The client may have unsubscribed meanwhile.
        request
            .subscriptions
            .retain(|new| self.is_subscribed(&new.filter) && !self.copies.contains(new.filter.filter()));
        if !request.subscriptions.is_empty() {
            self.subscribe_topics(&request, annotates);
        }
    }

    /// Returns the number of the replay, and its revision.
    pub(crate) fn subscribe_topics(&mut self, request: &SubscribeRequest, annotates: bool) -> (u64, u64) {
        if request.since.is_none() {
            // A repeated subscription replaces a replay in progress, so that messages are sent once, with the new
            // options. If the new subscription has no replay, the old one continues.
            let replayed_anew = request.subscriptions.iter().filter(|new| new.sends_retained());
            let filters = replayed_anew.map(|new| new.filter.filter().clone()).collect();
            self.replays.stop(&filters);
        }
        let number = self.replays.next_number();
        let plain = request.subscriptions.iter().filter_map(DeliveryOptions::of_plain);
        let context = Arc::clone(&self.context);
        let snapshot = context
            .broker
            .subscribe(&self.outbox, number, plain, || context.state.snapshot());
        let revision = snapshot.revision;
        let status = request.subscriptions.iter().filter(|new| new.sends_retained());
        context
            .broker
            .send_status(&self.outbox, status.filter_map(DeliveryOptions::of_plain));
        // After the snapshot is taken, so that the rules are at least as new.
        let retained = request.subscriptions.iter().filter(|new| new.sends_retained());
        let has_other_rights = |since: &u64| {
            let filters = retained.filter_map(DeliveryOptions::of_plain).map(|(filter, _)| filter);
            self.outbox.access().has_other_rights_than_at(*since, filters)
        };
        let reset = request.since.filter(has_other_rights).map(|_| SubscribeRequest {
            since: Some(RESET),
            ..request.clone()
        });
        let replay = Replay::of_subscribe(
            reset.as_ref().unwrap_or(request),
            snapshot,
            self.snapshot_lease,
            annotates,
        );
        self.replays.insert(number, Box::new(replay));
        (number, revision)
    }

    /// Whether the connection receives messages for `filter`.
    #[must_use]
    pub fn is_subscribed(&self, filter: &SubscriptionFilter) -> bool {
        match filter {
            SubscriptionFilter::Plain(filter) => self.context.broker.is_subscribed(&self.outbox, filter),
            SubscriptionFilter::Shared(_) => false,
        }
    }

    /// Stops sending messages for `filters`. If the cluster stores some of them, [`read_assigned`](Self::read_assigned) must
    /// follow when they are removed there.
    pub fn unsubscribe(&mut self, filters: &[SubscriptionFilter]) {
        let plain: BTreeSet<TopicFilter> = filters
            .iter()
            .filter_map(|filter| match filter {
                SubscriptionFilter::Plain(filter) => Some(filter.clone()),
                SubscriptionFilter::Shared(_) => None,
            })
            .collect();
        self.context.broker.unsubscribe(&self.outbox, &plain);
        self.replays.stop(&plain);
        for filter in &plain {
            self.unsubscribe_view(filter);
            self.copies.remove(filter);
            if let Some(conditions) = &mut self.conditions {
                conditions.remove(filter);
            }
        }
        if plain.len() < filters.len() {
            // Undelivered messages of the shared subscriptions go to other members of the group.
            self.outbox.stop_assigned();
        }
    }

    /// Reads the messages that shared subscriptions have assigned to the connection, after they were removed from the
    /// outbox: continues with the subscriptions that are left after an UNSUBSCRIBE.
    ///
    /// # Errors
    /// The state could not be read.
    pub fn read_assigned(&self) -> Result<(), StoreError> {
        if !self.outbox.awaits_assigned() {
            return Ok(());
        }
        let snapshot = self.context.state.snapshot();
        match snapshot.session(self.outbox.client_id()) {
            Some(session) if resume::is_of(&session, self.outbox.id()) => {
                resume::begin_assigned(&session, &self.outbox, &snapshot, self.sending())
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
#[path = "subscriptions_test.rs"]
mod subscriptions_test;
