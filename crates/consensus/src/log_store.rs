//! openraft's log storage on our segment files.
//!
//! All operations are queued for the log's single writer in the order of openraft's calls. Appending, truncating and
//! purging return once they are queued, because openraft relies only on their order; saving a vote returns once it is
//! on disk. `save_committed` only stores the value in memory; the next append writes it.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use banyan_core::planted::{Bug, planted};
use banyan_core::store::Scrub;
use banyan_peer::Progress;
use banyan_storage::disk::Disk;
use banyan_storage::log::{
    Completion, EntryId, EntryKind, Log, LogCounters, LogDamage, LogEntry, LogError, LogSettings, LogTimes, OnFatal,
    SyncLatency, Vote as StoredVote,
};
use bytes::Bytes;
use futures_util::{Stream, stream};
use openraft::entry::RaftEntry;
use openraft::impls::leader_id_adv::LeaderId;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use openraft::{EntryPayload, OptionalSend};
use tokio::sync::oneshot;

use crate::format;
use crate::types::{Entry, EntryData, LogId, TypeConfig, Vote};

/// Maximum payload bytes read by one call of replication, and by one step of applying.
const READ_BYTES_MAX: usize = 1024 * 1024;

/// The log of one Raft group, for openraft. There is one instance; [`LogHandle`]s and readers share its log.
pub struct LogStore {
    log: Arc<Log>,
}

impl LogStore {
    /// Opens the log in `directory`, and creates it if it does not exist. Blocks while the contents are verified.
    ///
    /// `on_fatal` is called once if the log fails later; the process must end then.
    ///
    /// # Errors
    /// Those of [`Log::open`].
    pub fn open(
        disk: Arc<dyn Disk>,
        directory: &Path,
        settings: &LogSettings,
        on_fatal: OnFatal,
    ) -> Result<Self, LogError> {
        Ok(Self {
            log: Arc::new(Log::open(disk, directory, settings, Some(on_fatal))?),
        })
    }

    /// The log's API for the rest of the node.
    pub fn handle(&self) -> LogHandle {
        LogHandle {
            log: Arc::clone(&self.log),
        }
    }
}

/// The log's API for components other than openraft. Cheap to clone.
#[derive(Clone)]
pub struct LogHandle {
    log: Arc<Log>,
}

impl LogHandle {
    /// Index of the last purged entry; 0 if none was purged.
    pub fn purged_index(&self) -> u64 {
        self.log
            .ends()
            .ok()
            .and_then(|(purged, _)| purged)
            .map_or(0, |purged| purged.index)
    }

    /// Every entry up to this index is on this node's disk; 0 if none is.
    pub fn flushed_index(&self) -> u64 {
        self.log.flushed_index().unwrap_or(0)
    }

    /// Waits until every entry up to `index` is on this node's disk. Can be cancelled at any time.
    ///
    /// # Errors
    /// [`LogError::Poisoned`], [`LogError::Closed`]: this will not happen.
    pub async fn wait_flushed(&self, index: u64) -> Result<(), LogError> {
        self.log.wait_flushed(index).await
    }

    /// The last index that can be purged while at least `keep_bytes` of log remain; 0 if there is none.
    pub fn index_keeping_bytes(&self, keep_bytes: u64) -> u64 {
        self.log.purge_index_keeping(keep_bytes).unwrap_or(0)
    }

    /// The last durable vote.
    pub fn vote(&self) -> Option<StoredVote> {
        self.log.vote().ok().flatten()
    }

    /// The last purged entry and the last entry (the last purged one if the log is empty).
    pub fn ends(&self) -> (Option<EntryId>, Option<EntryId>) {
        self.log.ends().unwrap_or_default()
    }

    /// The term of the vote and the last index; `None` if the log has failed, or is closed.
    pub(crate) fn progress(&self) -> Option<Progress> {
        let (vote, (_, last)) = (self.log.vote().ok()?, self.log.ends().ok()?);
        Some(Progress {
            term: vote.map_or(0, |vote| vote.term),
            index: last.map_or(0, |last| last.index),
        })
    }

    /// Consecutive entries of `range` that are in the log, limited to about one mebibyte.
    ///
    /// # Errors
    /// The log has failed, or is closed.
    pub fn read(&self, range: Range<u64>) -> Result<Vec<LogEntry>, LogError> {
        self.log.read(range, READ_BYTES_MAX)
    }

    /// Waits until all previous operations are on disk.
    ///
    /// # Errors
    /// The log has failed, or is closed.
    pub async fn barrier(&self) -> Result<(), LogError> {
        let (sender, receiver) = tokio::sync::oneshot::channel();
        self.log
            .append(Vec::new(), Box::new(move |result| drop(sender.send(result))))?;
        receiver.await.unwrap_or(Err(LogError::Closed))
    }

    /// Memory of the newest entries, bytes.
    pub fn cached_bytes(&self) -> usize {
        self.log.cached_bytes()
    }

    /// Size of the log's records, bytes.
    pub fn bytes(&self) -> u64 {
        self.log.bytes()
    }

    /// Counters since the log was opened.
    pub fn counters(&self) -> LogCounters {
        self.log.counters()
    }

    /// Duration of syncs in the last seconds; `None` if there was none.
    pub fn sync_latency(&self) -> Option<SyncLatency> {
        self.log.sync_latency()
    }

    /// See [`Log::files`].
    #[must_use]
    pub fn files(&self) -> Vec<PathBuf> {
        self.log.files()
    }

    /// See [`Log::scrub`].
    pub fn scrub(&self) -> Scrub {
        self.log.scrub()
    }

    /// See [`Log::give_up_segment`].
    pub fn give_up_segment(&self, path: &Path, damage: &str) -> bool {
        self.log.give_up_segment(path, damage)
    }

    /// See [`Log::retire_damaged`].
    pub(crate) fn retire_damaged(&self) -> Option<LogDamage> {
        self.log.retire_damaged()
    }

    /// Durations of the log's operations.
    pub fn times(&self) -> LogTimes {
        self.log.times()
    }

    /// Writes queued data and an exact synced-through mark, and releases the directory. Blocks meanwhile; call it after
    /// Raft was shut down.
    ///
    /// # Errors
    /// [`LogError::Poisoned`], [`LogError::Closed`].
    pub fn close(&self) -> Result<(), LogError> {
        self.log.close()
    }
}

/// Reads the log for openraft.
pub struct LogReader {
    log: Arc<Log>,
}

impl LogReader {
    fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Entry>> {
        self.log.read(range, bytes_max)?.into_iter().map(to_raft).collect()
    }
}

impl RaftLogReader<TypeConfig> for LogReader {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> Result<Vec<Entry>, io::Error>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        self.read(to_range(&range), usize::MAX)
    }

    /// Only replication calls this. For an empty result it sends a heartbeat and tries again, until the damaged entry is purged.
    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, io::Error> {
        let entries = self.log.read_for_follower(start..end, READ_BYTES_MAX)?;
        entries.into_iter().map(to_raft).collect()
    }

    /// In steps, so that a long log is never in memory twice. openraft collects the whole stream; `network/backlog.rs` bounds its size.
    async fn entries_stream<RB>(&mut self, range: RB) -> impl Stream<Item = Result<Entry, io::Error>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let reader = Self {
            log: Arc::clone(&self.log),
        };
        let Range { start, end } = to_range(&range);
        let steps = (reader, start, Vec::new().into_iter());
        stream::try_unfold(steps, move |(reader, next, mut step)| async move {
            if step.as_slice().is_empty() && next < end {
                step = reader.read(next..end, READ_BYTES_MAX)?.into_iter();
            }
            let Some(entry) = step.next() else { return Ok(None) };
            let next = entry.index() + 1;
            Ok(Some((entry, (reader, next, step))))
        })
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        let to_vote = |vote: StoredVote| Vote {
            leader_id: LeaderId {
                term: vote.term,
                node_id: vote.node_id,
            },
            committed: vote.committed,
        };
        Ok(self.log.vote()?.map(to_vote))
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let (purged, last) = self.log.ends()?;
        Ok(LogState {
            last_purged_log_id: purged.map(to_log_id),
            last_log_id: last.map(to_log_id),
        })
    }

    async fn get_log_reader(&mut self) -> LogReader {
        LogReader {
            log: Arc::clone(&self.log),
        }
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let (sender, receiver) = oneshot::channel();
        let vote = StoredVote {
            term: vote.leader_id.term.saturating_sub(planted(Bug::P04).into()),
            node_id: vote.leader_id.node_id,
            committed: vote.committed,
        };
        let completion: Completion = Box::new(move |result| drop(sender.send(result)));
        self.log.save_vote(vote, completion)?;
        Ok(receiver.await.unwrap_or(Err(LogError::Closed))?)
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        match committed {
            Some(committed) => Ok(self.log.save_committed(to_entry_id(committed))?),
            None => Ok(()),
        }
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(self.log.committed()?.map(to_log_id))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries = entries.into_iter().map(from_raft).collect::<Vec<_>>();
        assert!(
            entries.is_sorted_by(|a, b| a.id.index + 1 == b.id.index && a.id.term <= b.id.term),
            "appended entries are out of order"
        );
        let completion: Completion = Box::new(move |result| callback.io_completed(result.map_err(io::Error::from)));
        Ok(self.log.append(entries, completion)?)
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> Result<(), io::Error> {
        Ok(self.log.truncate_after(last_log_id.map(to_entry_id))?)
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), io::Error> {
        Ok(self.log.purge(to_entry_id(log_id))?)
    }
}

fn to_range(range: &impl RangeBounds<u64>) -> Range<u64> {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(before) => before.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(last) => last.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    start..end
}

pub(crate) fn to_log_id(id: EntryId) -> LogId {
    LogId {
        leader_id: LeaderId {
            term: id.term,
            node_id: id.node_id,
        },
        index: id.index,
    }
}

pub(crate) fn to_entry_id(id: LogId) -> EntryId {
    EntryId {
        term: id.leader_id.term,
        node_id: id.leader_id.node_id,
        index: id.index,
    }
}

fn from_raft(entry: Entry) -> LogEntry {
    let (kind, payload) = match entry.payload {
        EntryPayload::Blank => (EntryKind::Blank, Bytes::new()),
        EntryPayload::Normal(EntryData(bytes)) => (EntryKind::Normal, bytes),
        EntryPayload::Membership(membership) => (EntryKind::Membership, format::encode(&membership)),
    };
    LogEntry {
        id: to_entry_id(entry.log_id),
        kind,
        payload,
    }
}

fn to_raft(entry: LogEntry) -> io::Result<Entry> {
    let payload = match entry.kind {
        EntryKind::Blank => EntryPayload::Blank,
        EntryKind::Normal => EntryPayload::Normal(EntryData(entry.payload)),
        EntryKind::Membership => {
            let malformed = |error| io::Error::new(io::ErrorKind::InvalidData, error);
            EntryPayload::Membership(format::decode(&entry.payload).map_err(malformed)?)
        }
    };
    Ok(Entry {
        log_id: to_log_id(entry.id),
        payload,
    })
}

#[cfg(test)]
#[path = "log_store_test.rs"]
mod log_store_test;
