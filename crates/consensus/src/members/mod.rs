//! The members of the cluster: admission, and the leader's steps from the current to the desired membership.
//!
//! | file | responsibility |
//! |---|---|
//! | [`plan`] | which requests are refused, and which step is next: rules without side effects |
//! | [`request`] | requests to the leader, and its reasons to refuse them |
//! | `file` | the members, stored for a start without a state |
//! | this one | the leader's view of the members, its response to a request, and its steps |

pub(crate) mod file;
pub mod plan;
pub mod request;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use banyan_core::command::{MemberChange, MemberGoal};
use banyan_core::state::{Admission, Members};
use bytes::Bytes;
use openraft::async_runtime::Instant as _;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::{BasicNode, ChangeMembers};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::plan::{MemberPlan, Situation, Step};
use self::request::{MemberRequest, MemberRequestError};
use crate::leader::proposal_queue::Submission;
use crate::replica::Replica;
use crate::types::{LogId, NodeId};

/// Interval at which the leader compares the current with the desired membership.
const STEP_INTERVAL: Duration = Duration::from_millis(100);
/// Wait after a step that failed.
const FAILED_STEP_PAUSE: Duration = Duration::from_millis(500);
/// Time limit of a step. What it has written to the log may still take effect.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit for another node to take over the leadership.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(3);
/// Time limit for applying a change of the desired membership.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);
/// A node still counts as holding connections for this long after its last one has closed, so that it can learn of the
/// change itself.
const LET_GO_GRACE: Duration = Duration::from_millis(500);
/// A member that has not responded to the leader for this long counts as unreachable.
const ANSWER_MAX: Duration = Duration::from_secs(2);

impl Replica {
    /// The desired membership, as applied here.
    #[must_use]
    pub fn member_goals(&self) -> Arc<Members> {
        Arc::clone(&self.shared.member_goals.borrow())
    }

    /// The members as this node sees them while it leads.
    fn situation(&self) -> Option<Situation> {
        let leader = self.raft().as_leader().ok()?.to_committed_leader_id();
        let members = self.member_goals();
        let holders = self.shared.state.holders().into_iter().map(|(node_id, _)| node_id);
        let metrics = self.raft().metrics();
        let metrics = metrics.borrow_watched();
        if leader.node_id != self.node_id() || metrics.id != self.node_id() {
            return None;
        }
        let membership = &metrics.membership_config;
        let configs = membership.membership().get_joint_config();
        let voters: BTreeSet<NodeId> = configs.last()?.clone();
        let all: BTreeSet<NodeId> = membership.nodes().map(|(id, _)| *id).collect();
        let ever_voting: BTreeSet<NodeId> = membership.voter_ids().collect();
        let answered = metrics.heartbeat.iter().flatten();
        let mut answering: BTreeSet<NodeId> = answered
            .filter(|(_, at)| at.as_ref().is_some_and(|at| at.elapsed() < ANSWER_MAX))
            .map(|(id, _)| *id)
            .collect();
        answering.insert(self.node_id());
        let last = metrics.last_log_index.unwrap_or(0);
        let matched = metrics.replication.iter().flatten();
        let mut lag: BTreeMap<NodeId, u64> = matched
            .map(|(id, matched)| {
                let index = matched.as_ref().map(LogId::index);
                (
                    *id,
                    index.map_or(last.saturating_add(1), |index| last.saturating_sub(index)),
                )
            })
            .collect();
        lag.insert(self.node_id(), 0);
        Some(Situation {
            leader: self.node_id(),
            outgoing: ever_voting.difference(&voters).copied().collect(),
            is_joint: configs.len() > 1,
            learners: all.difference(&ever_voting).copied().collect(),
            voters,
            answering,
            lag,
            holders: holders.collect(),
            members,
            log_time_us: self.log_time_us(),
        })
    }

    /// Decides a request to change the members, as leader; changes nothing if `dry_run`.
    ///
    /// # Errors
    /// The request is refused, or could not be written.
    pub async fn decide(&self, request: &MemberRequest, dry_run: bool) -> Result<MemberPlan, MemberRequestError> {
        // Also ensures that the state includes all earlier decisions.
        let index = self
            .confirm_read_index()
            .await
            .map_err(|_| MemberRequestError::NotLeader)?;
        self.wait_applied(index).await;
        let situation = self.situation().ok_or(MemberRequestError::NotLeader)?;
        let plan = situation.plan(request)?;
        if let MemberRequest::Enter {
            token, node_id, nonce, ..
        } = request
        {
            self.admit(token, *node_id, *nonce)?;
        }
        if dry_run || plan.is_done {
            return Ok(plan);
        }
        let change = match request.clone() {
            MemberRequest::IssueToken {
                token,
                lifetime_us,
                voter,
                replaces,
            } => MemberChange::IssueToken {
                token,
                lifetime_us,
                voter,
                replaces,
            },
            MemberRequest::Enter {
                token,
                node_id,
                nonce,
                address,
            } => MemberChange::Enter {
                token,
                node_id,
                nonce,
                address: Bytes::from(address),
            },
            MemberRequest::Promote(node_id) => goal(node_id, MemberGoal::Voter),
            MemberRequest::Demote(node_id) => goal(node_id, MemberGoal::Learner),
            MemberRequest::Remove(node_id) => goal(node_id, MemberGoal::Leaves),
            MemberRequest::Replace { old, new } => MemberChange::Replace { old, new },
            MemberRequest::Lead(to) => {
                let heir = situation.next_leader(to).ok_or(MemberRequestError::NotLeader)?;
                return match self.hand_over(heir).await {
                    true => Ok(plan),
                    false => Err(MemberRequestError::Unknown(format!(
                        "node {heir} has not taken over in time"
                    ))),
                };
            }
        };
        self.change_members(change).await?;
        match request {
            MemberRequest::Enter {
                token, node_id, nonce, ..
            } => {
                self.admit(token, *node_id, *nonce)?;
            }
            MemberRequest::IssueToken { token, .. } if self.member_goals().tokens().all(|(hash, _)| hash != token) => {
                return Err(MemberRequestError::Unsafe(
                    "There are too many unused join tokens. Wait until one expires.".to_owned(),
                ));
            }
            _ => {}
        }
        Ok(plan)
    }

    fn admit(&self, token: &[u8; 32], node_id: NodeId, nonce: u64) -> Result<Admission, MemberRequestError> {
        self.member_goals()
            .admit(token, node_id, nonce, self.log_time_us())
            .map_err(|refusal| MemberRequestError::Entry(refusal.to_string()))
    }

    /// Records, as leader, that `node_id` is removed. It must not be a member any more.
    ///
    /// # Errors
    /// The feature level is too low, or this node is no longer the leader.
    pub async fn mark_removed(&self, node_id: NodeId) -> Result<(), MemberRequestError> {
        self.change_members(goal(node_id, MemberGoal::Leaves)).await
    }

    /// Writes a change of the desired membership to the log and waits until it is applied here. All such changes go
    /// through this function.
    ///
    /// # Errors
    /// This node is no longer the leader; the change may still take effect.
    async fn change_members(&self, change: MemberChange) -> Result<(), MemberRequestError> {
        if self.is_below_floor() {
            return Err(MemberRequestError::Unavailable(
                "the cluster is raising its feature level".to_owned(),
            ));
        }
        let (written, applied) = oneshot::channel();
        self.submit(Submission::MemberChange { change, written });
        match tokio::time::timeout(CHANGE_TIMEOUT, applied).await {
            Ok(Ok(())) => Ok(()),
            _ => Err(MemberRequestError::Unknown(
                "the change was not applied in time".to_owned(),
            )),
        }
    }

    /// Transfers the leadership to `heir`; returns whether it succeeded.
    async fn hand_over(&self, heir: NodeId) -> bool {
        let timeout = self.stretched(HAND_OVER_TIMEOUT);
        let handed_over = tokio::time::timeout(timeout, self.hand_over_to(heir)).await;
        let leader = self.leadership().leader;
        handed_over.is_ok() && leader.is_some_and(|leader| leader != self.node_id())
    }

    /// Sets the address of `node_id`, as leader, to the one that the node reports.
    ///
    /// # Errors
    /// This node is not the leader, or another change is in progress.
    pub async fn set_address(&self, node_id: NodeId, address: &str) -> Result<(), MemberRequestError> {
        let Some(member) = self.members().iter().find(|member| member.node_id == node_id).cloned() else {
            return Err(MemberRequestError::NoSuchMember(node_id));
        };
        if member.peer_address == address {
            return Ok(());
        }
        tracing::info!(
            node = node_id,
            from = member.peer_address,
            to = address,
            "a member has another address"
        );
        let nodes = BTreeMap::from([(node_id, BasicNode::new(address))]);
        self.change_membership(ChangeMembers::SetNodes(nodes), true).await
    }

    async fn change_membership(
        &self,
        change: ChangeMembers<NodeId, BasicNode>,
        retain: bool,
    ) -> Result<(), MemberRequestError> {
        match tokio::time::timeout(STEP_TIMEOUT, self.raft().change_membership(change, retain)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(error)) => Err(MemberRequestError::Unavailable(error.to_string())),
            Err(_) => Err(MemberRequestError::Unknown("no quorum has agreed in time".to_owned())),
        }
    }

    /// Takes one step towards the desired membership.
    async fn take(&self, step: Step) -> Result<(), MemberRequestError> {
        match step {
            Step::Finish { retain } => {
                self.change_membership(ChangeMembers::AddVoterIds(BTreeSet::new()), retain)
                    .await
            }
            Step::AddLearner { node_id, address } => {
                let nodes = BTreeMap::from([(node_id, BasicNode::new(address))]);
                self.change_membership(ChangeMembers::AddNodes(nodes), true).await
            }
            Step::Promote { node_id, instead_of } => {
                let mut change = vec![ChangeMembers::AddVoterIds(BTreeSet::from([node_id]))];
                change.extend(instead_of.map(|old| ChangeMembers::RemoveVoters(BTreeSet::from([old]))));
                self.change_membership(ChangeMembers::Batch(change), true).await
            }
            Step::Demote(node_id) => {
                let voters = BTreeSet::from([node_id]);
                self.change_membership(ChangeMembers::RemoveVoters(voters), true).await
            }
            Step::Remove { node_id, is_voter } => {
                let nodes = BTreeSet::from([node_id]);
                match is_voter {
                    true => self.change_membership(ChangeMembers::RemoveVoters(nodes), false).await,
                    false => self.change_membership(ChangeMembers::RemoveNodes(nodes), false).await,
                }
            }
            Step::HandOver(heir) => match self.hand_over(heir).await {
                true => Ok(()),
                false => Err(MemberRequestError::Unknown(format!(
                    "node {heir} has not taken over in time"
                ))),
            },
            Step::Leave(node_id) => self.change_members(goal(node_id, MemberGoal::Leaves)).await,
            Step::Forget(node_id) => self.change_members(MemberChange::Forget { node_id }).await,
        }
    }

    /// Works towards the desired membership whenever this node leads, until `stop`.
    pub async fn keep_members(self: Arc<Self>, stop: CancellationToken) {
        let working = async {
            let mut held: BTreeMap<NodeId, Instant> = BTreeMap::new();
            loop {
                tokio::time::sleep(STEP_INTERVAL).await;
                let Some(mut situation) = self.situation() else {
                    held.clear();
                    continue;
                };
                held.extend(situation.holders.iter().map(|node_id| (*node_id, Instant::now())));
                held.retain(|_, at| at.elapsed() < LET_GO_GRACE);
                situation.holders.extend(held.keys());
                let Some(step) = situation.next_step() else {
                    continue;
                };
                match self.take(step.clone()).await {
                    Ok(()) => tracing::info!(step = %step, "membership step completed"),
                    Err(error) => {
                        tracing::debug!(step = %step, %error, "membership step failed; it will be retried");
                        tokio::time::sleep(FAILED_STEP_PAUSE).await;
                    }
                }
            }
        };
        tokio::select! {
            () = stop.cancelled() => {}
            () = working => {}
        }
    }
}

fn goal(node_id: NodeId, goal: MemberGoal) -> MemberChange {
    MemberChange::SetGoal { node_id, goal }
}

impl std::fmt::Display for Step {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Finish { .. } => write!(f, "finish the membership change of an earlier leader"),
            Self::AddLearner { node_id, address } => write!(f, "add node {node_id} at {address} as a learner"),
            Self::Promote {
                node_id,
                instead_of: None,
            } => write!(f, "promote node {node_id} to a voter"),
            Self::Promote {
                node_id,
                instead_of: Some(old),
            } => write!(f, "replace voter {old} by node {node_id}"),
            Self::Demote(node_id) => write!(f, "demote node {node_id} to a learner"),
            Self::HandOver(node_id) => write!(
                f,
                "transfer leadership to node {node_id}, because this node is to lose its vote"
            ),
            Self::Remove { node_id, .. } => write!(f, "remove node {node_id}"),
            Self::Leave(node_id) => write!(f, "schedule the removal of the replaced node {node_id}"),
            Self::Forget(node_id) => write!(f, "record the removal of node {node_id}"),
        }
    }
}
