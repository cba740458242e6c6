//! Follows the rules while a client is connected: before anything is sent, its subscriptions are narrowed to what it may read
//! by now.

use banyan_broker::DeliveryOptions;
use banyan_core::planted::{Bug, planted};
use banyan_core::security::Credential;
use banyan_core::topic::{SubscriptionFilter, TopicFilter};
use banyan_mqtt::connection::NewSubscription;
use banyan_security::{Access, Permissions};

use crate::{Driver, Recording};

/// The rules by which the subscriptions of a connection are authorized.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AppliedRules {
    /// Those of this revision; 0: no rules apply.
    Revision(u64),
    /// None yet: the client has presented another credential.
    Renewed,
    /// None: the client may not receive anything, and its connection ends soon.
    Paused,
}

/// The authorization of the subscriptions of one connection.
pub(crate) struct Authorization {
    rules: AppliedRules,
    /// The [mark](banyan_security::Readable::mark) of the topics that the client may read, as its session has recorded it.
    readable_mark: u32,
    /// Whether the shared subscriptions were compared with the rules.
    shared_are_checked: bool,
    /// The subscriptions for the next [`Step::grown`](crate::Step::grown).
    grown: Vec<NewSubscription>,
}

impl Default for Authorization {
    fn default() -> Self {
        Self {
            rules: AppliedRules::Revision(0),
            readable_mark: 0,
            shared_are_checked: false,
            grown: Vec::new(),
        }
    }
}

impl Authorization {
    /// Whether the subscriptions are authorized by the rules of `revision`.
    pub(crate) fn is_at(&self, revision: u64) -> bool {
        self.rules == AppliedRules::Revision(revision)
    }

    /// Whether the subscriptions are authorized by the present rules of `access`, or no rules apply to them.
    pub(crate) fn is_current(&self, access: &Access) -> bool {
        self.is_at(0) || self.is_at(access.revision())
    }

    /// Whether the client may not receive anything.
    pub(crate) fn is_paused(&self) -> bool {
        self.rules == AppliedRules::Paused
    }

    /// Lets the shared subscriptions be compared with the rules again.
    pub(crate) const fn check_shared(&mut self) {
        self.shared_are_checked = false;
    }

    pub(crate) fn take_grown(&mut self) -> Vec<NewSubscription> {
        std::mem::take(&mut self.grown)
    }
}

impl Driver {
    /// The driver of a client whose subscriptions were made under the rules of `revision`, and whose session has recorded
    /// `readable_mark`.
    pub(crate) fn authorized_by(mut self, revision: u64, readable_mark: u32) -> Self {
        self.authorization.rules = AppliedRules::Revision(revision);
        self.authorization.readable_mark = readable_mark;
        if self.changed_mark().is_some() {
            // They have changed since the client has connected.
            let subscriptions = self.context.broker.subscriptions_of(&self.outbox);
            self.grow(subscriptions);
            self.reset_views(true);
        }
        self
    }

    /// Authorizes the subscriptions anew: the client has presented `credential`, which its session keeps from now on.
    pub fn renew(&mut self, credential: Credential) {
        self.context.broker.register_token(&self.outbox);
        self.authorization.rules = AppliedRules::Renewed;
        self.next.progress.credential = Some(Box::new(credential));
    }

    /// The mark of the topics that the client may read, if its session has recorded another one.
    fn changed_mark(&self) -> Option<u32> {
        let mark = || self.outbox.access().readable(None).mark();
        let mark = (self.recording == Recording::All).then(mark);
        mark.filter(|mark| *mark != self.authorization.readable_mark)
    }

    /// Sends the retained messages of `subscriptions`, of which the client may read more than before, and records what its
    /// session has read.
    fn grow(&mut self, subscriptions: Vec<(TopicFilter, DeliveryOptions)>) {
        let wanted = subscriptions.into_iter().filter(|(_, options)| options.retained);
        self.authorization.grown = wanted.map(|(filter, options)| options.subscribe_anew(filter)).collect();
        if let Some(mark) = self.changed_mark() {
            self.authorization.readable_mark = mark;
            self.next.progress.reads = Some(mark);
        }
    }

    /// Whether no rules have changed since [`follow_rules`](Self::follow_rules).
    pub(crate) fn is_up_to_date(&self) -> bool {
        self.authorization.is_current(self.outbox.access())
    }

    /// Applies the rules as of now. Returns `None` if the client may not receive anything, because its connection ends; and
    /// otherwise the shared subscriptions that it has lost.
    pub(crate) fn follow_rules(&mut self) -> Option<Vec<SubscriptionFilter>> {
        let access = self.outbox.access();
        let revision = access.revision();
        let is_changed = !self.authorization.is_at(revision);
        if !is_changed && revision == 0 {
            return Some(Vec::new());
        }
        let rights = match access.permissions() {
            Permissions::Unrestricted => None,
            Permissions::Limited(rights) => Some(rights),
            Permissions::Ended(_) => {
                self.authorization.rules = AppliedRules::Paused;
                return None;
            }
        };
        if is_changed {
            self.authorization.rules = AppliedRules::Revision(revision);
            let mut wider = self.context.broker.narrow(&self.outbox);
            wider.retain(|(filter, _)| !self.copies.contains(filter));
            self.grow(wider);
            let outdated = self.find_outdated_copies().into_iter();
            self.authorization
                .grown
                .extend(outdated.map(|(filter, options)| options.subscribe_anew(filter)));
            self.reset_views(false);
            self.replays.narrow(self.outbox.access());
            if self.recording != Recording::All {
                // The outbox may already contain later changes, which must not precede the reset.
                self.reset_copies();
            }
        }
        let is_checked = std::mem::replace(&mut self.authorization.shared_are_checked, true);
        let Some(rights) = rights.filter(|_| is_changed || !is_checked) else {
            return Some(Vec::new());
        };
        let snapshot = self.context.state.snapshot();
        let session = snapshot.session(self.outbox.client_id());
        let rows = session.iter().flat_map(|session| session.subscriptions.values());
        let lost = rows
            .map(|row| &row.subscription.filter)
            .filter(|filter| rights.authorize_shared(filter).is_err() && !planted(Bug::P54));
        let lost: Vec<_> = lost.cloned().collect();
        if !lost.is_empty() {
            // The group gives their messages to other members.
            self.outbox.stop_assigned();
        }
        Some(lost)
    }
}
