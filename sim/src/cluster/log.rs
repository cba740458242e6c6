//! The committed log, collected from nodes as they apply.
//!
//! Every node that applies an index must have the same entry there. The collector reads each entry from the first node
//! that has applied it, and compares its id with those of other nodes later.

use banyan_node::server::Server;
use banyan_storage::log::{EntryId, EntryKind, LogEntry};
use bytes::Bytes;

use super::{Cluster, members};
use crate::history::{CommittedEntry, CommittedLog, LogIdSeen};

/// The observed part of the committed log.
#[derive(Debug, Default)]
pub struct LogCollector {
    committed: CommittedLog,
}

/// A log id as the checks use it.
///
/// The first entry contains the initial members. Each of them writes it independently and signs it with its own id, so
/// it has no leader.
#[must_use]
pub fn seen(id: EntryId) -> LogIdSeen {
    LogIdSeen {
        term: id.term,
        leader: if id.index == 0 { 0 } else { id.node_id },
        index: id.index,
    }
}

impl LogCollector {
    /// The committed log so far.
    #[must_use]
    pub fn committed(&self) -> &CommittedLog {
        &self.committed
    }

    /// Reads the entries applied since the last call. Call it after every step, because nodes purge their logs.
    pub fn collect(&mut self, cluster: &Cluster) {
        for node in cluster.up().iter().map(|id| &cluster.nodes()[id]) {
            let Some(server) = node.server() else { continue };
            let applied = server.replica().applied().index;
            if applied < self.next() {
                continue;
            }
            self.collect_purged(cluster, &server);
            let mut from = self.next();
            while let Ok(entries) = server.replica().log().read(from..applied + 1) {
                let Some(last) = entries.last() else { break };
                from = last.id.index + 1;
                entries.iter().for_each(|entry| self.add(entry));
                if from > applied {
                    break;
                }
            }
        }
    }

    /// A node that is short of memory may apply and purge an entry within one step. Other nodes still have it, and it is committed if it
    /// has the term of the last entry that `server` has applied.
    fn collect_purged(&mut self, cluster: &Cluster, server: &Server) {
        let entry_of = |server: &Server, index: u64| {
            let entries = server.replica().log().read(index..index + 1).ok()?;
            entries.into_iter().find(|entry| entry.id.index == index)
        };
        while entry_of(server, self.next()).is_none()
            && let Some(applied) = server.replica().snapshot().applied
            && applied.index >= self.next()
            && let Some(entry) = (cluster.nodes().values())
                .filter_map(|node| entry_of(&*node.server()?, self.next()))
                .find(|entry| entry.id.term == applied.term)
        {
            self.add(&entry);
        }
    }

    fn next(&self) -> u64 {
        self.committed.last_key_value().map_or(0, |(index, _)| index + 1)
    }

    fn add(&mut self, entry: &LogEntry) {
        let payload = match entry.kind {
            EntryKind::Normal => Some(Bytes::copy_from_slice(&entry.payload)),
            EntryKind::Blank | EntryKind::Membership => None,
        };
        let index = entry.id.index;
        self.committed.entry(index).or_insert(CommittedEntry {
            index,
            id: seen(entry.id),
            payload,
            membership: members::of_entry(entry),
        });
    }
}
