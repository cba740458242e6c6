//! Drops the oldest changes of histories, and those that are skipped or erased.
//!
//! The leader's housekeeping trims down to the bounds. If writes outrun it, each entry trims too, so the size is bounded at any rate.

use bytes::Bytes;

use super::record::page_hash;
use super::{Histories, HistoryState};
use crate::keyspace::history::{History, HistoryBound, JournalChange, journal_range, parse_page, past_key};
use crate::limits::HISTORY_CHUNK_CHANGES_MAX;
use crate::planted::{Bug, planted};
use crate::position::MessagePosition;
use crate::state::ApplyError;
use crate::state::rows::Rows;
use crate::store::{Direction, RowState, StoreSnapshot};

/// A history may exceed `keep_bytes` by this fraction of it before entries trim it themselves.
const OVERFLOW_DIVISOR: u64 = 32;
/// Changes that are read at a time.
const READ_CHANGES: usize = 256;

/// A stored page of a journal.
struct JournalPage {
    key: Bytes,
    /// See [`page_hash`].
    hash: u128,
    changes: Vec<JournalChange>,
}

impl History {
    /// The bound by which its oldest change must go at `now_us`.
    fn exceeded(&self, now_us: u64) -> Option<HistoryBound> {
        if self.bytes > self.definition.keep_bytes {
            Some(HistoryBound::Bytes)
        } else if self.definition.keep_changes.is_some_and(|most| self.changes > most) {
            Some(HistoryBound::Changes)
        } else {
            self.is_too_old(now_us).then_some(HistoryBound::Age)
        }
    }

    /// Moves the horizon past `oldest` if a bound is exceeded, and returns whether it did.
    fn move_horizon(&mut self, oldest: &JournalChange, now_us: u64) -> bool {
        self.oldest_us = self.time_of(oldest);
        let Some(bound) = self.exceeded(now_us) else {
            return false;
        };
        let position = oldest.stamp.position;
        self.limited_by = Some(bound);
        self.horizon_us = self.oldest_us;
        self.trimmed_through = if planted(Bug::Overtrim) {
            position.previous()
        } else {
            position
        };
        self.gaps.retain(|gap| gap.through > position.revision);
        self.time_resets.retain(|(revision, _)| *revision >= position.revision);
        true
    }

    fn is_too_old(&self, now_us: u64) -> bool {
        let age_s = now_us.saturating_sub(self.oldest_us) / 1_000_000;
        self.changes > 0 && (self.is_deleted || self.definition.keep_s.is_some_and(|keep_s| age_s >= keep_s))
    }

    pub(super) fn is_unswept(&self) -> bool {
        self.unswept.is_some() || self.first_unswept().is_some()
    }

    fn overflows(&self) -> bool {
        self.bytes.saturating_sub(self.definition.keep_bytes) > self.definition.keep_bytes / OVERFLOW_DIVISOR
    }
}

impl Histories {
    /// Whether a [`TrimHistories`](crate::command::Item::TrimHistories) has work at `now_us`. Unless `is_strict`, a history may
    /// exceed its size by what has been written in the last moments.
    #[must_use]
    pub fn need_trim(&self, now_us: u64, is_strict: bool) -> bool {
        self.0.iter().any(|history| {
            let surplus = history
                .changes
                .saturating_sub(history.definition.keep_changes.unwrap_or(u64::MAX));
            let is_far =
                history.overflows() || history.is_too_old(now_us) || surplus >= HISTORY_CHUNK_CHANGES_MAX as u64;
            is_far
                || history.is_unswept()
                || !history.erasures.is_empty()
                || is_strict && history.exceeded(now_us).is_some()
        })
    }
}

impl HistoryState {
    pub(in crate::state) fn trim(&mut self, rows: &mut Rows) -> Result<(), ApplyError> {
        self.write_journals(rows);
        let now_us = rows.log_time_us();
        let has_work = |history: &&History| history.is_unswept() || history.exceeded(now_us).is_some();
        // Equal shares, so that a busy history does not delay the others.
        let share = HISTORY_CHUNK_CHANGES_MAX.div_ceil(self.current.0.iter().filter(has_work).count().max(1));
        for at in 0..self.current.0.len() {
            let mut left = share;
            self.trim_history(rows, at, &mut left)?;
            self.sweep_history(rows, at, &mut left)?;
            self.drop_partitions(rows, at);
            self.sweep_partition(rows, at, &mut left)?;
            if !self.current.0[at].erasures.is_empty() {
                self.current.change()[at].advance_erasures();
            }
        }
        Ok(())
    }

    /// Trims each history that overflows by at least the bytes that the entry has added. A lowered bound is left to housekeeping.
    pub(super) fn trim_overflows(&mut self, rows: &mut Rows) -> Result<(), ApplyError> {
        for at in 0..self.stored.0.len() {
            let (before, after) = (&self.stored.0[at], &self.current.0[at]);
            let added_bytes = after.bytes.saturating_sub(before.bytes) as usize;
            if added_bytes > 0 && after.overflows() {
                self.trim_history(
                    rows,
                    at,
                    &mut READ_CHANGES.max(added_bytes / JournalChange::FIXED_BYTES),
                )?;
            }
        }
        Ok(())
    }

    fn trim_history(&mut self, rows: &mut Rows, at: usize, left: &mut usize) -> Result<(), ApplyError> {
        let now_us = rows.log_time_us();
        while *left > 0 && self.current.0[at].exceeded(now_us).is_some() {
            for page in self.pages_after(rows, at, self.current.0[at].trimmed_through, left)? {
                if self.drop_changes(rows, at, page, |history, change| history.move_horizon(change, now_us)) > 0 {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Drops the skipped and the erased changes.
    fn sweep_history(&mut self, rows: &mut Rows, at: usize, left: &mut usize) -> Result<(), ApplyError> {
        while *left > 0
            && let Some((after, through)) = self.current.0[at].unswept
        {
            let mut unswept = None;
            for page in self.pages_after(rows, at, after, left)? {
                self.drop_changes(rows, at, page, |history, change| {
                    unswept = (change.stamp.position.revision < through).then_some((change.stamp.position, through));
                    !history.keeps(&change.topic, change.stamp.position.revision)
                });
            }
            self.current.change()[at].unswept = unswept;
        }
        Ok(())
    }

    /// The next pages, whose changes are taken from `left`. The snapshot ends before they are deleted, so that the layer is not copied.
    fn pages_after(
        &self,
        rows: &Rows,
        at: usize,
        after: MessagePosition,
        left: &mut usize,
    ) -> Result<Vec<JournalPage>, ApplyError> {
        let (lower, upper) = journal_range(self.current.0[at].id, after);
        let store = rows.layer().settled_snapshot();
        let mut range = store.range(&lower, Some(&upper), Direction::Ascending);
        let (mut pages, mut count) = (Vec::new(), 0);
        while count < READ_CHANGES.min(*left)
            && let Some((key, value)) = range.next().transpose()?
        {
            let changes = parse_page(&key, &value)?;
            count += changes.len();
            let hash = page_hash(&key, &value, &changes);
            pages.push(JournalPage { key, hash, changes });
        }
        *left = left.saturating_sub(count.max(1));
        Ok(pages)
    }

    /// Drops the changes of `page` that `must_go`, with their versions. Returns the number that is left.
    fn drop_changes(
        &mut self,
        rows: &mut Rows,
        at: usize,
        mut page: JournalPage,
        mut must_go: impl FnMut(&mut History, &JournalChange) -> bool,
    ) -> usize {
        let (history, count) = (&mut self.current.change()[at], page.changes.len());
        page.changes.retain(|change| {
            if !must_go(history, change) {
                return true;
            }
            history.changes -= 1;
            history.bytes -= change.bytes();
            for stamp in change.own_rows() {
                rows.append(&past_key(&change.topic, stamp), RowState::Removed, &[]);
            }
            false
        });
        if page.changes.len() < count {
            rows.delete_old_undigested(&page.key);
            self.replace_history_hash(rows, at, Some(page.hash), None);
            self.put_page(rows, at, &page.changes);
        }
        page.changes.len()
    }
}
