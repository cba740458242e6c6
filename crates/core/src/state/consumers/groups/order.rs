//! Ordered groups: all unacknowledged messages of a key are with one member, in the order of the log.
//!
//! 1. A key belongs to the connected member with the highest hash of key and client identifier, so only the keys of a member that
//!    joins or leaves move. The hash decides assignments: changing it needs a feature level.
//! 2. If the owner of the next message has no room, the whole group waits.
//! 3. The messages of a lost member return, and go to their new owners before any later message.
//! 4. A member that joins takes keys of which others may still have messages. So the group assigns nothing until all assigned messages
//!    are acknowledged or returned: a *handover*. There is one too when the key changes, and when a member unsubscribes with messages.
//!
//! Nothing is stored for a key.

use std::num::NonZeroU8;

use bytes::Bytes;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::limits::GROUP_OWNERS_MAX;
use crate::state::consumers::Consumers;
use crate::state::{Assignment, Group, Session};
use crate::topic::TopicName;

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
        let levels = self.key_levels()?;
        let key = xxh3_64(key_of(topic, levels).as_bytes());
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

    /// Begins or ends the handover of a group whose members have changed or made progress.
    pub(super) fn settle_handover(&mut self, text: &Bytes) {
        let Some(group) = self.groups.get(text).filter(|group| group.key_levels().is_some()) else {
            return;
        };
        // A member without a connection has only messages of QoS 2, from the time before the order.
        let is_waiting = self.groups.leavers_of(text).next().is_some()
            || group.is_handing_over && group.connected.iter().any(|member| group.unacknowledged(member) > 0);
        if let Some(group) = self.groups.get_mut(text) {
            group.is_handing_over = is_waiting;
        }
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
