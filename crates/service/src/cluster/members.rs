//! Membership changes, on any node: requests are forwarded to the leader, which decides.

use std::sync::Arc;
use std::time::Duration;

use banyan_consensus::Replica;
use banyan_consensus::members::plan::MemberPlan;
pub use banyan_consensus::members::plan::quorum;
pub use banyan_consensus::members::request::{MemberRequest, MemberRequestError};
use banyan_consensus::time::TimeReset;
use banyan_core::limits::MEMBER_ADDRESS_BYTES_MAX;
use banyan_peer::{Channel, Codec, PeerError, Peers, Request, kinds, wire};
use banyan_runtime::random::Random;
use banyan_settings::Address;
use banyan_settings::join_token::{JoinToken, hash_of};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::layers::Layers;

/// Time for finding a leader that answers a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause before a request is sent again.
const AGAIN_AFTER: Duration = Duration::from_millis(100);

pub(crate) const MEMBERS: Request<PendingRequest, Decision> =
    Request::new(kinds::MEMBERS, Codec::BINCODE, Codec::BINCODE);

/// Announces the address of the sender's peer listener.
pub const ADDRESS: Request<String, ()> = Request::new(kinds::ADDRESS, Codec::TEXT, Codec::EMPTY);

#[derive(Serialize, Deserialize)]
pub(crate) struct PendingRequest {
    request: MemberRequest,
    dry_run: bool,
}

type Decision = Result<MemberPlan, MemberRequestError>;

/// A request from a node whose data directory belongs to no cluster yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum JoinQuestion {
    /// The node requests to join.
    Enter {
        /// The secret of its join token.
        secret: [u8; 16],
        /// Identifies its data directory.
        nonce: u64,
        /// Address of its peer listener.
        address: String,
    },
    /// Never sent. The encoding numbers the variants by their position.
    Retired,
    /// The node asks for its id and that of the cluster, before it requests to join.
    Ids {
        /// Identifies its data directory.
        nonce: u64,
    },
}

/// The response to a [`JoinQuestion`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum JoinAnswer {
    /// Accepted: the leader will send the log to the node.
    Accepted,
    /// Refused; a retry will not help.
    Refused(String),
    /// Not possible at the moment; a retry may help.
    Unavailable(String),
    /// The response to [`JoinQuestion::Ids`].
    Ids {
        /// The id with which this data directory has joined already, or else the lowest one that no node has had.
        node_id: u64,
        /// The id of the cluster that clients see.
        cluster_id: u64,
    },
}

/// A new token, which is shown only once.
#[derive(Debug, Clone)]
pub struct IssuedToken {
    /// The token.
    pub token: JoinToken,
    /// Expiry time, microseconds since the epoch.
    pub expires_at_us: u64,
    /// Addresses of members through which the new node can join.
    pub join: Vec<String>,
}

/// Changes the members of the cluster.
pub struct Members {
    replica: Arc<Replica>,
    peers: Peers,
    random: Arc<dyn Random>,
}

impl Members {
    pub(crate) fn new(layers: &Layers) -> Self {
        Self {
            replica: Arc::clone(&layers.replica),
            peers: layers.peers.clone(),
            random: Arc::clone(&layers.components.random),
        }
    }

    /// Requests a membership change from the leader; with `dry_run` nothing changes. Long steps continue after the
    /// response.
    ///
    /// # Errors
    /// The request is refused, or could not be carried out.
    pub async fn change(&self, request: MemberRequest, dry_run: bool) -> Result<MemberPlan, MemberRequestError> {
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        loop {
            let refusal = match self.ask_leader(&request, dry_run, deadline).await {
                Err(
                    refusal @ (MemberRequestError::NotLeader
                    | MemberRequestError::Unavailable(_)
                    | MemberRequestError::Unknown(_)),
                ) => refusal,
                decided => return decided,
            };
            if Instant::now() + AGAIN_AFTER >= deadline {
                return Err(match refusal {
                    MemberRequestError::NotLeader => {
                        MemberRequestError::Unavailable("no leader with a quorum answered in time".to_owned())
                    }
                    refusal => refusal,
                });
            }
            tokio::time::sleep(AGAIN_AFTER).await;
        }
    }

    /// Sets the cluster's time back to the clocks of the voters, if it is ahead; with `dry_run` nothing changes.
    ///
    /// # Errors
    /// As [`change`](Self::change).
    pub async fn reset_time(&self, dry_run: bool) -> Result<TimeReset, MemberRequestError> {
        self.replica.reset_time(dry_run).await
    }

    async fn ask_leader(&self, request: &MemberRequest, dry_run: bool, deadline: Instant) -> Decision {
        let leader = self.replica.leadership().leader;
        let leader = leader.ok_or(MemberRequestError::NotLeader)?;
        if leader == self.replica.node_id() {
            return self.replica.decide(request, dry_run).await;
        }
        let pending = PendingRequest {
            request: request.clone(),
            dry_run,
        };
        let timeout = deadline.saturating_duration_since(Instant::now());
        match MEMBERS.send(&self.peers, leader, &pending, timeout).await {
            Ok(decision) => decision,
            Err(error @ (PeerError::Unreachable(_) | PeerError::Busy | PeerError::TooLarge(_))) => Err(
                MemberRequestError::Unavailable(format!("leader (node {leader}): {error}")),
            ),
            Err(error) => Err(MemberRequestError::Unknown(format!("leader (node {leader}): {error}"))),
        }
    }

    /// Decides the request of another node.
    pub(crate) async fn decide(&self, pending: PendingRequest) -> Decision {
        self.replica.decide(&pending.request, pending.dry_run).await
    }

    /// Creates a token with which one node may join within `lifetime`.
    ///
    /// # Errors
    /// As [`change`](Self::change).
    pub async fn issue_token(
        &self,
        voter: bool,
        replaces: Option<u64>,
        lifetime: Duration,
        dry_run: bool,
    ) -> Result<(MemberPlan, Option<IssuedToken>), MemberRequestError> {
        let token = JoinToken {
            cluster_id: self.peers.identity().ids().map_or(0, |ids| ids.founding_id),
            secret: self.new_secret(),
        };
        let lifetime_us = u64::try_from(lifetime.as_micros()).unwrap_or(u64::MAX);
        let request = MemberRequest::IssueToken {
            token: token.hash(),
            lifetime_us,
            voter,
            replaces,
        };
        let plan = self.change(request, dry_run).await?;
        if dry_run {
            return Ok((plan, None));
        }
        let issued = IssuedToken {
            token,
            expires_at_us: self.replica.log_time_us().saturating_add(lifetime_us),
            join: self.join_addresses(),
        };
        Ok((plan, Some(issued)))
    }

    /// Addresses for a new node: voters that are connected and not about to leave.
    fn join_addresses(&self) -> Vec<String> {
        let goals = self.replica.member_goals();
        let members = self.replica.members();
        let is_here = |id| id == self.replica.node_id() || self.peers.is_connected(id, Channel::Control);
        let staying = members
            .iter()
            .filter(|member| member.voter && !goals.is_leaving(member.node_id) && is_here(member.node_id));
        staying.map(|member| member.peer_address.clone()).collect()
    }

    /// Answers a join request from node `from`.
    pub(crate) async fn answer_join(&self, from: u64, body: Bytes) -> Result<Bytes, String> {
        let question: JoinQuestion = wire::decode(&body).map_err(|error| error.to_string())?;
        let answer = match question {
            JoinQuestion::Enter { secret, nonce, address } => self.admit(from, secret, nonce, address).await,
            JoinQuestion::Retired => return Err("unknown request".to_owned()),
            JoinQuestion::Ids { nonce } => self.offer_ids(nonce).await,
        };
        Ok(wire::encode(&answer))
    }

    /// Reserves nothing: of two nodes that request the same id, one is refused and asks again.
    async fn offer_ids(&self, nonce: u64) -> JoinAnswer {
        if let Err(error) = self.replica.catch_up(Instant::now() + REQUEST_TIMEOUT).await {
            return JoinAnswer::Unavailable(error.to_string());
        }
        let joined = self.replica.member_goals().joined_with(nonce);
        JoinAnswer::Ids {
            node_id: joined.unwrap_or_else(|| self.unused_id(&[])),
            cluster_id: self.peers.identity().cluster_id(),
        }
    }

    /// The lowest id that no node has had according to this node's state, and that is not `reserved`.
    #[must_use]
    pub fn unused_id(&self, reserved: &[u64]) -> u64 {
        let replica = &self.replica;
        let (snapshot, goals, members) = (replica.snapshot(), replica.member_goals(), replica.members());
        let was_used = |id: u64| {
            goals.get(id).is_some()
                || snapshot.origin(id).is_some()
                || members.iter().any(|member| member.node_id == id)
        };
        let mut unused = 1;
        while was_used(unused) || reserved.contains(&unused) {
            unused += 1;
        }
        unused
    }

    /// Admits a node that has no token, as a future voter. `nonce` identifies its data directory.
    ///
    /// # Errors
    /// As [`change`](Self::change).
    pub async fn add(
        &self,
        node_id: u64,
        nonce: u64,
        address: String,
        replaces: Option<u64>,
    ) -> Result<(), MemberRequestError> {
        // The token is never shown. With it, all admissions have the same log entries.
        let token = hash_of(&self.new_secret());
        let issue = MemberRequest::IssueToken {
            token,
            lifetime_us: REQUEST_TIMEOUT.as_micros() as u64,
            voter: true,
            replaces,
        };
        self.change(issue, false).await?;
        let enter = MemberRequest::Enter {
            token,
            node_id,
            nonce,
            address,
        };
        self.change(enter, false).await.map(drop)
    }

    fn new_secret(&self) -> [u8; 16] {
        (u128::from(self.random.next_u64()) << 64 | u128::from(self.random.next_u64())).to_be_bytes()
    }

    async fn admit(&self, from: u64, secret: [u8; 16], nonce: u64, address: String) -> JoinAnswer {
        let refused = |reason: &str| JoinAnswer::Refused(reason.to_owned());
        let is_address = address.len() <= MEMBER_ADDRESS_BYTES_MAX && Address::parse(&address).is_ok();
        let answer = match (from, is_address) {
            (0, _) => refused("invalid node id 0"),
            (_, false) => refused("invalid address"),
            _ => {
                let request = MemberRequest::Enter {
                    token: hash_of(&secret),
                    node_id: from,
                    nonce,
                    address: address.clone(),
                };
                match self.change(request, false).await {
                    Ok(_) => JoinAnswer::Accepted,
                    Err(MemberRequestError::Entry(reason) | MemberRequestError::Unsafe(reason)) => {
                        JoinAnswer::Refused(reason)
                    }
                    Err(refusal) => JoinAnswer::Unavailable(refusal.to_string()),
                }
            }
        };
        match &answer {
            JoinAnswer::Accepted => {
                tracing::info!(node = from, address, "node accepted into the cluster");
            }
            JoinAnswer::Refused(reason) => {
                tracing::warn!(node = from, address, reason, "join request refused");
            }
            JoinAnswer::Unavailable(_) | JoinAnswer::Ids { .. } => {}
        }
        answer
    }

    /// Handles the announcement that node `from` is reachable at `address`: updates this node's own connections at
    /// once, and the membership if this node is the leader.
    pub(crate) async fn on_address(&self, from: u64, address: &str) -> Result<(), String> {
        if address.len() > MEMBER_ADDRESS_BYTES_MAX || Address::parse(address).is_err() {
            return Err("invalid address".to_owned());
        }
        let is_member = self.replica.members().iter().any(|member| member.node_id == from);
        if !is_member {
            return Err("the node is not a member".to_owned());
        }
        self.peers.set_address(from, address.to_owned());
        if !self.replica.is_leader() {
            return Ok(());
        }
        let set = self.replica.set_address(from, address).await;
        set.map_err(|error| error.to_string())
    }
}
