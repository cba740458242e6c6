//! Drops the oldest changes of histories, and those of topics that they no longer cover.
//!
//! The leader's housekeeping trims down to the bounds. If writes outrun it, each entry trims too, so the size is bounded at any rate.

use bytes::Bytes;

use super::Histories;
use crate::keyspace::history::{History, HistoryBound, JournalRow, journal_range, past_key};
use crate::limits::HISTORY_CHUNK_CHANGES_MAX;
use crate::planted::{Bug, planted};
use crate::position::MessagePosition;
use crate::state::digest::{RowSum, row_hash};
use crate::state::{ApplyError, State};
use crate::store::{Direction, StoreError, StoreSnapshot};

/// A history may exceed `keep_bytes` by this fraction of it before entries trim it themselves.
const OVERFLOW_DIVISOR: u64 = 32;
/// Size of the smallest change.
const CHANGE_BYTES_MIN: usize = 64;
/// Rows of the journal that are read at a time.
const READ_ROWS: usize = 128;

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

    fn is_too_old(&self, now_us: u64) -> bool {
        let age_s = now_us.saturating_sub(self.oldest_us) / 1_000_000;
        self.changes > 0 && (self.is_deleted || self.definition.keep_s.is_some_and(|keep_s| age_s >= keep_s))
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
            is_far || history.unswept.is_some() || is_strict && history.exceeded(now_us).is_some()
        })
    }
}

impl State {
    pub(in crate::state) fn trim_histories(&mut self) -> Result<(), ApplyError> {
        let now_us = self.position.log_time_us;
        let has_work = |history: &&History| history.unswept.is_some() || history.exceeded(now_us).is_some();
        // Equal shares, so that a busy history does not delay the others.
        let share = HISTORY_CHUNK_CHANGES_MAX.div_ceil(self.histories.0.iter().filter(has_work).count().max(1));
        for at in 0..self.histories.0.len() {
            let mut left = share;
            self.trim_history(at, &mut left)?;
            self.sweep_history(at, &mut left)?;
        }
        Ok(())
    }

    /// Trims each history that overflows by at least the bytes that the entry has added. A lowered bound is left to housekeeping.
    pub(super) fn trim_overflows(&mut self) -> Result<(), ApplyError> {
        for at in 0..self.stored_histories.0.len() {
            let (before, after) = (&self.stored_histories.0[at], &self.histories.0[at]);
            let added_bytes = after.bytes.saturating_sub(before.bytes) as usize;
            if added_bytes > 0 && after.overflows() {
                self.trim_history(at, &mut READ_ROWS.max(added_bytes / CHANGE_BYTES_MIN))?;
            }
        }
        Ok(())
    }

    fn trim_history(&mut self, at: usize, left: &mut usize) -> Result<(), ApplyError> {
        let now_us = self.position.log_time_us;
        while *left > 0 && self.histories.0[at].exceeded(now_us).is_some() {
            let rows = self.journal_after(at, self.histories.0[at].trimmed_through, left)?;
            for (key, value) in rows {
                let row = JournalRow::parse(&key, &value)?;
                let history = &mut self.histories.change()[at];
                history.oldest_us = row.committed_at_us;
                let Some(bound) = history.exceeded(now_us) else {
                    return Ok(());
                };
                history.limited_by = Some(bound);
                history.horizon_us = row.committed_at_us;
                history.trimmed_through = if planted(Bug::Overtrim) {
                    row.stamp.position.previous()
                } else {
                    row.stamp.position
                };
                history.gaps.retain(|gap| gap.through > row.stamp.position.revision);
                self.drop_change(at, &key, &value, &row);
            }
        }
        Ok(())
    }

    /// Drops the changes of skipped topics.
    fn sweep_history(&mut self, at: usize, left: &mut usize) -> Result<(), ApplyError> {
        while *left > 0
            && let Some((after, through)) = self.histories.0[at].unswept
        {
            let mut unswept = None;
            for (key, value) in self.journal_after(at, after, left)? {
                let row = JournalRow::parse(&key, &value)?;
                if !self.histories.0[at].definition.covers(&row.topic) {
                    self.drop_change(at, &key, &value, &row);
                }
                unswept = (row.stamp.position.revision < through).then_some((row.stamp.position, through));
            }
            self.histories.change()[at].unswept = unswept;
        }
        Ok(())
    }

    /// The next rows, which are taken from `left`. The snapshot ends before they are deleted, so that the layer is not copied.
    fn journal_after(
        &self,
        at: usize,
        after: MessagePosition,
        left: &mut usize,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        let (lower, upper) = journal_range(self.histories.0[at].id, after);
        let store = self.layer.settled_snapshot();
        let rows: Vec<_> = store
            .range(&lower, Some(&upper), Direction::Ascending)
            .take(READ_ROWS.min(*left))
            .collect::<Result<_, _>>()?;
        *left -= rows.len().max(1);
        Ok(rows)
    }

    fn drop_change(&mut self, at: usize, key: &[u8], value: &[u8], row: &JournalRow) {
        let history = &mut self.histories.change()[at];
        let digest = row.digest.wrapping_add(row_hash(key, value));
        history.changes -= 1;
        history.bytes -= (key.len() + value.len()) as u64 + u64::from(row.bytes);
        history.digest.replace_hash(Some(digest), None);
        self.position.session_digest.replace_hash(Some(digest), None);
        self.layer.delete_old(key);
        row.versions()
            .for_each(|stamp| self.layer.delete_old(&past_key(&row.topic, stamp)));
    }
}
