//! Groups without members. A group with a policy outlives its last member, so its messages wait while the only worker restarts.

use bytes::Bytes;

use crate::command::GroupPolicy;
use crate::limits::IDLE_GROUPS_MAX;
use crate::share::has_room;
use crate::state::consumers::Consumers;
use crate::state::former::HAS_IDLE_GROUPS;
use crate::state::rows::{Rows, SMALL_WORK};
use crate::state::{ApplyError, Group, State};

impl Group {
    /// While it has no members: the log time at which it ends, microseconds.
    #[must_use]
    pub fn ends_at_us(&self) -> Option<u64> {
        Some(self.book.idle_since_us?.saturating_add(self.idle_timeout_us()))
    }

    fn idle_timeout_us(&self) -> u64 {
        let timeout_s = self.policy().map_or(0, GroupPolicy::effective_idle_timeout_s);
        u64::from(timeout_s) * 1_000_000
    }

    /// The start is in the future after log time was set back.
    fn is_timed_out(&self, now_us: u64) -> bool {
        let since_us = self.book.idle_since_us;
        since_us.is_some_and(|since_us| now_us.abs_diff(since_us) >= self.idle_timeout_us())
    }
}

impl Consumers {
    /// Lets the group with `text` outlive its last member, if it may. Returns whether it does.
    pub(super) fn begin_idle(&mut self, rows: &mut Rows, text: &Bytes) -> bool {
        let Some(group) = self.groups.get(text) else {
            return false;
        };
        if rows.level() < HAS_IDLE_GROUPS || group.idle_timeout_us() == 0 {
            return false;
        }
        let idle = &self.group_marks.idle;
        rows.add_work(idle.len() * SMALL_WORK);
        let all = idle.iter().filter_map(|text| self.groups.get(text));
        let own = Vec::from_iter(all.filter(|other| other.party() == group.party()));
        let namesakes = own.iter().filter(|other| other.filter.group() == group.filter.group());
        let may_outlive = namesakes.count() < IDLE_GROUPS_MAX.1
            && has_room(own.len() as u64, idle.len() as u64, IDLE_GROUPS_MAX.0 as u64);
        if may_outlive {
            self.set_idle(text, Some(rows.log_time_us().max(1)));
        }
        may_outlive
    }

    /// Records since when the group with `text` has had no members; `None` if it has some.
    pub(super) fn set_idle(&mut self, text: &Bytes, since_us: Option<u64>) {
        if let Some(group) = self.groups.get_mut(text) {
            group.book.idle_since_us = since_us;
            self.group_marks.changed.insert(text.clone());
        }
        match since_us {
            Some(_) => self.group_marks.idle.insert(text.clone()),
            None => self.group_marks.idle.remove(text),
        };
    }

    /// Ends the groups that have had no members for their whole timeout.
    pub(in crate::state) fn end_idle_groups(&mut self, rows: &mut Rows) -> Result<(), ApplyError> {
        for text in Vec::from_iter(self.timed_out_groups(rows.log_time_us()).cloned()) {
            if !rows.is_item_full() {
                self.end_group(rows, &text)?;
            }
        }
        Ok(())
    }

    fn timed_out_groups(&self, now_us: u64) -> impl Iterator<Item = &Bytes> {
        let idle = self.group_marks.idle.iter();
        idle.filter(move |text| self.groups.get(text).is_some_and(|group| group.is_timed_out(now_us)))
    }
}

impl State {
    /// Whether an `Assign` at `now_us` would end a group without members.
    #[must_use]
    pub fn is_idle_group_ending(&self, now_us: u64) -> bool {
        self.consumers.timed_out_groups(now_us).next().is_some()
    }
}
