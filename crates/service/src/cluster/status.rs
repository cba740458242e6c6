//! The status that a node reports about itself and its cluster.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

pub use banyan_alarms::ClusterAlarm;
use banyan_alarms::{AlarmKind, Alarms, Vitals};
use banyan_api::cluster::MemberMemory;
use banyan_broker::Broker;
use banyan_consensus::Replica;
use banyan_consensus::replica::{ClusterMember, Leadership};
use banyan_core::command::{MemberGoal, TokenHash};
use banyan_core::keyspace::member::{MemberRow, TokenRow};
use banyan_origin::Origin;
use banyan_peer::{Codec, Peers, Request, kinds};
use banyan_runtime::memory::Resident;
use banyan_runtime::metrics::{Recorded, Window};
use banyan_runtime::simulation;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::cluster::expiry::Expiry;
use crate::cluster::last_backup::LastBackup;
use crate::cluster::readiness::Readiness;
use crate::layers::Layers;

/// A member that has not answered within this is shown as unreachable.
const STATUS_TIMEOUT: Duration = Duration::from_millis(700);

/// Unknown fields are ignored, and missing ones have their default values. Fields are only added, and never change their meaning.
pub const STATUS: Request<(), NodeStatus> = Request::new(kinds::STATUS, Codec::EMPTY, Codec::JSON);

/// A node's addresses.
#[derive(Debug, Clone, Default)]
pub struct Identity {
    /// Address for redirected MQTT clients; empty: none.
    pub mqtt_address: String,
    /// The same, with TLS.
    pub mqtts_address: String,
    /// Address for HTTP clients; that of the first listener.
    pub http_address: String,
    /// The origin at which browsers reach it, `SCHEME://HOST[:PORT]`.
    pub http_origin: Option<String>,
}

/// Status of a node, as reported by itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeStatus {
    /// Version of the program.
    pub version: String,
    /// Feature level of its state; 0 while it has none.
    pub feature_level: u16,
    /// The highest feature level that it supports.
    pub feature_level_max: u16,
    /// Address to which MQTT clients can be redirected; empty if there is none.
    pub mqtt_address: String,
    /// The same, with TLS.
    pub mqtts_address: String,
    /// Address of the first HTTP listener.
    pub http_address: String,
    /// The origin at which browsers reach it, `SCHEME://HOST[:PORT]`.
    pub http_origin: Option<String>,
    /// Current term.
    pub term: u64,
    /// Index of the last log entry.
    pub last_log_index: u64,
    /// Last log index recorded as committed.
    pub committed_index: u64,
    /// Last log index applied.
    pub applied_index: u64,
    /// Last log index that is purged.
    pub purged_index: u64,
    /// Last log index that a checkpoint covers.
    pub snapshot_index: u64,
    /// Revision of the keyspace.
    pub revision: u64,
    /// Digest of the state at the applied index, hexadecimal.
    pub digest: String,
    /// Topics that hold a value.
    pub topic_count: u64,
    /// Connected clients.
    pub client_count: u64,
    /// Sessions of the cluster, connected or not.
    pub session_count: u64,
    /// Superseded messages that are kept for sessions.
    pub message_count: u64,
    /// Bytes of these.
    pub message_bytes: u64,
    /// Messages handed to connections since the start.
    pub delivered_count: u64,
    /// QoS 0 messages dropped since the start because their connections read too slowly.
    pub dropped_count: u64,
    /// How often a connected session fell behind since the start because it read too slowly.
    pub fallen_behind_count: u64,
    /// How often a session was notified since the start that undelivered messages were dropped.
    pub gap_count: u64,
    /// Log appends that were fsynced, and fsyncs of the log and vote, since the start.
    pub log_appends: u64,
    /// As above.
    pub log_fsyncs: u64,
    /// Commands of clients answered since the start, whatever their result.
    pub write_count: u64,
    /// 99th percentile of their recent latency, microseconds; `None` if there were none.
    pub write_p99_us: Option<u64>,
    /// 99th percentile of recent syncs of the log, microseconds; `None` if there were none.
    pub log_fsync_p99_us: Option<u64>,
    /// Memory of the process, bytes.
    pub memory_bytes: Option<u64>,
    /// Its memory by parts, and its limit; `None` while it has no state.
    pub memory: Option<MemberMemory>,
    /// Time since the process started to serve, seconds.
    pub uptime_s: u64,
    /// Describes its expired peer certificate, if it has one.
    pub expired_for_peers: Option<String>,
    /// When it last sent a complete backup, microseconds since the epoch.
    pub last_backup_us: Option<u64>,
    /// The reason why it is not ready, if it is not.
    pub not_ready: Option<String>,
}

/// Role of a member in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemberRole {
    /// The leader.
    Leader,
    /// A voter that is not the leader.
    Voter,
    /// Receives the log, but has no vote.
    Learner,
    /// Admitted, but does not receive the log yet.
    Entering,
}

impl MemberRole {
    /// Whether it has a vote.
    #[must_use]
    pub fn is_voter(self) -> bool {
        matches!(self, Self::Leader | Self::Voter)
    }
}

/// A member, as this node sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberStatus {
    /// Its id.
    pub node_id: u64,
    /// Its address for other nodes.
    pub peer_address: String,
    /// Its current role.
    pub role: MemberRole,
    /// The requested role, if one was ever requested.
    pub goal: Option<MemberGoal>,
    /// The member that leaves once this one is a voter.
    pub replaces: Option<u64>,
    /// The status that it reports; `None` if it does not answer.
    pub node: Option<NodeStatus>,
    /// The last vitals that it reported.
    pub vitals: Option<Vitals>,
    /// Round trip of a small message to it; `None` for this node itself, and while it is unreachable.
    pub round_trip: Option<Duration>,
}

/// The cluster, as this node sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterStatus {
    /// Id of the cluster.
    pub cluster_id: u64,
    /// The node that answers.
    pub node_id: u64,
    /// The current term.
    pub term: u64,
    /// The leader, if one is known.
    pub leader: Option<u64>,
    /// All members, by id; then those that are about to be members.
    pub members: Vec<MemberStatus>,
    /// Active alarms that this node has raised or received.
    pub alarms: Vec<ClusterAlarm>,
    /// Join tokens that can still be used: until when, and whether for a voter.
    pub tokens: Vec<(u64, bool)>,
}

/// State of this node in its cluster, without requests to other nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeSummary {
    /// Id of the cluster.
    pub cluster_id: u64,
    /// The leader, if this node has one.
    pub leader: Option<u64>,
    /// The current term.
    pub term: u64,
    /// `leader`, `follower`, `learner`, or `none` if it is not a member.
    pub role: &'static str,
    /// Members that have a vote.
    pub voters: usize,
    /// Members without a vote.
    pub learners: usize,
    /// Last log index recorded as committed.
    pub committed_index: u64,
    /// Last log index applied.
    pub applied_index: u64,
    /// The reason why it is not ready, if it is not.
    pub not_ready: Option<String>,
}

/// Recent latencies that nodes report to each other.
#[derive(Debug, Default)]
struct Windows {
    writes: Window,
    fsyncs: Window,
}

/// Memory of the process, bytes; `None` in simulations, which have no process.
pub(crate) fn memory_bytes() -> Option<u64> {
    if simulation::is_active() {
        return None;
    }
    Resident::of_self().map(Resident::bytes)
}

fn p99_us(window: &Window, recorded: &Recorded) -> Option<u64> {
    let recent = window.recent(Instant::now(), recorded);
    u64::try_from(recent.quantile(0.99)?.as_micros()).ok()
}

/// Collects the status of this node and of the other members.
pub struct Status {
    replica: Arc<Replica>,
    peers: Peers,
    origin: Origin,
    alarms: Alarms,
    broker: Arc<Broker>,
    readiness: Arc<Readiness>,
    expiry: Arc<Expiry>,
    last_backup: Arc<LastBackup>,
    identity: Identity,
    windows: Windows,
    started: Instant,
}

impl Status {
    pub(crate) fn new(
        layers: &Layers,
        readiness: &Arc<Readiness>,
        expiry: &Arc<Expiry>,
        last_backup: &Arc<LastBackup>,
        identity: Identity,
    ) -> Self {
        Self {
            replica: Arc::clone(&layers.replica),
            peers: layers.peers.clone(),
            origin: layers.origin.clone(),
            alarms: layers.alarms.clone(),
            broker: Arc::clone(&layers.broker),
            readiness: Arc::clone(readiness),
            expiry: Arc::clone(expiry),
            last_backup: Arc::clone(last_backup),
            identity,
            windows: Windows::default(),
            started: Instant::now(),
        }
    }

    /// Status of this node.
    #[must_use]
    pub fn of_node(&self) -> NodeStatus {
        let progress = self.replica.progress();
        // Read index, revision and digest from one snapshot, so that they belong together.
        let snapshot = self.replica.snapshot();
        let (counters, memory) = (self.replica.log().counters(), self.broker.budgets().memory.usage());
        NodeStatus {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            feature_level: self.replica.feature_level().number(),
            feature_level_max: self.replica.feature_level_max().number(),
            mqtt_address: self.identity.mqtt_address.clone(),
            mqtts_address: self.identity.mqtts_address.clone(),
            http_address: self.identity.http_address.clone(),
            http_origin: self.identity.http_origin.clone(),
            term: self.replica.leadership().term,
            last_log_index: progress.last_log_index,
            committed_index: progress.committed_index,
            applied_index: snapshot.applied.map_or(0, |applied| applied.index),
            purged_index: progress.purged_index,
            snapshot_index: progress.snapshot_index,
            revision: snapshot.revision,
            digest: snapshot.digest().to_string(),
            topic_count: snapshot.topic_count,
            client_count: self.broker.client_count() as u64,
            session_count: snapshot.session_count() as u64,
            message_count: snapshot.message_count,
            message_bytes: snapshot.message_bytes,
            delivered_count: self.broker.delivered_count(),
            dropped_count: self.broker.dropped_count(),
            fallen_behind_count: self.broker.fallen_behind_count(),
            gap_count: self.broker.gap_count(),
            log_appends: counters.appends,
            log_fsyncs: counters.fsyncs,
            write_count: self.origin.counts().answered(),
            write_p99_us: p99_us(&self.windows.writes, &self.origin.counts().client_times()),
            log_fsync_p99_us: p99_us(&self.windows.fsyncs, &self.replica.log().times().fsync),
            memory_bytes: memory_bytes(),
            memory: Some(MemberMemory {
                limit_bytes: memory.limit_bytes,
                used_bytes: memory.used_bytes,
                parts: memory
                    .parts()
                    .map(|(part, bytes)| (part.name().to_owned(), bytes))
                    .collect(),
            }),
            uptime_s: self.started.elapsed().as_secs(),
            expired_for_peers: self.expiry.of_peers(),
            last_backup_us: self.last_backup.time_us(),
            not_ready: self.readiness.check_with_views().err(),
        }
    }

    /// State of this node in its cluster.
    #[must_use]
    pub fn summary(&self) -> NodeSummary {
        let leadership = self.leadership_if(!self.alarms.is_raised(AlarmKind::NoQuorum));
        let members = self.replica.members();
        let progress = self.replica.progress();
        let own = members.iter().find(|member| member.node_id == self.replica.node_id());
        let voters = members.iter().filter(|member| member.voter).count();
        NodeSummary {
            cluster_id: self.peers.identity().cluster_id(),
            leader: leadership.leader,
            term: leadership.term,
            role: match own {
                _ if leadership.leader == Some(self.replica.node_id()) => "leader",
                Some(own) if own.voter => "follower",
                Some(_) => "learner",
                None => "none",
            },
            voters,
            learners: members.len() - voters,
            committed_index: progress.committed_index,
            applied_index: progress.applied_index,
            not_ready: self.readiness.check().err(),
        }
    }

    /// The term, and the leader if this node `has_contact` with it. Without a quorum nobody is elected, so Raft keeps naming the
    /// former leader.
    fn leadership_if(&self, has_contact: bool) -> Leadership {
        let Leadership { term, leader } = self.replica.leadership();
        Leadership {
            term,
            leader: leader.filter(|_| has_contact),
        }
    }

    /// Status of the cluster: requests the status of every member; those that do not answer in time have none.
    pub async fn of_cluster(&self) -> ClusterStatus {
        let leadership = self.leadership_if(self.replica.has_contact().await);
        let goals = self.replica.member_goals();
        let mut members = self.replica.members().to_vec();
        let present: BTreeSet<u64> = members.iter().map(|member| member.node_id).collect();
        if members.is_empty() {
            // The node has no membership yet; its own status gives the reason.
            members.push(ClusterMember {
                node_id: self.replica.node_id(),
                peer_address: String::new(),
                voter: false,
            });
        }
        let entering = |(node_id, row): (u64, &MemberRow)| {
            let enters = row.goal <= MemberGoal::Voter && !present.contains(&node_id);
            enters.then(|| ClusterMember {
                node_id,
                peer_address: String::from_utf8_lossy(&row.address).into_owned(),
                voter: false,
            })
        };
        members.extend(goals.rows().filter_map(entering));
        let (goals, present) = (&goals, &present);
        let ask = |member: ClusterMember| async move {
            let node = if member.node_id == self.replica.node_id() {
                Some(self.of_node())
            } else {
                STATUS.send(&self.peers, member.node_id, &(), STATUS_TIMEOUT).await.ok()
            };
            let role = match (leadership.leader == Some(member.node_id), member.voter) {
                (true, _) => MemberRole::Leader,
                (false, true) => MemberRole::Voter,
                (false, false) if present.contains(&member.node_id) => MemberRole::Learner,
                (false, false) => MemberRole::Entering,
            };
            let row = goals.get(member.node_id);
            MemberStatus {
                goal: row.map(|row| row.goal),
                replaces: row.and_then(|row| row.replaces),
                node_id: member.node_id,
                peer_address: member.peer_address,
                role,
                node,
                vitals: self.alarms.vitals_of(member.node_id),
                round_trip: match member.node_id == self.replica.node_id() {
                    true => None,
                    false => self.peers.round_trip(member.node_id),
                },
            }
        };
        let members = futures_util::future::join_all(members.iter().cloned().map(ask)).await;
        let now_us = self.replica.log_time_us();
        let tokens = goals.tokens();
        let is_open = |(_, row): &(&TokenHash, &TokenRow)| row.used_by.is_none() && row.expires_at_us > now_us;
        ClusterStatus {
            cluster_id: self.peers.identity().cluster_id(),
            node_id: self.replica.node_id(),
            term: leadership.term,
            leader: leadership.leader,
            members,
            alarms: self.alarms.all(),
            tokens: tokens
                .filter(is_open)
                .map(|(_, row)| (row.expires_at_us, row.voter))
                .collect(),
        }
    }
}
