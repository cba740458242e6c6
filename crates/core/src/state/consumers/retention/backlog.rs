//! Retention by filter: each filter has a *backlog*, the stored messages that its [holders](super::interest) wait for.
//!
//! A message is stored once, and has an entry in the backlog of every filter that waits for it. Its row counts these entries, and is
//! deleted when there is none and no delivery holds it. `Trim` removes entries from the front of backlogs, in this order:
//!
//! 1. those that all holders have received;
//! 2. those beyond the age limit;
//! 3. while all waiting messages exceed the size limit, those of the largest backlog of the [user who has most](super::shares). So the
//!    traffic of one user or filter never displaces the few messages of another.
//!
//! The latter two are [losses](super::losses), and set the *mark* of each filter that loses something: a session or group before it has
//! missed messages, and is notified. Below the feature level of those, they set the mark of the backlog itself.
//!
//! Messages that a lower level has stored have no entries. `Trim` first adds them, and moves
//! [`trimmed_through`](crate::keyspace::meta::StatePosition::trimmed_through) along; at the last of them it becomes [`MessagePosition::END`].

use std::collections::VecDeque;

use bytes::Bytes;

use super::interest::{Awaiting, Backlog, BacklogSize, Contents};
use super::losses::Losses;
use crate::keyspace::backlog::{BACKLOG_PREFIX, BacklogEntry, BacklogName, BacklogRow, entry_range, parse_entry};
use crate::keyspace::message::message_key;
use crate::keyspace::{FormatError, KeyKind, Message};
use crate::limits::TRIM_CHUNK_BYTES_MAX;
use crate::position::MessagePosition;
use crate::state::consumers::Consumers;
use crate::state::former::SHARES_BACKLOGS;
use crate::state::rows::{Rows, SMALL_WORK};
use crate::state::snapshot::damaged;
use crate::state::{ApplyError, OpenError, Retention, State, StateSnapshot};
use crate::store::{Direction, StoreError, StoreSnapshot};
use crate::topic::{SubscriptionFilter, TopicFilter};

/// Opening a range takes as long as removing this many entries.
const RANGE_COST: u32 = 4;
/// Entries that `Trim` reads ahead for each that it has removed from a backlog.
const READ_AHEAD: u64 = 2;
/// So many messages of a backlog are read as one range, if they have at least every second revision.
const RUN_ENTRIES: usize = 256;
/// The most that such a range reads, bytes.
const RUN_BYTES_MAX: usize = 256 * 1024;

/// Examining this many consumers of a dropped message takes as long as removing an entry.
const EXAMINED_PER_ENTRY: usize = 4;
/// The most entries of a filter that are read to count the messages of a session that ends.
const COUNTED_ENTRIES_MAX: usize = 4_096;
/// The most entries that are read of the common backlog, whose messages must be read too.
const COUNTED_COMMON_MAX: usize = 256;

/// The work that is left to a `Trim`.
pub(in crate::state) struct Allowance {
    entries: u32,
    bytes: usize,
    /// What may still be read in ranges. They also contain the messages of other backlogs, which can be much larger.
    run_bytes: usize,
}

impl Allowance {
    pub(in crate::state::consumers) const fn is_left(&self) -> bool {
        self.entries > 0 && self.bytes > 0
    }

    pub(in crate::state::consumers) const fn spend(&mut self, entries: u32, bytes: usize) {
        self.entries = self.entries.saturating_sub(entries);
        self.bytes = self.bytes.saturating_sub(bytes);
    }
}

impl Consumers {
    /// Adds the message at `position` to a backlog.
    pub(super) fn add_to_backlog(
        &mut self,
        rows: &mut Rows,
        backlog: Awaiting,
        position: MessagePosition,
        mut entry: BacklogEntry,
    ) {
        let name = match backlog {
            Awaiting::Tail(tail) => return self.append(rows, tail, position, entry),
            Awaiting::Named(name) => name,
        };
        let tail = self.interest.change(name.as_ref(), |backlog| {
            if backlog.begins_before(position) {
                let begin = || self.appended.begin(name.as_ref().map(TopicFilter::detach));
                return Some(*backlog.tail.get_or_insert_with(begin));
            }
            let mut contents = backlog.contents();
            // A superseded record may become a row long after later messages, although it has waited longer.
            if let Some((_, later)) = contents.first {
                entry.kept_at_us = entry.kept_at_us.min(later.kept_at_us);
            }
            contents.add(position, entry);
            backlog.set_contents(contents);
            None
        });
        if let Some(tail) = tail {
            return self.append(rows, tail, position, entry);
        }
        let (key, value) = BacklogRow::Entry(position, entry).encode(&name);
        rows.replace_row(key, None, Some(value));
    }

    /// Removes up to `limit` entries that are received or exceed `retention`. Returns whether it has done all it may.
    pub(super) fn trim_backlogs(
        &mut self,
        rows: &mut Rows,
        limit: u32,
        retention: Retention,
    ) -> Result<bool, ApplyError> {
        let mut allowance = Allowance {
            entries: limit,
            bytes: TRIM_CHUNK_BYTES_MAX,
            run_bytes: TRIM_CHUNK_BYTES_MAX,
        };
        self.enter_former_messages(rows, &mut allowance)?;
        self.write_appended(rows);
        while allowance.is_left()
            && let Some((name, keep_bytes)) = self.next_to_trim(rows, retention)
        {
            self.trim_backlog(
                rows,
                &name,
                Retention {
                    keep_bytes,
                    ..retention
                },
                &mut allowance,
            )?;
        }
        Ok(!allowance.is_left())
    }

    /// Whether [`trim_backlogs`](Self::trim_backlogs) has work.
    pub(super) fn backlogs_due(&self, rows: &Rows, retention: Retention) -> bool {
        self.stored.trimmed_through < MessagePosition::END || self.next_to_trim(rows, retention).is_some()
    }

    /// The highest mark of the backlogs of a session's own subscriptions.
    pub(in crate::state::consumers) fn mark_of(&self, rows: &mut Rows, client_id: &Bytes) -> Option<MessagePosition> {
        let marks = &self.interest.index.marks;
        if marks.is_empty() {
            return None;
        }
        let session = self.sessions.get(client_id)?;
        rows.add_work(session.subscriptions.len() * SMALL_WORK);
        let names = session
            .subscriptions
            .values()
            .filter_map(|row| match &row.subscription.filter {
                SubscriptionFilter::Plain(filter) => Some(Some(filter.clone())),
                SubscriptionFilter::Shared(_) => None,
            });
        names.chain([None]).filter_map(|name| marks.get(&name).copied()).max()
    }

    /// A backlog to shorten, and the size limit that applies to it.
    fn next_to_trim(&self, rows: &Rows, retention: Retention) -> Option<(BacklogName, u64)> {
        let oldest = self.interest.oldest();
        let too_old = oldest.filter(|(kept_at_us, _)| is_too_old(rows, *kept_at_us, retention));
        if let Some(name) = self.interest.first_surplus().or(too_old.map(|(_, name)| name)) {
            return Some((name.clone(), u64::MAX));
        }
        let largest = self.interest.index.by_size.get_max();
        let largest = largest.filter(|_| self.waiting_bytes() > retention.keep_bytes)?;
        let of_user = self.interest.shares.largest_above(largest.bytes);
        let of_user = of_user.filter(|_| rows.level() >= SHARES_BACKLOGS);
        Some((of_user.or(largest.name.as_ref()).cloned(), retention.keep_bytes))
    }

    /// Removes entries from the front of one backlog. The size limit takes at most half of it: then another may be the largest.
    fn trim_backlog(
        &mut self,
        rows: &mut Rows,
        name: &BacklogName,
        retention: Retention,
        allowance: &mut Allowance,
    ) -> Result<(), ApplyError> {
        let backlog = self.interest.backlog(name).expect("the indexes name existing backlogs");
        let (old, received_through) = (backlog.contents(), backlog.received_through());
        let (mut new, mut ahead, mut run) = (old, Vec::new().into_iter(), VecDeque::new());
        let mut losses = Losses::default();
        while let Some((position, entry)) = new.first {
            let is_received = position <= received_through;
            let is_too_much = self.waiting_bytes() > retention.keep_bytes && 2 * new.bytes > old.bytes;
            if !allowance.is_left() || !(is_received || is_too_much || is_too_old(rows, entry.kept_at_us, retention)) {
                break;
            }
            allowance.spend(1, entry.bytes as usize);
            let (key, value) = BacklogRow::Entry(position, entry).encode(name);
            rows.replace_row(key, Some(value), None);
            while run.pop_front_if(|(other, _)| *other < position).is_some() {}
            if run.is_empty() && allowance.run_bytes > 0 {
                run = read_run(rows, position, ahead.as_slice())?;
                let bytes = run.iter().map(|(_, row)| row.len()).sum();
                allowance.run_bytes = allowance.run_bytes.saturating_sub(bytes);
            }
            let row = match run.pop_front_if(|(at, _)| *at == position) {
                Some((_, row)) => Some(row),
                None => rows.get(&message_key(position))?,
            };
            if !rows.counts_messages() {
                new.mark = new.mark.max(Some(position));
            } else if let Some(row) = row.as_ref().filter(|_| !is_received) {
                let examined_count = self.note_loss(rows, &mut losses, name, position, row)?;
                allowance.spend((examined_count / EXAMINED_PER_ENTRY) as u32, 0);
            }
            self.leave_backlog(rows, position, row)?;
            new.count -= 1;
            new.bytes -= u64::from(entry.bytes);
            if let Some(next) = position.next().filter(|_| ahead.len() == 0 && new.count > 0) {
                // Read ahead in growing pieces. While a snapshot is open, each deletion copies a path of the layer.
                let count = new.count.min(READ_AHEAD * (old.count - new.count));
                let snapshot = rows.layer().settled_snapshot();
                let entries = entries_of(&snapshot, name, next).take(count as usize);
                ahead = entries.collect::<Result<Vec<_>, _>>()?.into_iter();
            }
            new.first = ahead.next();
        }
        new.mark = new.mark.filter(|mark| *mark > received_through);
        replace_mark_row(rows, name, old.mark, new.mark);
        allowance.spend(
            if old.count > 1 {
                RANGE_COST
            } else {
                u32::from(old.count == 0)
            },
            0,
        );
        self.interest.change(name.as_ref(), |backlog| backlog.set_contents(new));
        if let Some(mark) = new.mark.filter(|_| new.mark != old.mark) {
            self.groups_missed(name, mark);
        }
        self.record_losses(rows, losses);
        Ok(())
    }

    /// Records that the holders of `filter` have missed messages up to `position`.
    pub(super) fn raise_mark(&mut self, rows: &mut Rows, filter: &TopicFilter, position: MessagePosition) {
        let old = self.interest.change(Some(filter), |backlog| {
            let old = backlog.contents();
            backlog.set_contents(Contents {
                mark: old.mark.max(Some(position)),
                ..old
            });
            old.mark
        });
        replace_mark_row(rows, &Some(filter.clone()), old, old.max(Some(position)));
    }

    /// Whether retention has dropped the stored message at `position` for the holders of `filter`. Other filters may still keep it.
    pub(in crate::state::consumers) fn is_dropped_for(
        &mut self,
        rows: &mut Rows,
        filter: &TopicFilter,
        position: MessagePosition,
    ) -> Result<bool, StoreError> {
        let mark = self
            .interest
            .backlog_of(filter)
            .and_then(|backlog| backlog.contents().mark);
        if !rows.counts_messages() || mark < Some(position) || rows.get(&message_key(position))?.is_none() {
            return Ok(false);
        }
        self.write_appended(rows);
        Ok(!has_entry([Some(filter.clone()), None], position, |key| rows.get(key))?)
    }

    /// The number of stored messages that wait for these filters, each after its position. It may be too low if more than
    /// [`COUNTED_ENTRIES_MAX`] of a backlog lie on each side of the position.
    pub(in crate::state::consumers) fn count_stored(
        &mut self,
        rows: &mut Rows,
        holders: &[(TopicFilter, MessagePosition)],
    ) -> Result<u64, ApplyError> {
        if holders.is_empty() || self.waiting_bytes() == 0 {
            return Ok(0);
        }
        self.write_appended(rows);
        let (snapshot, mut count, mut read_count) = (rows.layer().settled_snapshot(), 0, 0);
        for (filter, after) in holders {
            let (name, contents) = (
                Some(filter.clone()),
                self.interest.backlog_of(filter).map(Backlog::contents),
            );
            let Some(Contents {
                first: Some((first, _)),
                count: all,
                ..
            }) = contents
            else {
                continue;
            };
            let mut count_from = |start, through| -> Result<Option<u64>, StoreError> {
                let entries = entries_of(&snapshot, &name, start)
                    .take_while(|entry| !entry.as_ref().is_ok_and(|(at, _)| *at > through));
                let counted = entries
                    .take(COUNTED_ENTRIES_MAX)
                    .try_fold(0, |counted, entry| entry.map(|_| counted + 1))?;
                read_count += counted;
                Ok((counted < COUNTED_ENTRIES_MAX).then_some(counted as u64))
            };
            count += match count_from(first, *after)? {
                Some(received) => all - received,
                None => count_from(after.next().unwrap_or(*after), MessagePosition::END)?
                    .unwrap_or(COUNTED_ENTRIES_MAX as u64),
            };
        }
        let start = holders
            .iter()
            .filter_map(|(_, after)| after.next())
            .min()
            .unwrap_or(MessagePosition::END);
        let first_common = self.interest.backlog(&None).and_then(|common| common.contents().first);
        for entry in first_common
            .iter()
            .flat_map(|(first, _)| entries_of(&snapshot, &None, start.max(*first)))
            .take(COUNTED_COMMON_MAX)
        {
            let (position, _) = entry?;
            let Some(row) = rows.get(&message_key(position))? else {
                continue;
            };
            let Message { topic, audience, .. } = Message::parse(&row)?;
            read_count += holders.len() + row.len() / SMALL_WORK;
            let waits = |(filter, after): &(TopicFilter, _)| *after < position && filter.matches(&topic);
            count += u64::from(audience.is_none() && holders.iter().any(waits));
        }
        rows.add_work(read_count * SMALL_WORK);
        Ok(count)
    }

    /// Updates the `row` of a message after one of its entries was removed.
    fn leave_backlog(
        &mut self,
        rows: &mut Rows,
        position: MessagePosition,
        row: Option<Bytes>,
    ) -> Result<(), ApplyError> {
        let Some(row) = row.filter(|row| Message::backlog_count(row) > 0) else {
            return Err(FormatError::new("backlog", "contains a message that is not stored").into());
        };
        let stays = Message::backlog_count(&row) > 1 || self.interest.held.contains(position);
        let new = stays.then(|| Message::with_one_backlog_less(&row));
        self.replace_message(rows, position, Some(row), new);
        Ok(())
    }

    /// Summarises the backlogs of a state that is being opened.
    pub(in crate::state) fn open_backlogs(&mut self, snapshot: &dyn StoreSnapshot) -> Result<(), OpenError> {
        let (_, upper) = KeyKind::Group.range();
        let mut current: (BacklogName, Contents) = Default::default();
        for row in snapshot.range(&BACKLOG_PREFIX, Some(&upper), Direction::Ascending) {
            let (key, value) = row?;
            let (name, row) = BacklogRow::parse(&key, &value)?;
            if name != current.0 {
                self.interest
                    .change(current.0.as_ref(), |backlog| backlog.set_contents(current.1));
                current = (name.as_ref().map(TopicFilter::detach), Contents::default());
            }
            match row {
                BacklogRow::Mark(position) => current.1.mark = Some(position),
                BacklogRow::Entry(position, entry) => current.1.add(position, entry),
            }
        }
        self.interest
            .change(current.0.as_ref(), |backlog| backlog.set_contents(current.1));
        self.open_losses(snapshot)
    }
}

impl State {
    /// Whether a `Trim` would only remove received messages from backlogs, so that no limit of `retention` depends on it.
    #[must_use]
    pub fn trim_can_wait(&self, retention: Retention) -> bool {
        let oldest = self.consumers.interest.oldest();
        self.consumers.stored.trimmed_through == MessagePosition::END
            && self.consumers.waiting_bytes() <= retention.keep_bytes
            && !oldest.is_some_and(|(kept_at_us, _)| is_too_old(&self.rows, *kept_at_us, retention))
    }
}

/// The entries of the backlog `name` from `first` on.
pub(in crate::state) fn entries_of<'a>(
    snapshot: &'a dyn StoreSnapshot,
    name: &BacklogName,
    first: MessagePosition,
) -> impl Iterator<Item = Result<(MessagePosition, BacklogEntry), StoreError>> + use<'a> {
    let (lower, upper) = entry_range(name, first);
    snapshot.range(&lower, Some(&upper), Direction::Ascending).map(|row| {
        let (key, value) = row?;
        parse_entry(&key, &value).map_err(damaged)
    })
}

/// Whether one of the backlogs `names` has an entry for the message at `position`. `get` reads a row.
pub(in crate::state) fn has_entry(
    names: impl IntoIterator<Item = BacklogName>,
    position: MessagePosition,
    get: impl Fn(&[u8]) -> Result<Option<Bytes>, StoreError>,
) -> Result<bool, StoreError> {
    for name in names {
        if get(&BacklogRow::Entry(position, BacklogEntry::default()).encode(&name).0)?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

impl StateSnapshot {
    /// The backlogs that have messages, the largest first.
    pub fn largest_backlogs(&self) -> impl ExactSizeIterator<Item = &BacklogSize> {
        self.backlogs.by_size.iter().rev()
    }

    /// Whether a session at `position` may have missed messages of some filter.
    #[must_use]
    pub fn may_have_dropped_after(&self, position: MessagePosition) -> bool {
        position < self.position.dropped_through || !self.backlogs.marks.is_empty()
    }

    /// Retention may have dropped messages of `filter` up to this position before all its subscribers had received them.
    #[must_use]
    pub fn dropped_through(&self, filter: &TopicFilter) -> MessagePosition {
        let marks = [None, Some(filter.clone())].map(|name| self.backlogs.marks.get(&name).copied());
        marks
            .into_iter()
            .flatten()
            .fold(self.position.dropped_through, Ord::max)
    }
}

pub(super) const fn is_too_old(rows: &Rows, kept_at_us: u64, retention: Retention) -> bool {
    rows.log_time_us().saturating_sub(kept_at_us) >= retention.keep_us
}

fn replace_mark_row(rows: &mut Rows, name: &BacklogName, old: Option<MessagePosition>, new: Option<MessagePosition>) {
    if old != new {
        let value = |mark: Option<_>| mark.map(|mark| BacklogRow::Mark(mark).encode(name).1);
        let (key, _) = BacklogRow::Mark(MessagePosition::END).encode(name);
        rows.replace_row(key, value(old), value(new));
    }
}

/// The rows of all messages from `first` on, if most of them belong to the entries `ahead`; otherwise none. The store reads a
/// range several times as fast as its single rows.
fn read_run(
    rows: &Rows,
    first: MessagePosition,
    ahead: &[(MessagePosition, BacklogEntry)],
) -> Result<VecDeque<(MessagePosition, Bytes)>, StoreError> {
    match ahead.get(RUN_ENTRIES) {
        Some(&(last, _)) if last.revision - first.revision <= 2 * RUN_ENTRIES as u64 => {
            let (run, _) =
                rows.read_positions(|reader| reader.message_rows(first, last, 2 * RUN_ENTRIES, RUN_BYTES_MAX))?;
            Ok(run.into())
        }
        _ => Ok(VecDeque::new()),
    }
}
