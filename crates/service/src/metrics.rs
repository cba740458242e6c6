//! All metrics below the transports, collected at each scrape.

use std::sync::atomic::{AtomicU64, Ordering};

use banyan_alarms::AlarmKind;
use banyan_consensus::observe::Observation;
use banyan_origin::measure::{CommandResult, CommandSource};
use banyan_runtime::log_queue;
use banyan_runtime::metrics::families::Unit;
use banyan_runtime::metrics::{Families, Gauge, process};

use crate::Service;
use crate::reader::READS;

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

impl Service {
    /// Adds all metrics of this node except those of its transports. Briefly takes the locks of log, state and index,
    /// and reads files.
    pub fn gather(&self, families: &mut Families) {
        families.info(
            "banyan_build",
            "Version of the program.",
            &[("version", env!("CARGO_PKG_VERSION"))],
        );
        self.gather_cluster(families);
        let seen = self.0.layers.replica.observe();
        gather_raft(self.node_id(), &seen, families);
        gather_round_trips(&seen, families);
        self.gather_replica(families);
        gather_log(&seen, families);
        self.gather_writes(families);
        self.gather_reads(families);
        self.gather_state(families);
        self.gather_histories(families);
        self.gather_sessions(families);
        self.gather_mqtt(families);
        self.disconnects().recorder().gather(families);
        self.groups().gather(families);
        self.expiry().gather(families);
        self.views().gather(families);
        self.scheduler().gather(families);
        self.sinks().gather(families);
        let bytes = Unit::Bytes;
        let help = "Changes in memory that are not in a checkpoint yet.";
        families.gauge_of("banyan_state_layer", bytes, help, &[], seen.layer_bytes as f64);
        let help = "Recent changes kept in memory until they are dispatched to subscribers.";
        families.gauge_of("banyan_change_ring", bytes, help, &[], seen.ring_bytes as f64);
        let help = "Log lines that were dropped because standard error was closed, full or not read.";
        families.counter("banyan_log_lines_dropped", help, log_queue::dropped_count());
        process::gather(families, &self.0.settings.data_dir);
    }

    fn gather_histories(&self, families: &mut Families) {
        for history in self.reader().local().histories().iter() {
            let name = ("history", &*history.name);
            for (family, unit, help, value) in [
                (
                    "banyan_history_changes",
                    Unit::None,
                    "Changes in a history.",
                    history.changes,
                ),
                (
                    "banyan_history",
                    Unit::Bytes,
                    "Size of a history before compression.",
                    history.bytes,
                ),
                (
                    "banyan_history_horizon_revision",
                    Unit::None,
                    "Revision after which a history has all changes.",
                    history.horizon(),
                ),
                (
                    "banyan_history_horizon_timestamp",
                    Unit::Seconds,
                    "Unix time of that revision.",
                    history.horizon_us / 1_000_000,
                ),
            ] {
                families.gauge_of(family, unit, help, &[name], value as f64);
            }
            if let Some(bound) = history.limited_by {
                let help = "1 for the bound that has last dropped a change of a history.";
                families.gauge_of(
                    "banyan_history_limited",
                    Unit::None,
                    help,
                    &[name, ("by", bound.name())],
                    1.0,
                );
            }
        }
    }

    fn gather_cluster(&self, families: &mut Families) {
        let cluster = format!("{:016x}", self.cluster_id());
        families.info(
            "banyan_node",
            "Identity of this node and its cluster.",
            &[("node", &self.node_id().to_string()), ("cluster", &cluster)],
        );
        families.gauge(
            "banyan_ready",
            "1 if the node can serve writes and linearizable reads: it has contact with a quorum and does not lag.",
            u64::from(self.readiness().check().is_ok()),
        );
        let help = "Lead of the cluster's time over the clock of this machine; negative if it is behind.";
        let lead_us = self.log_time_us() as f64 - self.machine_time_us() as f64;
        families.gauge_of("banyan_time_offset", Unit::Seconds, help, &[], lead_us / 1e6);
        let help = "Unix time at which this node last sent a complete backup; 0 if it never has.";
        let backup_s = self.last_backup().time_us().unwrap_or(0) / 1_000_000;
        families.gauge_of("banyan_backup_timestamp", Unit::Seconds, help, &[], backup_s as f64);
        let raised = self.alarms().own();
        for kind in AlarmKind::ALL {
            let is_raised = raised.iter().any(|alarm| alarm.kind == kind);
            families.gauge_of(
                "banyan_alarm",
                Unit::None,
                "1 while this node has raised an alarm of this kind, about itself or another member.",
                &[("alarm", kind.name())],
                f64::from(u8::from(is_raised)),
            );
        }
        if let Some(staleness) = self.readiness().staleness() {
            families.gauge_of(
                "banyan_staleness",
                Unit::Seconds,
                "Upper bound of the age of this node's state.",
                &[],
                staleness.as_secs_f64(),
            );
        }
    }

    fn gather_replica(&self, families: &mut Families) {
        let counts = self.0.layers.replica.counts();
        let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        families.counter(
            "banyan_raft_elections",
            "Elections, including failed ones: the increase of the term.",
            count(&counts.elections),
        );
        families.counter(
            "banyan_raft_leader_changes",
            "Changes of the leader.",
            count(&counts.leader_changes),
        );
        families.counter(
            "banyan_raft_snapshots_sent",
            "Snapshots sent to followers that lag behind the start of the log.",
            count(&counts.snapshots_sent),
        );
        families.counter(
            "banyan_raft_snapshots_installed",
            "Snapshots that have replaced the state of this node.",
            count(&counts.snapshots_installed),
        );
        families.histogram(
            "banyan_raft_read_index",
            "Time until a reader received the committed log index.",
            &[],
            counts.read_index.read(),
        );
        families.histogram(
            "banyan_apply",
            "Time to apply a log entry to the state; an entry contains many commands.",
            &[],
            counts.apply.read(),
        );
        families.counter(
            "banyan_apply_slow",
            "Log entries that took more than 250 ms to apply; the log names their commands.",
            counts.slow_entries.count(),
        );
        families.counter_of(
            "banyan_write_pause",
            Unit::Seconds,
            "Time for which this node, as the leader, has paused writes because compaction was behind.",
            &[],
            counts.write_pause_us.load(Ordering::Relaxed) as f64 / 1e6,
        );
        families.histogram(
            "banyan_checkpoint",
            "Time to write a checkpoint.",
            &[],
            counts.checkpoint.read(),
        );
    }

    fn gather_writes(&self, families: &mut Families) {
        let counts = self.0.layers.origin.counts();
        for source in CommandSource::ALL {
            families.histogram(
                "banyan_write",
                "Time from the receipt of a command to its answer, for commands of clients and of their sessions.",
                &[("service", source.name())],
                counts.times(source).read(),
            );
        }
        for source in CommandSource::ALL {
            for result in CommandResult::ALL {
                families.counter_of(
                    "banyan_writes",
                    Unit::None,
                    "Commands answered, by outcome.",
                    &[("service", source.name()), ("outcome", result.name())],
                    counts.count(source, result) as f64,
                );
            }
        }
        families.counter(
            "banyan_write_batches",
            "Batches of commands of this node that were applied.",
            counts.batches(),
        );
        families.gauge(
            "banyan_proposals_in_flight",
            "Commands of this node that are waiting for their answer.",
            counts.waiting(),
        );
    }

    fn gather_reads(&self, families: &mut Families) {
        let reads = &self.reader().counts;
        for (name, times) in READS.iter().zip(&reads.times) {
            families.histogram(
                "banyan_read",
                "Time until the state was as fresh as a reader requested.",
                &[("consistency", name)],
                times.read(),
            );
        }
        families.counter(
            "banyan_read_failures",
            "Reads that could not be served: no quorum, or this node lags.",
            reads.failed.load(Ordering::Relaxed),
        );
    }

    fn gather_state(&self, families: &mut Families) {
        let snapshot = self.reader().local();
        families.gauge("banyan_revision", "Revision of the keyspace.", snapshot.revision);
        families.gauge("banyan_topics", "Topics that hold a value.", snapshot.topic_count);
        families.gauge(
            "banyan_tombstones",
            "Tombstones of deleted topics.",
            snapshot.tombstone_count,
        );
        families.gauge(
            "banyan_receipts",
            "Idempotency keys, write-ids and writers whose answers are stored.",
            snapshot.receipts.count,
        );
        families.gauge(
            "banyan_receipt_bytes",
            "Size of the stored answers.",
            snapshot.receipts.bytes,
        );
        families.counter(
            "banyan_state_rows_read",
            "Rows of the state that were read from memory or disk, for clients and by the node itself.",
            snapshot.store().rows_read(),
        );
        families.gauge(
            "banyan_names_indexed",
            "1 once wildcards use the index of names; 0 until it is built after an upgrade or a restore.",
            u64::from(snapshot.has_names()),
        );
        families.gauge(
            "banyan_sessions",
            "Sessions of the cluster, connected or not.",
            snapshot.session_count() as u64,
        );
        families.gauge(
            "banyan_messages_kept",
            "Messages kept for sessions that have not received them.",
            snapshot.message_count,
        );
        families.gauge_of(
            "banyan_messages_kept",
            Unit::Bytes,
            "Size of the messages kept for sessions that have not received them.",
            &[],
            snapshot.message_bytes as f64,
        );
        families.gauge(
            "banyan_dispatch_lag_revisions",
            "Revisions that are applied on this node and not yet dispatched to subscribers.",
            snapshot
                .revision
                .saturating_sub(self.0.layers.broker.dispatched_revision()),
        );
    }

    fn gather_sessions(&self, families: &mut Families) {
        let broker = &self.0.layers.broker;
        let connections = broker.connections();
        let persistent = connections.iter().filter(|outbox| outbox.is_persistent()).count();
        let behind = connections.iter().filter(|outbox| outbox.is_behind()).count();
        for (kind, count) in [("clean", connections.len() - persistent), ("persistent", persistent)] {
            families.gauge_of(
                "banyan_mqtt_clients",
                Unit::None,
                "MQTT clients connected to this node.",
                &[("session", kind)],
                count as f64,
            );
        }
        families.gauge(
            "banyan_sessions_behind",
            "Connected sessions that are served from storage because they have fallen behind.",
            behind as u64,
        );
        families.gauge(
            "banyan_subscriptions",
            "Subscriptions of connected clients.",
            broker.subscription_count() as u64,
        );
        families.counter(
            "banyan_deliveries",
            "Messages delivered to connections.",
            broker.delivered_count(),
        );
        families.counter(
            "banyan_deliveries_dropped",
            "QoS 0 messages dropped because their connections read too slowly.",
            broker.dropped_count(),
        );
        families.counter(
            "banyan_sessions_fallen_behind",
            "How often a connected session fell behind because it read too slowly.",
            broker.fallen_behind_count(),
        );
        families.counter(
            "banyan_session_gaps",
            "How often a session was notified that undelivered messages were dropped.",
            broker.gap_count(),
        );
    }

    fn gather_mqtt(&self, families: &mut Families) {
        let open = &self.0.settings.connections;
        for (listener, gauge) in [
            ("mqtt", &open.mqtt),
            ("mqtts", &open.mqtts),
            ("http", &open.http),
            ("https", &open.https),
            ("websocket", &open.websocket),
        ] {
            families.gauge_of(
                "banyan_connections",
                Unit::None,
                "Open client connections; MQTT over WebSocket counts here and at its HTTP listener.",
                &[("listener", listener)],
                gauge.read() as f64,
            );
        }
        families.counter(
            "banyan_refusals",
            "Requests that the rules have refused, or would refuse while the cluster observes them.",
            self.authenticator().rules().refusals().total(),
        );
        families.counter(
            "banyan_login_failures",
            "Logins with wrong credentials that were refused.",
            self.authenticator().failure_count(),
        );
        families.counter(
            "banyan_issuer_unknown_keys",
            "JSON Web Tokens that were refused because their issuer has no such key.",
            self.authenticator().unknown_key_count(),
        );
        families.counter(
            "banyan_issuer_fetch_failures",
            "Failed attempts to fetch the keys of an issuer.",
            self.issuer_keys().failure_count(),
        );
        let traffic = self.0.layers.broker.traffic();
        let counts = traffic.counts();
        families.counter("banyan_mqtt_connects", "CONNECTs accepted.", counts.connections);
        for (direction, kind, packets) in [
            ("received", "publish", counts.publishes_received),
            (
                "received",
                "other",
                counts.packets_received.saturating_sub(counts.publishes_received),
            ),
            ("sent", "publish", counts.publishes_sent),
            (
                "sent",
                "other",
                counts.packets_sent.saturating_sub(counts.publishes_sent),
            ),
        ] {
            families.counter_of(
                "banyan_mqtt_packets",
                Unit::None,
                "MQTT control packets received and sent.",
                &[("direction", direction), ("type", kind)],
                packets as f64,
            );
        }
        for (direction, bytes) in [("received", counts.bytes_received), ("sent", counts.bytes_sent)] {
            families.counter_of(
                "banyan_mqtt",
                Unit::Bytes,
                "Bytes of MQTT received and sent.",
                &[("direction", direction)],
                bytes as f64,
            );
        }
        families.histogram(
            "banyan_mqtt_subscribe",
            "Time from SUBSCRIBE to SUBACK.",
            &[],
            traffic.subscribe_times().read(),
        );
        for (name, help, count) in [
            (
                "banyan_mqtt_publishes_refused",
                "PUBLISHes refused, whether or not the protocol can report it to the client.",
                counts.publishes_refused,
            ),
            (
                "banyan_mqtt_publishes_superseded",
                "PUBLISHes discarded because the topic has a newer timestamp.",
                counts.publishes_superseded,
            ),
            (
                "banyan_mqtt_publishes_repeated",
                "QoS 2 PUBLISHes of a message that was already received.",
                counts.publishes_repeated,
            ),
            (
                "banyan_mqtt_deliveries_too_large",
                "Messages not sent because they exceed the client's Maximum Packet Size.",
                counts.deliveries_too_large,
            ),
            (
                "banyan_mqtt_filters_refused",
                "Topic filters of SUBSCRIBEs that were refused.",
                counts.filters_refused,
            ),
        ] {
            families.counter(name, help, count);
        }
    }
}

fn gather_raft(node_id: u64, seen: &Observation, families: &mut Families) {
    let leads = seen.leadership.leader == Some(node_id);
    families.gauge("banyan_raft_term", "Term of this node.", seen.leadership.term);
    families.gauge("banyan_raft_is_leader", "1 if this node leads.", u64::from(leads));
    families.gauge(
        "banyan_raft_has_leader",
        "1 if this node has a leader.",
        u64::from(seen.leadership.leader.is_some()),
    );
    for (role, count) in [("voter", seen.voters), ("learner", seen.learners)] {
        let help = "Members of the cluster, as seen by this node.";
        families.gauge_of("banyan_raft_members", Unit::None, help, &[("role", role)], count as f64);
    }
    for (position, index) in [
        ("last", seen.progress.last_log_index),
        ("committed", seen.progress.committed_index),
        ("applied", seen.progress.applied_index),
        ("snapshot", seen.progress.snapshot_index),
        ("purged", seen.progress.purged_index),
    ] {
        families.gauge_of(
            "banyan_raft_log_index",
            Unit::None,
            "Log indexes of this node.",
            &[("position", position)],
            index as f64,
        );
    }
    for follower in &seen.followers {
        families.gauge_of(
            "banyan_raft_follower_lag_entries",
            Unit::None,
            "Log entries that a follower has not confirmed; reported by the leader.",
            &[("peer", &follower.node_id.to_string())],
            follower.lag_entries as f64,
        );
    }
    for follower in &seen.followers {
        // No sample for a follower that has never answered: the time is unknown. Alerts can match the absent sample.
        if let Some(silent_for) = follower.silent_for {
            families.gauge_of(
                "banyan_raft_follower_silence",
                Unit::Seconds,
                "Time since the last answer of a follower; reported by the leader.",
                &[("peer", &follower.node_id.to_string())],
                silent_for.as_secs_f64(),
            );
        }
    }
}

fn gather_round_trips(seen: &Observation, families: &mut Families) {
    for (node_id, round_trip) in &seen.round_trips {
        families.gauge_of(
            "banyan_peer_round_trip",
            Unit::Seconds,
            "Round trip of a small message to another member.",
            &[("peer", &node_id.to_string())],
            round_trip.as_secs_f64(),
        );
    }
}

fn gather_log(seen: &Observation, families: &mut Families) {
    families.counter("banyan_log_appends", "Appends to the log.", seen.log.appends);
    families.counter("banyan_log_entries", "Entries written to the log.", seen.log.entries);
    families.counter("banyan_log_fsyncs", "Syncs of log and vote.", seen.log.fsyncs);
    families.counter_of(
        "banyan_log_written",
        Unit::Bytes,
        "Bytes written to segments of the log.",
        &[],
        seen.log.bytes as f64,
    );
    families.gauge_of(
        "banyan_log",
        Unit::Bytes,
        "Records in all segments of the log.",
        &[],
        seen.log_bytes as f64,
    );
    families.histogram(
        "banyan_log_fsync",
        "Time to sync a segment of the log.",
        &[],
        seen.log_times.fsync.clone(),
    );
    families.histogram(
        "banyan_log_append",
        "Time from an append until it is on disk.",
        &[],
        seen.log_times.append.clone(),
    );
}
