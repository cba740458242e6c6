//! Subscriptions to `$view/…`. Their messages are not in the log, so they bypass the broker and are never recorded as in flight.
//!
//! ```text
//! index ──► feed ──► reader (a task) ──► page ──► subscription ──► connection
//! ```
//!
//! A persistent session stores the revision up to which its client has acknowledged all rows, as the position of a replay that never
//! ends. Any node continues from there. If the changes since a client's copy are unknown, the subscription *resets* the copy.
//!
//! | file | responsibility |
//! |---|---|
//! | `topics` | topics and payloads |
//! | `reader` | the sequence of messages, with resets and markers |
//! | `subscription` | sending, and the revision of the client's copy |
//! | this one | the part of the driver that starts subscriptions and gives them turns |

mod reader;
mod subscription;
mod topics;

use banyan_broker::DeliveryOptions;
use banyan_core::command::ReplayFrom;
use banyan_core::state::Session;
use banyan_core::topic::{SubscriptionFilter, TopicFilter};
use banyan_mqtt::connection::effect::SubscribeRequest;
use banyan_mqtt::connection::{Connection, NewSubscription};
use banyan_views::Since;
use bytes::BytesMut;

use self::reader::{Phase, Start};
pub(crate) use self::subscription::ViewSubscription;
use self::topics::ViewTopics;
use crate::{Driver, Recording, resume};

/// The start of a feed for a client that has every change up to `revision`, and possibly later ones. No node stores which groups have
/// gone, so these begin with a reset.
fn continue_at(topics: &ViewTopics, revision: Option<u64>) -> Since {
    match (revision, &topics.view.rows) {
        (Some(revision @ 1..), Some(_)) => Since::of_revision(revision),
        _ => Since::Unknown,
    }
}

impl Driver {
    /// Starts `new`, a subscription of `request` at `revision`.
    pub(crate) fn subscribe_view(&mut self, new: &NewSubscription, request: &SubscribeRequest, revision: u64) {
        let Some(topics) = ViewTopics::of(new.filter.filter()) else {
            return;
        };
        let former = self.unsubscribe_view(&topics.filter);
        let copy = former
            .as_ref()
            .map(|former| continue_at(&topics, former.sent.filter(|_| !former.has_other_rights(&self.outbox))));
        let (since, phase) = match (new.sends_retained(), request.since.filter(|since| *since > 0), copy) {
            (false, _, copy) => (copy.unwrap_or(Since::of_revision(revision)), Phase::Live),
            (true, _, Some(Since::Unknown)) => (Since::Unknown, Phase::Retained),
            (true, Some(since), _) => {
                let has_other_rights = self.outbox.access().has_other_rights_than_at(since, &topics.view.rows);
                let since = (since <= revision && !has_other_rights).then_some(since);
                (continue_at(&topics, since), Phase::Retained)
            }
            (true, None, Some(copy)) => (Since::Beginning, Phase::Replacing(copy.revision())),
            (true, None, None) => (Since::Beginning, Phase::Retained),
        };
        let revision_min = if request.consistency_local { 0 } else { revision };
        let start = Start {
            since,
            phase,
            revision_min,
            marker: request.marker,
        };
        let mut view = ViewSubscription::start(&self.context, &self.outbox, topics, new.subscription, start);
        view.in_flight = former.map(|former| former.in_flight).unwrap_or_default();
        self.views.push_back(view);
        let shown = DeliveryOptions::of_plain(new).map(|(filter, options)| (filter.clone(), options));
        self.outbox.activity().views.extend(shown);
    }

    pub(crate) fn unsubscribe_view(&mut self, filter: &TopicFilter) -> Option<ViewSubscription> {
        let at = self.views.iter().position(|view| view.topics.filter == *filter)?;
        self.outbox.activity().views.retain(|(shown, _)| shown != filter);
        self.views.remove(at)
    }

    /// Continues the subscriptions of a stored `session`, with rows of at least `revision_min`.
    pub(crate) fn resume_views(mut self, session: &Session, revision_min: u64) -> Self {
        for row in session.subscriptions.values() {
            if let SubscriptionFilter::Plain(filter) = &row.subscription.filter
                && let Some(topics) = ViewTopics::of(filter)
            {
                let revision = match &row.subscription.replay {
                    Some(ReplayFrom::Changes { after }) if after.revision <= revision_min => Some(after.revision),
                    _ => None,
                };
                let start = Start {
                    since: continue_at(&topics, revision),
                    phase: Phase::Live,
                    revision_min,
                    marker: false,
                };
                let options = resume::subscription_of(&row.subscription);
                let view = ViewSubscription::start(&self.context, &self.outbox, topics, options, start);
                self.views.push_back(view);
            }
        }
        self
    }

    /// Resets the subscriptions whose rights have changed since they began, or `all`.
    pub(crate) fn reset_views(&mut self, all: bool) {
        for view in &mut self.views {
            if all || view.has_other_rights(&self.outbox) {
                view.reset(&self.context, &self.outbox);
            }
        }
    }

    /// Returns whether `packet_id` was that of a view's message.
    pub(crate) fn acknowledge_view(&mut self, packet_id: u16) -> bool {
        self.views
            .iter_mut()
            .any(|view| view.in_flight.remove(&packet_id).is_some())
    }

    /// Sends the waiting messages, up to `bytes_target`. The subscriptions take turns at being first.
    pub(crate) fn send_views(&mut self, connection: &mut Connection, out: &mut BytesMut, bytes_target: usize) {
        let mut served = 0;
        for at in 0..self.views.len() {
            while out.len() < bytes_target
                && self.is_up_to_date()
                && self.views[at].send_next(connection, &mut self.replays, out)
            {
                served = at + 1;
            }
        }
        self.views.rotate_left(served);
    }

    /// The positions to store in the session now; `is_final` if the connection has ended.
    pub(crate) fn take_view_positions(&mut self, is_final: bool) -> Vec<(SubscriptionFilter, Option<ReplayFrom>)> {
        match self.recording {
            Recording::All => self
                .views
                .iter_mut()
                .filter_map(|view| view.take_position(is_final))
                .collect(),
            Recording::SharedExactlyOnce => Vec::new(),
        }
    }
}
