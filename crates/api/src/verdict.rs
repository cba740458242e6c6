//! The first line of `banyanctl health`: the condition of a cluster, and the problem to solve first.

use serde::Serialize;

use crate::cluster::{Alarm, ClusterStatus, Member};

/// Kind of the alarm of a node that cannot serve.
const NO_QUORUM: &str = "no-quorum";
/// The kinds of alarms that explain why a member has no quorum, or lags.
const MEMBER_CAUSES: [&str; 6] = [
    "damaged",
    "divergence",
    "running-out",
    "disk-slow",
    "network-slow",
    "unreachable",
];

/// The condition of a cluster, according to the node that answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Condition {
    /// There is no alarm, and every member is ready.
    Healthy,
    /// There is an alarm, or a member does not work.
    Alarms,
    /// The node can serve neither writes nor linearizable reads.
    Unavailable,
}

impl Condition {
    /// The first word of `health`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Healthy => "healthy",
            Self::Alarms => "alarms",
            Self::Unavailable => "unavailable",
        }
    }
}

/// The summary of a [`ClusterStatus`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verdict {
    /// The condition.
    pub condition: Condition,
    /// The problem to solve first, if one is known.
    pub cause: Option<Cause>,
}

impl Verdict {
    /// Summarises `status`.
    #[must_use]
    pub fn of(status: &ClusterStatus) -> Self {
        let cause = Cause::of(status);
        let condition = match (has_quorum(status), &cause) {
            (false, _) => Condition::Unavailable,
            (true, Some(_)) => Condition::Alarms,
            (true, None) => Condition::Healthy,
        };
        Self { condition, cause }
    }

    /// The first line of `health` for `status`. It contains texts of the nodes, with any control characters in them.
    #[must_use]
    pub fn line(&self, status: &ClusterStatus) -> String {
        let answering = status.members.iter().filter(|member| member.reachable).count();
        let leader = match status.leader.filter(|_| self.condition != Condition::Unavailable) {
            Some(leader) => format!("leader {leader}"),
            None => "no leader with a quorum".to_owned(),
        };
        let cause = self.cause.as_ref();
        let cause = cause.map(|Cause { cause, remedy }| format!("; {cause}. {remedy}."));
        format!(
            "{}: {answering} of {} members answer, {leader}, according to node {}{}",
            self.condition.name(),
            status.members.len(),
            status.node_id,
            cause.unwrap_or_default()
        )
    }
}

/// A problem with its mildest remedy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Cause {
    /// The problem, and the node that has it.
    pub cause: String,
    /// The first thing to do.
    pub remedy: String,
}

impl Cause {
    /// The most severe problem that does not follow from another one. A member is unwell for seconds before it has an alarm.
    fn of(status: &ClusterStatus) -> Option<Self> {
        let is_symptom = |alarm: &&Alarm| matches!(alarm.kind.as_str(), NO_QUORUM | "lagging");
        let is_of_member = |alarm: &&Alarm| MEMBER_CAUSES.contains(&alarm.kind.as_str());
        let first = status.faults().next();
        let behind_symptom = first.filter(is_symptom).and(status.alarms.iter().find(is_of_member));
        if let Some(alarm) = behind_symptom.or(first) {
            let remedy = alarm.action.split_inclusive(';').next().unwrap_or_default();
            return Some(Self {
                cause: format!("{} at node {}: {}", alarm.kind, alarm.node_id, alarm.detail),
                remedy: remedy
                    .split(". ")
                    .next()
                    .unwrap_or_default()
                    .trim_end_matches([';', '.'])
                    .to_owned(),
            });
        }
        status.members.iter().find_map(|member| {
            let (cause, remedy) = match &member.not_ready {
                _ if !member.reachable => ("does not answer".to_owned(), "Start the node, or repair the network"),
                Some(reason) => (
                    format!("is not ready: {reason}"),
                    "Wait, and read its log if this lasts",
                ),
                None => return None,
            };
            Some(Self {
                cause: format!("node {} {cause}", member.id),
                remedy: remedy.to_owned(),
            })
        })
    }
}

/// Whether the answering node has a leader and a quorum. The leader alone is no evidence: a restarted node reports the
/// one from before its start, and raises its alarm only seconds later.
#[must_use]
pub fn has_quorum(cluster: &ClusterStatus) -> bool {
    let is_cut_off = |alarm: &Alarm| alarm.kind == NO_QUORUM && alarm.node_id == cluster.node_id;
    let reachable = cluster
        .members
        .iter()
        .filter(|member| is_voter(member) && member.reachable);
    cluster.leader.is_some() && reachable.count() >= cluster.quorum && !cluster.alarms.iter().any(is_cut_off)
}

/// Whether a member has a vote.
#[must_use]
pub fn is_voter(member: &Member) -> bool {
    matches!(member.role.as_str(), "leader" | "voter")
}
