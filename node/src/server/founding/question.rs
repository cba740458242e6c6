//! The question of a node without a cluster to the other listed members. Request and answer are JSON.

use std::time::Duration;

use banyan_consensus::Replica;
use banyan_peer::{HandshakeRefusal, JoinError, Question, Topic, wire};
use banyan_runtime::net::Net;
use banyan_service::cluster::members::{JoinAnswer, JoinQuestion};
use banyan_settings::InitialMember;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::record::{Founding, Record};
use super::rules::{Answer, Candidate, Freshness, Report};

/// Time for a member to answer: five round trips with TLS, also to a distant one, and [`CATCH_UP_TIMEOUT`].
const ANSWER_TIMEOUT: Duration = Duration::from_secs(4);
/// Time for a member to catch up with its leader before it answers.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize)]
struct Request {
    plan: u64,
}

/// Asks `member` about its cluster.
pub(super) async fn ask(net: &dyn Net, candidate: &Candidate, member: &InitialMember) -> Answer {
    let question = |topic| Question {
        topic,
        cluster_id: candidate.plan,
        from: candidate.node_id,
        to: member.node_id,
        address: member.address.as_str(),
        timeout: ANSWER_TIMEOUT,
    };
    let request = serde_json::to_vec(&Request { plan: candidate.plan }).expect("numbers are valid JSON");
    match question(Topic::Founding).ask(net, request.into()).await {
        Ok(reply) => serde_json::from_slice(&reply.body).unwrap_or_else(|error| invalid(&error)),
        Err(JoinError::Refused(HandshakeRefusal::NotAHello)) => {
            ask_earlier_version(net, candidate, &question(Topic::Join)).await
        }
        Err(error) => Answer::Silent(error.to_string()),
    }
}

/// Asks a node of a version before 0.3. It has founded a cluster at its first start, with its plan as the id.
async fn ask_earlier_version(net: &dyn Net, candidate: &Candidate, question: &Question<'_>) -> Answer {
    let request = wire::encode(&JoinQuestion::Begin);
    let reply = match question.ask(net, request).await {
        Ok(reply) => reply,
        Err(JoinError::Refused(HandshakeRefusal::Cluster)) => return Answer::OtherCluster,
        Err(JoinError::Refused(HandshakeRefusal::Removed)) => return Answer::Removed,
        Err(error) => return Answer::Silent(error.to_string()),
    };
    let (incarnation, freshness) = match wire::decode(&reply.body) {
        // It refuses every node that its state knows, also from the backup.
        Ok(JoinAnswer::Accepted | JoinAnswer::Refused(_)) if candidate.is_restored => (0, Freshness::Unknown),
        Ok(JoinAnswer::Accepted) if reply.is_blank => (0, Freshness::Current),
        Ok(JoinAnswer::Accepted) => (0, Freshness::Unknown),
        Ok(JoinAnswer::Refused(_)) => (1, Freshness::Unknown),
        Ok(other) => return invalid(&format_args!("{other:?}")),
        Err(error) => return invalid(&error),
    };
    Answer::Member(Report {
        founding: Founding::of_plan(candidate.plan),
        incarnation,
        freshness,
    })
}

fn invalid(why: &dyn std::fmt::Display) -> Answer {
    Answer::Silent(format!("invalid answer: {why}"))
}

/// Answers the `request` of node `from`. This node has `record`, and waits for `own_plan` if it has no cluster.
pub(super) async fn answer(
    replica: &Replica,
    record: Record,
    own_plan: u64,
    from: u64,
    request: &[u8],
) -> Result<Bytes, String> {
    let Request { plan } = serde_json::from_slice(request).map_err(|error| error.to_string())?;
    let answer = match record {
        Record::Waiting { nonce, claimed_by } => Answer::Waiting {
            claimed_by,
            plan: own_plan,
            nonce,
            permits_downgrade: super::permits_downgrade(replica),
        },
        Record::Founded(founding) | Record::HasData(founding) if founding.plan != plan => Answer::OtherCluster,
        _ if replica.member_goals().is_gone(from) => Answer::Removed,
        Record::Founded(founding) | Record::HasData(founding) => Answer::Member(report(replica, founding, from).await),
    };
    serde_json::to_vec(&answer)
        .map(Bytes::from)
        .map_err(|error| error.to_string())
}

async fn report(replica: &Replica, founding: Founding, about: u64) -> Report {
    // For a founder, its nonce decides.
    let is_current = !founding.founders.contains_key(&about)
        && (replica.data_loss_check().is_blank() || replica.catch_up(Instant::now() + CATCH_UP_TIMEOUT).await.is_ok());
    Report {
        founding,
        incarnation: super::incarnation(replica, about),
        freshness: if is_current {
            Freshness::Current
        } else {
            Freshness::Stale
        },
    }
}
