//! Groups of shared subscriptions (§4.8.2), and the selection of the next member.
//!
//! A group's members are the sessions that have its subscription, ordered by client identifier. Messages are assigned
//! round-robin in that order, starting after the member that received the latest message. A member has *room* while it
//! is connected and has fewer unacknowledged messages of the group than its [window](super::Session::window). If no member has
//! room, messages wait after the group's cursor. They are stored once, as for a disconnected session.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use imbl::{OrdMap, OrdSet};

use super::StateSnapshot;
use crate::keyspace::group::RevisionGap;
use crate::position::MessagePosition;
use crate::topic::{FilterTrie, SharedFilter, TopicName};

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
    pub(super) filter: SharedFilter,
    members: OrdMap<Bytes, GroupMember>,
    /// Members that are connected.
    connected: OrdSet<Bytes>,
    /// Connected members that have room.
    ready: OrdSet<Bytes>,
    /// Number of members with QoS 1 or 2: if 0, no messages wait.
    acknowledging: usize,
    /// The member that received the latest message.
    pub(super) latest: Bytes,
    /// Messages after this position wait; `None`: no messages wait.
    pub(super) cursor: Option<MessagePosition>,
    /// Gaps between revisions that the cursor has not passed yet, in ascending order.
    pub(super) gaps: Vec<RevisionGap>,
    /// Messages returned by lost members. They are assigned before those after the cursor.
    pub(super) returned: OrdSet<MessagePosition>,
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
        }
    }

    /// The connected member that follows `latest`. Used for messages of QoS 0, for which unacknowledged messages do not
    /// matter.
    #[must_use]
    pub fn next_connected(&self, latest: &[u8]) -> Option<&Bytes> {
        next_of(&self.connected, latest)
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

    /// The next member that has room.
    pub(super) fn next_ready(&self) -> Option<&Bytes> {
        next_of(&self.ready, &self.latest)
    }

    /// The number of messages that the members have room for, at most `room_max`.
    pub(super) fn room(&self, room_max: usize) -> usize {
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

    /// Whether messages wait and a member has room.
    pub(super) fn is_due(&self) -> bool {
        self.is_behind() && !self.ready.is_empty()
    }

    /// Whether messages of QoS 1 or 2 wait if no member has room.
    pub(super) const fn is_patient(&self) -> bool {
        self.acknowledging > 0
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
        self.connected.remove(client_id);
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
            update(
                &mut self.connected,
                client_id,
                old.window.is_some(),
                member.window.is_some(),
            );
            update(&mut self.ready, client_id, old.room() > 0, member.room() > 0);
        }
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
pub(super) struct Groups {
    by_text: OrdMap<Bytes, Arc<Group>>,
    /// Copied on write if a snapshot shares it when a group begins or ends.
    filters: Arc<FilterTrie<Bytes, ()>>,
}

impl Groups {
    pub(super) fn get(&self, text: &[u8]) -> Option<&Group> {
        self.by_text.get(text).map(|group| &**group)
    }

    pub(super) fn get_mut(&mut self, text: &[u8]) -> Option<&mut Group> {
        self.by_text.get_mut(text).map(Arc::make_mut)
    }

    /// The group of `filter`, created if it does not exist.
    pub(super) fn open(&mut self, filter: &SharedFilter) -> &mut Group {
        let text = filter.as_bytes();
        if !self.by_text.contains_key(text) {
            Arc::make_mut(&mut self.filters).insert(filter.filter(), text.clone(), ());
        }
        let group = self.by_text.entry(text.clone());
        Arc::make_mut(group.or_insert_with(|| Arc::new(Group::new(filter.clone()))))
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
    pub(super) fn matching(&self, topic: &TopicName) -> BTreeSet<Bytes> {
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
        let next = group.next_ready().cloned()?;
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
        assert_eq!(group.next_connected(b"c").unwrap(), "bb");
    }

    #[test]
    fn a_member_has_room_up_to_its_limit() {
        let mut group = group(&["a", "b"]);
        group.set_window(&client("b"), None);
        for _ in 0..WINDOW {
            assert_eq!(turn(&mut group).unwrap(), "a");
        }
        assert_eq!(turn(&mut group), None);
        assert_eq!(group.next_connected(b"a").unwrap(), "a");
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
