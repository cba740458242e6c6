//! The subscriptions of this node's connections.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeBounds;
use std::sync::Arc;

use banyan_core::position::MessagePosition;
use banyan_core::security::are_covered;
use banyan_core::small_map::SmallMap;
use banyan_core::topic::{FilterTrie, SubscriptionFilter, TopicFilter};
use banyan_mqtt::connection;
use banyan_mqtt::connection::{NewSubscription, SubscriptionOptions};
use banyan_mqtt::packet::{QoS, RetainHandling};

use crate::early::EarlyEvents;
use crate::roots::EventRoots;
use crate::shares::{Match, Shares, Slot};
use crate::{ConnectionId, Message, Outbox};

/// Options of a subscription (§3.8.3.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeliveryOptions {
    /// Maximum QoS of a delivery.
    pub qos: QoS,
    /// Excludes the client's own messages.
    pub no_local: bool,
    /// Keeps the RETAIN flag as published.
    pub retain_as_published: bool,
    /// Subscription Identifier.
    pub subscription_id: Option<u32>,
    /// `banyan-deliver=latest`: of missed messages, delivers only the latest per topic. A session that ends with its connection
    /// never gets more.
    pub latest: bool,
    /// Whether the client wants retained messages when it subscribes.
    pub retained: bool,
}

impl DeliveryOptions {
    /// The filter and options of a new subscription; `None` if it is shared.
    #[must_use]
    pub fn of_plain(new: &NewSubscription) -> Option<(&TopicFilter, Self)> {
        let SubscriptionFilter::Plain(filter) = &new.filter else {
            return None;
        };
        let options = &new.subscription.options;
        let options = Self {
            qos: options.qos,
            no_local: options.no_local,
            retain_as_published: options.retain_as_published,
            subscription_id: new.subscription.subscription_id,
            latest: new.subscription.latest,
            retained: new.retain_handling != RetainHandling::DoNotSend,
        };
        Some((filter, options))
    }

    /// A subscription to `filter` with these options, as if the client made it now.
    #[must_use]
    pub fn subscribe_anew(self, filter: TopicFilter) -> NewSubscription {
        NewSubscription {
            index: 0,
            filter: SubscriptionFilter::Plain(filter),
            subscription: connection::Subscription {
                options: SubscriptionOptions {
                    qos: self.qos,
                    no_local: self.no_local,
                    retain_as_published: self.retain_as_published,
                },
                subscription_id: self.subscription_id,
                latest: self.latest,
            },
            retain_handling: RetainHandling::Send,
            is_new: false,
        }
    }
}

/// A filter of a connection.
#[derive(Debug, Clone)]
pub struct Subscription {
    outbox: Arc<Outbox>,
    slot: Slot,
    options: DeliveryOptions,
    /// Messages up to this revision are not delivered: they are in the snapshot with which the filter was first subscribed,
    /// or precede it.
    after: u64,
}

/// A subscription in the tries: its connection, and its number there if the rules leave only parts of its filter. Parts of
/// different subscriptions may be equal.
type Key = (ConnectionId, u32);

/// A connection that has, or may get, subscriptions.
#[derive(Debug)]
struct Subscriber {
    outbox: Arc<Outbox>,
    slot: Slot,
    /// Its filters.
    filters: SmallMap<TopicFilter, Held>,
    /// Number of the last subscription of which the rules left parts.
    narrowed: u32,
    behind: bool,
}

/// What the index delivers for a filter.
#[derive(Debug)]
struct Held {
    /// The revision after which it delivers.
    after: u64,
    /// What the client may read of the filter; `None`: all of it.
    parts: Option<Box<Parts>>,
}

#[derive(Debug)]
struct Parts {
    number: u32,
    filters: Vec<TopicFilter>,
    options: DeliveryOptions,
}

impl Held {
    fn key(&self, id: ConnectionId) -> Key {
        (id, self.parts.as_ref().map_or(0, |parts| parts.number))
    }

    /// The filters in the tries, for a subscription to `filter`.
    fn filters<'a>(&'a self, filter: &'a TopicFilter) -> &'a [TopicFilter] {
        match &self.parts {
            Some(parts) => &parts.filters,
            None => std::slice::from_ref(filter),
        }
    }
}

/// State shared by the dispatcher, the backlog and subscribing connections.
pub(crate) struct Index {
    subscribers: BTreeMap<ConnectionId, Subscriber>,
    /// The filters of all subscribers.
    subscription_count: usize,
    /// Those of them that are behind.
    lagging: BTreeSet<ConnectionId>,
    /// Subscriptions of connections that the dispatcher feeds.
    live: FilterTrie<Key, Subscription>,
    /// Subscriptions of connections that are behind.
    behind: FilterTrie<Key, Subscription>,
    /// Everything up to this revision is in the outboxes of its receivers, or they are behind.
    pub(crate) dispatched_revision: u64,
    /// Replays whose snapshot is ahead of the dispatcher: (revision of the snapshot, outbox, replay).
    waiting_replays: Vec<(u64, Arc<Outbox>, u64)>,
    /// Events of QoS 0 that are ahead of the dispatcher.
    pub(crate) early: EarlyEvents,
    pub(crate) event_roots: EventRoots,
    /// The deliveries of the changes that are being matched.
    pub(crate) shares: Shares,
    /// The matches of the current message. Empty otherwise: kept for its memory.
    matches: Vec<Match>,
}

impl Index {
    pub(crate) fn new() -> Self {
        Self {
            subscribers: BTreeMap::new(),
            subscription_count: 0,
            lagging: BTreeSet::new(),
            live: FilterTrie::new(),
            behind: FilterTrie::new(),
            dispatched_revision: 0,
            waiting_replays: Vec::new(),
            early: EarlyEvents::default(),
            event_roots: EventRoots::default(),
            shares: Shares::default(),
            matches: Vec::new(),
        }
    }

    pub(crate) fn insert(&mut self, outbox: &Arc<Outbox>) {
        let subscriber = Subscriber {
            outbox: Arc::clone(outbox),
            slot: self.shares.insert(outbox),
            filters: SmallMap::default(),
            narrowed: 0,
            behind: outbox.is_behind(),
        };
        self.lagging.extend(subscriber.behind.then_some(outbox.id()));
        self.subscribers.insert(outbox.id(), subscriber);
    }

    pub(crate) fn remove(&mut self, id: ConnectionId) {
        let Some(subscriber) = self.subscribers.remove(&id) else {
            return;
        };
        for (filter, held) in subscriber.filters.iter() {
            self.remove_held(id, filter, held);
        }
        self.subscription_count -= subscriber.filters.len();
        self.waiting_replays.retain(|(_, outbox, _)| outbox.id() != id);
        self.lagging.remove(&id);
        self.shares.remove(subscriber.slot);
    }

    fn remove_held(&mut self, id: ConnectionId, filter: &TopicFilter, held: &Held) {
        let key = held.key(id);
        for part in held.filters(filter) {
            self.live.remove(part, &key);
            self.behind.remove(part, &key);
        }
    }

    /// Subscriptions of all connections; shared ones belong to the cluster.
    pub(crate) fn subscription_count(&self) -> usize {
        let counts = self.subscribers.values().map(|subscriber| subscriber.filters.len());
        debug_assert_eq!(self.subscription_count, counts.sum::<usize>());
        self.subscription_count
    }

    pub(crate) fn outboxes_from(&self, first: ConnectionId) -> impl Iterator<Item = &Arc<Outbox>> {
        self.subscribers
            .range(first..)
            .map(|(_, subscriber)| &subscriber.outbox)
    }

    /// The outboxes that are behind.
    pub(crate) fn lagging(&self) -> impl Iterator<Item = &Arc<Outbox>> {
        self.lagging_slots(..).map(|(outbox, _)| outbox)
    }

    /// The outboxes among `ids` that are behind, with their slots.
    pub(crate) fn lagging_slots(
        &self,
        ids: impl RangeBounds<ConnectionId>,
    ) -> impl Iterator<Item = (&Arc<Outbox>, Slot)> {
        let subscribers = self.lagging.range(ids).map(|id| &self.subscribers[id]);
        subscribers.map(|subscriber| (&subscriber.outbox, subscriber.slot))
    }

    /// Whether `id` is behind.
    pub(crate) fn is_lagging(&self, id: ConnectionId) -> bool {
        self.lagging.contains(&id)
    }

    /// Subscribes to `among`, which is what the client may read of `filter` (`None`: all of it): messages after revision `after` are
    /// delivered. Replaces the previous options for the filter without losing messages in flight. Has no effect for a connection
    /// that has ended.
    pub(crate) fn subscribe(
        &mut self,
        id: ConnectionId,
        filter: &TopicFilter,
        among: Option<Vec<TopicFilter>>,
        options: DeliveryOptions,
        after: u64,
    ) {
        let Some(subscriber) = self.subscribers.get_mut(&id) else {
            return;
        };
        let parts = among.map(|filters| {
            subscriber.narrowed += 1;
            Box::new(Parts {
                number: subscriber.narrowed,
                filters,
                options,
            })
        });
        let former = subscriber.filters.remove(filter);
        self.subscription_count -= usize::from(former.is_some());
        let after = former.as_ref().map_or(after, |former| former.after);
        let held = Held { after, parts };
        let (outbox, slot, behind) = (Arc::clone(&subscriber.outbox), subscriber.slot, subscriber.behind);
        if let Some(former) = former.filter(|former| former.key(id) != held.key(id)) {
            self.remove_held(id, filter, &former);
        }
        let trie = if behind { &mut self.behind } else { &mut self.live };
        for part in held.filters(filter) {
            let subscription = Subscription {
                outbox: Arc::clone(&outbox),
                slot,
                options,
                after,
            };
            trie.insert(part, held.key(id), subscription);
        }
        if let Some(subscriber) = self.subscribers.get_mut(&id) {
            subscriber.filters.insert(filter.clone(), held);
            self.subscription_count += 1;
        }
    }

    /// The filters to which `id` is subscribed, with their options.
    pub(crate) fn subscriptions_of(&mut self, id: ConnectionId) -> Vec<(TopicFilter, DeliveryOptions)> {
        self.options_of(id, |_| true)
    }

    pub(crate) fn subscription_count_of(&self, id: ConnectionId) -> usize {
        let subscriber = self.subscribers.get(&id);
        subscriber.map_or(0, |subscriber| subscriber.filters.len())
    }

    /// Whether `id` is subscribed to `filter`.
    pub(crate) fn is_subscribed(&self, id: ConnectionId, filter: &TopicFilter) -> bool {
        let subscriber = self.subscribers.get(&id);
        subscriber.is_some_and(|subscriber| subscriber.filters.contains_key(filter))
    }

    /// Subscribes anew to `filter`, because other rules apply. Returns whether the client may read more of it than before.
    pub(crate) fn narrow(
        &mut self,
        id: ConnectionId,
        filter: &TopicFilter,
        among: Option<Vec<TopicFilter>>,
        options: DeliveryOptions,
    ) -> bool {
        let former = self.parts_of(id, filter);
        self.subscribe(id, filter, among, options, 0);
        let now = self.parts_of(id, filter);
        !are_covered(&now, &former)
    }

    /// What the client reads of `filter`.
    fn parts_of(&self, id: ConnectionId, filter: &TopicFilter) -> Vec<TopicFilter> {
        let held = self
            .subscribers
            .get(&id)
            .and_then(|subscriber| subscriber.filters.get(filter));
        held.into_iter()
            .flat_map(|held| held.filters(filter).to_vec())
            .collect()
    }

    /// The filters of `id` that `select` accepts, with their options.
    fn options_of(
        &mut self,
        id: ConnectionId,
        select: impl Fn(&TopicFilter) -> bool,
    ) -> Vec<(TopicFilter, DeliveryOptions)> {
        let Some(subscriber) = self.subscribers.get(&id) else {
            return Vec::new();
        };
        let trie = match subscriber.behind {
            true => &mut self.behind,
            false => &mut self.live,
        };
        let filters = subscriber.filters.iter().filter(|(filter, _)| select(filter));
        filters
            .filter_map(|(filter, held)| {
                let options = match &held.parts {
                    Some(parts) => parts.options,
                    None => trie.get_mut(filter, &(id, 0))?.options,
                };
                Some((filter.clone(), options))
            })
            .collect()
    }

    pub(crate) fn unsubscribe(&mut self, id: ConnectionId, filter: &TopicFilter) {
        let subscriber = self.subscribers.get_mut(&id);
        if let Some(held) = subscriber.and_then(|subscriber| subscriber.filters.remove(filter)) {
            self.subscription_count -= 1;
            self.remove_held(id, filter, &held);
        }
    }

    /// The filters of `id`, each with the revision after which it delivers.
    pub(crate) fn filters_of(&self, id: ConnectionId) -> impl Iterator<Item = (&TopicFilter, u64)> {
        let filters = self
            .subscribers
            .get(&id)
            .into_iter()
            .flat_map(|subscriber| subscriber.filters.iter());
        filters.map(|(filter, held)| (filter, held.after))
    }

    /// Assigns a replay its place, immediately or when the dispatcher has reached its revision.
    pub(crate) fn place_replay(&mut self, outbox: &Arc<Outbox>, replay: u64, revision: u64) {
        if outbox.is_behind() || revision <= self.dispatched_revision {
            outbox.push_replay(replay, MessagePosition::end_of(revision));
        } else {
            self.waiting_replays.push((revision, Arc::clone(outbox), replay));
        }
    }

    /// Whether replays are waiting for the changes up to `revision`.
    pub(crate) fn places_replays(&self, revision: u64) -> bool {
        self.waiting_replays.iter().any(|(awaited, ..)| *awaited <= revision)
    }

    /// Records that everything up to `revision` is in the outboxes; assigns places to replays that waited for it.
    pub(crate) fn dispatched(&mut self, revision: u64) {
        self.dispatched_revision = self.dispatched_revision.max(revision);
        let dispatched_revision = self.dispatched_revision;
        self.waiting_replays.retain(|(revision, outbox, replay)| {
            let waits = *revision > dispatched_revision;
            if !waits {
                outbox.push_replay(*replay, MessagePosition::end_of(*revision));
            }
            waits
        });
    }

    /// Records that the outbox of `id` is behind, or that the dispatcher feeds it again.
    pub(crate) fn set_behind(&mut self, id: ConnectionId, behind: bool) {
        let Some(subscriber) = self
            .subscribers
            .get_mut(&id)
            .filter(|subscriber| subscriber.behind != behind)
        else {
            return;
        };
        subscriber.behind = behind;
        match behind {
            true => self.lagging.insert(id),
            false => self.lagging.remove(&id),
        };
        let (from, to) = match behind {
            true => (&mut self.live, &mut self.behind),
            false => (&mut self.behind, &mut self.live),
        };
        for (filter, held) in subscriber.filters.iter() {
            let key = held.key(id);
            for part in held.filters(filter) {
                if let Some(subscription) = from.remove(part, &key) {
                    to.insert(part, key, subscription);
                }
            }
        }
        if behind {
            // Their places now come with the stored messages.
            self.waiting_replays.retain(|(revision, outbox, replay)| {
                let stays = outbox.id() != id;
                if !stays {
                    outbox.push_replay(*replay, MessagePosition::end_of(*revision));
                }
                stays
            });
        }
    }

    pub(crate) fn has_subscriptions(&self) -> bool {
        !(self.live.is_empty() && self.behind.is_empty())
    }

    /// Whether a subscription of `id` has a QoS above 0.
    pub(crate) fn expects_events(&mut self, id: ConnectionId) -> bool {
        let subscriptions = self.options_of(id, |_| true);
        subscriptions.iter().any(|(_, options)| options.qos > QoS::AtMostOnce)
    }

    /// The filters of `id` that match status topics.
    pub(crate) fn status_filters(&mut self, id: ConnectionId) -> Vec<(TopicFilter, DeliveryOptions)> {
        // A leading wildcard does not match topics that begin with `$` [MQTT-4.7.2-1].
        self.options_of(id, TopicFilter::is_reserved)
    }

    /// Adds the deliveries of `message` to the shares of the connections that the dispatcher feeds.
    pub(crate) fn match_live(&mut self, message: Message) {
        find_matches(&self.live, &message, &|_| true, &mut self.matches);
        self.shares.add(message, &mut self.matches);
    }

    /// Like [`match_live`](Self::match_live), for connections that are behind. If the topic has changed since,
    /// subscriptions that need only the latest value receive nothing. Returns the number of matching subscriptions.
    pub(crate) fn match_behind(&mut self, message: Message, is_latest: bool) -> usize {
        let is_state = message.is_state();
        let wanted = |subscription: &Subscription| match subscription.outbox.is_persistent() {
            true => is_latest || !subscription.options.latest,
            false => is_latest && is_state,
        };
        find_matches(&self.behind, &message, &wanted, &mut self.matches);
        let count = self.matches.len();
        self.shares.add(message, &mut self.matches);
        count
    }

    /// Handles `message` for connections that are behind and cannot read it from storage. Returns the number of those
    /// for which it was dropped.
    pub(crate) fn miss(&self, message: &Message) -> u64 {
        let mut missed: BTreeMap<ConnectionId, (Arc<Outbox>, QoS)> = BTreeMap::new();
        self.behind
            .for_each_match(message.topic(), &mut |(id, _), subscription| {
                if subscription.wants(message) {
                    let qos = subscription.options.qos.min(message.qos());
                    let (_, highest) = missed
                        .entry(*id)
                        .or_insert_with(|| (Arc::clone(&subscription.outbox), qos));
                    *highest = qos.max(*highest);
                }
            });
        missed.values().map(|(outbox, qos)| outbox.miss(message, *qos)).sum()
    }
}

fn find_matches(
    subscriptions: &FilterTrie<Key, Subscription>,
    message: &Message,
    wanted: &dyn Fn(&Subscription) -> bool,
    matches: &mut Vec<Match>,
) {
    subscriptions.for_each_match(message.topic(), &mut |(_, narrowed), subscription| {
        if !subscription.wants(message) || !wanted(subscription) {
            return;
        }
        let options = &subscription.options;
        matches.push(Match {
            slot: subscription.slot,
            qos: options.qos.min(message.qos()),
            retain: options.retain_as_published && message.retain(),
            subscription_id: options.subscription_id,
            latest: match subscription.outbox.is_persistent() {
                true => options.latest && message.position().is_some(),
                false => message.is_state(),
            },
            narrowed: *narrowed,
        });
    });
}

impl Subscription {
    fn wants(&self, message: &Message) -> bool {
        if self.options.no_local && message.is_from(self.outbox.client_id()) {
            return false;
        }
        message.revision().is_none_or(|revision| revision > self.after)
    }
}
