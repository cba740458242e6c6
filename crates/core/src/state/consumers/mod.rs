//! The consumers of messages: sessions, groups and sinks, and the messages that wait for them.
//!
//! They are one part of the state, because a change of one changes the others: a session that ends returns messages to its groups, and
//! retention counts losses for all three. A method of [`Consumers`] changes only consumers and their rows. Wills, presence and dead letters also
//! write topics, so their code takes a [`Writer`](super::write::Writer).
//!
//! | module | concept |
//! |---|---|
//! | `sessions` | connections, subscriptions and cursors; wills and presence |
//! | `groups` | shared subscriptions |
//! | `sinks` | the queues of sinks |
//! | `retention` | storing messages until their consumers have received them, and dropping them |
//! | `former` | retention by the rules of the feature levels below the floor |
//! | `delivery_outcomes` | counting the messages that are delivered, given up or dropped |
//! | `dead_letters` | messages that members or the targets of sinks fail on |
//! | `shedding` | dropping messages that stay unacknowledged |
//! | `scratch` | the values that last for one entry |

mod dead_letters;
mod delivery_outcomes;
mod former;
mod groups;
mod retention;
mod scratch;
mod sessions;
mod shedding;
mod sinks;

use std::sync::Arc;

pub use self::delivery_outcomes::{DeliveryOutcomes, Displaced, Dropped};
use self::groups::GroupMarks;
pub(super) use self::groups::Groups;
pub use self::groups::{Group, Receiver, Unacknowledged};
#[cfg(test)]
pub(super) use self::retention::Wants;
use self::retention::{Appended, Interest, StoredMessages};
pub(super) use self::retention::{BacklogIndex, entries_of};
pub use self::retention::{BacklogSize, Retention};
use self::scratch::EntryScratch;
pub(super) use self::sessions::SessionForm;
use self::sessions::{Sessions, read_presence};
pub use self::shedding::Holding;
pub use self::sinks::Sinks;
use self::sinks::backlogs_at;
use super::jobs::read_jobs;
use super::rows::{ROW_WORK, Rows};
use super::{ApplyError, Assigned, Change, OpenError};
use crate::keyspace::cancellation::Cancellations;
use crate::keyspace::meta::StatePosition;
use crate::keyspace::presence::PresenceRow;
use crate::keyspace::sync::{Row, Table};
use crate::store::StoreSnapshot;
use crate::topic::TopicName;

/// The sessions, groups and sinks, and the messages that wait for them.
pub(super) struct Consumers {
    /// The sessions, with their connections and deadlines.
    sessions: Sessions,
    /// The fence of the latest connection.
    fence: u64,
    /// The setting of presence, and the progress of its last change.
    presence: Arc<PresenceRow>,
    /// The groups of shared subscriptions, by the text of the subscription.
    groups: Groups,
    /// The groups that have waiting messages, pauses or unwritten rows.
    group_marks: GroupMarks,
    /// The sinks, with their nodes and cursors.
    sinks: Sinks,
    /// The filters whose earlier messages become no dead letters.
    cancellations: Cancellations,
    /// The filters and cursors that wait for messages. Derived from the rows of sessions, groups, sinks and backlogs.
    interest: Interest,
    /// The counts and bounds of the stored messages.
    stored: StoredMessages,
    /// New entries of backlogs that are not in the layer yet.
    appended: Appended,
    /// Whether the last `Trim` has ended at its limit.
    trim_was_full: bool,
    /// The counts and unwritten rows of the current entry.
    scratch: EntryScratch,
}

impl Consumers {
    /// Reads the consumers in `store`, which is the base of `rows`.
    pub(super) fn open(rows: &Rows, store: &dyn StoreSnapshot, position: &StatePosition) -> Result<Self, OpenError> {
        let cancellations = store.get(&Table::Cancellations.key(&[]))?;
        let mut consumers = Self {
            sessions: Sessions::default(),
            fence: position.fence,
            presence: Arc::new(read_presence(store)?),
            groups: Groups::default(),
            group_marks: GroupMarks::default(),
            sinks: read_jobs(store, Table::Sink)?,
            cancellations: (cancellations.as_ref().map(Cancellations::from_row).transpose()?).unwrap_or_default(),
            interest: Interest::default(),
            stored: StoredMessages::of(position),
            appended: Appended::default(),
            trim_was_full: false,
            scratch: EntryScratch::default(),
        };
        consumers.open_sessions(store)?;
        consumers.open_policies(store)?;
        consumers.open_groups(rows)?;
        consumers.open_sinks();
        consumers.open_backlogs(store)?;
        Ok(consumers)
    }

    #[cfg(test)]
    pub(super) const fn interest_mut(&mut self) -> &mut Interest {
        &mut self.interest
    }

    /// Begins an entry.
    pub(super) fn begin_entry(&mut self) {
        self.scratch.reset();
    }

    pub(super) const fn sessions(&self) -> &Sessions {
        &self.sessions
    }

    pub(super) const fn fence(&self) -> u64 {
        self.fence
    }

    pub(super) const fn sinks(&self) -> &Sinks {
        &self.sinks
    }

    pub(super) const fn presence(&self) -> &Arc<PresenceRow> {
        &self.presence
    }

    pub(super) const fn groups(&self) -> &Groups {
        &self.groups
    }

    pub(super) const fn interest(&self) -> &Interest {
        &self.interest
    }

    pub(super) const fn stored(&self) -> &StoredMessages {
        &self.stored
    }

    /// Processes the changes and events of an operation: stores messages and assigns them to members of shared groups.
    pub(super) fn published(
        &mut self,
        rows: &mut Rows,
        changes: &[Change],
        assigned: &mut Vec<Assigned>,
    ) -> Result<(), ApplyError> {
        for change in changes {
            let mut is_shared = false;
            for text in self.groups.matching(&change.topic) {
                rows.add_work(ROW_WORK);
                is_shared |= self.offer(rows, &text, change, assigned)?;
            }
            self.store_if_awaited(rows, change, is_shared);
        }
        Ok(())
    }

    /// The number of groups whose filters match `topic`.
    pub(super) fn group_count_of(&self, topic: &TopicName) -> usize {
        self.groups.matching(topic).len()
    }

    /// Ends an entry: writes the rows of the groups and sessions that it has changed, and returns the delivery outcomes that it has decided.
    pub(super) fn end_entry(&mut self, rows: &mut Rows) -> Result<DeliveryOutcomes, ApplyError> {
        self.settle_groups(rows)?;
        self.settle_sessions(rows);
        Ok(std::mem::take(&mut self.scratch.delivery_outcomes))
    }
}
