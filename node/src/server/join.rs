//! The request of a new node to join a cluster with a token.
//!
//! The node presents its token to any member, on a connection of its own, and the leader decides.

use std::time::Duration;

use banyan_peer::{ClusterIds, HandshakeRefusal, JoinError, PeerNet, Question, Topic, wire};
use banyan_service::cluster::members::{JoinAnswer, JoinQuestion};
use banyan_service::components::Components;
use banyan_settings::join_token::JoinToken;
use banyan_settings::{Address, Settings};
use tokio::time::Instant;

use super::listeners::Listeners;
use super::{RunError, files};

/// Time after which a node that no member has admitted gives up.
const JOIN_TIMEOUT: Duration = Duration::from_secs(60);
/// Time for one member to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(12);
/// Wait before the next attempt if no member could be reached.
const AGAIN_AFTER: Duration = Duration::from_millis(500);

/// Why one member has not admitted the node.
enum Failure {
    /// The cluster refuses it.
    Final(String),
    /// The member refuses the connection.
    Handshake(HandshakeRefusal),
    /// A later attempt may succeed.
    Temporary(String),
}

impl From<JoinError> for Failure {
    fn from(error: JoinError) -> Self {
        match error {
            JoinError::Refused(refusal) => Self::Handshake(refusal),
            JoinError::Unreachable(reason) => Self::Temporary(reason),
        }
    }
}

/// A node that is about to join.
struct Applicant<'a> {
    settings: &'a Settings,
    token: &'a JoinToken,
    net: &'a PeerNet,
    nonce: u64,
    /// The id of the settings, or the last one that a member has offered.
    node_id: u64,
    cluster_id: u64,
}

/// Sends join requests to the members in turn until one accepts or refuses. Returns the id of this node, and those of the cluster.
///
/// # Errors
/// The cluster refused, or was not reached.
pub(super) async fn request_admission(
    settings: &Settings,
    components: &Components,
    addresses: &[Address],
    token: &JoinToken,
) -> Result<(u64, ClusterIds), RunError> {
    let net = Listeners::peer_net(settings, components)?;
    let nonce = nonce(settings, components)?;
    let mut applicant = Applicant {
        settings,
        token,
        net: &net,
        nonce,
        node_id: settings.node_id,
        cluster_id: token.cluster_id,
    };
    let deadline = Instant::now() + JOIN_TIMEOUT;
    tracing::info!(
        cluster = format!("{:016x}", token.cluster_id),
        "requesting to join the cluster"
    );
    let mut logged = String::new();
    loop {
        let mut reasons = Vec::new();
        let mut all_refused = true;
        for address in addresses {
            let reason = match applicant.apply_at(address).await {
                Ok(()) => {
                    tracing::info!(node = applicant.node_id, by = %address, "join request accepted");
                    let ids = ClusterIds {
                        cluster_id: applicant.cluster_id,
                        founding_id: token.cluster_id,
                    };
                    return Ok((applicant.node_id, ids));
                }
                Err(Failure::Final(reason)) => {
                    return Err(RunError::Refused(format!(
                        "the cluster refused the join request: {reason}"
                    )));
                }
                Err(Failure::Handshake(HandshakeRefusal::Removed)) => {
                    return Err(RunError::Refused(format!(
                        "node {} was removed from the cluster, and ids are never reused; leave `node_id` out, or choose another",
                        applicant.node_id
                    )));
                }
                Err(Failure::Handshake(refusal)) => refusal.to_string(),
                Err(Failure::Temporary(reason)) => {
                    all_refused = false;
                    reason
                }
            };
            reasons.push(format!("{address}: {reason}"));
        }
        let reasons = reasons.join("; ");
        if all_refused {
            return Err(RunError::Refused(format!(
                "all members refused the join request: {reasons}"
            )));
        }
        if Instant::now() + AGAIN_AFTER >= deadline {
            return Err(RunError::Refused(format!(
                "no member of the cluster answered within {} s: {reasons}; check `join`, and whether the members are running",
                JOIN_TIMEOUT.as_secs()
            )));
        }
        if logged != reasons {
            tracing::warn!(%reasons, "no member has accepted the join request yet; retrying");
            logged = reasons;
        }
        tokio::time::sleep(AGAIN_AFTER).await;
    }
}

impl Applicant<'_> {
    async fn apply_at(&mut self, address: &Address) -> Result<(), Failure> {
        self.request_ids(address).await?;
        loop {
            let question = JoinQuestion::Enter {
                secret: self.token.secret,
                nonce: self.nonce,
                address: self.settings.peer_advertise.to_string(),
            };
            let refusal = match self.ask(address, self.node_id, &question).await? {
                JoinAnswer::Accepted => return Ok(()),
                JoinAnswer::Refused(reason) => reason,
                other => return Err(unavailable(other)),
            };
            // Another new node may have taken the offered id meanwhile.
            let refused_id = self.node_id;
            self.request_ids(address).await?;
            if self.node_id == refused_id {
                return Err(Failure::Final(refusal));
            }
        }
    }

    async fn request_ids(&mut self, address: &Address) -> Result<(), Failure> {
        let question = JoinQuestion::Ids { nonce: self.nonce };
        match self.ask(address, self.settings.node_id, &question).await? {
            JoinAnswer::Ids { node_id, cluster_id } => {
                self.cluster_id = cluster_id;
                if self.settings.node_id == Settings::NO_NODE_ID {
                    self.node_id = node_id;
                }
                Ok(())
            }
            other => Err(unavailable(other)),
        }
    }

    async fn ask(&self, address: &Address, from: u64, question: &JoinQuestion) -> Result<JoinAnswer, JoinError> {
        let body = wire::encode(question);
        let question = Question {
            topic: Topic::Join,
            cluster_id: self.token.cluster_id,
            from,
            to: 0,
            address: address.as_str(),
            timeout: ANSWER_TIMEOUT,
        };
        let reply = question.ask(self.net, body).await?;
        wire::decode(&reply.body).map_err(|error| JoinError::Unreachable(format!("invalid answer: {error}")))
    }
}

fn unavailable(answer: JoinAnswer) -> Failure {
    Failure::Temporary(match answer {
        JoinAnswer::Unavailable(reason) => reason,
        other => format!("invalid answer: {other:?}"),
    })
}

/// The nonce that identifies the data directory; created before the first join request and durable before it is sent.
fn nonce(settings: &Settings, components: &Components) -> Result<u64, RunError> {
    let path = settings.data_dir.join(files::NONCE);
    match files::read_number(&*components.disk, &path)? {
        Some(nonce) => Ok(nonce),
        None => {
            let nonce = components.random.next_u64() | 1;
            files::write_number(&*components.disk, &path, nonce)?;
            Ok(nonce)
        }
    }
}
