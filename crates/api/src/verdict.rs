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

const WAIT: &str = "Wait, and read its log if this lasts";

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
        let first = status.faults().find(|alarm| !is_part_of_joining(status, alarm));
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
        // A member that is being replaced is of interest only after its successor.
        let mut members: Vec<_> = status.members.iter().collect();
        members.sort_by_key(|member| successor_of(status, member.id).is_some());
        members.into_iter().find_map(|member| {
            let (cause, remedy) = match (&member.not_ready, successor_of(status, member.id)) {
                (None, _) if member.reachable => return None,
                (Some(reason), _) if member.reachable => (format!("is not ready: {reason}"), WAIT),
                (_, Some(successor)) => (format!("is being replaced by node {successor}"), WAIT),
                _ if is_joining(member) => ("is joining, and does not answer yet".to_owned(), WAIT),
                _ if member.goal.as_deref() == Some("leaves") => ("is being removed".to_owned(), WAIT),
                _ => ("does not answer".to_owned(), "Start the node, or repair the network"),
            };
            Some(Self {
                cause: format!("node {} {cause}", member.id),
                remedy: remedy.to_owned(),
            })
        })
    }
}

/// Whether a member is to become a voter, or has only just taken the vote of another.
fn is_joining(member: &Member) -> bool {
    member.replaces.is_some() || !is_voter(member) && member.goal.as_deref() == Some("voter")
}

/// The member that is taking the place of `node_id`.
fn successor_of(status: &ClusterStatus, node_id: u64) -> Option<u64> {
    let successor = status.members.iter().find(|member| member.replaces == Some(node_id))?;
    Some(successor.id)
}

/// Whether `alarm` is expected of a node that joins, or is less urgent than a problem of that node.
fn is_part_of_joining(status: &ClusterStatus, alarm: &Alarm) -> bool {
    match alarm.kind.as_str() {
        // A node that copies the log has the members of the past, and may lack the address of the leader.
        NO_QUORUM => {
            let is_copying =
                |member: &Member| member.id == alarm.node_id && is_joining(member) && member.not_ready.is_some();
            has_quorum(status) && status.members.iter().any(is_copying)
        }
        "damaged" => successor_of(status, alarm.node_id).is_some_and(|successor| {
            let lacks_room = |other: &Alarm| other.node_id == successor && other.kind == "disk-space";
            status.alarms.iter().any(lacks_room)
        }),
        _ => false,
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_phase_of_a_replacement_has_its_own_cause() {
        let voter = |id| Member {
            id,
            role: "voter".into(),
            reachable: id != 1,
            ..Member::default()
        };
        let successor = Member {
            id: 4,
            role: "learner".into(),
            goal: Some("voter".into()),
            replaces: Some(1),
            ..Member::default()
        };
        let mut status = ClusterStatus {
            node_id: 2,
            leader: Some(2),
            quorum: 2,
            members: vec![voter(1), voter(2), voter(3), successor],
            ..ClusterStatus::default()
        };
        let alarm = |kind: &str, node_id| Alarm {
            kind: kind.into(),
            node_id,
            since: 0,
            detail: "why".into(),
            meaning: String::new(),
            action: String::new(),
            raised_by: vec![node_id],
        };
        let cause = |status: &ClusterStatus| Verdict::of(status).cause.unwrap().cause;
        assert_eq!(cause(&status), "node 4 is joining, and does not answer yet");
        status.members[3].reachable = true;
        assert_eq!(cause(&status), "node 1 is being replaced by node 4");
        status.members[3].not_ready = Some("it copies".into());
        status.alarms.push(alarm(NO_QUORUM, 4));
        assert_eq!(cause(&status), "node 4 is not ready: it copies");
        status.alarms.push(alarm("damaged", 1));
        assert_eq!(cause(&status), "damaged at node 1: why");
        status.alarms.push(alarm("disk-space", 4));
        assert_eq!(cause(&status), "disk-space at node 4: why");
    }
}
