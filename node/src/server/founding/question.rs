//! The question of a node without a cluster to the other listed members. Request and answer are JSON.

use std::time::Duration;

use banyan_consensus::Replica;
use banyan_peer::{PeerNet, Question, Topic};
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
pub(super) async fn ask(net: &PeerNet, candidate: &Candidate, member: &InitialMember) -> Answer {
    let question = Question {
        topic: Topic::Founding,
        cluster_id: candidate.plan,
        from: candidate.node_id,
        to: member.node_id,
        address: member.address.as_str(),
        timeout: ANSWER_TIMEOUT,
    };
    let request = serde_json::to_vec(&Request { plan: candidate.plan }).expect("numbers are valid JSON");
    match question.ask(net, request.into()).await {
        Ok(reply) => serde_json::from_slice(&reply.body)
            .unwrap_or_else(|error| Answer::Silent(format!("invalid answer: {error}"))),
        Err(error) => Answer::Silent(error.to_string()),
    }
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
            permits_downgrade: false,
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
