//! The metrics of the layers and of the node as a whole, collected at each scrape.
//!
//! A metric is one row of a table here. Parts with private counters, such as sinks and views, add their own.

use std::sync::atomic::Ordering;

use banyan_alarms::AlarmKind;
use banyan_consensus::observe::Observation;
use banyan_origin::measure::{CommandResult, CommandSource};
use banyan_runtime::log_queue;
use banyan_runtime::metrics::sample::{counter, gauge, histogram, info};
use banyan_runtime::metrics::{Families, Gauge};
use banyan_security::Authenticator;
use banyan_storage::repairs::RepairKind;

use crate::clients::issuer_keys::IssuerKeys;
use crate::cluster::freshness::FreshnessMonitor;
use crate::cluster::last_backup::LastBackup;
use crate::cluster::readiness::Readiness;
use crate::layers::Layers;
use crate::read::reader::{READS, Reader};

/// Open client connections by transport.
#[derive(Debug, Clone, Default)]
pub struct ConnectionGauges {
    /// MQTT over TCP.
    pub mqtt: Gauge,
    /// MQTT over TLS.
    pub mqtts: Gauge,
    /// HTTP, including connections upgraded to WebSocket.
    pub http: Gauge,
    /// HTTP over TLS, including connections upgraded to WebSocket.
    pub https: Gauge,
    /// MQTT over WebSocket.
    pub websocket: Gauge,
}

/// The parts whose numbers this module shows.
pub(crate) struct NodeMetrics<'a> {
    pub layers: &'a Layers,
    pub reader: &'a Reader,
    pub readiness: &'a Readiness,
    pub freshness: &'a FreshnessMonitor,
    pub last_backup: &'a LastBackup,
    pub authenticator: &'a Authenticator,
    pub issuer_keys: &'a IssuerKeys,
    pub connections: &'a ConnectionGauges,
}

#[rustfmt::skip] // one line a row
impl NodeMetrics<'_> {
    pub(crate) fn gather(&self, families: &mut Families) {
        self.gather_node(families);
        let seen = self.layers.replica.observe();
        self.gather_raft(&seen, families);
        self.gather_replica(&seen, families);
        self.gather_writes(families);
        self.gather_reads(families);
        self.gather_state(families);
        self.gather_histories(families);
        self.gather_quotas(families);
        self.gather_sessions(families);
        self.gather_connections(families);
        self.gather_mqtt(families);
        families.add([
            gauge("banyan_state_layer", seen.layer_bytes, "Changes in memory that are not in a checkpoint yet.").bytes(),
            gauge("banyan_change_ring", seen.ring_bytes, "Recent changes kept in memory until they are dispatched to subscribers.").bytes(),
            counter("banyan_log_lines_dropped", log_queue::dropped_count(), "Log lines that were dropped because standard error was closed, full or not read."),
        ]);
    }

    fn gather_quotas(&self, families: &mut Families) {
        let quotas = self.layers.replica.definitions().quotas;
        let parts = quotas.values().flat_map(|row| [(row.bytes, row.quota.bytes), (row.topics, row.quota.topics)]);
        let fullest = parts.filter_map(|(used, limit)| Some(used as f64 / limit?.get() as f64)).fold(0.0, f64::max);
        families.add([
            gauge("banyan_quota_fullest_ratio", fullest, "The used part of the fullest quota; 1 if it is full."),
            counter("banyan_quota_refusals", quotas.values().map(|row| row.refusals).sum::<u64>(), "Writes that the present quotas have refused."),
        ]);
    }

    fn gather_node(&self, families: &mut Families) {
        let Layers { replica, peers, components, .. } = self.layers;
        let node = replica.node_id().to_string();
        let cluster = format!("{:016x}", peers.identity().cluster_id());
        let is_ready = self.readiness.check().is_ok();
        let lead_s = (replica.log_time_us() as f64 - components.clock.now_us() as f64) / 1e6;
        let backup_s = self.last_backup.time_us().unwrap_or(0) / 1_000_000;
        families.add([
            info("banyan_build", "Version of the program.").label("version", env!("CARGO_PKG_VERSION")),
            info("banyan_node", "Identity of this node and its cluster.").label("node", node).label("cluster", cluster),
            gauge("banyan_ready", is_ready, "1 if the node can serve writes and linearizable reads: it has contact with a quorum and does not lag."),
            gauge("banyan_time_offset", lead_s, "Lead of the cluster's time over the clock of this machine; negative if it is behind.").seconds(),
            gauge("banyan_backup_timestamp", backup_s, "Unix time at which this node last sent a complete backup; 0 if it never has.").seconds(),
        ]);
        let raised = self.layers.alarms.own();
        families.add(AlarmKind::ALL.into_iter().filter(|kind| !kind.is_notice()).map(|kind| {
            let is_raised = raised.iter().any(|alarm| alarm.kind == kind);
            gauge("banyan_alarm", is_raised, "1 while this node has raised an alarm of this kind, about itself or another member.").label("alarm", kind.name())
        }));
        let repairs = self.layers.alarms.repairs();
        families.add(RepairKind::ALL.map(|kind| {
            counter("banyan_repairs", repairs.count(kind), "Damage that this node has repaired by itself. The count is stored, and survives a new id.").label("kind", kind.name())
        }));
        families.add([
            gauge("banyan_staleness", self.freshness.staleness(), "Upper bound of the age of this node's state.").seconds(),
        ]);
    }

    fn gather_raft(&self, seen: &Observation, families: &mut Families) {
        let leader = seen.leadership.leader;
        let progress = &seen.progress;
        families.add([
            gauge("banyan_raft_term", seen.leadership.term, "Term of this node."),
            gauge("banyan_raft_is_leader", leader == Some(self.layers.replica.node_id()), "1 if this node leads."),
            gauge("banyan_raft_has_leader", leader.is_some(), "1 if this node has a leader."),
        ]);
        families.add([("voter", seen.voters), ("learner", seen.learners)].map(|(role, count)| {
            gauge("banyan_raft_members", count, "Members of the cluster, as seen by this node.").label("role", role)
        }));
        let indexes = [
            ("last", progress.last_log_index),
            ("committed", progress.committed_index),
            ("applied", progress.applied_index),
            ("snapshot", progress.snapshot_index),
            ("purged", progress.purged_index),
        ];
        families.add(indexes.map(|(position, index)| {
            gauge("banyan_raft_log_index", index, "Log indexes of this node.").label("position", position)
        }));
        for follower in &seen.followers {
            families.add([
                gauge("banyan_raft_follower_lag_entries", follower.lag_entries, "Log entries that a follower has not confirmed; reported by the leader."),
                // No sample for a follower that has never answered: the time is unknown. Alerts can match the absent sample.
                gauge("banyan_raft_follower_silence", follower.silent_for, "Time since the last answer of a follower; reported by the leader.").seconds(),
            ].map(|sample| sample.label("peer", follower.node_id.to_string())));
        }
        families.add(seen.round_trips.iter().map(|&(peer, round_trip)| {
            gauge("banyan_peer_round_trip", round_trip, "Round trip of a small message to another member.").seconds().label("peer", peer.to_string())
        }));
    }

    fn gather_replica(&self, seen: &Observation, families: &mut Families) {
        let counts = self.layers.replica.counts();
        let pause_s = counts.write_pause_us.load(Ordering::Relaxed) as f64 / 1e6;
        families.add([
            counter("banyan_raft_elections", &counts.elections, "Elections, including failed ones: the increase of the term."),
            counter("banyan_raft_leader_changes", &counts.leader_changes, "Changes of the leader."),
            counter("banyan_raft_snapshots_sent", &counts.snapshots_sent, "Snapshots sent to followers that lag behind the start of the log."),
            counter("banyan_raft_snapshots_installed", &counts.snapshots_installed, "Snapshots that have replaced the state of this node."),
            histogram("banyan_raft_read_index", counts.read_index.read(), "Time until a reader received the committed log index."),
            histogram("banyan_apply", counts.apply.read(), "Time to apply a log entry to the state; an entry contains many commands."),
            counter("banyan_apply_slow", counts.slow_entries.count(), "Log entries that took more than 250 ms to apply; the log names their commands."),
            counter("banyan_write_pause", pause_s, "Time for which this node, as the leader, has paused writes because compaction was behind.").seconds(),
            histogram("banyan_checkpoint", counts.checkpoint.read(), "Time to write a checkpoint."),
            counter("banyan_log_appends", seen.log.appends, "Appends to the log."),
            counter("banyan_log_entries", seen.log.entries, "Entries written to the log."),
            counter("banyan_log_fsyncs", seen.log.fsyncs, "Syncs of log and vote."),
            counter("banyan_log_written", seen.log.bytes, "Bytes written to segments of the log.").bytes(),
            gauge("banyan_log", seen.log_bytes, "Records in all segments of the log.").bytes(),
            histogram("banyan_log_fsync", seen.log_times.fsync.clone(), "Time to sync a segment of the log."),
            histogram("banyan_log_append", seen.log_times.append.clone(), "Time from an append until it is on disk."),
        ]);
    }

    fn gather_writes(&self, families: &mut Families) {
        let counts = self.layers.origin.counts();
        families.add(CommandSource::ALL.map(|source| {
            let times = counts.times(source).read();
            histogram("banyan_write", times, "Time from the receipt of a command to its answer, for commands of clients and of their sessions.").label("service", source.name())
        }));
        for source in CommandSource::ALL {
            families.add(CommandResult::ALL.map(|result| {
                let count = counts.count(source, result);
                counter("banyan_writes", count, "Commands answered, by outcome.").label("service", source.name()).label("outcome", result.name())
            }));
        }
        families.add([
            counter("banyan_write_batches", counts.batches(), "Batches of commands of this node that were applied."),
            gauge("banyan_proposals_in_flight", counts.waiting(), "Commands of this node that are waiting for their answer."),
        ]);
    }

    fn gather_reads(&self, families: &mut Families) {
        let reads = &self.reader.counts;
        families.add(READS.into_iter().zip(&reads.times).map(|(name, times)| {
            histogram("banyan_read", times.read(), "Time until the state was as fresh as a reader requested.").label("consistency", name)
        }));
        families.add([
            counter("banyan_read_failures", &reads.failed, "Reads that could not be served: no quorum, or this node lags."),
        ]);
    }

    fn gather_state(&self, families: &mut Families) {
        let state = self.reader.local();
        let dispatch_lag = state.revision.saturating_sub(self.layers.broker.dispatched_revision());
        families.add([
            gauge("banyan_revision", state.revision, "Revision of the keyspace."),
            gauge("banyan_topics", state.topic_count, "Topics that hold a value."),
            gauge("banyan_tombstones", state.tombstone_count, "Tombstones of deleted topics."),
            gauge("banyan_receipts", state.receipts.count, "Idempotency keys, write-ids and writers whose answers are stored."),
            gauge("banyan_receipt_bytes", state.receipts.bytes, "Size of the stored answers."),
            counter("banyan_state_rows_read", state.store().rows_read(), "Rows of the state that were read from memory or disk, for clients and by the node itself."),
            gauge("banyan_names_indexed", state.has_names(), "1 once wildcards use the index of names; 0 until it is built after an upgrade or a restore."),
            gauge("banyan_sessions", state.session_count(), "Sessions of the cluster, connected or not."),
            gauge("banyan_messages_kept", state.message_count, "Messages kept for sessions that have not received them."),
            gauge("banyan_messages_kept", state.message_bytes, "Size of the messages kept for sessions that have not received them.").bytes(),
            gauge("banyan_dispatch_lag_revisions", dispatch_lag, "Revisions that are applied on this node and not yet dispatched to subscribers."),
        ]);
    }

    fn gather_histories(&self, families: &mut Families) {
        for history in self.reader.local().histories().iter() {
            let name = &*history.name;
            families.add([
                gauge("banyan_history_changes", history.changes, "Changes in a history."),
                gauge("banyan_history", history.bytes, "Size of a history before compression.").bytes(),
                gauge("banyan_history_horizon_revision", history.horizon(), "Revision after which a history has all changes."),
                gauge("banyan_history_horizon_timestamp", history.horizon_us / 1_000_000, "Unix time of that revision.").seconds(),
            ].map(|sample| sample.label("history", name)));
            families.add(history.limited_by.map(|bound| {
                gauge("banyan_history_limited", true, "1 for the bound that has last dropped a change of a history.").label("history", name).label("by", bound.name())
            }));
        }
    }

    fn gather_sessions(&self, families: &mut Families) {
        let broker = &self.layers.broker;
        let connections = broker.connections();
        let persistent = connections.iter().filter(|outbox| outbox.is_persistent()).count();
        let behind = connections.iter().filter(|outbox| outbox.is_behind()).count();
        families.add([("clean", connections.len() - persistent), ("persistent", persistent)].map(|(kind, count)| {
            gauge("banyan_mqtt_clients", count, "MQTT clients connected to this node.").label("session", kind)
        }));
        families.add([
            gauge("banyan_sessions_behind", behind, "Connected sessions that are served from storage because they have fallen behind."),
            gauge("banyan_subscriptions", broker.subscription_count(), "Subscriptions of connected clients."),
            counter("banyan_deliveries", broker.delivered_count(), "Messages delivered to connections."),
            counter("banyan_deliveries_dropped", broker.dropped_count(), "QoS 0 messages dropped because their connections read too slowly."),
            counter("banyan_sessions_fallen_behind", broker.fallen_behind_count(), "How often a connected session fell behind because it read too slowly."),
            counter("banyan_session_gaps", broker.gap_count(), "How often a session was notified that undelivered messages were dropped."),
        ]);
    }

    fn gather_connections(&self, families: &mut Families) {
        let Self { connections: open, authenticator, .. } = self;
        let listeners = [
            ("mqtt", &open.mqtt),
            ("mqtts", &open.mqtts),
            ("http", &open.http),
            ("https", &open.https),
            ("websocket", &open.websocket),
        ];
        families.add(listeners.map(|(listener, count)| {
            gauge("banyan_connections", count.read(), "Open client connections; MQTT over WebSocket counts here and at its HTTP listener.").label("listener", listener)
        }));
        let refusals = authenticator.rules().refusals().total();
        families.add([
            counter("banyan_refusals", refusals, "Requests that the rules have refused, or would refuse while the cluster observes them."),
            counter("banyan_login_failures", authenticator.failure_count(), "Logins with wrong credentials that were refused."),
            counter("banyan_password_hashes", authenticator.passwords().slow_check_count(), "Logins whose password had to be hashed: wrong guesses, and chosen passwords without a cached check."),
            counter("banyan_issuer_unknown_keys", authenticator.unknown_key_count(), "JSON Web Tokens that were refused because their issuer has no such key."),
            counter("banyan_issuer_fetch_failures", self.issuer_keys.failure_count(), "Failed attempts to fetch the keys of an issuer."),
        ]);
    }

    fn gather_mqtt(&self, families: &mut Families) {
        let traffic = self.layers.broker.traffic();
        let counts = traffic.counts();
        families.add([counter("banyan_mqtt_connects", counts.connections, "CONNECTs accepted.")]);
        for (direction, packets, publishes, bytes) in [
            ("received", counts.packets_received, counts.publishes_received, counts.bytes_received),
            ("sent", counts.packets_sent, counts.publishes_sent, counts.bytes_sent),
        ] {
            families.add([("publish", publishes), ("other", packets.saturating_sub(publishes))].map(|(kind, count)| {
                counter("banyan_mqtt_packets", count, "MQTT control packets received and sent.").label("direction", direction).label("type", kind)
            }));
            families.add([
                counter("banyan_mqtt", bytes, "Bytes of MQTT received and sent.").bytes().label("direction", direction),
            ]);
        }
        families.add([
            histogram("banyan_mqtt_subscribe", traffic.subscribe_times().read(), "Time from SUBSCRIBE to SUBACK."),
            counter("banyan_mqtt_publishes_refused", counts.publishes_refused, "PUBLISHes refused, whether or not the protocol can report it to the client."),
            counter("banyan_mqtt_publishes_superseded", counts.publishes_superseded, "PUBLISHes discarded because the topic has a newer timestamp."),
            counter("banyan_mqtt_publishes_repeated", counts.publishes_repeated, "QoS 2 PUBLISHes of a message that was already received."),
            counter("banyan_mqtt_deliveries_too_large", counts.deliveries_too_large, "Messages not sent because they exceed the client's Maximum Packet Size."),
            counter("banyan_mqtt_filters_refused", counts.filters_refused, "Topic filters of SUBSCRIBEs that were refused."),
        ]);
    }
}
