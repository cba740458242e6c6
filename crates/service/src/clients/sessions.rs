//! Counts the undelivered messages of sessions and of shared groups.

use std::collections::BTreeSet;
use std::sync::Arc;

use banyan_core::position::MessagePosition;
use banyan_core::state::{Change, ChangeKind, Group, Session, StateSnapshot, SubscriptionRow, WaitingRow};
use banyan_core::topic::{FilterTrie, SubscriptionFilter};
use banyan_runtime::blocking;
use tokio::sync::Semaphore;

use crate::clients::groups::Ages;
use crate::read::reader::ReadError;

/// Largest number of messages examined per request. Further ones are not counted.
const ROWS_MAX: usize = 50_000;
/// Largest number of pairs of a message and a matching subscription that are examined per request.
const MATCHES_MAX: usize = 50_000_000;
/// Messages per read.
const CHUNK_ROWS: usize = 500;
/// Approximate bytes per read.
const CHUNK_BYTES: usize = 512 * 1024;

/// The undelivered messages of a session.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Lag {
    /// Number of messages.
    pub messages: u64,
    /// Whether the count is incomplete because of the limit per request.
    pub is_partial: bool,
    /// Age of the oldest one, or of the oldest unacknowledged message of its groups, microseconds.
    pub oldest_us: u64,
}

/// The messages of a group that no member has.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GroupLag {
    /// Number of messages.
    pub messages: u64,
    /// Whether the count is incomplete because of the limit per request.
    pub is_partial: bool,
    /// The first one that was never assigned.
    pub first: Option<MessagePosition>,
}

/// Number of requests that examine sessions or groups at a time.
const INSPECTIONS_MAX: usize = 4;

/// Limits the work of requests that examine all sessions or groups.
pub struct Inspector(Arc<Semaphore>);

impl Inspector {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Semaphore::new(INSPECTIONS_MAX)))
    }

    /// Runs `work`, which may examine all sessions or groups of `snapshot`, on a thread that may block.
    pub async fn run<T: Send + 'static>(
        &self,
        snapshot: &StateSnapshot,
        work: impl FnOnce(&StateSnapshot) -> T + Send + 'static,
    ) -> T {
        let slot = Arc::clone(&self.0).acquire_owned().await;
        let snapshot = snapshot.clone();
        blocking::run(move || {
            // The work continues if its request is cancelled.
            let _slot = slot;
            work(&snapshot)
        })
        .await
    }
}

/// Returns the undelivered messages of each of `sessions` in `snapshot`, with one scan for all. Blocks.
///
/// # Errors
/// The state could not be read.
pub fn lags(snapshot: &StateSnapshot, sessions: &[Arc<Session>], ages: &Ages) -> Result<Vec<Lag>, ReadError> {
    let of_groups = |session: &Arc<Session>| {
        let in_flight = session.in_flight.iter().filter(|message| message.shared.is_some());
        let assigned = session.assigned.keys().map(|(position, _)| *position);
        let first = in_flight.map(|message| message.position).chain(assigned.take(1)).min();
        let oldest = first
            .map(|position| message_at(snapshot, position))
            .transpose()?
            .flatten();
        Ok(Lag {
            messages: session.assigned.len() as u64,
            is_partial: false,
            oldest_us: oldest.map_or(0, |change| ages.of(&change)),
        })
    };
    let mut lags = sessions.iter().map(of_groups).collect::<Result<Vec<_>, ReadError>>()?;
    let mut subscriptions: FilterTrie<usize, &SubscriptionRow> = FilterTrie::new();
    for (index, session) in sessions.iter().enumerate() {
        for row in session.subscriptions.values() {
            if let SubscriptionFilter::Plain(filter) = &row.subscription.filter {
                subscriptions.insert(filter, index, row);
            }
        }
    }
    let waiting = sessions.iter().filter(|session| !session.subscriptions.is_empty());
    let after = waiting.map(|session| session.cursor).min();
    let is_partial = scan(snapshot, after, |row| {
        count(&row.change, row.is_latest, &subscriptions, sessions, ages, &mut lags)
    })?;
    for (lag, session) in lags.iter_mut().zip(sessions) {
        lag.is_partial = is_partial && !session.subscriptions.is_empty();
    }
    Ok(lags)
}

/// The message at `position`, if it is stored. Blocks.
///
/// # Errors
/// The state could not be read.
pub fn message_at(snapshot: &StateSnapshot, position: MessagePosition) -> Result<Option<Change>, ReadError> {
    snapshot
        .message_at(position)
        .map_err(|error| ReadError::Unavailable(error.to_string()))
}

/// Returns the messages in `snapshot` that wait for a member of each of `groups`, with one scan for all. Blocks.
///
/// # Errors
/// The state could not be read.
pub fn group_lags(snapshot: &StateSnapshot, groups: &[&Group]) -> Result<Vec<GroupLag>, ReadError> {
    let mut lags = Vec::new();
    let mut cursors = FilterTrie::new();
    for (index, group) in groups.iter().enumerate() {
        lags.push(GroupLag {
            messages: (group.returned_count() + group.paused_count()) as u64,
            ..GroupLag::default()
        });
        if let Some(cursor) = group.cursor() {
            cursors.insert(group.filter().filter(), index, cursor);
        }
    }
    let after = groups.iter().filter_map(|group| group.cursor()).min();
    let is_partial = scan(snapshot, after, |WaitingRow { change, .. }| {
        let waits = change.qos() > 0 && change.expires_at_us().is_none_or(|at_us| at_us > snapshot.log_time_us);
        let mut matches = 0;
        cursors.for_each_match(&change.topic, &mut |index, cursor| {
            matches += 1;
            if let (Some(lag), Some(group)) = (lags.get_mut(*index), groups.get(*index))
                && waits
                && change.position() > *cursor
                && !group.has_given_up(change)
            {
                lag.messages += 1;
                lag.first.get_or_insert(change.position());
            }
        });
        matches
    })?;
    for (lag, group) in lags.iter_mut().zip(groups) {
        lag.is_partial = is_partial && group.cursor().is_some();
        // The group's own count is exact, and includes expired messages until it passes them. It lacks those from before its level.
        if group.waiting_count() > (group.returned_count() + group.paused_count()) as u64 {
            lag.messages = group.waiting_count();
            lag.is_partial = false;
        }
    }
    Ok(lags)
}

/// Passes the stored messages after a position to `count`, which returns the number of matching subscriptions. Returns
/// whether a limit has ended the scan.
fn scan(
    snapshot: &StateSnapshot,
    mut after: Option<MessagePosition>,
    mut count: impl FnMut(&WaitingRow) -> usize,
) -> Result<bool, ReadError> {
    let mut rows = 0;
    let mut matches = 0;
    while rows < ROWS_MAX
        && let Some(position) = after
    {
        let waiting = snapshot.waiting_after(position, CHUNK_ROWS, CHUNK_BYTES);
        let waiting = waiting.map_err(|error| ReadError::Unavailable(error.to_string()))?;
        for row in &waiting.rows {
            if matches >= MATCHES_MAX {
                return Ok(true);
            }
            matches += count(row);
        }
        rows += CHUNK_ROWS;
        after = waiting.next;
    }
    Ok(after.is_some())
}

/// Counts one message for each session that has yet to receive it. Returns the number of matching subscriptions.
fn count(
    change: &Change,
    is_latest: bool,
    subscriptions: &FilterTrie<usize, &SubscriptionRow>,
    sessions: &[Arc<Session>],
    ages: &Ages,
    lags: &mut [Lag],
) -> usize {
    let position = change.position();
    let publisher = match &change.kind {
        ChangeKind::Put { record, .. } => record.publisher_bytes(),
        ChangeKind::Delete(deletion) => deletion.publisher.clone(),
        ChangeKind::Event { event, .. } => event.publisher.clone(),
    };
    let age_us = ages.of(change);
    let mut counted = BTreeSet::new();
    let mut matches = 0;
    subscriptions.for_each_match(&change.topic, &mut |index, row| {
        matches += 1;
        let (Some(session), Some(lag)) = (sessions.get(*index), lags.get_mut(*index)) else {
            return;
        };
        let subscription = &row.subscription;
        let is_own =
            subscription.options.no_local && banyan_core::publisher::client_id(&publisher) == session.client_id;
        let is_due = position > session.cursor && change.revision > row.since && (is_latest || !subscription.latest);
        if is_due && !is_own && counted.insert(*index) {
            lag.messages += 1;
            lag.oldest_us = lag.oldest_us.max(age_us);
        }
    });
    matches
}
