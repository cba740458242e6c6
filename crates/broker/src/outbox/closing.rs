//! Requests to end a connection. Its task finds them in its outbox.

use banyan_mqtt::reason::ReasonCode;

use super::Outbox;

/// A cause of closing that has no reason code of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Closing {
    /// The client has not proved who it is, and must log in.
    Unproven,
    /// It has acknowledged no message of a group within that group's timeout.
    AckTimeout,
    /// An operator has skipped a message that it has.
    Skipped,
    /// It has lost the messages that it did not acknowledge.
    Shed,
    /// It has subscriptions, and this node's state is outdated.
    Outdated,
}

/// The requests to end one connection. None is ever withdrawn.
#[derive(Debug, Default)]
pub(super) struct EndRequests {
    /// The first request to close at once: its reason code, and its cause if that has no code of its own.
    close: Option<(ReasonCode, Option<Closing>)>,
    /// Whether the client is to be redirected once its requests are answered.
    is_handed_over: bool,
    /// Whether the client is to be disconnected once this node is outdated.
    expects_current_state: bool,
}

impl EndRequests {
    /// Requests to close with `reason`, unless there is an earlier request.
    pub(super) fn close(&mut self, reason: ReasonCode) {
        self.close.get_or_insert((reason, None));
    }

    /// Whether the connection must close at once.
    pub(super) const fn must_close(&self) -> bool {
        self.close.is_some()
    }
}

impl Outbox {
    /// Requests that the connection closes with `reason`. Only the first reason counts.
    pub fn close(&self, reason: ReasonCode) {
        self.queue.lock().end.close(reason);
        self.wake();
    }

    /// As [`close`](Self::close), with the reason code that is nearest to `closing`.
    pub fn close_for(&self, closing: Closing) {
        let reason = match closing {
            Closing::Unproven | Closing::Skipped => ReasonCode::AdministrativeAction,
            Closing::AckTimeout | Closing::Shed => ReasonCode::QuotaExceeded,
            Closing::Outdated => ReasonCode::UseAnotherServer,
        };
        self.queue.lock().end.close.get_or_insert((reason, Some(closing)));
        self.wake();
    }

    /// The reason to close the connection, if any.
    #[must_use]
    pub fn close_reason(&self) -> Option<ReasonCode> {
        self.queue.lock().end.close.map(|(reason, _)| reason)
    }

    /// The cause for which [`close_for`](Self::close_for) has closed the connection, if it has.
    #[must_use]
    pub fn closing(&self) -> Option<Closing> {
        self.queue.lock().end.close.and_then(|(_, closing)| closing)
    }

    /// Records that the client has subscribed to topics of the cluster without `consistency=local`.
    pub fn expect_current_state(&self) {
        self.queue.lock().end.expects_current_state = true;
    }

    /// Whether [`expect_current_state`](Self::expect_current_state) was called.
    #[must_use]
    pub fn expects_current_state(&self) -> bool {
        self.queue.lock().end.expects_current_state
    }

    /// Requests that the connection redirects its client to another node once its requests are answered.
    pub fn hand_over(&self) {
        self.queue.lock().end.is_handed_over = true;
        self.wake();
    }

    /// Whether [`hand_over`](Self::hand_over) was called.
    #[must_use]
    pub fn is_handed_over(&self) -> bool {
        self.queue.lock().end.is_handed_over
    }
}
