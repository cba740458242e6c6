//! Reads changes or messages chunk by chunk, and chooses the cheapest way to each chunk.
//!
//! | way | cost | chosen |
//! |---|---|---|
//! | by position, after skipping | the matches, and the changes between them | while a watch reaches back to the reader |
//! | [by topic](super::by_topic) | all topics of the filters, for each chunk | by [`ByTopic`], if the topics are few |
//! | [by position](super::waiting) | all changes of all topics | otherwise |
//!
//! A reader keeps its own position and one [`ChangeScan`]. If it has a watch, it calls [`ChangeScan::skip_unmatched`]
//! before each read.

use crate::position::MessagePosition;
use crate::state::{MatchingChanges, StateSnapshot, Waiting};
use crate::store::StoreError;
use crate::topic::TopicFilter;

/// The threshold from which a scan tries to read by topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ByTopic {
    /// Each chunk begins by position.
    Never,
    /// For each chunk.
    Always,
    /// While the reader is more than this many revisions behind, and no watch reaches back to it.
    Behind(u32),
    /// After a chunk in which fewer than one row in this many has [matched](ChangeScan::count_matches).
    Sparse(u32),
}

/// The changes after a reader's position, as far as its watch has them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Upcoming {
    /// No change up to this position matches.
    pub skip_through: MessagePosition,
    /// Number of matches after it that are dispatched already.
    pub count: usize,
}

/// One reader's way through the changes. Its reads fail if the store cannot be read or is damaged.
#[derive(Debug)]
pub struct ChangeScan {
    /// The threshold for reading by topic.
    by_topic: ByTopic,
    /// Number of matches ahead that the watch has; `None` if no watch reaches back to the reader.
    watched_count: Option<usize>,
    /// Whether the last chunk had fewer matches than [`ByTopic::Sparse`] requires.
    is_sparse: bool,
    /// Whether a read by topic has found too many topics. No other is tried then.
    is_wide: bool,
}

/// The scan of a client's feed or replay.
impl Default for ChangeScan {
    fn default() -> Self {
        Self::new(ByTopic::Behind(1_024))
    }
}

impl ChangeScan {
    /// A scan that has not read anything.
    #[must_use]
    pub const fn new(by_topic: ByTopic) -> Self {
        Self {
            by_topic,
            watched_count: None,
            is_sparse: false,
            is_wide: false,
        }
    }

    /// Advances `after` over the changes in `snapshot` that the reader's watch excludes. `upcoming` is the answer
    /// of that watch for `after`.
    pub fn skip_unmatched(
        &mut self,
        snapshot: &StateSnapshot,
        after: &mut MessagePosition,
        upcoming: Option<Upcoming>,
    ) {
        self.watched_count = upcoming.map(|upcoming| upcoming.count);
        if let Some(Upcoming { skip_through, .. }) = upcoming {
            // The watch may be ahead of the snapshot.
            *after = skip_through.min(MessagePosition::end_of(snapshot.revision)).max(*after);
        }
    }

    /// Whether the watch had the positions of the next changes at the last [`skip_unmatched`](Self::skip_unmatched).
    #[must_use]
    pub const fn is_watched(&self) -> bool {
        self.watched_count.is_some()
    }

    /// The rows that the next read by position takes: `rows_max`, or the matches in the watch if those are fewer.
    #[must_use]
    pub fn chunk_rows(&self, rows_max: usize) -> usize {
        match self.watched_count {
            // The snapshot may be ahead of the watch.
            None | Some(0) => rows_max,
            Some(count) => count.min(rows_max),
        }
    }

    /// Records that the reader has used `match_count` rows of the last chunk, which it had requested with `rows_max`.
    pub fn count_matches(&mut self, match_count: usize, rows_max: usize) {
        if let ByTopic::Sparse(one_in) = self.by_topic {
            self.is_sparse = match_count * (one_in as usize) < self.chunk_rows(rows_max);
        }
    }

    /// Whether the next read after `after` tries to read by topic.
    #[must_use]
    pub fn prefers_topics(&self, snapshot: &StateSnapshot, after: MessagePosition) -> bool {
        let is_reached = match self.by_topic {
            ByTopic::Never => false,
            ByTopic::Always => true,
            ByTopic::Behind(revisions) => {
                !self.is_watched() && snapshot.revision.saturating_sub(after.revision) > u64::from(revisions)
            }
            ByTopic::Sparse(_) => self.is_sparse,
        };
        is_reached && !self.is_wide
    }

    /// The next latest changes of the topics of `filters`, as [`StateSnapshot::changes_of`] returns them.
    pub fn read(
        &mut self,
        snapshot: &StateSnapshot,
        filters: &[TopicFilter],
        after: MessagePosition,
        rows_max: usize,
        bytes_max: usize,
    ) -> Result<MatchingChanges, StoreError> {
        let by_topic = || snapshot.changes_by_topic(filters, after, rows_max, bytes_max);
        match self.try_by_topic(snapshot, after, by_topic)? {
            Some(changes) => Ok(changes),
            None => snapshot.changes_of(filters, after, self.chunk_rows(rows_max), bytes_max),
        }
    }

    /// As [`read`](Self::read), for all topics.
    pub fn read_unfiltered(
        &self,
        snapshot: &StateSnapshot,
        after: MessagePosition,
        rows_max: usize,
        bytes_max: usize,
    ) -> Result<MatchingChanges, StoreError> {
        let (rows, more) = snapshot.changes_within(after, self.chunk_rows(rows_max), bytes_max)?;
        Ok(MatchingChanges {
            next: rows.last().filter(|_| more).map(|row| row.position),
            rows,
            passed_count: 0,
        })
    }

    /// The next stored messages, as [`StateSnapshot::waiting_after`] returns them, with those that are addressed to `sink`: at least
    /// all that match its `filters`.
    pub fn read_for_sink(
        &mut self,
        snapshot: &StateSnapshot,
        (sink, filters): (&str, &[TopicFilter]),
        after: MessagePosition,
        rows_max: usize,
        bytes_max: usize,
    ) -> Result<Waiting, StoreError> {
        let by_topic = || snapshot.waiting_by_topic(filters, Some(sink), after, rows_max, bytes_max);
        match self.try_by_topic(snapshot, after, by_topic)? {
            Some(waiting) => Ok(waiting),
            None => snapshot
                .positions(|reader| reader.waiting_after(after, Some(sink), self.chunk_rows(rows_max), bytes_max)),
        }
    }

    /// The next stored messages that a session with these `filters` waits for; `None` if they should be read by position, which sessions
    /// do together.
    pub fn read_messages_by_topic(
        &mut self,
        snapshot: &StateSnapshot,
        filters: &[TopicFilter],
        after: MessagePosition,
        rows_max: usize,
        bytes_max: usize,
    ) -> Result<Option<Waiting>, StoreError> {
        let by_topic = || snapshot.waiting_by_topic(filters, None, after, rows_max, bytes_max);
        self.try_by_topic(snapshot, after, by_topic)
    }

    fn try_by_topic<T>(
        &mut self,
        snapshot: &StateSnapshot,
        after: MessagePosition,
        read: impl FnOnce() -> Result<Option<T>, StoreError>,
    ) -> Result<Option<T>, StoreError> {
        if !self.prefers_topics(snapshot, after) {
            return Ok(None);
        }
        let chunk = read()?;
        self.is_wide = chunk.is_none();
        Ok(chunk)
    }
}
