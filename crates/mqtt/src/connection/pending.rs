//! The subscriptions of the session, and the SUBSCRIBE and UNSUBSCRIBE packets without a response from the driver.

use banyan_core::small_map::SmallMap;
use banyan_core::topic::{SubscriptionFilter, VIEW_PREFIX, is_query};

use super::effect::Token;
use super::subscribe::{NewSubscription, Subscription};
use crate::reason::ReasonCode;

/// Maximum number of packets that wait for the driver; one more stops reading.
const PENDING_MAX: usize = 64;

/// A SUBSCRIBE or UNSUBSCRIBE that waits for the driver.
#[derive(Debug)]
pub(super) struct PendingPacket<T> {
    pub(super) packet_id: u16,
    /// One for each filter of the packet, assuming that the driver accepts the changes.
    pub(super) reasons: Vec<ReasonCode>,
    /// The error of the first refused filter.
    pub(super) detail: Option<String>,
    /// The changes requested from the driver: [`NewSubscription`]s, or filters to remove.
    pub(super) changes: Vec<T>,
    /// The filters that a SUBSCRIBE repeats: index of the first occurrence, and of the later one.
    pub(super) repeats: Vec<(usize, usize)>,
}

impl<T> PendingPacket<T> {
    /// Sets the code of the filter at `index`, and of its repetitions.
    fn set_reason(&mut self, index: usize, reason: ReasonCode) {
        let repeats = self.repeats.iter().filter(|(first, _)| *first == index);
        for index in repeats.map(|(_, later)| *later).chain([index]) {
            if let Some(code) = self.reasons.get_mut(index) {
                *code = reason;
            }
        }
    }
}

/// Current and pending subscriptions. Invariant: at most one pending packet contains a given filter.
#[derive(Debug, Default)]
pub(super) struct Subscriptions {
    held: SmallMap<SubscriptionFilter, Subscription>,
    /// Number of filters with wildcards in `held`.
    held_wildcards: usize,
    subscribing: SmallMap<Token, PendingPacket<NewSubscription>>,
    unsubscribing: SmallMap<Token, PendingPacket<SubscriptionFilter>>,
    /// Filters in `subscribing` and `unsubscribing`.
    pending_filters: SmallMap<SubscriptionFilter, ()>,
    /// Number of filters in `subscribing` that are not in `held`.
    pending_new: usize,
    /// Number of filters with wildcards among `pending_new`.
    pending_new_wildcards: usize,
    next_token: Token,
}

impl Subscriptions {
    /// Restores the subscriptions of a resumed session.
    pub(super) fn restore(&mut self, subscriptions: Vec<(SubscriptionFilter, Subscription)>) {
        for (filter, subscription) in subscriptions {
            self.hold(filter, subscription);
        }
    }

    fn hold(&mut self, filter: SubscriptionFilter, subscription: Subscription) {
        let wildcards = wildcards_of(&filter);
        if self.held.insert(filter, subscription).is_none() {
            self.held_wildcards += wildcards;
        }
    }

    /// The current subscriptions, by filter.
    pub(super) fn held(&self) -> impl Iterator<Item = (&SubscriptionFilter, &Subscription)> {
        self.held.iter()
    }

    /// Whether the session has a subscription with this filter.
    pub(super) fn is_held(&self, filter: &SubscriptionFilter) -> bool {
        self.held.contains_key(filter)
    }

    /// Number of current and pending subscriptions.
    pub(super) fn count(&self) -> usize {
        self.held.len() + self.pending_new
    }

    /// Number of current and pending subscriptions whose filters have wildcards.
    pub(super) fn wildcard_count(&self) -> usize {
        self.held_wildcards + self.pending_new_wildcards
    }

    /// Whether a SUBSCRIBE or UNSUBSCRIBE is pending.
    pub(super) fn are_changing(&self) -> bool {
        !self.subscribing.is_empty() || !self.unsubscribing.is_empty()
    }

    /// Whether a packet with these filters must wait for a pending one.
    pub(super) fn must_wait<'a>(&self, mut filters: impl Iterator<Item = &'a SubscriptionFilter>) -> bool {
        self.subscribing.len() + self.unsubscribing.len() >= PENDING_MAX
            || filters.any(|filter| self.pending_filters.contains_key(filter))
    }

    /// Whether an UNSUBSCRIBE is pending.
    pub(super) fn is_unsubscribing(&self) -> bool {
        !self.unsubscribing.is_empty()
    }

    /// Whether no current or pending subscription has this filter.
    pub(super) fn is_new(&self, filter: &SubscriptionFilter) -> bool {
        !self.held.contains_key(filter) && !self.pending_filters.contains_key(filter)
    }

    /// Registers a filter of a packet that is passed to [`Self::subscribing`] next.
    pub(super) fn expect(&mut self, filter: &SubscriptionFilter) {
        if self.is_new(filter) {
            self.pending_new += 1;
            self.pending_new_wildcards += wildcards_of(filter);
        }
        self.pending_filters.insert(filter.clone(), ());
    }

    /// Adds a pending SUBSCRIBE. [`Self::expect`] was called for each of its filters.
    pub(super) fn subscribing(&mut self, packet: PendingPacket<NewSubscription>) -> Token {
        let token = self.next_token();
        self.subscribing.insert(token, packet);
        token
    }

    /// Adds a pending UNSUBSCRIBE of current subscriptions.
    pub(super) fn unsubscribing(&mut self, packet: PendingPacket<SubscriptionFilter>) -> Token {
        let token = self.next_token();
        for filter in &packet.changes {
            self.pending_filters.insert(filter.clone(), ());
        }
        self.unsubscribing.insert(token, packet);
        token
    }

    fn next_token(&mut self) -> Token {
        let token = self.next_token;
        self.next_token += 1;
        token
    }

    /// Completes a SUBSCRIBE; with `hold` its subscriptions become current. `None` if no SUBSCRIBE with this token is
    /// pending.
    pub(super) fn subscribed(&mut self, token: Token, hold: bool) -> Option<PendingPacket<NewSubscription>> {
        let packet = self.subscribing.remove(&token)?;
        for new in &packet.changes {
            self.release(new);
            if hold {
                self.hold(new.filter.clone(), new.subscription);
            }
        }
        Some(packet)
    }

    /// Removes `new` from a pending SUBSCRIBE, whose SUBACK reports `reason` for it.
    pub(super) fn refuse(&mut self, token: Token, new: &NewSubscription, reason: ReasonCode, detail: &str) {
        let Some(packet) = self.subscribing.get_mut(&token) else {
            return;
        };
        let Ok(at) = packet.changes.binary_search_by_key(&new.index, |change| change.index) else {
            return;
        };
        packet.changes.remove(at);
        packet.set_reason(new.index, reason);
        packet
            .detail
            .get_or_insert_with(|| format!("filter {}: {detail}", new.index + 1));
        self.release(new);
    }

    /// Replaces the subscription of `new` in a pending SUBSCRIBE, whose SUBACK reports `reason` for it.
    pub(super) fn regrant(&mut self, token: Token, new: &NewSubscription, reason: ReasonCode) {
        if let Some(packet) = self.subscribing.get_mut(&token)
            && let Some(change) = packet.changes.iter_mut().find(|change| change.index == new.index)
        {
            change.subscription = new.subscription;
            packet.set_reason(new.index, reason);
        }
    }

    /// Reverts [`Self::expect`].
    fn release(&mut self, new: &NewSubscription) {
        self.pending_filters.remove(&new.filter);
        if new.is_new {
            self.pending_new -= 1;
            self.pending_new_wildcards -= wildcards_of(&new.filter);
        }
    }

    /// Number of current and pending subscriptions to views and queries.
    pub(super) fn view_count(&self) -> usize {
        self.count_of(|filter| {
            filter.filter().as_bytes().starts_with(VIEW_PREFIX.as_bytes()) || is_query(filter.filter())
        })
    }

    /// Number of current and pending shared subscriptions.
    pub(super) fn shared_count(&self) -> usize {
        self.count_of(|filter| matches!(filter, SubscriptionFilter::Shared(_)))
    }

    fn count_of(&self, is_counted: impl Fn(&SubscriptionFilter) -> bool) -> usize {
        let pending = self
            .pending_filters
            .iter()
            .map(|(filter, ())| filter)
            .filter(|filter| !self.is_held(filter));
        let filters = self.held.iter().map(|(filter, _)| filter).chain(pending);
        filters.filter(|filter| is_counted(filter)).count()
    }

    /// Completes an UNSUBSCRIBE; with `remove` its subscriptions are removed. `None` if no UNSUBSCRIBE with this token
    /// is pending.
    pub(super) fn unsubscribed(&mut self, token: Token, remove: bool) -> Option<PendingPacket<SubscriptionFilter>> {
        let packet = self.unsubscribing.remove(&token)?;
        for filter in &packet.changes {
            self.pending_filters.remove(filter);
            if remove && self.held.remove(filter).is_some() {
                self.held_wildcards -= wildcards_of(filter);
            }
        }
        Some(packet)
    }

    /// Whether nothing is pending and the pending counters are 0.
    #[cfg(test)]
    pub(super) fn is_settled(&self) -> bool {
        self.subscribing.is_empty()
            && self.unsubscribing.is_empty()
            && self.pending_filters.is_empty()
            && (self.pending_new, self.pending_new_wildcards) == (0, 0)
            && self.held_wildcards == self.held.iter().map(|(filter, _)| filter).map(wildcards_of).sum()
    }
}

/// 1 for a filter with wildcards, otherwise 0.
fn wildcards_of(filter: &SubscriptionFilter) -> usize {
    usize::from(!filter.filter().is_exact())
}
