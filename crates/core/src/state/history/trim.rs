//! Drops the oldest changes of histories, and those that are skipped or erased.
//!
//! The leader's housekeeping trims down to the bounds. If writes outrun it, each entry trims too, so the size is bounded at any rate.
//!
//! Each history costs a trim one search, however few changes it drops. So if many histories are due, they take turns.

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::record::page_hash;
use super::{Histories, HistoryState};
use crate::keyspace::history::{History, HistoryBound, JournalChange, journal_range, parse_page, past_key};
use crate::limits::{HISTORIES_TRIMMED_MAX, HISTORY_CHUNK_CHANGES_MAX};
use crate::planted::{Bug, planted};
use crate::position::MessagePosition;
use crate::state::ApplyError;
use crate::state::former::HAS_MANY_HISTORIES;
use crate::state::rows::Rows;
use crate::store::{Direction, RowState, StoreSnapshot};

/// A history may exceed `keep_bytes` by this fraction of it before entries trim it themselves.
const OVERFLOW_DIVISOR: u64 = 32;
/// Changes that are read at a time.
const READ_CHANGES: usize = 256;
/// While histories take turns, a change that is too old waits for this long before its trim is urgent, microseconds.
const TURN_US: u64 = 5_000_000;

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
        self.exceeded_with(self.bytes, self.changes, now_us.saturating_sub(self.oldest_us))
    }

    /// The bound that it would exceed with this size, and an oldest change of this age.
    fn exceeded_with(&self, bytes: u64, changes: u64, age_us: u64) -> Option<HistoryBound> {
        if bytes > self.definition.keep_bytes {
            Some(HistoryBound::Bytes)
        } else if self.definition.keep_changes.is_some_and(|most| changes > most) {
            Some(HistoryBound::Changes)
        } else {
            self.is_too_old(age_us).then_some(HistoryBound::Age)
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

    fn is_too_old(&self, age_us: u64) -> bool {
        let age_s = age_us / 1_000_000;
        self.changes > 0 && (self.is_deleted || self.definition.keep_s.is_some_and(|keep_s| age_s >= keep_s))
    }

    pub(super) fn is_unswept(&self) -> bool {
        self.unswept.is_some() || self.first_unswept().is_some()
    }

    fn overflows(&self) -> bool {
        self.bytes.saturating_sub(self.definition.keep_bytes) > self.definition.keep_bytes / OVERFLOW_DIVISOR
    }

    /// Whether its trim must not wait for the next round of housekeeping, in a cluster with `count` histories.
    fn is_urgent(&self, now_us: u64, count: usize) -> bool {
        let surplus = self
            .changes
            .saturating_sub(self.definition.keep_changes.unwrap_or(u64::MAX));
        let waits_us = if count > HISTORIES_TRIMMED_MAX { TURN_US } else { 0 };
        self.overflows()
            || self.is_too_old(now_us.saturating_sub(self.oldest_us).saturating_sub(waits_us))
            || surplus >= HISTORY_CHUNK_CHANGES_MAX as u64
            || self.is_unswept()
            || !self.erasures.is_empty()
    }
}

impl Histories {
    /// Whether a [`TrimHistories`](crate::command::Item::TrimHistories) has work at `now_us`. Unless `is_strict`, a history may
    /// exceed its size by what has been written in the last moments.
    #[must_use]
    pub fn need_trim(&self, now_us: u64, is_strict: bool) -> bool {
        self.with_deleted().any(|history| {
            history.is_urgent(now_us, self.row_count()) || is_strict && history.exceeded(now_us).is_some()
        })
    }
}

impl HistoryState {
    pub(in crate::state) fn trim(&mut self, rows: &mut Rows) -> Result<(), ApplyError> {
        self.write_journals(rows);
        let (now_us, table) = (rows.log_time_us(), &self.table);
        let has_work = |at: &usize| table[*at].is_unswept() || table[*at].exceeded(now_us).is_some();
        let mut due = Vec::from_iter((0..table.len()).filter(|at| has_work(at) || !table[*at].erasures.is_empty()));
        if due.len() > HISTORIES_TRIMMED_MAX && rows.level() >= HAS_MANY_HISTORIES {
            // The order differs from trim to trim, so that no history is always passed over.
            due.sort_by_cached_key(|at| {
                let turn = xxh3_64_with_seed(&table[*at].id.to_be_bytes(), now_us);
                (!table[*at].is_urgent(now_us, table.len()), turn)
            });
            due.truncate(HISTORIES_TRIMMED_MAX);
        }
        // Equal shares, so that a busy history does not delay the others.
        let share = HISTORY_CHUNK_CHANGES_MAX.div_ceil(due.iter().filter(|at| has_work(at)).count().max(1));
        for at in due {
            let mut left = share;
            self.trim_history(rows, at, &mut left)?;
            self.sweep_history(rows, at, &mut left)?;
            self.drop_partitions(rows, at);
            self.sweep_partition(rows, at, &mut left)?;
            if !self.table[at].erasures.is_empty() {
                self.table.change(at).advance_erasures();
            }
        }
        Ok(())
    }

    /// Trims a history that overflows by at least the bytes that the entry has added. A lowered bound is left to housekeeping. The entry
    /// has changed `count` histories.
    pub(super) fn trim_overflow(&mut self, rows: &mut Rows, at: usize, count: usize) -> Result<(), ApplyError> {
        let (before, after) = (self.table.stored(at), &self.table[at]);
        let added_bytes = before.map_or(0, |before| after.bytes.saturating_sub(before.bytes)) as usize;
        if added_bytes == 0 || !after.overflows() {
            return Ok(());
        }
        let share = match rows.level() >= HAS_MANY_HISTORIES {
            true => READ_CHANGES.min(HISTORY_CHUNK_CHANGES_MAX.div_ceil(count)),
            false => READ_CHANGES,
        };
        self.trim_history(rows, at, &mut share.max(added_bytes / JournalChange::FIXED_BYTES))
    }

    fn trim_history(&mut self, rows: &mut Rows, at: usize, left: &mut usize) -> Result<(), ApplyError> {
        // Pages that are read ahead count against `left`, so lower levels must go on reading them.
        let (now_us, reads_ahead) = (rows.log_time_us(), rows.level() < HAS_MANY_HISTORIES);
        while *left > 0 && self.table[at].exceeded(now_us).is_some() {
            let history = &self.table[at];
            let (mut bytes, mut changes) = (history.bytes, history.changes);
            let keeps_last = |page: &[JournalChange]| {
                bytes = bytes.saturating_sub(page.iter().map(JournalChange::bytes).sum());
                changes = changes.saturating_sub(page.len() as u64);
                page.last().is_some_and(|last| {
                    let age_us = now_us.saturating_sub(history.time_of(last));
                    !reads_ahead
                        && history
                            .exceeded_with(bytes + last.bytes(), changes + 1, age_us)
                            .is_none()
                })
            };
            for page in self.pages_after(rows, at, history.trimmed_through, left, keeps_last)? {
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
            && let Some((after, through)) = self.table[at].unswept
        {
            let mut unswept = None;
            for page in self.pages_after(rows, at, after, left, |_| false)? {
                self.drop_changes(rows, at, page, |history, change| {
                    unswept = (change.stamp.position.revision < through).then_some((change.stamp.position, through));
                    !history.keeps(&change.topic, change.stamp.position.revision)
                });
            }
            self.table.change(at).unswept = unswept;
        }
        Ok(())
    }

    /// The next pages, at most up to one that `is_last`. Their changes are taken from `left`. The snapshot ends before they are deleted, so
    /// that the layer is not copied.
    fn pages_after(
        &self,
        rows: &Rows,
        at: usize,
        after: MessagePosition,
        left: &mut usize,
        mut is_last: impl FnMut(&[JournalChange]) -> bool,
    ) -> Result<Vec<JournalPage>, ApplyError> {
        let (lower, upper) = journal_range(self.table[at].id, after);
        let store = rows.layer().settled_snapshot();
        let mut range = store.range(&lower, Some(&upper), Direction::Ascending);
        let (mut pages, mut count) = (Vec::new(), 0);
        while count < READ_CHANGES.min(*left)
            && let Some((key, value)) = range.next().transpose()?
        {
            let changes = parse_page(&key, &value)?;
            count += changes.len();
            let (hash, is_last) = (page_hash(&key, &value, &changes), is_last(&changes));
            pages.push(JournalPage { key, hash, changes });
            if is_last {
                break;
            }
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
        let (history, count) = (self.table.change(at), page.changes.len());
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
