//! Tracks which filters wait for a message, without a list of sessions per message.
//!
//! A *holder* of a filter is a subscription with QoS 1 or 2 of a persistent session, a group that is behind, or a sink. Each holder has
//! a position, after which it needs the filter's messages. The size of all this does not depend on the number of equal holders:
//! 100,000 sessions with one filter and one cursor are one entry with a count.
//!
//! This summary is derived from the rows of sessions, groups, sinks and [backlogs](super::backlog) when a state is opened.

use std::collections::BTreeSet;

use imbl::{OrdMap, OrdSet};

use super::appended::TailId;
use super::positions::Positions;
use super::shares::{Holders, Shares};
use crate::keyspace::backlog::{BacklogEntry, BacklogName};
use crate::keyspace::job::SinkQueue;
use crate::keyspace::loss::Loss;
use crate::limits::MESSAGE_BACKLOGS_MAX;
use crate::position::MessagePosition;
use crate::topic::{FilterTrie, TopicFilter, TopicName};

/// The messages that a subscription requires while its session is disconnected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::state) enum Wants {
    /// All messages.
    Every,
    /// Events, and the latest change of each topic (`deliver=latest`): superseded changes are not needed.
    Latest,
    /// All messages, for a group or a sink. Unlike sessions, these are found by topic when a message is dropped.
    Queued,
}

/// A summary of the rows of a backlog.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(in crate::state) struct Contents {
    /// The first entry.
    pub(super) first: Option<(MessagePosition, BacklogEntry)>,
    pub(super) count: u64,
    /// Size of the messages.
    pub(super) bytes: u64,
    /// The last message that retention has dropped, while a holder is before it.
    pub(super) mark: Option<MessagePosition>,
}

impl Contents {
    pub(super) fn add(&mut self, position: MessagePosition, entry: BacklogEntry) {
        if self.first.is_none_or(|(first, _)| position < first) {
            self.first = Some((position, entry));
        }
        self.count += 1;
        self.bytes += u64::from(entry.bytes);
    }
}

/// The holders of a filter, and the messages that they wait for.
#[derive(Debug, Default)]
pub(in crate::state) struct Backlog {
    /// The filter of the backlog, if that has a wildcard. Otherwise the filter equals the one topic that it matches.
    wildcard_filter: Option<Box<TopicFilter>>,
    /// The holders that are sessions; for the common backlog, all.
    holders: Positions,
    /// The users of those sessions.
    users: Holders,
    /// Number of holders with [`Wants::Every`].
    every_count: u32,
    /// The holders with [`Wants::Queued`], if there are any.
    queues: Option<Box<Positions>>,
    /// The entries that `contents` does not count yet.
    pub(super) tail: Option<TailId>,
    /// `None` while it has no rows, like the backlogs of most devices.
    contents: Option<Box<Contents>>,
}

impl Backlog {
    pub(in crate::state) fn contents(&self) -> Contents {
        self.contents.as_deref().copied().unwrap_or_default()
    }

    pub(super) fn set_contents(&mut self, contents: Contents) {
        match contents == Contents::default() {
            true => self.contents = None,
            false => **self.contents.get_or_insert_default() = contents,
        }
    }

    /// No holder needs a message up to here.
    pub(super) fn received_through(&self) -> MessagePosition {
        self.first_holder().unwrap_or(MessagePosition::END)
    }

    fn first_holder(&self) -> Option<MessagePosition> {
        let first_queue = self.queues.as_ref().and_then(|queues| queues.first());
        first_queue.into_iter().chain(self.holders.first()).min()
    }

    /// Whether a holder needs superseded values.
    const fn wants_every(&self) -> bool {
        self.every_count > 0 || self.queues.is_some()
    }

    /// Whether a session may need the message at `position`.
    pub(super) fn has_session_for(&self, position: MessagePosition, is_superseded: bool) -> bool {
        self.holders.first().is_some_and(|first| first < position) && (!is_superseded || self.every_count > 0)
    }

    /// Whether a session needs the message at `end`, and not that at `start`.
    pub(super) fn has_session_between(&self, start: MessagePosition, end: MessagePosition) -> bool {
        self.holders.first_from(start).is_some_and(|first| first < end)
    }

    /// The filter of the backlog, which matches `topic`.
    fn filter(&self, topic: &TopicName) -> TopicFilter {
        self.wildcard_filter
            .as_deref()
            .cloned()
            .unwrap_or_else(|| TopicFilter::from(topic))
    }

    /// Whether an entry at `position` would follow its first one.
    pub(super) fn begins_before(&self, position: MessagePosition) -> bool {
        self.contents().first.is_some_and(|(first, _)| first < position)
    }

    fn waits_for(&self, position: MessagePosition, marks: Marks) -> bool {
        self.received_through() < position && (marks == Marks::Ignored || self.contents().mark < Some(position))
    }

    /// Whether it has a row that no holder needs.
    fn has_surplus(&self) -> bool {
        let Contents { first, mark, .. } = self.contents();
        let mut rows = first.map(|(position, _)| position).into_iter().chain(mark);
        rows.any(|position| position <= self.received_through())
    }
}

/// The effect of a mark on an earlier value that is superseded later.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::state) enum Marks {
    /// The value is not stored.
    Final,
    /// The value is stored, so that it is counted if retention drops it.
    Ignored,
}

/// A backlog that waits for a message.
#[derive(Debug)]
pub(in crate::state) enum Awaiting {
    /// The entry can be appended to this tail, without searching the backlog again.
    Tail(TailId),
    Named(BacklogName),
}

/// The size of a backlog.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct BacklogSize {
    /// Size of its messages, bytes.
    pub bytes: u64,
    /// The filter; `None` for the common backlog of messages that match many filters.
    pub name: BacklogName,
    /// Number of its messages.
    pub count: u64,
}

/// The indexes of backlogs that snapshots share.
#[derive(Debug, Clone, Default)]
pub(in crate::state) struct BacklogIndex {
    /// The backlogs that have messages.
    pub(in crate::state) by_size: OrdSet<BacklogSize>,
    /// See [`Contents::mark`].
    pub(in crate::state) marks: OrdMap<BacklogName, MessagePosition>,
    /// The messages that the sessions of a filter have [lost](super::losses), if they are before the position.
    pub(in crate::state) losses: OrdMap<(TopicFilter, MessagePosition), Loss>,
}

/// Messages required by persistent sessions and shared groups.
#[derive(Debug, Default)]
pub(in crate::state) struct Interest {
    /// The filters that have a holder or a row.
    filters: FilterTrie<(), Box<Backlog>>,
    /// The common backlog. Its holders are the cursors of all sessions and groups that hold a filter.
    common: Backlog,
    /// The backlogs with rows that no holder needs.
    surplus: BTreeSet<BacklogName>,
    /// The backlogs by the time since which their first message waits.
    by_age: BTreeSet<(u64, BacklogName)>,
    pub(in crate::state) index: BacklogIndex,
    pub(super) shares: Shares,
    /// Positions of held messages: sent without an acknowledgement, assigned, or returned to a group. They are kept
    /// until their release, independent of cursors.
    pub(in crate::state) held: Positions,
}

impl Interest {
    /// Adds a holder of `filter` that needs the messages after `position`. `party` is the user of a session.
    pub(in crate::state) fn subscribe(
        &mut self,
        filter: &TopicFilter,
        wants: Wants,
        position: MessagePosition,
        party: Option<u64>,
    ) {
        self.change(Some(filter), |backlog| {
            party.into_iter().for_each(|party| backlog.users.add(party));
            match wants {
                Wants::Queued => backlog.queues.get_or_insert_default().add(position),
                Wants::Every | Wants::Latest => backlog.holders.add(position),
            }
            backlog.every_count += u32::from(wants == Wants::Every);
        });
    }

    /// # Panics
    /// If there is no such holder.
    pub(in crate::state) fn unsubscribe(
        &mut self,
        filter: &TopicFilter,
        wants: Wants,
        position: MessagePosition,
        party: Option<u64>,
    ) {
        self.change(Some(filter), |backlog| {
            party.into_iter().for_each(|party| backlog.users.remove(party));
            match wants {
                Wants::Queued => backlog.queues.get_or_insert_default().remove(position),
                Wants::Every | Wants::Latest => backlog.holders.remove(position),
            };
            backlog.queues.take_if(|queues| queues.first().is_none());
            backlog.every_count -= u32::from(wants == Wants::Every);
        });
    }

    /// Moves a session that holds `filter` from the position `old` to `new`.
    pub(in crate::state::consumers) fn move_holder(
        &mut self,
        filter: &TopicFilter,
        old: MessagePosition,
        new: MessagePosition,
    ) {
        self.change(Some(filter), |backlog| backlog.holders.replace(old, new));
    }

    /// Replaces the cursor of a session or group; `None`: it holds no filter.
    pub(in crate::state) fn replace_cursor(&mut self, old: Option<MessagePosition>, new: Option<MessagePosition>) {
        if old != new {
            self.change(None, |common| {
                new.into_iter().for_each(|new| common.holders.add(new));
                old.map(|old| common.holders.remove(old));
            });
        }
    }

    /// The number of filters that have a holder or a row.
    pub(in crate::state) fn filter_count(&self) -> usize {
        self.filters.len()
    }

    /// The least of those cursors.
    pub(super) fn first_cursor(&self) -> Option<MessagePosition> {
        self.common.holders.first()
    }

    /// Whether a session waits for messages of `topic`.
    pub(super) fn wants(&self, topic: &TopicName) -> bool {
        !self.filters.is_empty()
            && self
                .filters
                .any_match(topic, &mut |(), backlog| backlog.first_holder().is_some())
    }

    /// Whether a session requires a change of `topic` even after the topic has changed again.
    pub(super) fn wants_every(&self, topic: &TopicName) -> bool {
        !self.filters.is_empty() && self.filters.any_match(topic, &mut |(), backlog| backlog.wants_every())
    }

    /// The backlogs that wait for the message of `topic` at `position`, at most [`MESSAGE_BACKLOGS_MAX`].
    pub(in crate::state::consumers) fn waiting(
        &self,
        topic: &TopicName,
        position: MessagePosition,
        is_superseded: bool,
        marks: Marks,
    ) -> Vec<Awaiting> {
        let (mut backlogs, mut match_count) = (Vec::new(), 0);
        let has_too_many = self.filters.any_match(topic, &mut |(), backlog| {
            if backlog.waits_for(position, marks) && (!is_superseded || backlog.wants_every()) {
                backlogs.push(match backlog.tail {
                    Some(tail) if backlog.begins_before(position) => Awaiting::Tail(tail),
                    _ => Awaiting::Named(Some(backlog.filter(topic))),
                });
            }
            match_count += 1;
            match_count > MESSAGE_BACKLOGS_MAX
        });
        match has_too_many {
            true => Vec::from_iter(self.common.waits_for(position, marks).then_some(Awaiting::Named(None))),
            false => backlogs,
        }
    }

    /// The filters with a session that may need the message of `topic` at `position`, and the number of all that match.
    pub(super) fn session_filters(
        &self,
        topic: &TopicName,
        position: MessagePosition,
        is_superseded: bool,
    ) -> (Vec<TopicFilter>, usize) {
        let (mut filters, mut match_count) = (Vec::new(), 0);
        self.filters.for_each_match(topic, &mut |(), backlog| {
            match_count += 1;
            if backlog.has_session_for(position, is_superseded) {
                filters.push(backlog.filter(topic).detach());
            }
        });
        filters.sort();
        (filters, match_count)
    }

    pub(super) fn backlog_of(&self, filter: &TopicFilter) -> Option<&Backlog> {
        self.filters.get(filter, &()).map(Box::as_ref)
    }

    pub(in crate::state) fn backlog(&self, name: &BacklogName) -> Option<&Backlog> {
        match name {
            Some(filter) => self.backlog_of(filter),
            None => Some(&self.common),
        }
    }

    /// A backlog with rows that no holder needs.
    pub(super) fn first_surplus(&self) -> Option<&BacklogName> {
        self.surplus.first()
    }

    /// The backlog whose first message has waited longest, and since when.
    pub(in crate::state) fn oldest(&self) -> Option<&(u64, BacklogName)> {
        self.by_age.first()
    }

    /// Changes the backlog of `filter`, or the common one, and updates the indexes.
    pub(super) fn change<R>(&mut self, filter: Option<&TopicFilter>, change: impl FnOnce(&mut Backlog) -> R) -> R {
        let mut created = None;
        let backlog = match filter.map(|filter| self.filters.get_mut(filter, &())) {
            None => &mut self.common,
            Some(Some(backlog)) => backlog,
            Some(None) => created.insert(Box::new(Backlog {
                wildcard_filter: filter
                    .filter(|filter| !filter.is_exact())
                    .map(|filter| Box::new(filter.detach())),
                ..Backlog::default()
            })),
        };
        let (old, had_surplus) = (backlog.contents(), backlog.has_surplus());
        let old_share = backlog.users.share(old.bytes);
        let result = change(backlog);
        let (new, has_surplus) = (backlog.contents(), backlog.has_surplus());
        let new_share = backlog.users.share(new.bytes);
        if let Some(filter) = filter.filter(|_| old_share != new_share) {
            self.shares.replace(filter, old_share, new_share);
        }
        if (old, had_surplus) != (new, has_surplus) {
            let name = filter.map(TopicFilter::detach);
            match (had_surplus, has_surplus) {
                (false, true) => drop(self.surplus.insert(name.clone())),
                (true, false) => drop(self.surplus.remove(&name)),
                _ => {}
            }
            if old.first != new.first {
                let age = |contents: Contents| contents.first.map(|(_, entry)| (entry.kept_at_us, name.clone()));
                age(old).map(|age| self.by_age.remove(&age));
                self.by_age.extend(age(new));
            }
            self.index.replace(&name, old, new);
        }
        let is_used = backlog.first_holder().is_some() || new != Contents::default();
        match (filter, created) {
            (Some(filter), Some(created)) if is_used => drop(self.filters.insert(filter, (), created)),
            (Some(filter), None) if !is_used => drop(self.filters.remove(filter, &())),
            _ => {}
        }
        result
    }
}

impl BacklogIndex {
    /// The last mark of the filters of `queue`, at least `floor`, if that is after its cursor.
    pub(in crate::state::consumers) fn mark_after(
        &self,
        queue: &SinkQueue,
        floor: MessagePosition,
    ) -> Option<MessagePosition> {
        let names = queue.filters.iter().cloned().map(Some).chain([None]);
        let mark = names
            .filter_map(|name| self.marks.get(&name).copied())
            .fold(floor, Ord::max);
        (!queue.filters.is_empty() && mark > queue.cursor).then_some(mark)
    }

    fn replace(&mut self, name: &BacklogName, old: Contents, new: Contents) {
        if (old.count, old.bytes) != (new.count, new.bytes) {
            let size = |Contents { count, bytes, .. }| {
                let name = name.clone();
                (count > 0).then_some(BacklogSize { bytes, name, count })
            };
            size(old).map(|size| self.by_size.remove(&size));
            self.by_size.extend(size(new));
        }
        match new.mark {
            _ if old.mark == new.mark => {}
            Some(mark) => drop(self.marks.insert(name.clone(), mark)),
            None => drop(self.marks.remove(name)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filter(text: &str) -> TopicFilter {
        TopicFilter::parse(text).unwrap()
    }

    #[test]
    fn filter_is_wanted_until_its_last_holder_leaves() {
        let (mut interest, at) = (Interest::default(), MessagePosition::default());
        let topic = TopicName::parse("a/b").unwrap();
        assert!(!interest.wants(&topic));
        interest.subscribe(&filter("a/+"), Wants::Latest, at, None);
        interest.subscribe(&filter("a/+"), Wants::Latest, at, None);
        assert!(interest.wants(&topic) && !interest.wants_every(&topic));
        interest.subscribe(&filter("#"), Wants::Every, at, None);
        assert!(interest.wants_every(&topic));
        interest.unsubscribe(&filter("#"), Wants::Every, at, None);
        interest.unsubscribe(&filter("a/+"), Wants::Latest, at, None);
        assert!(interest.wants(&topic) && !interest.wants_every(&topic));
        interest.unsubscribe(&filter("a/+"), Wants::Latest, at, None);
        assert!(!interest.wants(&topic) && interest.filters.is_empty());
    }
}
