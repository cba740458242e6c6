//! Resumes a persistent session from its row in the state, on any node.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use banyan_broker::{Delivery, DeliveryOptions, Message, Outbox, qos_of};
use banyan_core::command::SessionSubscription;
use banyan_core::delivery_outcome::DropCause;
use banyan_core::position::MessagePosition;
use banyan_core::state::{Session, StateSnapshot};
use banyan_core::store::StoreError;
use banyan_core::topic::{FilterTrie, SubscriptionFilter, ViewFilter};
use banyan_mqtt::connection::effect::{InFlight, Resumed};
use banyan_mqtt::connection::subscribe::{Subscription, SubscriptionOptions};
use banyan_mqtt::packet::QoS;
use banyan_runtime::blocking;
use bytes::Bytes;

use crate::replay::{Replay, ReplayFilter};
use crate::{Context, DeliverySettings, Driver, Recording};

/// A message in flight on the previous connection.
pub struct Resend {
    /// The packet identifier of the previous delivery.
    pub packet_id: u16,
    /// The position of the message.
    pub position: MessagePosition,
    /// Its QoS.
    pub qos: QoS,
    /// If it is not stored, then retention has dropped it.
    pub overdue: bool,
    /// The shared subscription that delivered the message, if any.
    shared: Option<Bytes>,
    subscriptions: Arc<ResumedSubscriptions>,
}

/// Index of the subscriptions of a session. There may be thousands, and each message needs a lookup.
#[derive(Default)]
struct ResumedSubscriptions {
    plain: FilterTrie<(), ResumedSubscription>,
    /// Shared subscriptions, by the text of their filters.
    shared: BTreeMap<Bytes, ResumedSubscription>,
    /// Whether one of them has `banyan-deliver=latest`.
    has_latest: bool,
}

#[derive(Clone, Copy)]
struct ResumedSubscription {
    retain_as_published: bool,
    subscription_id: Option<u32>,
    since: u64,
}

/// Largest number of replays when a session is resumed. Each has the retained messages of one revision.
const REPLAYS_MAX: usize = 1_024;

impl Resend {
    /// Why the message is lost if it is not stored. For `banyan-deliver=latest`, a newer value may have replaced it before it was in flight.
    pub(crate) fn cause_of_loss(&self) -> DropCause {
        match self.subscriptions.has_latest && !self.overdue {
            true => DropCause::Late,
            false => DropCause::Retention,
        }
    }

    /// RETAIN and subscription identifiers for sending `message` again: the same as before, unless the client has
    /// changed its subscriptions.
    #[must_use]
    pub fn options_for(&self, message: &Message) -> (bool, Vec<u32>) {
        let mut matching: Vec<ResumedSubscription> = Vec::new();
        match &self.shared {
            Some(text) => matching.extend(self.subscriptions.shared.get(text)),
            None => {
                let plain = &self.subscriptions.plain;
                plain.for_each_match(message.topic(), &mut |(), subscription| matching.push(*subscription));
            }
        }
        let is_live =
            |subscription: &ResumedSubscription| self.shared.is_some() || subscription.since < self.position.revision;
        if matching.iter().any(is_live) {
            let live = matching.into_iter().filter(is_live);
            let (retain, ids): (Vec<bool>, Vec<Option<u32>>) = live
                .map(|subscription| (subscription.retain_as_published, subscription.subscription_id))
                .unzip();
            let retain = message.retain() && retain.contains(&true);
            return (retain, ids.into_iter().flatten().collect());
        }
        // The message is older than the subscription, so it was sent as a retained message.
        let first = matching
            .into_iter()
            .find_map(|subscription| subscription.subscription_id);
        (message.retain(), first.into_iter().collect())
    }
}

/// Whether `fence` is the current connection of `session`.
#[must_use]
pub fn is_of(session: &Session, fence: u64) -> bool {
    session.connection.is_some_and(|connection| connection.fence == fence)
}

/// Adds the messages in `snapshot` that shared subscriptions have assigned to the session's connection to `outbox`, except
/// those that are being sent already, as far as it has room.
///
/// # Errors
/// The state could not be read.
pub fn begin_assigned(
    session: &Session,
    outbox: &Outbox,
    snapshot: &StateSnapshot,
    mut sending: Vec<MessagePosition>,
) -> Result<(), StoreError> {
    sending.sort_unstable();
    let mut sending = sending.into_iter().peekable();
    let mut unsent = session.assigned.iter().filter(|((position, _), _)| {
        while sending.next_if(|sent| sent < position).is_some() {}
        sending.next_if_eq(position).is_none()
    });
    let (mut deliveries, mut room) = (Vec::new(), outbox.assigned_bytes_max());
    while room > 0
        && let Some(((position, text), qos)) = unsent.next()
    {
        let change = blocking::read(snapshot.may_block(), || snapshot.message_at(*position))?;
        let (Some(change), Some(row)) = (change, session.subscriptions.get(text)) else {
            continue;
        };
        let group = snapshot.group(row.subscription.filter.as_str());
        let assignment = group.map(|group| group.assignment_of(*position)).unwrap_or_default();
        let message = Message::of_change(&change, snapshot.log_time_us).assigned(assignment);
        room = room.saturating_sub(message.bytes());
        let SessionSubscription {
            options,
            subscription_id,
            ..
        } = &row.subscription;
        let ids = subscription_id.iter().copied().collect();
        deliveries.push(Delivery::assigned(message, *qos, options.retain_as_published, ids));
    }
    let log_index = snapshot.applied.map_or(0, |applied| applied.index);
    outbox.begin_assigned(deliveries, unsent.next().is_some(), log_index);
    Ok(())
}

/// Creates the driver of a stored `session`, and restores its position and its replays in `outbox`, which was just
/// registered.
#[must_use]
pub fn resume(context: &Arc<Context>, session: &Session, outbox: &Arc<Outbox>, settings: &DeliverySettings) -> Driver {
    let mut plain = Vec::new();
    let mut replays: BTreeMap<MessagePosition, VecDeque<ReplayFilter>> = BTreeMap::new();
    for row in session.subscriptions.values() {
        let SubscriptionFilter::Plain(filter) = &row.subscription.filter else {
            continue;
        };
        if ViewFilter::of(filter).is_some() {
            continue;
        }
        let options = &row.subscription.options;
        plain.push((
            filter,
            DeliveryOptions {
                retained: true,
                qos: qos_of(options.qos),
                no_local: options.no_local,
                retain_as_published: options.retain_as_published,
                subscription_id: row.subscription.subscription_id,
                latest: row.subscription.latest,
            },
            row.since,
        ));
        if let Some(from) = &row.subscription.replay {
            let retained = ReplayFilter {
                filter: filter.clone(),
                qos: qos_of(options.qos),
                no_local: options.no_local,
                subscription_id: row.subscription.subscription_id,
                from: from.clone(),
            };
            let moment = moment(session.cursor, row.since);
            replays.entry(moment).or_default().push_back(retained);
        }
    }
    let first = plain.iter().map(|(.., since)| MessagePosition::end_of(*since)).min();
    outbox.skip_through(session.cursor.max(first.unwrap_or_default()));
    // The cursor may lie within its revision.
    outbox.set_persisted_cursor(session.cursor.revision.saturating_sub(1));
    merge_earliest(&mut replays);
    let replays: BTreeMap<u64, Replay> = (1..)
        .zip(replays)
        .map(|(number, (moment, filters))| (number, Replay::resumed(filters, moment, settings.snapshot_lease)))
        .collect();
    let places: Vec<_> = replays
        .iter()
        .map(|(number, replay)| (*number, replay.moment()))
        .collect();
    context.broker.attach(outbox, plain, places);
    Driver::new(context, Arc::clone(outbox), Recording::All, settings).resume(session, resends(session), replays)
}

/// The position whose retained messages a replay sends: not before the subscription. Everything later follows the
/// cursor.
fn moment(cursor: MessagePosition, since: u64) -> MessagePosition {
    cursor.max(MessagePosition::end_of(since))
}

/// Reduces the number of positions to [`REPLAYS_MAX`] by merging the earliest into the next one. The client receives
/// changes between merged positions twice: as a message and in the replay.
fn merge_earliest(replays: &mut BTreeMap<MessagePosition, VecDeque<ReplayFilter>>) {
    let excess = replays.len().saturating_sub(REPLAYS_MAX);
    let earliest: Vec<_> = (0..excess).filter_map(|_| replays.pop_first()).collect();
    if let Some(mut next) = replays.first_entry() {
        next.get_mut()
            .extend(earliest.into_iter().flat_map(|(_, filters)| filters));
    }
}

fn resends(session: &Session) -> VecDeque<Resend> {
    let unanswered: Vec<_> = session.in_flight.iter().filter(|message| !message.received).collect();
    if unanswered.is_empty() {
        return VecDeque::new();
    }
    let mut subscriptions = ResumedSubscriptions::default();
    for row in session.subscriptions.values() {
        let subscription = ResumedSubscription {
            retain_as_published: row.subscription.options.retain_as_published,
            subscription_id: row.subscription.subscription_id,
            since: row.since,
        };
        subscriptions.has_latest |= row.subscription.latest;
        match &row.subscription.filter {
            SubscriptionFilter::Plain(filter) => drop(subscriptions.plain.insert(filter, (), subscription)),
            SubscriptionFilter::Shared(_) => drop(subscriptions.shared.insert(row.text().clone(), subscription)),
        }
    }
    let subscriptions = Arc::new(subscriptions);
    unanswered
        .into_iter()
        .map(|in_flight| Resend {
            packet_id: in_flight.packet_id,
            position: in_flight.position,
            qos: qos_of(in_flight.qos),
            overdue: in_flight.overdue,
            shared: in_flight.shared.clone(),
            subscriptions: Arc::clone(&subscriptions),
        })
        .collect()
}

/// The parts of `session` that the MQTT connection needs.
#[must_use]
pub fn resumed(session: &Session) -> Resumed {
    let stored = session.subscriptions.values().map(|row| &row.subscription);
    let subscriptions = stored.map(|stored| (stored.filter.clone(), subscription_of(stored)));
    let in_flight = session.in_flight.iter().map(|in_flight| InFlight {
        packet_id: in_flight.packet_id,
        qos: qos_of(in_flight.qos),
        received: in_flight.received,
    });
    Resumed {
        subscriptions: subscriptions.collect(),
        inbound: session.inbound.clone(),
        in_flight: in_flight.collect(),
    }
}

/// The options of a stored subscription.
pub(crate) fn subscription_of(stored: &SessionSubscription) -> Subscription {
    Subscription {
        options: SubscriptionOptions {
            qos: qos_of(stored.options.qos),
            no_local: stored.options.no_local,
            retain_as_published: stored.options.retain_as_published,
        },
        subscription_id: stored.subscription_id,
        latest: stored.latest,
    }
}
