//! The poll of a listed node, and its answer.
//!
//! The poll is JSON. The answer is a signature by `join_secret`, followed by the report as JSON. The signature covers the poll's
//! random challenge and the node's address, so it cannot be repeated, or passed on from another address. Only nodes of 0.6
//! need it, because their handshake proves no secret.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use banyan_peer::{HandshakeRefusal, JoinError, PeerNet, Question, Topic};
use banyan_runtime::random::Random;
use banyan_service::cluster::drain::DrainState;
use banyan_settings::node_list::JoinSecret;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::ListedNode;
use crate::server::founding::{Founding, Record};

/// Time for a node to answer: five round trips with TLS, also to a distant one.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// The answer of a node that waits for its repair, instead of a report.
pub(super) const DAMAGED: &str = "is damaged, and waits for a quorum of the other members";

const OTHER_SECRET: &str = "has another `join_secret`: set the same on every node";

/// The request for a [`Report`].
#[derive(Serialize, Deserialize)]
pub(in crate::server) struct Poll {
    challenge: u64,
    /// Identifies the data directory of a sender without a cluster.
    nonce: Option<u64>,
}

impl Poll {
    /// Returns `None` for another kind of request.
    pub(in crate::server) fn parse(request: &[u8]) -> Option<Self> {
        serde_json::from_slice(request).ok()
    }

    fn signed_bytes(&self, report: &[u8]) -> Vec<u8> {
        let request = serde_json::to_vec(self).expect("numbers are valid JSON");
        [&request, report].concat()
    }
}

/// A node's report about itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Report {
    pub(super) address: String,
    /// Provisional unless the node has data.
    pub(super) node_id: u64,
    /// Its list, as text.
    pub(super) nodes: String,
    pub(super) stage: Stage,
}

/// The relation of a node to a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Stage {
    /// It has no data.
    Empty {
        nonce: u64,
        /// Whether it has ever seen a node with data. Then it takes part in no founding.
        has_seen_data: bool,
        /// The id of the founding that it wants to join.
        applies_to: Option<u64>,
    },
    /// It has restored or recovered data, and has not founded the cluster of this plan yet.
    Restored { plan: u64 },
    /// It belongs to a cluster.
    Member(Membership),
}

/// The part of a [`Report`] that only members have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Membership {
    pub(super) founding: Founding,
    /// Set while the node has contact with a leader.
    pub(super) leader: Option<u64>,
    /// The id that the cluster has assigned to the nonce of the poll.
    pub(super) assigned_id: Option<u64>,
    pub(super) is_draining: bool,
}

impl Report {
    /// Refuses the id 0, because a log entry that contains it cannot be decoded.
    pub(super) fn parse(json: &[u8]) -> Result<Self, String> {
        let report: Self = serde_json::from_slice(json).map_err(|error| error.to_string())?;
        match report.membership() {
            Some(membership) if report.node_id == 0 || membership.assigned_id == Some(0) => {
                Err("a node id is 0".to_owned())
            }
            _ => Ok(report),
        }
    }

    pub(super) fn membership(&self) -> Option<&Membership> {
        match &self.stage {
            Stage::Member(membership) => Some(membership),
            Stage::Empty { .. } | Stage::Restored { .. } => None,
        }
    }
}

/// For each polled address, its report or the reason why there is none.
pub(super) type Reports = BTreeMap<String, Result<Report, String>>;

/// The sender of polls.
pub(super) struct Poller<'a> {
    pub(super) net: &'a PeerNet,
    pub(super) secret: &'a JoinSecret,
    pub(super) random: &'a dyn Random,
    pub(super) node_id: u64,
}

impl Poller<'_> {
    /// Requests the report of the node at `address`, for the data directory with `nonce`.
    pub(super) async fn poll(&self, address: &str, nonce: Option<u64>) -> Result<Report, String> {
        let challenge = self.random.next_u64();
        let poll = Poll { challenge, nonce };
        let question = Question {
            topic: Topic::Founding,
            cluster_id: 0,
            from: self.node_id,
            to: 0,
            address,
            timeout: ANSWER_TIMEOUT,
        };
        let request = serde_json::to_vec(&poll).expect("numbers are valid JSON");
        let reply = question
            .ask(self.net, request.into())
            .await
            .map_err(|error| match error {
                JoinError::Unreachable(answer) if answer == DAMAGED => answer,
                JoinError::Refused(HandshakeRefusal::Secret) => OTHER_SECRET.to_owned(),
                error => format!("has not answered ({error}): start it with the same list"),
            })?;
        let (signature, report) = reply
            .body
            .split_at_checked(JoinSecret::SIGNATURE_BYTES)
            .unwrap_or_default();
        if !reply.is_proven && !self.secret.has_signed(&poll.signed_bytes(report), signature) {
            return Err(OTHER_SECRET.to_owned());
        }
        let report = Report::parse(report).map_err(|error| format!("has sent an invalid answer: {error}"))?;
        if report.address != address {
            return Err(format!(
                "has `peer_advertise = {:?}`: write the same address in the list",
                report.address
            ));
        }
        Ok(report)
    }
}

impl ListedNode {
    /// Polls `addresses` concurrently. This node's own report needs no connection.
    pub(super) async fn poll_all(&self, addresses: BTreeSet<&str>, nonce: Option<u64>) -> Reports {
        let poller = &Poller {
            net: &self.net,
            secret: &self.list.secret,
            random: &*self.layers.components.random,
            node_id: self.settings.node_id,
        };
        let polls = addresses.into_iter().map(|address| async move {
            let report = match address == self.address() {
                true => self.report(None).await,
                false => poller.poll(address, nonce).await,
            };
            (address.to_owned(), report)
        });
        futures_util::future::join_all(polls).await.into_iter().collect()
    }

    /// Answers the poll of node `from`.
    pub(in crate::server) async fn answer(&self, from: u64, poll: &Poll) -> Result<Bytes, String> {
        let identity = self.layers.peers.identity();
        // Only a leader polls without a nonce. Its cluster exists, even if this node lists none of its members.
        if poll.nonce.is_none() && identity.ids().is_none() {
            identity.note_stranger(from);
        }
        let report = serde_json::to_vec(&self.report(poll.nonce).await?).map_err(|error| error.to_string())?;
        Ok([self.list.secret.sign(&poll.signed_bytes(&report)), report]
            .concat()
            .into())
    }

    async fn report(&self, asked_nonce: Option<u64>) -> Result<Report, String> {
        let stage = match (self.founder.record(), self.founder.restored()) {
            (Record::Waiting { .. }, Some((plan, _))) => Stage::Restored { plan },
            (Record::Waiting { nonce, claimed_by }, None) => Stage::Empty {
                nonce,
                has_seen_data: claimed_by.is_some(),
                applies_to: *self.applies_to.lock(),
            },
            _ if self.layers.peers.identity().ids().is_none() => return Err("it is entering a cluster".to_owned()),
            (Record::Founded(founding) | Record::HasData(founding), _) => {
                Stage::Member(self.membership(founding, asked_nonce).await)
            }
        };
        Ok(Report {
            address: self.address().to_owned(),
            node_id: self.settings.node_id,
            nodes: self.nodes.lock().to_string(),
            stage,
        })
    }

    async fn membership(&self, founding: Founding, asked_nonce: Option<u64>) -> Membership {
        let replica = &self.layers.replica;
        let has_contact = replica.has_contact().await;
        let goals = replica.member_goals();
        let assigned_id = asked_nonce.and_then(|asked| {
            let founder = founding
                .founders
                .iter()
                .find(|(id, nonce)| **nonce == asked && !goals.is_leaving(**id));
            goals.joined_with(asked).or(founder.map(|(id, _)| *id))
        });
        Membership {
            founding,
            leader: replica.leadership().leader.filter(|_| has_contact),
            assigned_id,
            is_draining: self
                .drain
                .get()
                .is_some_and(|drain| drain.state() == DrainState::Draining),
        }
    }
}
