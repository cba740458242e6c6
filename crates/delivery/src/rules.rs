//! Follows the rules while a client is connected: before anything is sent, its subscriptions are narrowed to what it may read
//! by now.

use banyan_broker::DeliveryOptions;
use banyan_core::planted::{Bug, planted};
use banyan_core::security::Credential;
use banyan_core::topic::{SubscriptionFilter, TopicFilter};
use banyan_security::Permissions;

use crate::driver::{PAUSED, RENEWED};
use crate::{Driver, Recording};

impl Driver {
    /// The driver of a client whose subscriptions were made under the rules of this revision, and whose session has read what
    /// `reads` stands for.
    pub(crate) fn authorized_by(mut self, rules: u64, reads: u32) -> Self {
        (self.rules, self.reads) = (rules, reads);
        if self.other_reads().is_some() {
            // They have changed since the client has connected.
            let subscriptions = self.context.broker.subscriptions_of(&self.outbox);
            self.grow(subscriptions);
            self.reset_views(true);
        }
        self
    }

    /// Authorizes the subscriptions anew: the client has presented `credential`, which its session keeps from now on.
    pub fn renew(&mut self, credential: Credential) {
        self.rules = RENEWED;
        self.next.progress.credential = Some(Box::new(credential));
    }

    /// A mark of what the client may read, if its session has recorded another one.
    fn other_reads(&self) -> Option<u32> {
        let reads = || self.outbox.access().readable(None).mark();
        let reads = (self.recording == Recording::All).then(reads);
        reads.filter(|reads| *reads != self.reads)
    }

    /// Sends the retained messages of `subscriptions`, of which the client may read more than before, and records what its
    /// session has read.
    fn grow(&mut self, subscriptions: Vec<(TopicFilter, DeliveryOptions)>) {
        let wanted = subscriptions.into_iter().filter(|(_, options)| options.retained);
        self.grown = wanted.map(|(filter, options)| options.subscribe_anew(filter)).collect();
        if let Some(reads) = self.other_reads() {
            self.reads = reads;
            self.next.progress.reads = Some(reads);
        }
    }

    /// Whether no rules have changed since [`follow_rules`](Self::follow_rules).
    pub(crate) fn is_up_to_date(&self) -> bool {
        self.rules == 0 || self.outbox.access().revision() == self.rules
    }

    /// Applies the rules as of now. Returns `None` if the client may not receive anything, because its connection ends; and
    /// otherwise the shared subscriptions that it has lost.
    pub(crate) fn follow_rules(&mut self) -> Option<Vec<SubscriptionFilter>> {
        let access = self.outbox.access();
        let revision = access.revision();
        let is_changed = revision != self.rules;
        if !is_changed && revision == 0 {
            return Some(Vec::new());
        }
        let rights = match access.permissions() {
            Permissions::Unrestricted => None,
            Permissions::Limited(rights) => Some(rights),
            Permissions::Ended(_) => {
                self.rules = PAUSED;
                return None;
            }
        };
        if is_changed {
            self.rules = revision;
            let mut wider = self.context.broker.narrow(&self.outbox);
            wider.retain(|(filter, _)| !self.copies.contains(filter));
            self.grow(wider);
            let outdated = self.find_outdated_copies().into_iter();
            self.grown
                .extend(outdated.map(|(filter, options)| options.subscribe_anew(filter)));
            self.reset_views(false);
            self.replays.narrow(self.outbox.access());
        }
        let is_checked = std::mem::replace(&mut self.shared_are_checked, true);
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
