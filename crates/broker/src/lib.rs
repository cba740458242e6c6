//! Node-local delivery: connected clients, the subscription index, and fan-out.
//!
//! Every node delivers the changes that it applies to its own subscribers. The dispatcher reads the change ring,
//! matches each change once, and passes every connection one list per log entry. A subscription takes its snapshot of the
//! state while the index is locked, so every change is either in the snapshot or dispatched to the subscription, and never
//! both.
//!
//! A connection is *lagging* when it reads too slowly, and at the start of a persistent session: the dispatcher skips
//! it, and its outbox is filled from stored state, by one scan for all lagging connections ([`Broker::feed_lagging`]).
//! When the scan reaches the end, the connection returns to the dispatcher under the same lock, so again without a gap
//! or a duplicate. So a slow client may skip values in between, but always ends with the latest value of every topic.
//!
//! | module | responsibility |
//! |---|---|
//! | `message` | a message on its way to subscribers, encoded once |
//! | `outbox` | the bounded queue of messages for one connection |
//! | `connections` | the connections, by identifier and by account |
//! | `index` | subscriptions by topic filter |
//! | `shares` | deliveries on their way to the outboxes |
//! | `early` | events of QoS 0 that wait for an earlier write |
//! | `lagging` | filling the outboxes of lagging connections |
//! | `watches` | positions of recent changes by filter, for change feeds |
//! | `recent` | the last entries, for alerts |
//! | `roots` | the first levels in which events were seen |
//! | `taps` | samples of messages, for observers without a session |
//! | `status`, `traffic` | the node's `$SYS` topics, and the counters behind them |
//! | `activity` | the client and the counters of one connection |
//! | this one | subscriptions, dispatch |

mod activity;
#[cfg(test)]
mod broker_test;
mod connections;
mod early;
mod index;
mod lagging;
mod message;
mod outbox;
mod recent;
mod roots;
mod shares;
mod status;
mod taps;
mod traffic;
mod watches;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use banyan_budget::Budgets;
use banyan_consensus::changes::{ChangeBatch, ChangeRing, Read};
use banyan_core::command::Event;
use banyan_core::planted::{Bug, planted};
use banyan_core::position::MessagePosition;
use banyan_core::security::AccountHash;
use banyan_core::state::{ChangeKind, StateSnapshot};
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_mqtt::packet::QoS;
use banyan_mqtt::reason::ReasonCode;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;

pub use self::activity::{Activity, ClientInfo};
use self::connections::Connections;
pub use self::index::DeliveryOptions;
use self::index::Index;
pub use self::lagging::CatchUpOrder;
pub use self::message::{MARKER_TOPIC, Marker, Message, qos_of, send_retained};
pub use self::outbox::{Closing, Delivery, Item, Outbox, Workload};
pub use self::recent::{LostBranches, Recent, RecentEntries};
pub use self::taps::{Tap, TapCounts, Taps};
pub use self::traffic::{Traffic, TrafficCounts};
pub use self::watches::{ChangeWatch, Watches};

/// Largest number of batches that the dispatcher reads from the ring at a time.
const DISPATCH_BATCHES_MAX: usize = 64;

/// Identifies a connection: its fence, which is unique in the cluster.
pub type ConnectionId = u64;

/// The connections and subscriptions of this node.
pub struct Broker {
    index: Mutex<Index>,
    connections: Mutex<Connections>,
    /// Wakes the scan for lagging connections.
    backlog: Arc<Notify>,
    /// The outboxes with delivered messages that wait for a command of the node.
    with_delivered: Mutex<Vec<Weak<Outbox>>>,
    /// Wakes the task that proposes it.
    has_delivered: Notify,
    delivered: AtomicU64,
    dropped: AtomicU64,
    fallen_behind: AtomicU64,
    gaps: AtomicU64,
    traffic: Traffic,
    taps: Taps,
    watches: Watches,
    recent: Recent,
    budgets: Arc<Budgets>,
    /// The last published status of this node, by topic.
    status: Mutex<BTreeMap<TopicName, Bytes>>,
}

impl Default for Broker {
    fn default() -> Self {
        Self::new()
    }
}

impl Broker {
    /// A broker without clients.
    #[must_use]
    pub fn new() -> Self {
        Self {
            index: Mutex::new(Index::new()),
            connections: Mutex::default(),
            backlog: Arc::default(),
            with_delivered: Mutex::default(),
            has_delivered: Notify::new(),
            delivered: AtomicU64::new(0),
            dropped: AtomicU64::new(0),
            fallen_behind: AtomicU64::new(0),
            gaps: AtomicU64::new(0),
            traffic: Traffic::default(),
            taps: Taps::default(),
            watches: Watches::default(),
            recent: Recent::default(),
            budgets: Arc::default(),
            status: Mutex::default(),
        }
    }

    /// The budgets that all clients of this node share.
    #[must_use]
    pub const fn budgets(&self) -> &Arc<Budgets> {
        &self.budgets
    }

    /// Makes the dispatcher start with the changes after `revision`.
    pub fn start_after(&self, revision: u64) {
        self.index.lock().dispatched(revision);
        self.watches.skip_through(revision);
        self.recent.skip_through(revision);
    }

    /// Registers a connection, so that it can be found and closed.
    pub fn register(&self, outbox: &Arc<Outbox>) {
        self.connections.lock().insert(outbox);
    }

    /// Registers the connection of `outbox` under the token that it has presented since, unless it was removed.
    pub fn register_token(&self, outbox: &Arc<Outbox>) {
        let mut connections = self.connections.lock();
        if connections.get(outbox.id()).is_some() {
            connections.insert(outbox);
        }
    }

    /// Removes a connection and its subscriptions.
    pub fn disconnect(&self, id: ConnectionId) {
        self.connections.lock().remove(id);
        self.index.lock().remove(id);
        // The scan for lagging connections may hold a snapshot for this one.
        self.backlog.notify_one();
    }

    /// The connection `id`, if it belongs to this node.
    #[must_use]
    pub fn connection(&self, id: ConnectionId) -> Option<Arc<Outbox>> {
        self.connections.lock().get(id).cloned()
    }

    /// All connections.
    #[must_use]
    pub fn connections(&self) -> Vec<Arc<Outbox>> {
        self.connections.lock().starting_at(0).cloned().collect()
    }

    /// The connections of the users and tokens with these hashes.
    #[must_use]
    pub fn connections_of(&self, accounts: &[AccountHash]) -> Vec<Arc<Outbox>> {
        let connections = self.connections.lock();
        let outboxes = accounts.iter().flat_map(|account| connections.of_account(*account));
        outboxes.cloned().collect()
    }

    /// Up to `count_max` connections: those from `next` on, then the first ones. Moves `next` behind them.
    pub fn connections_in_turn(&self, next: &mut ConnectionId, count_max: usize) -> Vec<Arc<Outbox>> {
        let connections = self.connections.lock();
        let outboxes: Vec<_> = connections.starting_at(*next).take(count_max).cloned().collect();
        *next = outboxes.last().map_or(0, |last| last.id() + 1);
        outboxes
    }

    /// Number of connected clients.
    #[must_use]
    pub fn client_count(&self) -> usize {
        self.connections.lock().count()
    }

    /// Number of subscriptions of connected clients.
    #[must_use]
    pub fn subscription_count(&self) -> usize {
        self.index.lock().subscription_count()
    }

    /// Revision up to which changes were passed to subscribers.
    #[must_use]
    pub fn dispatched_revision(&self) -> u64 {
        self.index.lock().dispatched_revision
    }

    /// Some of the first levels in which this node has seen events since its start.
    #[must_use]
    pub fn event_roots(&self) -> Vec<String> {
        self.index.lock().event_roots.0.clone()
    }

    /// Counters of received and sent traffic.
    #[must_use]
    pub fn traffic(&self) -> &Traffic {
        &self.traffic
    }

    /// The watches of change feeds.
    #[must_use]
    pub fn watches(&self) -> &Watches {
        &self.watches
    }

    /// The entries that were dispatched last.
    #[must_use]
    pub fn recent(&self) -> &Recent {
        &self.recent
    }

    /// The taps of message streams.
    #[must_use]
    pub fn taps(&self) -> &Taps {
        &self.taps
    }

    /// Messages passed to connections so far.
    #[must_use]
    pub fn delivered_count(&self) -> u64 {
        self.delivered.load(Ordering::Relaxed)
    }

    /// Events of QoS 0 dropped so far because their connections read too slowly.
    #[must_use]
    pub fn dropped_count(&self) -> u64 {
        self.dropped.load(Ordering::Relaxed)
    }

    /// Counts one more of those.
    pub fn count_dropped(&self) {
        self.dropped.fetch_add(1, Ordering::Relaxed);
    }

    /// How often a connection has started to lag because it read too slowly.
    #[must_use]
    pub fn fallen_behind_count(&self) -> u64 {
        self.fallen_behind.load(Ordering::Relaxed)
    }

    /// How often a session was notified that messages were deleted before their delivery.
    #[must_use]
    pub fn gap_count(&self) -> u64 {
        self.gaps.load(Ordering::Relaxed)
    }

    /// Counts one more of those.
    pub fn count_gap(&self) {
        self.gaps.fetch_add(1, Ordering::Relaxed);
    }

    /// Notified when there are lagging connections to scan for.
    #[must_use]
    pub fn backlog(&self) -> &Arc<Notify> {
        &self.backlog
    }

    /// Closes every connection with `reason`.
    pub fn close_all(&self, reason: ReasonCode) {
        self.connections().iter().for_each(|outbox| outbox.close(reason));
    }

    /// Subscribes `outbox` and takes the snapshot from which its retained messages are sent: later changes are delivered,
    /// changes in the snapshot are not. An existing subscription to the same filter is replaced without losing messages in
    /// transit.
    ///
    /// The outbox gets [`Item::Replay`] with `replay` at the position of the retained messages, behind everything older
    /// from other subscriptions of the connection.
    pub fn subscribe<'a>(
        &self,
        outbox: &Arc<Outbox>,
        replay: u64,
        filters: impl IntoIterator<Item = (&'a TopicFilter, DeliveryOptions)>,
        take_snapshot: impl FnOnce() -> StateSnapshot,
    ) -> StateSnapshot {
        // Before the index is locked: with many rules it takes long to find out.
        let among = |(filter, options)| (filter, outbox.access().among(filter), options);
        let filters: Vec<_> = filters.into_iter().map(among).collect();
        let mut index = self.index.lock();
        let snapshot = take_snapshot();
        for (filter, among, options) in filters {
            index.subscribe(outbox.id(), filter, among, options, snapshot.revision);
        }
        index.place_replay(outbox, replay, snapshot.revision);
        snapshot
    }

    /// The filters to which `outbox` is subscribed, with their options.
    #[must_use]
    pub fn subscriptions_of(&self, outbox: &Outbox) -> Vec<(TopicFilter, DeliveryOptions)> {
        self.index.lock().subscriptions_of(outbox.id())
    }

    /// The number of filters to which `outbox` is subscribed.
    #[must_use]
    pub fn subscription_count_of(&self, outbox: &Outbox) -> usize {
        self.index.lock().subscription_count_of(outbox.id())
    }

    /// Whether `outbox` is subscribed to `filter`.
    #[must_use]
    pub fn is_subscribed(&self, outbox: &Outbox, filter: &TopicFilter) -> bool {
        self.index.lock().is_subscribed(outbox.id(), filter)
    }

    /// Applies other rules to the subscriptions of `outbox`, and to the messages that wait for it. Returns the subscriptions with
    /// which the client may read more than before.
    pub fn narrow(&self, outbox: &Outbox) -> Vec<(TopicFilter, DeliveryOptions)> {
        let mut subscriptions = self.subscriptions_of(outbox);
        subscriptions.retain(|(filter, options)| {
            let among = outbox.access().among(filter);
            self.index.lock().narrow(outbox.id(), filter, among, *options)
        });
        outbox.withdraw_unreadable();
        subscriptions
    }

    /// Attaches a connection and restores the subscriptions of its session, each from after a revision. The items in
    /// `replays` are queued in this order, each behind everything up to a position.
    pub fn attach<'a>(
        &self,
        outbox: &Arc<Outbox>,
        filters: impl IntoIterator<Item = (&'a TopicFilter, DeliveryOptions, u64)>,
        replays: impl IntoIterator<Item = (u64, MessagePosition)>,
    ) {
        let among = |(filter, options, after)| (filter, outbox.access().among(filter), options, after);
        let filters: Vec<_> = filters.into_iter().map(among).collect();
        let mut index = self.index.lock();
        if outbox.is_persistent() && filters.is_empty() {
            // No stored message is for this session.
            let _ = outbox.go_live(index.dispatched_revision);
        }
        index.insert(outbox);
        for (filter, among, options, after) in filters {
            index.subscribe(outbox.id(), filter, among, options, after);
        }
        for (replay, position) in replays {
            outbox.push_replay(replay, position);
        }
        drop(index);
        self.backlog.notify_one();
    }

    /// Examines `count` connections from `first` on. Returns the dispatched revision, the sessions that have received everything up to
    /// it while their persisted cursor is older, and the next connection.
    #[must_use]
    pub fn idle_sessions(&self, first: ConnectionId, count: usize) -> (u64, Vec<Arc<Outbox>>, Option<ConnectionId>) {
        let index = self.index.lock();
        let (revision, mut outboxes) = (index.dispatched_revision, index.outboxes_from(first));
        let is_idle = |outbox: &&Arc<Outbox>| outbox.is_persistent() && outbox.cursor_is_stale(revision);
        let idle = outboxes.by_ref().take(count).filter(is_idle).cloned().collect();
        (revision, idle, outboxes.next().map(|outbox| outbox.id()))
    }

    /// The dispatched revision, if `outbox` has received everything up to it and its persisted cursor is more than `lag` revisions older.
    #[must_use]
    pub fn idle_revision(&self, outbox: &Outbox, lag: u64) -> Option<u64> {
        let index = self.index.lock();
        Some(index.dispatched_revision).filter(|revision| outbox.cursor_is_stale(revision.saturating_sub(lag)))
    }

    /// Ends subscriptions: the outbox gets nothing more for them.
    pub fn unsubscribe<'a>(&self, outbox: &Arc<Outbox>, filters: impl IntoIterator<Item = &'a TopicFilter>) {
        let mut index = self.index.lock();
        for filter in filters {
            index.unsubscribe(outbox.id(), filter);
        }
    }

    /// Delivers an event of QoS 0, which is not in the log, received at log time `received_at_us`.
    pub fn dispatch_event(&self, event: Event, received_at_us: u64) {
        self.dispatch_event_after(0, event, received_at_us);
    }

    /// As [`dispatch_event`](Self::dispatch_event), once the changes up to the revision `after` are dispatched.
    pub fn dispatch_event_after(&self, after: u64, event: Event, received_at_us: u64) {
        self.dispatch_unlogged(after, event, received_at_us, true);
    }

    /// As [`dispatch_event_after`](Self::dispatch_event_after). Sinks and the sources of other clusters get the event only if it `is_for_sinks`.
    pub fn dispatch_unlogged(&self, after: u64, event: Event, received_at_us: u64, is_for_sinks: bool) {
        self.taps.dispatch_event(&event, received_at_us, is_for_sinks);
        let message = Message::of_event(event, received_at_us);
        let message = if is_for_sinks { message } else { message.unstored() };
        let mut index = self.index.lock();
        index.event_roots.note(message.topic());
        let through = index.dispatched_revision;
        if after > through {
            index.early.hold(after, message.detach());
            self.match_early(&mut index, through);
        } else {
            self.match_event(&mut index, message);
        }
        self.hand_out(&mut index, through);
    }

    fn match_event(&self, index: &mut Index, message: Message) {
        self.dropped.fetch_add(index.miss(&message), Ordering::Relaxed);
        index.match_live(message);
    }

    /// Matches the events that have waited for the changes up to `revision`.
    fn match_early(&self, index: &mut Index, revision: u64) {
        while let Some(message) = index.early.pop_through(revision) {
            self.match_event(index, message);
        }
    }

    /// Delivers an event of QoS 0, which is not in the log, to the connection `id`, selected by a shared subscription.
    pub fn deliver_event(&self, id: ConnectionId, subscription_id: Option<u32>, event: Event, received_at_us: u64) {
        let may_read = |outbox: &Arc<Outbox>| outbox.access().permissions().may_read(&event.topic);
        let Some(outbox) = self.connection(id).filter(may_read) else {
            return;
        };
        let pushed = outbox.push(vec![Delivery {
            message: Arc::new(Message::of_event(event, received_at_us).detach()),
            qos: QoS::AtMostOnce,
            retain: false,
            subscription_ids: subscription_id.into_iter().collect(),
            shared: true,
            latest: false,
        }]);
        self.delivered.fetch_add(pushed.taken, Ordering::Relaxed);
        self.dropped.fetch_add(pushed.dropped, Ordering::Relaxed);
    }

    /// Delivers all changes of `ring`, from the start of the process until its end.
    pub async fn dispatch(self: Arc<Self>, ring: Arc<ChangeRing>) {
        let mut end = ring.end();
        let mut position = 0;
        loop {
            match ring.read(position, DISPATCH_BATCHES_MAX) {
                Read::Gap { next, .. } if planted(Bug::P17) => position = next,
                Read::Gap {
                    next,
                    revision,
                    has_events,
                } => {
                    self.skip_through(revision, has_events);
                    self.taps.skip();
                    self.watches.skip_through(revision);
                    self.recent.skip_through(revision);
                    position = next;
                }
                Read::Batches(batches, _) if batches.is_empty() => {
                    if end.changed().await.is_err() {
                        return;
                    }
                }
                Read::Batches(batches, next) => {
                    position = next;
                    self.dispatch_batches(&batches);
                    for batch in &batches {
                        self.watches.dispatch(batch);
                        self.taps.dispatch(batch);
                    }
                    self.recent.dispatch(&batches);
                    // Let the tasks that were just woken run on this thread.
                    tokio::task::yield_now().await;
                }
            }
        }
    }

    /// Handles changes up to `revision` that can no longer be dispatched: the connections read them from stored state.
    /// If there may be events among them, those that may have missed one of QoS 1 or 2 are closed.
    fn skip_through(&self, revision: u64, has_events: bool) {
        let mut index = self.index.lock();
        let dispatched_revision = index.dispatched_revision;
        let outboxes: Vec<_> = index.outboxes_from(0).cloned().collect();
        let mut closed = 0;
        for outbox in outboxes {
            if has_events && !outbox.is_persistent() && index.expects_events(outbox.id()) {
                outbox.close(ReasonCode::QuotaExceeded);
                closed += 1;
            } else {
                outbox.fall_behind(dispatched_revision);
                index.set_behind(outbox.id(), true);
            }
        }
        index.dispatched(revision);
        self.match_early(&mut index, revision);
        self.hand_out(&mut index, revision);
        drop(index);
        match closed {
            0 => tracing::debug!(revision, "changes skipped: connections read them from the state"),
            _ => tracing::warn!(
                revision,
                closed,
                "changes skipped: connections that may have missed events are closed"
            ),
        }
        self.backlog.notify_one();
    }

    fn dispatch_batches(&self, batches: &[Arc<ChangeBatch>]) {
        let mut index = self.index.lock();
        for batch in batches {
            let events = batch
                .changes
                .iter()
                .filter(|change| matches!(change.kind, ChangeKind::Event { retain: false, .. }));
            events.for_each(|event| index.event_roots.note(&event.topic));
            if index.has_subscriptions() {
                for change in &batch.changes {
                    self.match_early(&mut index, change.revision.saturating_sub(1));
                    match Message::of_change(change, batch.log_time_us) {
                        message if message.is_state() => index.match_live(message),
                        message => self.match_event(&mut index, message),
                    }
                }
            }
            self.match_early(&mut index, batch.revision);
            if index.places_replays(batch.revision) {
                // Deliver these before anything later than the new snapshot: otherwise the client would end with the older
                // value.
                self.hand_out(&mut index, batch.revision);
            }
            index.dispatched(batch.revision);
        }
        let through = index.dispatched_revision;
        self.hand_out(&mut index, through);
    }

    /// Passes the matched messages to the outboxes, which then have everything up to revision `through`.
    fn hand_out(&self, index: &mut Index, through: u64) {
        let (mut delivered, mut dropped) = (0, 0);
        let mut behind = Vec::new();
        index.shares.drain(|outbox, deliveries| {
            let pushed = outbox.push(deliveries);
            delivered += pushed.taken;
            dropped += pushed.dropped;
            if pushed.missed_status {
                outbox.fall_behind(through);
            }
            if pushed.is_behind || pushed.missed_status {
                behind.push(outbox.id());
            }
        });
        self.delivered.fetch_add(delivered, Ordering::Relaxed);
        self.dropped.fetch_add(dropped, Ordering::Relaxed);
        if !behind.is_empty() {
            self.fallen_behind.fetch_add(behind.len() as u64, Ordering::Relaxed);
            behind.into_iter().for_each(|id| index.set_behind(id, true));
            self.backlog.notify_one();
        }
    }
}
