//! Raft's messages between nodes: requests of openraft to other nodes ([`NetworkFactory`]) and requests of other nodes
//! to it ([`RaftServer`]).
//!
//! Votes and heartbeats are requests on the control channel, so that neither a long log nor a snapshot delays them. The
//! log is streamed on a channel of its own (`append`), snapshots on another (`crate::snapshot`). A follower holds the log back
//! while it has too much to apply (`backlog`).
//!
//! A node may only send in its own name: a vote, log or snapshot in the name of another node than its sender is
//! refused.

mod append;
mod backlog;
#[cfg(test)]
mod network_test;

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use banyan_core::store::Store;
use banyan_peer::{Channel, PeerError, PeerStream, Peers, Request, Response, kinds};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{Stream, StreamExt};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::base::BoxStream;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{RPCOption, stream_append_sequential};
use openraft::raft::{
    AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest,
    VoteResponse,
};
use openraft::storage::RaftStateMachine;
use openraft::type_config::TypeConfigExt;
use openraft::type_config::alias::SnapshotOf;
use openraft::{BasicNode, OptionalSend, RPCTypes, Raft, RaftNetworkFactory, RaftNetworkV2};
use tokio::sync::Notify;

use self::append::AppendStream;
pub(crate) use self::backlog::UNAPPLIED_BYTES_MAX;
use self::backlog::{Backlog, OverdueIndex};
use crate::log_hold::LogHold;
use crate::observe::ReplicaCounts;
use crate::requests::{APPEND, PRE_VOTE, TRANSFER_LEADER, VOTE};
use crate::snapshot::{SnapshotData, SnapshotInbox, SnapshotIntake, SnapshotOutbox};
use crate::timing::clock;
use crate::types::{AppendEntriesRequest, NodeId, TypeConfig, Vote, last_index};
use crate::unfinished::Unfinished;

type RaftResult<T> = Result<T, RPCError<TypeConfig>>;

/// The requests that a node holds back because it has [resigned](crate::Replica::resign).
#[derive(Debug, Default)]
pub(crate) struct Restraint {
    /// It sends neither heartbeats nor entries.
    pub(crate) is_silent: AtomicBool,
    /// It begins no election.
    pub(crate) abstains: AtomicBool,
}

fn refuse_if(is_held_back: &AtomicBool) -> RaftResult<()> {
    match is_held_back.load(Ordering::Relaxed) {
        true => Err(RPCError::Unreachable(Unreachable::from_string(
            "this node has resigned",
        ))),
        false => Ok(()),
    }
}

/// Creates openraft's clients of other nodes.
#[derive(Clone)]
pub struct NetworkFactory {
    peers: Peers,
    unfinished: Arc<Unfinished>,
    log_hold: Arc<LogHold>,
    counts: Arc<ReplicaCounts>,
    restraint: Arc<Restraint>,
}

impl NetworkFactory {
    /// Connects to other nodes through `peers`, which receives their addresses from the membership. `unfinished`
    /// records interrupted snapshot transfers, `counts` the completed ones, and `log_hold` the log that followers still need.
    #[must_use]
    pub fn new(peers: Peers, unfinished: Arc<Unfinished>, log_hold: Arc<LogHold>, counts: Arc<ReplicaCounts>) -> Self {
        Self {
            peers,
            unfinished,
            log_hold,
            counts,
            restraint: Arc::default(),
        }
    }

    /// The switches of all its clients.
    pub(crate) fn restraint(&self) -> Arc<Restraint> {
        Arc::clone(&self.restraint)
    }

    fn client(&self, target: NodeId, node: &BasicNode, pipelined: bool) -> RaftClient {
        // A known address may be newer than that in the membership.
        if !node.addr.is_empty() && self.peers.address(target).is_none() {
            self.peers.set_address(target, node.addr.clone());
        }
        RaftClient {
            peers: self.peers.clone(),
            unfinished: Arc::clone(&self.unfinished),
            log_hold: Arc::clone(&self.log_hold),
            counts: Arc::clone(&self.counts),
            restraint: Arc::clone(&self.restraint),
            target,
            pipelined,
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for NetworkFactory {
    type Network = RaftClient;

    async fn new_client(&mut self, target: NodeId, node: &BasicNode) -> RaftClient {
        self.client(target, node, true)
    }

    async fn new_heartbeat_client(&mut self, target: NodeId, node: &BasicNode) -> RaftClient {
        self.client(target, node, false)
    }
}

/// A request to a node times out after this many measured round trips at the earliest.
const ROUND_TRIP_MARGIN: u32 = 3;
/// A heartbeat gets this many times the time that openraft grants: the late response of a busy follower still renews the lease.
const HEARTBEAT_MARGIN: u32 = 2;

/// openraft's client of one other node.
pub struct RaftClient {
    peers: Peers,
    unfinished: Arc<Unfinished>,
    log_hold: Arc<LogHold>,
    counts: Arc<ReplicaCounts>,
    restraint: Arc<Restraint>,
    target: NodeId,
    /// Whether AppendEntries are streamed on their own channel, or are requests on the control channel.
    pipelined: bool,
}

impl RaftClient {
    async fn ask<Q, A: 'static>(
        &self,
        action: RPCTypes,
        request: Request<Q, A>,
        body: &Q,
        option: &RPCOption,
    ) -> RaftResult<A> {
        let timeout = self.time_limit(option);
        let answer = request.send(&self.peers, self.target, body, timeout).await;
        answer.map_err(|error| self.error(action, timeout, &error))
    }

    /// Time limit of a request. openraft grants every member the same, which suits most of them; a more distant member
    /// gets as much as its round trip requires, so that its response still reaches the leader.
    fn time_limit(&self, option: &RPCOption) -> Duration {
        let round_trip = self.peers.round_trip(self.target).unwrap_or_default();
        clock::real_duration(option.soft_ttl()).max(round_trip * ROUND_TRIP_MARGIN)
    }

    /// Converts the error to openraft's categories: after *unreachable* it backs off before the next attempt, after the
    /// others it retries at once.
    fn error(&self, action: RPCTypes, timeout: Duration, error: &PeerError) -> RPCError<TypeConfig> {
        match error {
            PeerError::Timeout => RPCError::Timeout(Timeout {
                action,
                id: self.peers.local(),
                target: self.target,
                timeout,
            }),
            PeerError::Unreachable(_) | PeerError::Failed(_) | PeerError::Busy => {
                RPCError::Unreachable(Unreachable::from_string(error))
            }
            PeerError::Disconnected | PeerError::TooLarge(_) | PeerError::InvalidResponse(_) => network_error(error),
        }
    }
}

fn network_error(error: &impl std::fmt::Display) -> RPCError<TypeConfig> {
    RPCError::Network(NetworkError::from_string(error))
}

impl RaftNetworkV2<TypeConfig> for RaftClient {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest,
        option: RPCOption,
    ) -> RaftResult<AppendResult<TypeConfig>> {
        refuse_if(&self.restraint.is_silent)?;
        let option = RPCOption::new(option.hard_ttl() * HEARTBEAT_MARGIN);
        let response = self.ask(RPCTypes::AppendEntries, APPEND, &request, &option).await?;
        response.into_result(&request).map_err(|error| network_error(&error))
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, RaftResult<BoxStream<'s, RaftResult<AppendResult<TypeConfig>>>>>
    where
        S: Stream<Item = AppendEntriesRequest> + OptionalSend + Unpin + 'static,
    {
        if !self.pipelined {
            return stream_append_sequential(self, input, option);
        }
        Box::pin(async move {
            refuse_if(&self.restraint.is_silent)?;
            let timeout = self.time_limit(&option);
            let opened = self
                .peers
                .open_stream(self.target, Channel::Append, kinds::APPEND_STREAM, timeout)
                .await;
            let stream = opened.map_err(|error| self.error(RPCTypes::AppendEntries, timeout, &error))?;
            let responses =
                AppendStream::new(input, stream, self.peers.clone(), self.target).map(|response| match response {
                    Ok(Ok(_)) if self.log_hold.take_left_behind(self.target) => {
                        Err(network_error(&"the follower is too far behind"))
                    }
                    response => refuse_if(&self.restraint.is_silent).and(response),
                });
            Ok(Box::pin(responses) as BoxStream<'s, _>)
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> RaftResult<VoteResponse<TypeConfig>> {
        self.ask(RPCTypes::Vote, VOTE, &request.into(), &option).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> RaftResult<VoteResponse<TypeConfig>> {
        refuse_if(&self.restraint.abstains)?;
        self.ask(RPCTypes::Vote, PRE_VOTE, &request.into(), &option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<TypeConfig, SnapshotData>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let timeout = self.time_limit(&option).max(SnapshotOutbox::CONNECT_TIMEOUT_MIN);
        let index = last_index(&snapshot.meta);
        let send = async {
            let opened = self
                .peers
                .open_stream(self.target, Channel::Snapshot, kinds::SNAPSHOT_STREAM, timeout)
                .await;
            let stream = opened.map_err(|error| self.error(RPCTypes::InstallSnapshot, timeout, &error))?;
            let outbox = SnapshotOutbox::new(stream, self.target, &self.unfinished, &self.log_hold);
            let sent = outbox.send(vote, snapshot).await;
            if sent.is_ok() {
                self.counts.snapshots_sent.fetch_add(1, Ordering::Relaxed);
            }
            sent
        };
        tokio::select! {
            biased;
            // Dropping the stream notifies the receiver.
            closed = cancel => Err(StreamingError::Closed(closed)),
            // Before `send`, whose bytes are counted for this offer.
            never = self.log_hold.during_offer(self.target, index) => match never {},
            sent = send => sent,
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> RaftResult<TransferLeaderResponse<TypeConfig>> {
        self.ask(RPCTypes::TransferLeader, TRANSFER_LEADER, &request, &option)
            .await
    }
}

/// Receives the index of an entry that this node has acknowledged, but no longer has.
pub type OnEntryLost = Arc<dyn Fn(u64) + Send + Sync>;

/// Handles the requests of other nodes' openraft to this node's.
pub struct RaftServer<SM>
where
    SM: RaftStateMachine<TypeConfig, SnapshotData = SnapshotData>,
{
    raft: Raft<TypeConfig, SM>,
    snapshots: Arc<SnapshotInbox>,
    /// Wakes the streams of entries that wait in their [`Backlog`].
    heartbeats: Arc<Notify>,
    overdue_index: OverdueIndex,
    on_entry_lost: OnEntryLost,
}

impl<SM> RaftServer<SM>
where
    SM: RaftStateMachine<TypeConfig, SnapshotData = SnapshotData>,
{
    /// Passes requests to `raft`, and loads snapshots that arrive beside the contents of `store`, at the given maximum
    /// rate in bytes per second; 0 means no limit.
    #[must_use]
    pub fn new(
        raft: Raft<TypeConfig, SM>,
        store: Arc<dyn Store>,
        intake: Arc<SnapshotIntake>,
        load_rate_max: u64,
        overdue_index: OverdueIndex,
        on_entry_lost: OnEntryLost,
    ) -> Self {
        Self {
            raft,
            snapshots: Arc::new(SnapshotInbox::new(store, intake, load_rate_max)),
            heartbeats: Arc::default(),
            overdue_index,
            on_entry_lost,
        }
    }

    /// See [`PeerHandler::on_request`](banyan_peer::PeerHandler::on_request). A kind that is not Raft's is refused.
    pub fn on_request(&self, from: u64, channel: Channel, kind: u8, body: &Bytes) -> Response {
        let raft = self.raft.clone();
        match kind {
            kinds::VOTE => VOTE.answer(body, async move |request| {
                speaks_for_itself(&request.vote, from)?;
                let request = request.into_request(raft.server_metrics().borrow_watched().vote);
                raft.vote(request).await.map_err(|error| error.to_string())
            }),
            kinds::PRE_VOTE => PRE_VOTE.answer(body, async move |request| {
                speaks_for_itself(&request.vote, from)?;
                let request = request.into_request(raft.server_metrics().borrow_watched().vote);
                raft.pre_vote(request).await.map_err(|error| error.to_string())
            }),
            kinds::TRANSFER_LEADER => TRANSFER_LEADER.answer(body, async move |request| {
                speaks_for_itself(request.from_leader(), from)?;
                raft.handle_transfer_leader(request)
                    .await
                    .map_err(|error| error.to_string())
            }),
            kinds::APPEND => {
                self.heartbeats.notify_waiters();
                let on_entry_lost = Arc::clone(&self.on_entry_lost);
                APPEND.answer(body, async move |request| {
                    speaks_for_itself(&request.vote, from)?;
                    let result = raft.append_entries(request).await;
                    // A heartbeat follows the last entry that this node has acknowledged.
                    if let Ok(Err(AppendError::Conflict { log_id, .. })) = &result {
                        on_entry_lost(log_id.index);
                        return Err("the node has lost entries that it had acknowledged".to_owned());
                    }
                    result.map(Into::into).map_err(|error| error.to_string())
                })
            }
            _ => Box::pin(std::future::ready(Err(format!(
                "unknown request 0x{kind:02x} on lane {channel:?}"
            )))),
        }
    }

    /// See [`PeerHandler::on_stream`](banyan_peer::PeerHandler::on_stream). A kind that is not Raft's is refused.
    pub fn on_stream(&self, from: u64, channel: Channel, kind: u8, stream: PeerStream) {
        let raft = self.raft.clone();
        match kind {
            kinds::APPEND_STREAM => {
                let backlog = Backlog::new(
                    raft.clone(),
                    Arc::clone(&self.heartbeats),
                    Arc::clone(&self.overdue_index),
                );
                TypeConfig::spawn(append::serve(raft, from, stream, backlog));
            }
            kinds::SNAPSHOT_STREAM => {
                let inbox = Arc::clone(&self.snapshots);
                TypeConfig::spawn(async move { inbox.receive(raft, from, stream).await });
            }
            _ => stream
                .sender
                .fail(&format!("unknown stream 0x{kind:02x} on lane {channel:?}")),
        }
    }
}

/// Refuses a message of `from` in the name of another node.
pub(crate) fn speaks_for_itself(vote: &Vote, from: NodeId) -> Result<(), String> {
    let named = vote.leader_id.node_id;
    if named == from {
        Ok(())
    } else {
        Err(format!("node {from} sends as node {named}"))
    }
}
