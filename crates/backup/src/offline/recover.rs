//! Creates a cluster of one from the data of a single node after the majority was lost.
//!
//! The new cluster's state is the node's last checkpoint plus every later entry of its log, whether known to be
//! committed or not: such an entry may have been acknowledged, and the nodes that could confirm it are lost. Entries
//! that this node had not received are lost.
//!
//! The old data is only opened, as at a start of the node, and then moved into a directory of its own.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use banyan_consensus::apply::checkpoint_mark::CheckpointMark;
use banyan_consensus::apply::ownership::{Evidence, ForeignState, check_owner};
use banyan_consensus::founding::{members_of_state, row_of_entry};
use banyan_consensus::replica::ClusterMember;
use banyan_core::state::{AppliedId, Digest, ImageSum, State, StateSnapshot};
use banyan_runtime::files::text;
use banyan_storage::data_dir;
use banyan_storage::data_dir::{DataDir, DataDirError};
use banyan_storage::disk::SystemDisk;
use banyan_storage::log::{EntryId, EntryKind, Log, LogEntry, LogSettings};
use banyan_storage::lsm::LsmStore;
use banyan_storage::owner::Owner;
use banyan_storage::verdict::DirectoryVerdict;
use xxhash_rust::xxh3::Xxh3;

use super::data_directory::{DataDirectory, bytes_in};
use super::new_dir::{Founding, NewDir};
use super::paused::PausedJobs;
use super::restore::OnProgress;
use super::switch::{self, FORMER, Step};
use super::{CACHE_BYTES, OfflineError, Shortage};

/// Payload bytes read from the log at a time.
const READ_BYTES: usize = 4 * 1024 * 1024;
/// Bytes of the image read at a time.
const ROWS_BYTES: usize = 1024 * 1024;

/// The contents of a stopped node.
#[derive(Debug, Clone)]
pub struct Holdings {
    /// The node's id.
    pub node_id: u64,
    /// Id of its cluster.
    pub cluster_id: u64,
    /// The members in its state.
    pub members: Vec<ClusterMember>,
    /// Revision after applying the whole log.
    pub revision: u64,
    /// Number of topics in that state.
    pub topic_count: u64,
    /// Number of sessions in that state.
    pub session_count: u64,
    /// The jobs in that state.
    pub paused: PausedJobs,
    /// Last log index of the checkpoint.
    pub checkpoint_index: u64,
    /// Last log index that was committed as far as this node recorded it.
    pub committed_index: u64,
    /// Last entry of the log.
    pub last: Option<EntryId>,
    /// Log time of the last entry, microseconds since the Unix epoch: later writes are missing.
    pub last_time_us: u64,
    /// The reason, if the node has stopped because its state differed from that of the other members.
    pub diverged: Option<String>,
}

impl Holdings {
    /// Number of log entries that this node cannot confirm as committed.
    #[must_use]
    pub fn uncertain_entries(&self) -> u64 {
        self.last
            .map_or(0, |last| last.index.saturating_sub(self.committed_index))
    }
}

/// The result of a recovery.
#[derive(Debug, Clone)]
pub struct Recovered {
    /// Id of the new cluster.
    pub cluster_id: u64,
    /// Address of the node's peer listener.
    pub peer_address: String,
    /// Digest of the state.
    pub digest: Digest,
    /// The directory with the old data, within the data directory.
    pub old_data_dir: PathBuf,
}

/// An opened data directory of a stopped node. It is locked until this is dropped.
pub struct Recovery {
    holdings: Holdings,
    snapshot: StateSnapshot,
    // Must be dropped last, after everything that uses the directory.
    data_dir: DataDir,
    place: DataDirectory,
}

/// Completes a recovery of `path` that was interrupted while it moved files; a dry run only checks the directory. Returns the
/// directory with the old data, or `None` if there is no such recovery.
///
/// # Errors
/// See [`OfflineError`].
pub fn resume(path: &Path, dry_run: bool) -> Result<Option<PathBuf>, OfflineError> {
    let _place = DataDirectory::of_node(path)?;
    let _lock = data_dir::lock(path)?;
    match Step::read(path)? {
        Some(Step::MovingOut(former) | Step::MovingIn(former)) if dry_run => Ok(Some(path.join(former))),
        Some(step) => switch::replace(path, &step).map(Some),
        None => Ok(None),
    }
}

impl Recovery {
    /// Opens the data directory at `path`.
    ///
    /// # Errors
    /// `path` is not a data directory or cannot be written, the node is running, or its data is damaged.
    pub fn open(path: &Path) -> Result<Self, OfflineError> {
        let place = DataDirectory::of_node(path)?;
        let data_dir = DataDir::open(path, None)?;
        let node_id = data_dir
            .node_id()
            .ok_or_else(|| DataDirError::Damaged(path.join("node-id")))?;
        let cluster_id = read_cluster_id(path)?;
        let foreign = |error: ForeignState| OfflineError::Damaged(error.to_string());
        let has_owner = check_owner(&SystemDisk, path, Some(Owner::of_cluster(cluster_id))).map_err(foreign)?;
        let settings = LogSettings {
            thread: false,
            checkpoint_index: CheckpointMark::new(Arc::new(SystemDisk), path)
                .read()
                .map_err(OfflineError::io(path))?,
            ..LogSettings::default()
        };
        let log = Log::open(Arc::new(SystemDisk), &path.join("log"), &settings, None)?;
        let store = LsmStore::open(&path.join("state"), CACHE_BYTES)?;
        let mut state = State::open(Arc::new(store))?;
        let evidence = Evidence {
            applied: state.applied(),
            time_us: state.log_time_us(),
            checkpointed: settings.checkpoint_index,
            ends: log.ends()?,
        };
        if !has_owner && !evidence.fits(|index| Ok(log.read(index..index + 1, READ_BYTES)?.pop()))? {
            return Err(foreign(ForeignState::of_other_log(path)));
        }
        let checkpoint_index = check_fit(path, &state, &log)?;
        let committed_index = log.committed()?.map_or(0, |committed| committed.index);
        replay(&log, &mut state)?;
        let (_, last) = log.ends()?;
        log.close()?;
        let members = match state.membership() {
            Some(row) => members_of_state(&row).map_err(|error| OfflineError::Damaged(error.to_string()))?,
            None => Vec::new(),
        };
        let snapshot = state.snapshot();
        let definitions = snapshot.definitions();
        let holdings = Holdings {
            node_id,
            cluster_id,
            members,
            revision: snapshot.revision,
            topic_count: snapshot.topic_count,
            session_count: snapshot.session_count() as u64,
            paused: PausedJobs {
                sinks: definitions.sinks.keys().cloned().collect(),
                sources: definitions.sources.keys().cloned().collect(),
                sync_jobs: definitions.jobs.keys().cloned().collect(),
            },
            checkpoint_index,
            committed_index: committed_index.max(checkpoint_index),
            last,
            last_time_us: snapshot.log_time_us,
            diverged: DirectoryVerdict::Diverged
                .read(&SystemDisk, path)
                .map_err(OfflineError::io(path))?,
        };
        Ok(Self {
            holdings,
            snapshot,
            data_dir,
            place,
        })
    }

    /// The contents of the node.
    #[must_use]
    pub fn holdings(&self) -> &Holdings {
        &self.holdings
    }

    /// Whether the disk may lack room for the new state, which is written beside the old one.
    #[must_use]
    pub fn shortage(&self) -> Option<Shortage> {
        self.place.shortage(bytes_in(&self.place.path.join("state")))
    }

    /// Address of the node's peer listener: `given`, or else the one in the membership.
    ///
    /// # Errors
    /// There is neither.
    pub fn peer_address(&self, given: Option<&str>) -> Result<String, OfflineError> {
        let node_id = self.holdings.node_id;
        let own = self.holdings.members.iter().find(|member| member.node_id == node_id);
        let known = own.map(|member| member.peer_address.as_str());
        given.or(known).map(str::to_owned).ok_or_else(|| {
            let text =
                format!("node {node_id} is not in its own list of members; give the address of its peer listener");
            OfflineError::Refused(text)
        })
    }

    /// Creates the new cluster with this node as its only member, with its peer listener at `peer_address`, and moves
    /// the old data aside. `now_us` is the time, microseconds since the Unix epoch: it becomes part of the new cluster's
    /// id and of the name of the directory with the old data.
    ///
    /// # Errors
    /// See [`OfflineError`]. The old data stays in its place, except with [`OfflineError::Interrupted`].
    pub fn run(self, peer_address: &str, now_us: u64, on_progress: OnProgress<'_>) -> Result<Recovered, OfflineError> {
        let path = self.place.path.clone();
        let mut second = now_us / 1_000_000;
        while path.join(format!("{FORMER}{second}")).exists() {
            second += 1;
        }
        let Holdings {
            node_id, cluster_id, ..
        } = self.holdings;
        let founding = Founding {
            node_id,
            cluster_id: new_cluster_id(cluster_id, node_id, now_us, self.snapshot.digest()),
            members: BTreeMap::from([(node_id, peer_address.to_owned())]),
        };
        let mut new_dir = NewDir::create(&path)?;
        let (mut sum, mut bytes, mut last) = (ImageSum::default(), 0, None);
        loop {
            let rows = self.snapshot.image_after(last.as_deref(), ROWS_BYTES)?;
            let Some((key, _)) = rows.last() else { break };
            last = Some(key.clone());
            for (key, value) in rows {
                let added = sum.add(&key, &value);
                added.map_err(|error| OfflineError::Damaged(error.to_string()))?;
                bytes += (key.len() + value.len()) as u64;
                new_dir.push(key, value)?;
            }
            on_progress(&sum, bytes);
        }
        let position = *self.snapshot.position();
        let checked = sum.check(&position);
        checked.map_err(|error| OfflineError::Damaged(format!("the state of this node is damaged: {error}")))?;
        let digest = new_dir.finish(&sum.position_of_another_cluster(&position), &founding)?;
        let Self {
            snapshot,
            data_dir,
            place,
            ..
        } = self;
        drop(snapshot); // closes the old store
        let step = Step::MovingOut(format!("{FORMER}{second}"));
        step.write(&path)?;
        let old_data_dir = switch::replace(&path, &step)?;
        drop((data_dir, place));
        Ok(Recovered {
            cluster_id: founding.cluster_id,
            peer_address: peer_address.to_owned(),
            digest,
            old_data_dir,
        })
    }
}

fn read_cluster_id(path: &Path) -> Result<u64, OfflineError> {
    let path = path.join("cluster-id");
    let text = text::read(&path, text::SMALL_BYTES_MAX);
    let text = text.map_err(|error| OfflineError::Damaged(format!("{}: {error}", path.display())))?;
    let number = text.trim().parse();
    number.map_err(|_| OfflineError::Damaged(format!("{} does not contain a number", path.display())))
}

/// Refuses data with which a node would not start; returns the last log index of the checkpoint.
fn check_fit(path: &Path, state: &State, log: &Log) -> Result<u64, OfflineError> {
    let applied = state.applied().map_or(0, |applied| applied.index);
    let (purged, _) = log.ends()?;
    let purged = purged.map_or(0, |purged| purged.index);
    let mark = CheckpointMark::new(Arc::new(SystemDisk), path);
    let marked = mark.read().map_err(OfflineError::io(path))?;
    let least = purged.max(marked);
    if applied < least {
        return Err(OfflineError::Damaged(format!(
            "the state ends at log index {applied}, but must reach {least}: this directory is damaged, use that of another \
             node"
        )));
    }
    Ok(applied)
}

/// Applies every log entry that the state does not contain yet. The store is not written.
fn replay(log: &Log, state: &mut State) -> Result<(), OfflineError> {
    let (_, last) = log.ends()?;
    let Some(last) = last else { return Ok(()) };
    loop {
        let next = state.applied().map_or(0, |applied| applied.index + 1);
        if next > last.index {
            return Ok(());
        }
        let entries = log.read(next..last.index + 1, READ_BYTES)?;
        if entries.first().is_none_or(|entry| entry.id.index != next) {
            return Err(OfflineError::Damaged(format!("the log has no entry at index {next}")));
        }
        for entry in entries {
            apply(state, &entry)?;
        }
    }
}

fn apply(state: &mut State, entry: &LogEntry) -> Result<(), OfflineError> {
    let EntryId { term, node_id, index } = entry.id;
    let id = AppliedId { term, node_id, index };
    match entry.kind {
        EntryKind::Blank => state.apply_blank(id),
        EntryKind::Membership => {
            let row = row_of_entry(&entry.payload, id).map_err(|error| OfflineError::Damaged(error.to_string()))?;
            state.set_membership(id, row);
        }
        EntryKind::Normal => {
            let applied = state.apply(id, &entry.payload);
            applied.map_err(|error| OfflineError::Damaged(error.to_string()))?;
        }
    }
    Ok(())
}

/// An id that no other cluster has.
fn new_cluster_id(former: u64, node_id: u64, now_us: u64, digest: Digest) -> u64 {
    let mut hash = Xxh3::new();
    hash.update(b"recovered");
    for number in [former, node_id, now_us] {
        hash.update(&number.to_be_bytes());
    }
    hash.update(&digest.as_u128().to_be_bytes());
    hash.digest()
}
