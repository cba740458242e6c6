//! The rows of groups: data that cannot be derived from sessions.

use bytes::Bytes;

use crate::keyspace::group::{GroupKey, GroupRow, Retry, group_key, group_of_key, returned_key};
use crate::keyspace::loss::LOSS_PREFIX;
use crate::keyspace::{FormatError, KeyKind};
use crate::position::MessagePosition;
use crate::state::consumers::Consumers;
use crate::state::consumers::sessions::SessionForm;
use crate::state::rows::Rows;
use crate::state::{ApplyError, OpenError, Session};
use crate::store::Direction;
use crate::topic::SubscriptionFilter;

impl Consumers {
    /// Adds the message at `position` to the returned ones of the group with `text`.
    pub(in crate::state::consumers) fn put_returned(
        &mut self,
        rows: &mut Rows,
        text: &Bytes,
        position: MessagePosition,
    ) {
        if let Some(group) = self.groups.get_mut(text) {
            group.returned.insert(position);
        }
        self.touch_group(text);
        self.mark_behind(text);
        rows.replace_row(returned_key(text, position), None, Some(Bytes::new()));
    }

    /// Removes the returned message at `position` from the group with `text`.
    pub(super) fn take_returned(&mut self, rows: &mut Rows, text: &Bytes, position: MessagePosition) {
        if let Some(group) = self.groups.get_mut(text) {
            group.returned.remove(&position);
        }
        self.mark_behind(text);
        rows.replace_row(returned_key(text, position), Some(Bytes::new()), None);
    }

    /// Writes the rows of the groups that this entry has changed.
    pub(in crate::state::consumers) fn settle_groups(&mut self, rows: &mut Rows) -> Result<(), ApplyError> {
        while let Some(text) = self.group_marks.changed.pop_first() {
            let new = self.groups.get(&text).map(|group| {
                let row = GroupRow {
                    cursor: group.cursor,
                    gaps: group.gaps.clone(),
                    latest: group.latest.clone(),
                    is_handing_over: group.is_handing_over,
                    awaited: group.awaited.clone(),
                    book: group.book,
                };
                row.encode()
            });
            rows.set_row(&group_key(&text), new)?;
        }
        Ok(())
    }

    /// Builds the groups of a state that is being opened, from its sessions and the rows of groups.
    pub(in crate::state::consumers) fn open_groups(&mut self, rows: &Rows) -> Result<(), OpenError> {
        let sessions = self.sessions.by_client();
        for kept in sessions.values() {
            // Members of groups are never packed.
            let SessionForm::Open(session) = kept else { continue };
            for row in session.subscriptions.values() {
                if let SubscriptionFilter::Shared(filter) = &row.subscription.filter {
                    self.group_join(rows, filter, session, row.subscription.options.qos);
                }
            }
            for text in session.shared_texts() {
                self.note_leaver(text, &session.client_id, Some(session));
            }
        }
        let (lower, _) = KeyKind::Group.range();
        let base = rows.layer().base_snapshot().clone();
        for row in base.range(&lower, Some(&LOSS_PREFIX), Direction::Ascending) {
            let (key, value) = row?;
            let (text, kind) = group_of_key(&key)?;
            if kind == GroupKey::Group
                && let Some(since_us) = GroupRow::parse(&value)?.book.idle_since_us
                && let Ok(SubscriptionFilter::Shared(filter)) =
                    SubscriptionFilter::from_qualified(Bytes::copy_from_slice(&text))
            {
                self.groups.open(&filter);
                self.set_idle(filter.as_bytes(), Some(since_us));
            }
            let Some(group) = self.groups.get_mut(&text) else {
                return Err(FormatError::new("shared group", "has no members").into());
            };
            match kind {
                GroupKey::Group => {
                    let row = GroupRow::parse(&value)?;
                    (group.latest, group.gaps) = (row.latest, row.gaps);
                    (group.is_handing_over, group.awaited) = (row.is_handing_over, row.awaited);
                    group.book = row.book;
                    self.set_group_cursor(&text, row.cursor);
                }
                GroupKey::Retry(position) => {
                    let retry = Retry::parse(&value)?;
                    self.index_retry(&text, position, Some(retry));
                    if retry.due_us.is_some() {
                        self.hold(position);
                    }
                }
                GroupKey::Returned(position) => {
                    group.returned.insert(position);
                    self.hold(position);
                    self.mark_behind(&text);
                }
            }
        }
        // Opening a state must not assign messages: other replicas do not do so at this point of the log.
        self.group_marks.touched.clear();
        self.group_marks.changed.clear();
        Ok(())
    }
}

impl Session {
    /// Messages of the shared subscription with this text that are assigned to the session or in flight.
    #[must_use]
    pub fn unacknowledged_of(&self, text: &Bytes) -> u32 {
        let count = self.shared_texts().filter(|group| *group == text).count();
        u32::try_from(count).unwrap_or(u32::MAX)
    }

    /// The window of the session while it is connected.
    pub(in crate::state::consumers) fn open_window(&self) -> Option<u16> {
        self.connection.map(|_| self.window)
    }
}
