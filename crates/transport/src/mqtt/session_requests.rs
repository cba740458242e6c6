//! The commands of a session that a connection has proposed, or is about to.

use banyan_budget::{Permit, Waiting};
use banyan_core::command::Progress;
use banyan_core::small_map::SmallMap;
use banyan_core::topic::SubscriptionFilter;
use banyan_mqtt::connection::effect::{Authenticated, SubscribeRequest, Token};
use banyan_service::Connecting;
use tokio::time::Instant;

/// A pending request of this connection.
pub(super) enum SessionRequest {
    Connect(Connecting, Box<Authenticated>, Permit),
    /// With the time at which it was received.
    Subscribe(SubscribeRequest, Instant),
    /// After rights have grown.
    SubscribeAnew(SubscribeRequest),
    Unsubscribe(Token),
    /// Removes shared subscriptions that the client may not have any more.
    Lost,
    Progress(Option<Permit>),
    Redirect,
}

/// A `Progress` that waits for a permit.
pub(super) struct WaitingProgress {
    pub(super) progress: Progress,
    pub(super) permit: Waiting,
}

/// The unanswered requests of one connection, except the messages that its client has published.
#[derive(Default)]
pub(super) struct SessionRequests {
    /// The proposed requests, by number.
    proposed: SmallMap<u64, SessionRequest>,
    /// The number of the next request. Invariant: greater than all in `proposed`.
    next_number: u64,
    /// The `Progress` that follows them once it has a [permit](super::permits).
    pub(super) waiting_progress: Option<Box<WaitingProgress>>,
}

impl SessionRequests {
    /// Adds a request that is being proposed, and returns its number.
    pub(super) fn insert(&mut self, request: SessionRequest) -> u64 {
        let number = self.next_number;
        self.next_number += 1;
        self.proposed.insert(number, request);
        number
    }

    /// Removes the request `number`, which has been answered.
    pub(super) fn remove(&mut self, number: u64) -> Option<SessionRequest> {
        self.proposed.remove(&number)
    }

    pub(super) fn proposed_count(&self) -> usize {
        self.proposed.len()
    }

    /// Whether no request is proposed or waits for a permit.
    pub(super) fn is_empty(&self) -> bool {
        self.proposed.is_empty() && self.waiting_progress.is_none()
    }

    /// Whether a SUBSCRIBE with a shared filter is proposed.
    pub(super) fn joins_group(&self) -> bool {
        let mut subscriptions = self.subscribes().flat_map(|request| &request.subscriptions);
        subscriptions.any(|new| matches!(new.filter, SubscriptionFilter::Shared(_)))
    }

    /// The proposed SUBSCRIBEs of the client.
    pub(super) fn subscribes(&self) -> impl Iterator<Item = &SubscribeRequest> {
        self.proposed.iter().filter_map(|(_, request)| match request {
            SessionRequest::Subscribe(request, _) => Some(request),
            _ => None,
        })
    }
}
