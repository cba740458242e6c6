//! The oldest message of each group. Alarms and metrics do not contain its topic, which their readers may have no right to see.

use std::collections::BTreeMap;
use std::time::Duration;

use banyan_core::position::MessagePosition;
use banyan_core::state::{Change, Group, StateSnapshot, Unacknowledged};
use banyan_core::tenant::Qualified;
use banyan_runtime::log_limit::LogLimit;
use bytes::Bytes;
use tokio::time::Instant;

use super::Ages;
use super::timeouts::timeout_of;
use crate::counts::quoted;

/// A group with a connected member is stuck if its oldest message stays the same for this long, and for its timeout.
const UNCHANGED_MAX: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Report {
    /// The age of the oldest message of all groups, and the number of its deliveries.
    pub(super) age: Duration,
    pub(super) deliveries: u32,
    /// The messages of all groups that no member has.
    pub(super) waiting_count: u64,
    pub(super) alarm: Option<String>,
}

#[derive(Default)]
pub(super) struct Stuck {
    /// The oldest message of each group, and since when it is the oldest. The key is the text of the group.
    since: BTreeMap<Bytes, (MessagePosition, Instant)>,
    /// The last message in the log, with the number of its failures.
    logged: Option<(MessagePosition, u32)>,
    lines: LogLimit,
}

impl Stuck {
    /// All nodes find the same, so only the leader raises the alarm and logs.
    pub(super) fn check(&mut self, snapshot: &StateSnapshot, ages: &Ages, is_leader: bool) -> Report {
        let former = std::mem::take(&mut self.since);
        let mut oldest = None;
        let mut stuck = Vec::new();
        for group in snapshot.groups_after(None) {
            let text = group.filter().as_bytes();
            let message = snapshot.oldest_of(group);
            let first = match &message {
                Some(message) => Some((message.position, message.deliveries())),
                None => group.cursor().and_then(MessagePosition::next).map(|next| (next, 0)),
            };
            oldest = oldest.into_iter().chain(first).min();
            let Some(message) = message else { continue };
            let unchanged = former.get(text).filter(|(position, _)| *position == message.position);
            let (position, since) = unchanged.copied().unwrap_or((message.position, ages.now));
            self.since.insert(text.clone(), (position, since));
            let patience = group
                .policy()
                .and_then(timeout_of)
                .unwrap_or_default()
                .max(UNCHANGED_MAX);
            if message.has_failed_alone() || group.connected_count() > 0 && ages.now >= since + patience {
                stuck.push((group, message));
            }
        }
        let mut alarm = None;
        if is_leader && let Some((group, message)) = stuck.iter().min_by_key(|(_, message)| message.position) {
            alarm = Some(self.report(snapshot, ages, group, message, stuck.len() - 1));
        }
        Report {
            age: oldest
                .map(|(position, _)| read(snapshot, ages, position).1)
                .unwrap_or_default(),
            deliveries: oldest.map_or(0, |(_, deliveries)| deliveries),
            waiting_count: snapshot.groups_after(None).map(Group::waiting_count).sum(),
            alarm,
        }
    }

    /// Logs a message that is stuck, and returns the detail of the alarm.
    fn report(
        &mut self,
        snapshot: &StateSnapshot,
        ages: &Ages,
        group: &Group,
        message: &Unacknowledged,
        others: usize,
    ) -> String {
        let (change, age) = read(snapshot, ages, message.position);
        let name = group.filter().group();
        let deliveries = message.deliveries();
        let holder = message.holder.as_deref().map(|holder| Qualified::of_bytes(holder).name);
        let state = Some((message.position, message.retry.deliveries));
        if self.logged != state && self.lines.pass().is_some() {
            self.logged = state;
            tracing::warn!(
                group = Qualified::of(name).name,
                tenant = Qualified::of(name).tenant,
                topic = change.as_ref().map(|change| change.topic.as_str()),
                cursor = %message.position,
                age_s = age.as_secs(),
                deliveries,
                holder,
                "message of a group is stuck"
            );
        }
        let place = holder.map_or_else(
            || "waits for another".to_owned(),
            |holder| format!("is with {}", quoted(holder)),
        );
        let others = if others > 0 {
            format!("; so are {others} more")
        } else {
            String::new()
        };
        format!(
            "group {} is stuck: message {} is {} s old, has had {deliveries} {}, and {place}{others}",
            quoted(name),
            message.position,
            age.as_secs(),
            if deliveries == 1 { "delivery" } else { "deliveries" },
        )
    }
}

/// The message at `position` if it is stored, and its age.
fn read(snapshot: &StateSnapshot, ages: &Ages, position: MessagePosition) -> (Option<Change>, Duration) {
    match snapshot.message_at(position) {
        Ok(Some(change)) => {
            let age = Duration::from_micros(ages.of(&change));
            (Some(change), age)
        }
        _ => (None, ages.samples.age_of(position.revision, ages.now).0),
    }
}
