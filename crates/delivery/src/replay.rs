//! The retained messages of one SUBSCRIBE, or of the subscriptions of a resumed session: the state at one *moment*, as
//! fast as the client accepts it.
//!
//! A replay reads its snapshot in chunks, so its memory use does not depend on the number of messages. Changes after the
//! moment wait in the outbox. A snapshot that is unused for the duration of its lease is dropped, because it prevents old data
//! from being reclaimed; so is one that a node under pressure [recalls](Memory::recalls). Then a replay whose progress is in the replicated state continues in a newer snapshot, where it skips
//! what has changed since: those values follow as messages. Any other replay starts again at a newer moment, and reports
//! it to clients that keep track (`reset=on`).

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use banyan_broker::{Marker, Message};
use banyan_budget::Memory;
use banyan_core::command::ReplayFrom;
use banyan_core::position::MessagePosition;
use banyan_core::state::StateSnapshot;
use banyan_core::store::StoreError;
use banyan_core::topic::{SubscriptionFilter, TopicFilter};
use banyan_mqtt::connection::effect::SubscribeRequest;
use banyan_mqtt::packet::QoS;
use banyan_security::Access;
use bytes::Bytes;
use tokio::time::Instant;

use crate::rows::Rows;

/// Interval at which the holder of a snapshot looks whether the node needs its memory.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Chunks read before the task yields to others.
const CHUNKS_MAX: usize = 16;

/// A subscription with unsent retained messages.
#[derive(Debug, Clone)]
pub struct ReplayFilter {
    /// The filter.
    pub filter: TopicFilter,
    /// Maximum QoS of the deliveries.
    pub qos: QoS,
    /// Whether to skip messages published by the client itself.
    pub no_local: bool,
    /// Subscription Identifier.
    pub subscription_id: Option<u32>,
    /// The position from which to continue.
    pub from: ReplayFrom,
}

/// The retained messages to send.
pub struct Replay {
    /// The unfinished subscriptions, starting with the one that is being sent.
    filters: VecDeque<ReplayFilter>,
    /// The finished ones, in order. They are sent again if the replay starts again.
    finished: Vec<ReplayFilter>,
    /// Later messages are not sent.
    moment: MessagePosition,
    snapshot: Option<StateSnapshot>,
    lease: Duration,
    /// When the snapshot was last read.
    read_at: Instant,
    /// When the lease was last checked.
    checked_at: Instant,
    rows: Option<Rows>,
    /// The QoS of the next message, if it was [put back](Self::put_back).
    put_back_qos: Option<QoS>,
    /// Whether the replay contains everything although the client has requested changes, or has received a part before.
    is_reset: bool,
    /// Whether the client must learn of a reset: it has requested changes since a revision, a marker, or annotations.
    reports_reset: bool,
    /// Whether a marker follows the last message, and its Subscription Identifier.
    marker: Option<Option<u32>>,
}

/// The next step of a replay.
pub enum Next<'a> {
    /// Send this message, which remains available until [`Replay::advance`] or [`Replay::take`] is called, with the
    /// revision that [`Replay::reset`] returns.
    Message(&'a Message, &'a ReplayFilter, Option<u64>),
    /// All messages of this subscription were sent.
    Finished(TopicFilter),
    /// Many rows were read and few matched: yield to other tasks.
    Yield,
    /// All messages were sent.
    Done,
}

impl Replay {
    /// Creates the replay for `request`, with the contents of `snapshot`. An unused snapshot is dropped after `lease`; `annotates`:
    /// whether the client has requested annotations. Shared subscriptions have no replay (§4.8.2).
    #[must_use]
    pub fn of_subscribe(request: &SubscribeRequest, snapshot: StateSnapshot, lease: Duration, annotates: bool) -> Self {
        let is_reset = request
            .since
            .is_some_and(|since| since < snapshot.compacted_revision || since > snapshot.revision);
        let from = replay_from(request.since.filter(|_| !is_reset));
        let filters = request.subscriptions.iter().filter(|new| new.sends_retained());
        let filters = filters.filter_map(|new| {
            let SubscriptionFilter::Plain(filter) = &new.filter else {
                return None;
            };
            Some(ReplayFilter {
                filter: filter.clone(),
                qos: new.subscription.options.qos,
                no_local: new.subscription.options.no_local,
                subscription_id: new.subscription.subscription_id,
                from: from.clone(),
            })
        });
        let first = request.subscriptions.first();
        let marker = first.and_then(|new| new.subscription.subscription_id);
        Self {
            is_reset,
            reports_reset: request.since.is_some() || request.marker || annotates,
            marker: request.marker.then_some(marker),
            ..Self::new(
                filters.collect(),
                MessagePosition::end_of(snapshot.revision),
                Some(snapshot),
                lease,
            )
        }
    }

    /// Continues the replays of a resumed session: the unsent messages of `filters` at `moment`.
    #[must_use]
    pub fn resumed(filters: VecDeque<ReplayFilter>, moment: MessagePosition, lease: Duration) -> Self {
        Self {
            reports_reset: true,
            ..Self::new(filters, moment, None, lease)
        }
    }

    fn new(
        filters: VecDeque<ReplayFilter>,
        moment: MessagePosition,
        snapshot: Option<StateSnapshot>,
        lease: Duration,
    ) -> Self {
        Self {
            filters,
            finished: Vec::new(),
            moment,
            snapshot,
            lease,
            read_at: Instant::now(),
            checked_at: Instant::now(),
            rows: None,
            put_back_qos: None,
            is_reset: false,
            reports_reset: false,
            marker: None,
        }
    }

    /// The moment of the replay. Later messages are delivered after it.
    #[must_use]
    pub fn moment(&self) -> MessagePosition {
        self.moment
    }

    /// The revision of the replay, if the client must learn that it starts from the beginning.
    #[must_use]
    pub fn reset(&self) -> Option<u64> {
        (self.is_reset && self.reports_reset).then_some(self.moment.revision)
    }

    /// The marker to send after the last message, if any.
    #[must_use]
    pub fn marker(&self) -> Option<Marker> {
        self.marker.map(|subscription_id| Marker {
            revision: self.moment.revision,
            subscription_id,
            reset: self.reset(),
        })
    }

    /// When the lease of the snapshot must be checked.
    #[must_use]
    pub fn lease_check(&self) -> Option<Instant> {
        self.snapshot.as_ref().map(|_| self.checked_at + CHECK_INTERVAL)
    }

    /// Drops the snapshot if its lease has ended, or the node needs its `memory`.
    pub fn end_lease(&mut self, now: Instant, memory: &Memory) {
        let pause = now.saturating_duration_since(self.read_at);
        let has_ended =
            |snapshot: &StateSnapshot| pause >= self.lease || memory.recalls(snapshot.outdated_bytes(), pause);
        self.checked_at = now;
        if self.snapshot.as_ref().is_some_and(has_ended) {
            self.snapshot = None;
            self.rows = None;
        }
    }

    /// Whether it needs a snapshot to continue: [`read_from`](Self::read_from) or [`restart`](Self::restart).
    #[must_use]
    pub fn needs_snapshot(&self) -> bool {
        self.snapshot.is_none()
    }

    /// Continues in a newer snapshot, which also contains the rest of the replay.
    pub fn read_from(&mut self, snapshot: StateSnapshot) {
        self.snapshot = Some(snapshot);
        self.read_at = Instant::now();
    }

    /// Starts again with everything in `snapshot`.
    pub fn restart(&mut self, snapshot: StateSnapshot) {
        let finished = std::mem::take(&mut self.finished);
        self.filters = finished.into_iter().chain(self.filters.drain(..)).collect();
        for filter in &mut self.filters {
            filter.from = replay_from(None);
        }
        self.moment = MessagePosition::end_of(snapshot.revision);
        self.is_reset = true;
        self.read_from(snapshot);
    }

    /// Stops sending messages for `filters`.
    pub fn unsubscribe(&mut self, filters: &BTreeSet<TopicFilter>) {
        let first = self
            .filters
            .front()
            .is_some_and(|first| filters.contains(&first.filter));
        self.filters.retain(|pending| !filters.contains(&pending.filter));
        self.finished.retain(|finished| !filters.contains(&finished.filter));
        if first {
            (self.rows, self.put_back_qos) = (None, None);
        }
    }

    /// Applies other rules to what is still to be read.
    pub fn narrow(&mut self, access: &Access) {
        self.put_back_qos = None;
        if let (Some(rows), Some(first)) = (&mut self.rows, self.filters.front()) {
            rows.narrow(access.readable(Some(&first.filter)));
        }
    }

    /// Returns the next step for `client_id`, which may read what `access` permits.
    ///
    /// # Errors
    /// The state could not be read.
    pub fn next(&mut self, client_id: &Bytes, access: &Access) -> Result<Next<'_>, StoreError> {
        self.put_back_qos = None;
        let Some(filter) = self.filters.front_mut() else {
            return Ok(Next::Done);
        };
        let Some(snapshot) = &self.snapshot else {
            return Ok(Next::Yield);
        };
        let rows = self.rows.get_or_insert_with(|| {
            let is_kept = match filter.from {
                ReplayFrom::Topics { .. } => true,
                ReplayFrom::Changes { after } => snapshot.has_deletions_after(after),
            };
            if !is_kept {
                // Deletions after this position may no longer be stored, so replay all topics.
                filter.from = ReplayFrom::Topics { after: None };
                self.is_reset = true;
            }
            Rows::new(
                snapshot,
                &filter.filter,
                access.readable(Some(&filter.filter)),
                &filter.from,
            )
        });
        self.read_at = Instant::now();
        for _ in 0..CHUNKS_MAX {
            while let Some(message) = rows.front() {
                let is_later = message.position().is_none_or(|position| position > self.moment);
                let is_own = filter.no_local && message.is_from(client_id); // [MQTT-3.8.3-3]
                if !is_later && !is_own {
                    break;
                }
                filter.from = rows.behind(message);
                rows.pop();
            }
            if rows.front().is_some() {
                break;
            }
            if !rows.read_chunk(snapshot)? {
                self.rows = None;
                let Some(filter) = self.filters.pop_front() else {
                    return Ok(Next::Done);
                };
                let finished = filter.filter.clone();
                self.finished.push(filter);
                return Ok(Next::Finished(finished));
            }
        }
        let reset = self.reset();
        match (self.rows.as_ref().and_then(Rows::front), self.filters.front()) {
            (Some(message), Some(filter)) => Ok(Next::Message(message, filter, reset)),
            _ => Ok(Next::Yield),
        }
    }

    /// Notes that the message that [`next`](Self::next) has just returned cannot be sent with `qos` now. A large one is freed,
    /// and read again later.
    pub fn put_back(&mut self, qos: QoS) {
        self.rows.iter_mut().for_each(Rows::put_back);
        self.put_back_qos = Some(qos);
    }

    /// The QoS of the message that was put back. While the client's window has no room for it, [`next`](Self::next) would only
    /// extend the lease.
    #[must_use]
    pub const fn put_back_qos(&self) -> Option<QoS> {
        self.put_back_qos
    }

    /// Subscription Identifier of the subscription that is being sent.
    #[must_use]
    pub fn subscription_id(&self) -> Option<u32> {
        self.filters.front().and_then(|filter| filter.subscription_id)
    }

    /// Removes the message that [`next`](Self::next) has returned.
    pub fn advance(&mut self) {
        self.rows.as_mut().and_then(Rows::pop);
    }

    /// As [`advance`](Self::advance); returns the message, its subscription, and the position to continue from, for the
    /// state.
    pub fn take(&mut self) -> Option<(Message, SubscriptionFilter, ReplayFrom)> {
        let rows = self.rows.as_mut()?;
        let message = rows.pop()?;
        let filter = self.filters.front_mut()?;
        filter.from = rows.behind(&message);
        Some((
            message,
            SubscriptionFilter::Plain(filter.filter.clone()),
            filter.from.clone(),
        ))
    }
}

/// The start of a replay: the changes after revision `since`, or everything.
#[must_use]
pub fn replay_from(since: Option<u64>) -> ReplayFrom {
    match since {
        Some(since) => ReplayFrom::Changes {
            after: MessagePosition::end_of(since),
        },
        None => ReplayFrom::Topics { after: None },
    }
}
