//! Ordered groups: all unacknowledged messages of a key are with one member, in the order of the log.
//!
//! 1. A key belongs to the connected member with the highest hash of key and client identifier, so only the keys of a member that
//!    joins or leaves move. The hash decides assignments: changing it needs a feature level.
//! 2. If the owner of the next message has no room, the whole group waits.
//! 3. The messages of a lost member return, and go to their new owners before any later message.
//! 4. A member that joins takes keys of which others may still have messages. Such a key is *moving*: its next message waits
//!    until those are acknowledged or returned, and the messages after it wait too. That time is a *handover*. There is one too when
//!    the key changes, and when a member unsubscribes with messages. If the members have too many messages to find their keys, and below
//!    the feature level of that, the group assigns nothing during a handover.
//!
//! Nothing is stored for a key.

use std::collections::BTreeSet;
use std::num::NonZeroU8;

use bytes::Bytes;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::assign::payload_bytes;
use crate::limits::GROUP_OWNERS_MAX;
use crate::state::consumers::Consumers;
use crate::state::former::HANDS_OVER_BY_KEY;
use crate::state::rows::{ROW_WORK, Rows, SMALL_WORK};
use crate::state::{Assignment, Group, Session};
use crate::store::StoreError;
use crate::topic::TopicName;

/// The most messages that are read to find the moving keys, and the most comparisons of such a message with an owner.
const HANDOVER_MESSAGES_MAX: usize = 2_048;
const HANDOVER_COMPARISONS_MAX: usize = 64 * 1024;

/// The hashes of the keys of which a client has messages although it does not own them.
pub(super) type MovingKeys = BTreeSet<u64>;

impl Assignment {
    /// The key of a message of `topic`; `None` if its group has no order.
    #[must_use]
    pub fn key_of<'a>(&self, topic: &'a TopicName) -> Option<&'a str> {
        self.key_levels.map(|levels| key_of(topic, levels))
    }
}

fn key_of(topic: &TopicName, levels: NonZeroU8) -> &str {
    let text = topic.as_str();
    let end = text.match_indices('/').nth(usize::from(levels.get()) - 1);
    end.map_or(text, |(end, _)| &text[..end])
}

impl Group {
    /// The number of levels of its keys; `None` if it has no order.
    #[must_use]
    pub fn key_levels(&self) -> Option<NonZeroU8> {
        self.policy.as_ref()?.key_levels
    }

    /// The member for whose room the group waits.
    #[must_use]
    pub fn awaited(&self) -> Option<&Bytes> {
        let is_full = |member: &&Bytes| self.connected.contains(*member) && !self.ready.contains(*member);
        self.awaited.as_ref().filter(is_full)
    }

    /// Whether it waits for the end of a handover.
    #[must_use]
    pub const fn is_handing_over(&self) -> bool {
        self.is_handing_over
    }

    /// The members that own keys, if the group has an order.
    pub(super) fn owners(&self) -> impl Iterator<Item = &Bytes> {
        self.connected.iter().take(GROUP_OWNERS_MAX)
    }

    /// `None` if the group has no order, or no connected member.
    pub(super) fn owner_of(&self, topic: &TopicName) -> Option<&Bytes> {
        self.owner_of_key(self.key_hash(topic)?)
    }

    /// `None` if the group has no order.
    pub(super) fn key_hash(&self, topic: &TopicName) -> Option<u64> {
        Some(xxh3_64(key_of(topic, self.key_levels()?).as_bytes()))
    }

    pub(super) fn owner_of_key(&self, key: u64) -> Option<&Bytes> {
        self.owners().max_by_key(|client_id| xxh3_64_with_seed(client_id, key))
    }
}

impl Consumers {
    /// Records that the next message of the group, which has `topic`, has found no room.
    pub(super) fn await_owner(&mut self, text: &Bytes, topic: &TopicName) {
        if let Some(group) = self.groups.get_mut(text) {
            group.awaited = group.owner_of(topic).cloned();
            self.group_marks.changed.insert(text.clone());
        }
    }

    /// Begins or ends the handover of a group whose members have changed or made progress. Returns its moving keys.
    pub(super) fn settle_handover(&mut self, rows: &mut Rows, text: &Bytes) -> Result<MovingKeys, StoreError> {
        let Some(group) = self.groups.get(text).filter(|group| group.key_levels().is_some()) else {
            return Ok(MovingKeys::new());
        };
        let (was_handing_over, leavers) = (group.is_handing_over, self.groups.leavers_of(text));
        let mut holders = Vec::from_iter(leavers.cloned());
        if was_handing_over || !holders.is_empty() {
            // A member without a connection has only messages of QoS 2, from the time before the order.
            holders.extend(
                group
                    .connected
                    .iter()
                    .filter(|member| group.unacknowledged(member) > 0)
                    .cloned(),
            );
        } else {
            return Ok(MovingKeys::new());
        }
        let is_by_key = rows.level() >= HANDS_OVER_BY_KEY;
        let moving = match is_by_key {
            true => self.moving_keys(rows, group, &holders)?,
            false => None,
        };
        if let Some(group) = self.groups.get_mut(text) {
            group.is_handing_over = moving.as_ref().map_or(!holders.is_empty(), |moving| !moving.is_empty());
            if is_by_key {
                // The next message is tried again, unless the keys are unknown.
                group.awaited = holders.pop().filter(|_| moving.is_none());
                self.group_marks.changed.insert(text.clone());
            }
        }
        Ok(moving.unwrap_or_default())
    }

    /// The moving keys among the messages that `holders` have of `group`; `None` if it would take too long to find them.
    fn moving_keys(&self, rows: &mut Rows, group: &Group, holders: &[Bytes]) -> Result<Option<MovingKeys>, StoreError> {
        let owner_count = group.connected_count().clamp(1, GROUP_OWNERS_MAX);
        let count_max = HANDOVER_MESSAGES_MAX.min(HANDOVER_COMPARISONS_MAX / owner_count);
        let mut messages = Vec::new();
        for (holder, session) in holders
            .iter()
            .filter_map(|holder| Some((holder, self.sessions.get(holder)?)))
        {
            messages.extend(
                session
                    .positions_of(group.filter.as_bytes())
                    .map(|position| (holder, position)),
            );
            if messages.len() > count_max {
                return Ok(None);
            }
        }
        let mut moving = MovingKeys::new();
        for (holder, position) in messages {
            if rows.is_item_full() {
                return Ok(None);
            }
            let change = rows.read_positions(|reader| reader.message_at(position))?;
            rows.add_work(ROW_WORK + owner_count * SMALL_WORK + change.as_ref().map_or(0, payload_bytes));
            let key = change.and_then(|change| group.key_hash(&change.topic));
            moving.extend(key.filter(|key| group.owner_of_key(*key) != Some(holder)));
        }
        Ok((!rows.is_item_full()).then_some(moving))
    }

    /// Records whether a client is a leaver of the group with `text`. `holder` is its session, if that has messages of the group.
    pub(in crate::state::consumers) fn note_leaver(
        &mut self,
        text: &Bytes,
        client_id: &Bytes,
        holder: Option<&Session>,
    ) {
        let is_leaver =
            holder.is_some_and(|session| session.connection.is_some() && session.subscriptions.get(text).is_none());
        let leavers = &mut self.groups.leavers;
        let is_changed = match is_leaver {
            true => leavers.insert((text.clone(), client_id.clone())).is_none(),
            false => !leavers.is_empty() && leavers.remove(&(text.clone(), client_id.clone())).is_some(),
        };
        if is_changed && self.is_ordered(text) {
            self.touch_group(text);
        }
    }

    pub(in crate::state::consumers) fn is_ordered(&self, text: &[u8]) -> bool {
        self.groups.get(text).and_then(Group::key_levels).is_some()
    }
}
