//! Groups of shared subscriptions (§4.8.2), and the selection of the next member.
//!
//! A group's members are the sessions that have its subscription, ordered by client identifier. Messages are assigned
//! round-robin in that order, starting after the member that received the latest message. A member has *room* while it
//! is connected and has fewer unacknowledged messages of the group than its [window](crate::state::Session::window). If no member has
//! room, messages wait after the group's cursor. They are stored once, as for a disconnected session.
//!
//! An [ordered group](super::order) selects the member by the key of the message instead.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use imbl::{OrdMap, OrdSet};

use super::order::MovingKeys;
use super::policies::Policies;
use crate::command::GroupPolicy;
use crate::delivery_outcome::DeliveryCounters;
use crate::feature::FeatureLevel;
use crate::keyspace::group::{GroupBook, Retry, RevisionGap};
use crate::limits::{GROUP_OWNERS_MAX, GROUP_PAUSED_MAX};
use crate::planted::{Bug, planted};
use crate::position::MessagePosition;
use crate::state::StateSnapshot;
use crate::state::former::HANDS_OVER_BY_KEY;
use crate::topic::{FilterTrie, SHARED_PREFIX, SharedFilter, TopicName};

/// A session as a member of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct GroupMember {
    /// QoS of its subscription: the maximum QoS of its messages.
    qos: u8,
    /// `None` while it is disconnected.
    window: Option<u16>,
    /// Number of unfinished messages of this group that are assigned to the member or in flight.
    unacknowledged: u32,
}

impl GroupMember {
    fn room(self) -> u32 {
        u32::from(self.window.unwrap_or(0)).saturating_sub(self.unacknowledged)
    }
}

/// A group of a shared subscription.
#[derive(Debug, Clone)]
pub struct Group {
    pub(in crate::state::consumers) filter: SharedFilter,
    members: OrdMap<Bytes, GroupMember>,
    /// Members that are connected.
    pub(super) connected: OrdSet<Bytes>,
    /// Connected members that have room.
    pub(super) ready: OrdSet<Bytes>,
    /// Number of members with QoS 1 or 2: if 0, no messages wait.
    acknowledging: usize,
    /// The member that received the latest message.
    pub(super) latest: Bytes,
    /// Messages after this position wait; `None`: no messages wait.
    pub(in crate::state::consumers) cursor: Option<MessagePosition>,
    /// Gaps between revisions that the cursor has not passed yet, in ascending order.
    pub(super) gaps: Vec<RevisionGap>,
    /// Messages returned by lost members. They are assigned before those after the cursor.
    pub(in crate::state::consumers) returned: OrdSet<MessagePosition>,
    /// The unfinished messages of which a delivery has failed, wherever they are.
    pub(super) retries: OrdMap<MessagePosition, Retry>,
    /// The messages among `retries` that pause, by the end of the pause.
    pub(in crate::state::consumers) paused: OrdSet<(u64, MessagePosition)>,
    /// The policy that applies to it.
    pub(super) policy: Option<Arc<GroupPolicy>>,
    /// Keys have changed their owners, and not all messages that were assigned before are finished.
    pub(super) is_handing_over: bool,
    /// The owner of the next message, which had no room for it, or had to wait for its key.
    pub(super) awaited: Option<Bytes>,
    /// The counts of the group.
    pub(in crate::state::consumers) book: GroupBook,
}

impl Group {
    pub(super) fn new(filter: SharedFilter) -> Self {
        Self {
            filter,
            members: OrdMap::new(),
            connected: OrdSet::new(),
            ready: OrdSet::new(),
            acknowledging: 0,
            latest: Bytes::new(),
            cursor: None,
            gaps: Vec::new(),
            returned: OrdSet::new(),
            retries: OrdMap::new(),
            paused: OrdSet::new(),
            policy: None,
            is_handing_over: false,
            awaited: None,
            book: GroupBook::default(),
        }
    }

    /// The member for a message of QoS 0, for which unacknowledged messages do not matter: the owner of its key, or else the connected
    /// member that follows `latest`.
    pub(super) fn next_connected(&self, latest: &[u8], topic: &TopicName) -> Option<&Bytes> {
        self.owner_of(topic).or_else(|| next_of(&self.connected, latest))
    }

    /// The policy that applies to it, if any.
    #[must_use]
    pub fn policy(&self) -> Option<&GroupPolicy> {
        self.policy.as_deref()
    }

    /// The party of its first member, if that had a user.
    #[must_use]
    pub const fn party(&self) -> Option<u64> {
        self.book.party
    }

    /// The delivery outcomes of its messages.
    #[must_use]
    pub const fn counters(&self) -> &DeliveryCounters {
        &self.book.counters
    }

    /// Number of its messages that no member has.
    #[must_use]
    pub fn waiting_count(&self) -> u64 {
        self.book.unread_count + (self.returned.len() + self.paused.len()) as u64
    }

    /// Number of members that are connected.
    #[must_use]
    pub fn connected_count(&self) -> usize {
        self.connected.len()
    }

    /// Number of messages that pause after a failure.
    #[must_use]
    pub fn paused_count(&self) -> usize {
        self.paused.len()
    }

    /// QoS of the subscription of `client_id`, a member.
    #[must_use]
    pub fn qos_of(&self, client_id: &[u8]) -> Option<u8> {
        self.members.get(client_id).map(|member| member.qos)
    }

    /// Number of unacknowledged messages of the client; 0 if it is not a member.
    #[must_use]
    pub fn unacknowledged(&self, client_id: &[u8]) -> u32 {
        self.members.get(client_id).map_or(0, |member| member.unacknowledged)
    }

    /// The subscription of the group.
    #[must_use]
    pub const fn filter(&self) -> &SharedFilter {
        &self.filter
    }

    /// Client identifiers of the members, in order.
    pub fn client_ids(&self) -> impl Iterator<Item = &Bytes> {
        self.members.keys()
    }

    /// The position after which messages wait, if any do.
    #[must_use]
    pub const fn cursor(&self) -> Option<MessagePosition> {
        self.cursor
    }

    /// Number of waiting messages that lost members have returned.
    #[must_use]
    pub fn returned_count(&self) -> usize {
        self.returned.len()
    }

    /// Members, connected or not.
    #[must_use]
    pub fn len(&self) -> usize {
        self.members.len()
    }

    /// Whether the group has no members.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// The member that takes a message of `topic` now, if there is one with room.
    pub(super) fn next_ready(&self, topic: &TopicName, moving: &MovingKeys) -> Option<&Bytes> {
        match self.key_hash(topic) {
            Some(key) => (self.owner_of_key(key)).filter(|owner| self.ready.contains(*owner) && !moving.contains(&key)),
            None => next_of(&self.ready, &self.latest),
        }
    }

    /// The members that have unacknowledged messages.
    pub(in crate::state::consumers) fn holders(&self) -> impl Iterator<Item = &Bytes> {
        let holders = self.members.iter().filter(|(_, member)| member.unacknowledged > 0);
        holders.map(|(client_id, _)| client_id)
    }

    /// The number of messages that the members have room for, at most `room_max`.
    pub(super) fn room(&self, room_max: usize) -> usize {
        if self.key_levels().is_some() {
            // The first owner without room ends the turn.
            let owners = self.owners().filter_map(|client_id| self.members.get(client_id));
            let least = owners.map(|member| member.room() as usize).min().unwrap_or(0);
            return (least * self.owners().count()).min(room_max);
        }
        let mut room = 0;
        for member in self.ready.iter().filter_map(|client_id| self.members.get(client_id)) {
            room += member.room() as usize;
            if room >= room_max {
                return room_max;
            }
        }
        room
    }

    /// Moves the cursor and drops the gaps that it has passed. Returns the former cursor.
    pub(super) fn set_cursor(&mut self, cursor: Option<MessagePosition>) -> Option<MessagePosition> {
        self.gaps
            .retain(|gap| cursor.is_some_and(|cursor| cursor.revision < gap.through));
        if cursor.is_none() {
            self.book.unread_count = 0;
        }
        std::mem::replace(&mut self.cursor, cursor)
    }

    /// The revision that is `count` revisions after that of `cursor`, the group's; revisions in gaps do not count.
    pub(super) fn revision_ahead(&self, cursor: MessagePosition, count: u64) -> u64 {
        let ahead = cursor.revision.saturating_add(count);
        self.gaps.iter().fold(ahead, |ahead, gap| match ahead > gap.after {
            true => ahead.saturating_add(gap.through - gap.after),
            false => ahead,
        })
    }

    /// Whether messages wait for a member to have room.
    pub(super) fn is_behind(&self) -> bool {
        self.cursor.is_some() || !self.returned.is_empty()
    }

    /// Whether so many messages pause that no other may be assigned.
    pub(super) fn is_paused(&self) -> bool {
        self.paused.len() >= self.key_levels().map_or(GROUP_PAUSED_MAX, |_| 1)
    }

    /// Whether messages wait, and a member may have room for the next one.
    pub(super) fn is_due(&self, level: FeatureLevel) -> bool {
        let awaits_key = self.is_handing_over && (level < HANDS_OVER_BY_KEY || self.awaited.is_some());
        self.is_behind() && !self.ready.is_empty() && !self.is_paused() && !awaits_key && self.awaited().is_none()
    }

    /// Whether messages of QoS 1 or 2 wait if no member has room.
    pub(in crate::state::consumers) const fn is_patient(&self) -> bool {
        self.acknowledging > 0 || self.book.idle_since_us.is_some()
    }

    /// Adds a member, or changes its QoS. `unacknowledged`: messages of this group that the session has not finished,
    /// including those of an earlier subscription.
    pub(super) fn join(&mut self, client_id: &Bytes, qos: u8, window: Option<u16>, unacknowledged: u32) {
        self.leave(client_id);
        let member = GroupMember {
            qos,
            window: None,
            unacknowledged,
        };
        self.acknowledging += usize::from(qos > 0);
        self.members.insert(client_id.clone(), member);
        self.set_window(client_id, window);
    }

    pub(super) fn leave(&mut self, client_id: &[u8]) {
        self.disconnect(client_id);
        self.ready.remove(client_id);
        if let Some(member) = self.members.remove(client_id) {
            self.acknowledging -= usize::from(member.qos > 0);
        }
    }

    /// Sets the window of a member; `None` if it is disconnected.
    pub(super) fn set_window(&mut self, client_id: &Bytes, window: Option<u16>) {
        self.change(client_id, |member| member.window = window);
    }

    /// Counts a message that the member has to acknowledge.
    pub(super) fn assigned(&mut self, client_id: &Bytes) {
        self.change(client_id, |member| member.unacknowledged += 1);
    }

    /// Removes `count` messages from the member's count, because they were finished or lost. Does nothing if the client is no
    /// longer a member.
    pub(super) fn finished(&mut self, client_id: &Bytes, count: u32) {
        self.change(client_id, |member| member.unacknowledged -= count);
    }

    fn change(&mut self, client_id: &Bytes, change: impl FnOnce(&mut GroupMember)) {
        if let Some(member) = self.members.get_mut(client_id) {
            let old = *member;
            change(member);
            let new = *member;
            update(&mut self.ready, client_id, old.room() > 0, new.room() > 0);
            match (old.window, new.window) {
                (None, Some(_)) => {
                    self.connected.insert(client_id.clone());
                    self.is_handing_over |= self.key_levels().is_some() && !planted(Bug::Handover);
                }
                (Some(_), None) => self.disconnect(client_id),
                _ => {}
            }
        }
    }

    fn disconnect(&mut self, client_id: &[u8]) {
        // A spare member may become an owner, and then takes keys from all others.
        let had_spares = self.connected.remove(client_id).is_some() && self.connected.len() >= GROUP_OWNERS_MAX;
        self.is_handing_over |= had_spares && self.key_levels().is_some();
    }
}

/// The first client after `latest`, or the first of all if there is none.
fn next_of<'a>(clients: &'a OrdSet<Bytes>, latest: &[u8]) -> Option<&'a Bytes> {
    let behind = (Bound::Excluded(latest), Bound::Unbounded);
    clients.range::<_, [u8]>(behind).next().or_else(|| clients.get_min())
}

fn update(clients: &mut OrdSet<Bytes>, client_id: &Bytes, was_in: bool, is_in: bool) {
    match (was_in, is_in) {
        (false, true) => drop(clients.insert(client_id.clone())),
        (true, false) => drop(clients.remove(client_id)),
        _ => {}
    }
}

/// All groups, by the text of their subscription. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(in crate::state) struct Groups {
    by_text: OrdMap<Bytes, Arc<Group>>,
    /// Copied on write if a snapshot shares it when a group begins or ends.
    filters: Arc<FilterTrie<Bytes, ()>>,
    pub(super) policies: Policies,
    /// Texts of groups, each with a connected client that has unsubscribed and has not finished its messages. The group may have ended.
    pub(super) leavers: OrdSet<(Bytes, Bytes)>,
}

impl Groups {
    pub(in crate::state::consumers) fn get(&self, text: &[u8]) -> Option<&Group> {
        self.by_text.get(text).map(|group| &**group)
    }

    pub(in crate::state::consumers) fn get_mut(&mut self, text: &[u8]) -> Option<&mut Group> {
        self.by_text.get_mut(text).map(Arc::make_mut)
    }

    /// The group of `filter`, created if it does not exist.
    pub(super) fn open(&mut self, filter: &SharedFilter) -> &mut Group {
        let text = filter.as_bytes();
        if !self.by_text.contains_key(text) {
            Arc::make_mut(&mut self.filters).insert(filter.filter(), text.clone(), ());
        }
        let group = self.by_text.entry(text.clone());
        Arc::make_mut(group.or_insert_with(|| {
            let policy = self.policies.of_group(filter).map(|(_, policy)| Arc::clone(policy));
            Arc::new(Group {
                policy,
                ..Group::new(filter.clone())
            })
        }))
    }

    /// The groups called `name`, in the order of their filters.
    pub(in crate::state::consumers) fn named<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Group> {
        let first = Bytes::from(format!("{SHARED_PREFIX}{name}/"));
        let groups = self.by_text.range(first..).map(|(_, group)| &**group);
        groups.take_while(move |group| group.filter.group() == name)
    }

    /// The [leavers](Self::leavers) of the group with `text`.
    pub(in crate::state::consumers) fn leavers_of<'a>(&'a self, text: &'a Bytes) -> impl Iterator<Item = &'a Bytes> {
        let leavers = self.leavers.range((text.clone(), Bytes::new())..);
        leavers.map_while(move |(group, client_id)| (group == text).then_some(client_id))
    }

    pub(super) fn remove(&mut self, text: &Bytes) -> Option<Arc<Group>> {
        let group = self.by_text.remove(text)?;
        Arc::make_mut(&mut self.filters).remove(group.filter.filter(), text);
        Some(group)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.filters.is_empty()
    }

    /// Texts of the groups whose filters match `topic`.
    pub(in crate::state::consumers) fn matching(&self, topic: &TopicName) -> BTreeSet<Bytes> {
        let mut texts = BTreeSet::new();
        if !self.filters.is_empty() {
            self.filters.for_each_match(topic, &mut |text, ()| {
                texts.insert(text.clone());
            });
        }
        texts
    }
}

impl StateSnapshot {
    /// The groups after `after`, in the order of their texts `$share/GROUP/FILTER`.
    pub fn groups_after<'a>(&'a self, after: Option<&'a [u8]>) -> impl Iterator<Item = &'a Group> {
        let lower = after.map_or(Bound::Unbounded, Bound::Excluded);
        let groups = self.groups.by_text.range::<_, [u8]>((lower, Bound::Unbounded));
        groups.map(|(_, group)| &**group)
    }

    /// The groups called `name`, in the order of their filters.
    pub fn groups_named<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Group> {
        self.groups.named(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topic::SubscriptionFilter;

    const WINDOW: u16 = 8;

    fn shared(text: &str) -> SharedFilter {
        match SubscriptionFilter::parse(text).unwrap() {
            SubscriptionFilter::Shared(shared) => shared,
            SubscriptionFilter::Plain(_) => panic!("{text} is not shared"),
        }
    }

    fn any_topic() -> TopicName {
        TopicName::parse("a").unwrap()
    }

    fn client(text: &'static str) -> Bytes {
        Bytes::from_static(text.as_bytes())
    }

    fn group(members: &[&'static str]) -> Group {
        let mut group = Group::new(shared("$share/g/a"));
        for member in members {
            group.join(&client(member), 1, Some(WINDOW), 0);
        }
        group
    }

    fn turn(group: &mut Group) -> Option<Bytes> {
        let next = group.next_ready(&any_topic(), &MovingKeys::new()).cloned()?;
        group.latest = next.clone();
        group.assigned(&next);
        Some(next)
    }

    #[test]
    fn turns_go_round() {
        let mut group = group(&["b", "a", "c"]);
        let turns: Vec<_> = (0..5).map(|_| turn(&mut group).unwrap()).collect();
        assert_eq!(turns, ["a", "b", "c", "a", "b"]);
        group.leave(b"b");
        group.join(&client("bb"), 1, Some(WINDOW), 0);
        assert_eq!(turn(&mut group).unwrap(), "bb");
        assert_eq!(turn(&mut group).unwrap(), "c");
        group.set_window(&client("a"), None);
        assert_eq!(turn(&mut group).unwrap(), "bb");
        assert_eq!(group.next_connected(b"c", &any_topic()).unwrap(), "bb");
    }

    #[test]
    fn a_member_has_room_up_to_its_limit() {
        let mut group = group(&["a", "b"]);
        group.set_window(&client("b"), None);
        for _ in 0..WINDOW {
            assert_eq!(turn(&mut group).unwrap(), "a");
        }
        assert_eq!(turn(&mut group), None);
        assert_eq!(group.next_connected(b"a", &any_topic()).unwrap(), "a");
        // A repeated subscription with the same filter belongs to the same member.
        group.join(&client("a"), 2, Some(WINDOW), WINDOW.into());
        assert_eq!(turn(&mut group), None);
        group.finished(&client("a"), 1);
        assert_eq!(turn(&mut group).unwrap(), "a");
    }

    #[test]
    fn nothing_waits_for_members_of_qos_0() {
        let mut group = group(&[]);
        assert!(!group.is_patient());
        group.join(&client("a"), 0, Some(WINDOW), 0);
        assert!(!group.is_patient());
        group.join(&client("a"), 2, Some(WINDOW), 0);
        assert!(group.is_patient());
        group.leave(b"a");
        assert!(!group.is_patient() && group.is_empty());
    }

    #[test]
    fn groups_are_found_by_topic() {
        let mut groups = Groups::default();
        for text in ["$share/g/a", "$share/h/+", "$share/g/b"] {
            groups.open(&shared(text)).join(&client("x"), 1, Some(WINDOW), 0);
        }
        let topic = TopicName::parse("a").unwrap();
        let snapshot = groups.clone();
        assert_eq!(
            groups.matching(&topic).into_iter().collect::<Vec<_>>(),
            ["$share/g/a", "$share/h/+"]
        );
        groups.remove(&client("$share/h/+"));
        assert_eq!(groups.matching(&topic).len(), 1);
        assert_eq!(snapshot.matching(&topic).len(), 2);
    }
}
