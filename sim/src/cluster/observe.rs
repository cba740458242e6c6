//! The observable state of nodes at one moment.

use std::collections::BTreeMap;
use std::sync::Arc;

use banyan_core::keyspace::Selection;
use banyan_core::state::{Digest, State};
use banyan_core::store::Direction;
use banyan_storage::disk::MemoryDisk;
use banyan_storage::log::{Log, LogSettings};
use openraft::async_runtime::watch::WatchReceiver;

use super::log::seen;
use super::node::SimNode;
use super::{Cluster, members};
use crate::components::clock::EPOCH_US;
use crate::history::{
    DurableLog, FinalState, LogIdSeen, NodeObservation, ObservedValue, RulesSeen, Serial, SnapshotSeen, Time, TimesSeen,
};
use crate::invariants::{STATES_GIVEN_UP, SYNC_ERRORS};

/// The last entry of an empty log.
const NO_ENTRY: LogIdSeen = LogIdSeen {
    term: 0,
    leader: 0,
    index: 0,
};

/// The running nodes between two steps.
#[must_use]
pub fn nodes(cluster: &Cluster) -> Vec<NodeObservation> {
    let running = cluster.up().iter().map(|id| &cluster.nodes()[id]);
    running.filter_map(|node| observe(node, cluster.now() - 1)).collect()
}

fn observe(node: &SimNode, at: Time) -> Option<NodeObservation> {
    let server = node.server()?;
    let replica = server.replica();
    let ids = replica.log_ids();
    let leadership = replica.leadership();
    let snapshot = replica.snapshot();
    // A newly installed snapshot replaces the log before it, until the covered entries are purged.
    let installed = (ids.committed > ids.last).then(|| stored_id(node)).flatten();
    let last_log = ids.last.map(seen).max(installed);
    Some(NodeObservation {
        at,
        node: node.id(),
        life: node.life(),
        term: ids.vote.map_or(0, |vote| vote.term),
        vote_for: ids.vote.map(|vote| vote.node_id),
        leader: leadership.leader,
        is_leader: leadership.leader == Some(node.id()),
        last_log: last_log.unwrap_or(NO_ENTRY),
        committed: ids.committed.map(seen),
        applied: ids.applied.map(seen),
        snapshot: ids.snapshot.map(seen),
        purged: ids.purged.map(seen),
        revision: snapshot.revision,
        opened_revision: replica.opened_revision(),
        digest: snapshot.digest().as_u128(),
        topics_digest: Some(snapshot.topics_digest),
        membership: members::seen(&replica.raft().server_metrics().borrow_watched().membership_config),
        rules: Some(RulesSeen(replica.directory())),
        times: node.log_time_us().map(|time_us| TimesSeen {
            machine_us: node.clock().lead_us(at),
            log_us: time_us as i64 - (EPOCH_US + at) as i64,
        }),
        gauges: BTreeMap::from([
            ("tasks", node.task_count()),
            (STATES_GIVEN_UP, node.stores().given_up_count()),
            (SYNC_ERRORS, node.disk().counters().sync_errors),
        ]),
    })
}

/// The last log id of a node's checkpoint or installed snapshot.
pub(super) fn stored_id(node: &SimNode) -> Option<LogIdSeen> {
    let applied = State::open(Arc::new(node.stores().contents().fork())).ok()?.applied()?;
    Some(LogIdSeen {
        term: applied.term,
        leader: applied.node_id,
        index: applied.index,
    })
}

/// The logs of all nodes as a restart would find them if power failed now: opened from a copy of the disk.
#[must_use]
pub fn disks(cluster: &Cluster) -> Vec<DurableLog> {
    cluster.nodes().values().filter_map(|node| durable(node)).collect()
}

/// Opens the log of `node` on `disk`, a copy of the node's disk. `None` if it does not open: it contains nothing that
/// counts.
pub(crate) fn open_log(disk: MemoryDisk, node: &SimNode) -> Option<Log> {
    // Small, because opening a disk without a log creates one on each copy.
    let settings = LogSettings {
        segment_bytes: 16 * 1024,
        thread: false,
        ..LogSettings::default()
    };
    Log::open(Arc::new(disk), &node.log_directory(), &settings, None).ok()
}

fn durable(node: &SimNode) -> Option<DurableLog> {
    let log = open_log(MemoryDisk::from_files(node.disk().durable_files()), node)?;
    let (purged, last) = log.ends().ok()?;
    let first = purged.map_or(0, |purged| purged.index + 1);
    let entries = match last {
        Some(last) if last.index >= first => log.read(first..last.index + 1, usize::MAX).ok()?,
        _ => Vec::new(),
    };
    Some(DurableLog {
        node: node.id(),
        purged: purged.map(seen),
        entries: entries.iter().map(|entry| seen(entry.id)).collect(),
    })
}

/// The content of a node's checkpoint, if it has one.
#[must_use]
pub fn snapshot(node: &SimNode) -> Option<SnapshotSeen> {
    let mut state = State::open(Arc::new(node.stores().contents().fork())).ok()?;
    let snapshot = state.snapshot();
    let applied = snapshot.applied?;
    Some(SnapshotSeen {
        node: node.id(),
        id: LogIdSeen {
            term: applied.term,
            leader: applied.node_id,
            index: applied.index,
        },
        digest: snapshot.full_digest().ok()?.as_u128(),
        topics_digest: snapshot.full_topics_digest().ok()?.as_u128(),
    })
}

/// The state of a running node.
#[must_use]
pub fn final_state(node: &SimNode) -> Option<FinalState> {
    let server = node.server()?;
    let snapshot = server.replica().snapshot();
    let everything = Selection::Range {
        prefix: None,
        start: None,
        end: None,
    };
    let mut rows = Vec::new();
    let mut scan = snapshot.scan(everything, Direction::Ascending);
    while scan.next_chunk(usize::MAX, usize::MAX, &mut rows).ok()? {}
    let topics = rows.iter().map(|(topic, record)| {
        let seen = ObservedValue {
            serial: Serial::of_payload(record.payload_bytes()),
            revision: record.revision(),
        };
        (topic.as_str().to_owned(), seen)
    });
    Some(FinalState {
        node: node.id(),
        applied: server.replica().log_ids().applied.map(seen),
        revision: snapshot.revision,
        digest: snapshot.digest().as_u128(),
        topics_digest: Some(snapshot.topics_digest),
        scanned_digest: snapshot.full_digest().ok().map(Digest::as_u128),
        topics: Some(topics.collect()),
    })
}
