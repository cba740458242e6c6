//! The feature level of the cluster. [`banyan_core::feature`] describes the levels.
//!
//! | the members | the leader |
//! |---|---|
//! | all answer | raises the level to the highest one that all support |
//! | all answer, but one has another secret | stays below the level from which the handshake would exclude it |
//! | a quorum of the voters supports the floor, and the others do not answer | raises it to the floor |
//! | one goes up to less than the floor | raises nothing; each node of this version stops |
//!
//! The floor needs only a quorum, because no request is served below it: nobody could remove a member that is lost.
//! The origin refuses commands above the level, and [`Levels::require`] names the members that hold it back.

use std::sync::Arc;
use std::time::Duration;

use banyan_consensus::Replica;
use banyan_consensus::leader::proposal_queue::Submission;
use banyan_core::feature::{FeatureLevel, Need, PROVES_SECRETS};
use banyan_peer::{Peers, SecretMatch};
use banyan_storage::fatal::{Fatal, FatalError};
use tokio::time::Instant;

use crate::cluster::members::quorum;
use crate::cluster::status::{ClusterStatus, MemberStatus, Status};
use crate::layers::Layers;

/// Interval at which the leader checks whether all members support a higher level.
const RAISE_INTERVAL: Duration = Duration::from_secs(1);
/// The same below the floor, where clients wait for the result.
const FLOOR_INTERVAL: Duration = Duration::from_millis(50);
/// How long a new leader waits for the members that do not answer, before a quorum raises the level to the floor. So a cluster
/// whose nodes start together serves its first client at their common level.
const ABSENCE_MIN: Duration = Duration::from_secs(1);
/// How long a request waits for a level that all members support.
pub(super) const RAISE_TIMEOUT: Duration = Duration::from_secs(5);

/// A request needs a level that the cluster has not reached. Nothing has changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{what} needs feature level {needed}, and the cluster is at {level}: {}", held_back(.by, .other_secrets))]
pub struct LevelTooLow {
    /// The requested feature, for the error text.
    pub what: &'static str,
    /// The level that it needs.
    pub needed: FeatureLevel,
    /// The level of the cluster.
    pub level: FeatureLevel,
    /// The members that do not support the level: id, version and their highest level; `None` if they do not answer.
    pub by: Vec<(u64, Option<(String, FeatureLevel)>)>,
    /// The members whose secret differs from that of this node.
    pub other_secrets: Vec<u64>,
}

fn held_back(by: &[(u64, Option<(String, FeatureLevel)>)], other_secrets: &[u64]) -> String {
    if by.is_empty() {
        if let Some(node_id) = other_secrets.first() {
            return format!("node {node_id} has another `join_secret`; set the same on every node");
        }
        return "it is being raised; try again".to_owned();
    }
    let holders = by.iter().map(|(node_id, known)| match known {
        Some((version, level)) => format!("node {node_id} holds it back (version {version}, level {level})"),
        None => {
            format!("node {node_id} does not answer; start it, or remove it with `banyanctl member remove {node_id}`")
        }
    });
    holders.collect::<Vec<_>>().join(", ")
}

impl MemberStatus {
    /// The highest level that the member supports, if it answers.
    #[must_use]
    pub fn feature_level_max(&self) -> Option<FeatureLevel> {
        let node = self.node.as_ref()?;
        Some(FeatureLevel::new(node.feature_level_max).unwrap_or_default())
    }
}

impl ClusterStatus {
    /// The highest level that all members support; `None` if one of them does not answer.
    #[must_use]
    pub fn common_level(&self) -> Option<FeatureLevel> {
        let levels: Option<Vec<FeatureLevel>> = self.members.iter().map(MemberStatus::feature_level_max).collect();
        levels?.into_iter().min()
    }

    /// Whether a quorum of the voters supports the floor, and no member reports that it does not.
    fn has_quorum_for_floor(&self) -> bool {
        let voters = || self.members.iter().filter(|member| member.role.is_voter());
        let answering = voters().filter(|member| member.node.is_some());
        self.member_below_floor().is_none() && answering.count() >= quorum(voters().count())
    }

    /// The first member that reports that it does not support the floor.
    fn member_below_floor(&self) -> Option<&MemberStatus> {
        let is_below = |level| level < FeatureLevel::FLOOR;
        self.members
            .iter()
            .find(|member| member.feature_level_max().is_some_and(is_below))
    }

    /// Checks that the cluster can reach the floor. Once a member has reached it, an old member stops by itself at that entry.
    fn check_floor(&self) -> Result<(), FatalError> {
        let mut nodes = self.members.iter().filter_map(|member| member.node.as_ref());
        if nodes.any(|node| node.feature_level >= FeatureLevel::FLOOR.number()) {
            return Ok(());
        }
        if let Some(member) = self.member_below_floor()
            && let (Some(node), Some(level_max)) = (&member.node, member.feature_level_max())
        {
            return Err(FatalError::OldMember {
                node_id: member.node_id,
                version: node.version.clone(),
                level_max,
            });
        }
        Ok(())
    }
}

/// Checks and raises the feature level.
pub struct Levels {
    replica: Arc<Replica>,
    peers: Peers,
    status: Arc<Status>,
}

impl Levels {
    pub(crate) fn new(layers: &Layers, status: &Arc<Status>) -> Self {
        Self {
            replica: Arc::clone(&layers.replica),
            peers: layers.peers.clone(),
            status: Arc::clone(status),
        }
    }

    /// The feature level of the cluster, as far as this node has applied.
    #[must_use]
    pub fn current(&self) -> FeatureLevel {
        self.replica.feature_level()
    }

    /// Checks that the cluster has the level of `need`. Waits while the level is being raised, as it is for a moment after the last
    /// member was upgraded.
    ///
    /// # Errors
    /// The cluster has not reached that level; the error names the members that prevent it.
    pub async fn require(&self, Need { level: needed, what }: Need) -> Result<(), LevelTooLow> {
        let level = self.current();
        if level >= needed {
            return Ok(());
        }
        let status = self.status.of_cluster().await;
        let knows = |member: &&MemberStatus| member.feature_level_max().is_some_and(|known| known >= needed);
        let other_secrets = self.other_secrets(&status);
        if status.members.iter().all(|member| knows(&member))
            && other_secrets.is_empty()
            && self.replica.wait_for_level(needed, RAISE_TIMEOUT).await
        {
            return Ok(());
        }
        let holding = status.members.iter().filter(|member| !knows(member));
        let by = holding.map(|member| {
            let version = member.node.as_ref().map(|node| node.version.clone());
            (member.node_id, version.zip(member.feature_level_max()))
        });
        Err(LevelTooLow {
            what,
            needed,
            level,
            by: by.collect(),
            other_secrets,
        })
    }

    /// The members that have not proved the current secret of this node, while that is not required yet. If there are none, any two members
    /// have the same one.
    fn other_secrets(&self, status: &ClusterStatus) -> Vec<u64> {
        if self.current() >= PROVES_SECRETS {
            return Vec::new();
        }
        let differs = |id: &u64| *id != status.node_id && self.peers.secret_match(*id) != Some(SecretMatch::Same);
        status
            .members
            .iter()
            .map(|member| member.node_id)
            .filter(differs)
            .collect()
    }

    /// Raises the level while this node leads, and returns at the highest level of this node. Stops the node through `fatal` if another
    /// member keeps the cluster below the floor.
    pub async fn raise(self: Arc<Self>, fatal: Fatal) {
        let mut leadership = self.replica.follow_leadership();
        let mut leadership_since = Instant::now();
        // A level never falls.
        while self.current() < self.replica.feature_level_max() {
            let is_below_floor = self.replica.is_below_floor();
            if is_below_floor || self.replica.is_leader() {
                let status = self.status.of_cluster().await;
                if let Err(error) = status.check_floor() {
                    return fatal.stop(error);
                }
                match status.common_level() {
                    Some(common) if common >= FeatureLevel::FLOOR => {
                        let would_split = !self.other_secrets(&status).is_empty();
                        self.propose(if would_split { FeatureLevel::FLOOR } else { common })
                            .await;
                    }
                    None if status.has_quorum_for_floor() && leadership_since.elapsed() >= ABSENCE_MIN => {
                        self.propose(FeatureLevel::FLOOR).await;
                    }
                    _ => {}
                }
            }
            let interval = match is_below_floor && self.replica.is_leader() {
                true => FLOOR_INTERVAL,
                false => RAISE_INTERVAL,
            };
            tokio::select! {
                () = tokio::time::sleep(interval) => {}
                Ok(()) = leadership.changed() => leadership_since = Instant::now(),
            }
        }
    }

    async fn propose(&self, level: FeatureLevel) {
        if self.replica.is_leader() && level > self.current() {
            tracing::info!(%level, "the members support a higher feature level");
            self.replica.submit(Submission::RaiseLevel(level));
            // Otherwise a slow commit would cause an entry for each check.
            self.replica.wait_for_level(level, RAISE_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{MemberRole, NodeStatus};

    /// A cluster of voters from 1, each with its level and its highest level, or `None` if it does not answer.
    fn cluster(levels: &[Option<(u16, u16)>]) -> ClusterStatus {
        let member = |(node_id, levels): (u64, &Option<(u16, u16)>)| MemberStatus {
            node_id,
            peer_address: String::new(),
            role: MemberRole::Voter,
            node: levels.map(|(feature_level, feature_level_max)| NodeStatus {
                version: "0.5.0".to_owned(),
                feature_level,
                feature_level_max,
                ..NodeStatus::default()
            }),
            goal: None,
            replaces: None,
            vitals: None,
            round_trip: None,
        };
        ClusterStatus {
            cluster_id: 1,
            node_id: 1,
            term: 1,
            leader: None,
            members: (1..).zip(levels).map(member).collect(),
            alarms: Vec::new(),
            tokens: Vec::new(),
        }
    }

    const NEW: Option<(u16, u16)> = Some((6, 8));
    const OLD: Option<(u16, u16)> = Some((6, 6));

    #[test]
    fn the_common_level_needs_an_answer_of_each_member() {
        assert_eq!(cluster(&[NEW, NEW]).common_level(), Some(FeatureLevel::KNOWN));
        assert_eq!(cluster(&[NEW, Some((6, 7))]).common_level(), Some(FeatureLevel::FLOOR));
        assert_eq!(cluster(&[NEW, NEW, None]).common_level(), None);
    }

    #[test]
    fn the_floor_needs_a_quorum_of_voters_and_no_old_member() {
        assert!(cluster(&[NEW, NEW, None]).has_quorum_for_floor());
        assert!(!cluster(&[NEW, None, None]).has_quorum_for_floor());
        assert!(!cluster(&[NEW, NEW, NEW, OLD, None]).has_quorum_for_floor());
        let mut with_learner = cluster(&[NEW, None, NEW]);
        with_learner.members[2].role = MemberRole::Learner;
        assert!(!with_learner.has_quorum_for_floor());
    }

    #[test]
    fn an_old_member_stops_this_node_until_a_member_has_the_floor() {
        let advice = cluster(&[NEW, None, OLD]).check_floor().unwrap_err().to_string();
        assert!(advice.starts_with("node 3 runs version 0.5.0 and goes up to feature level 6"));
        assert!(advice.contains("stop all nodes first, or upgrade through 0.6"));
        assert_eq!(cluster(&[NEW, Some((7, 8)), OLD]).check_floor(), Ok(()));
        assert_eq!(cluster(&[NEW, None, None]).check_floor(), Ok(()));
    }

    #[test]
    fn the_members_that_hold_the_level_back_are_named() {
        let too_low = LevelTooLow {
            what: "this request",
            needed: FeatureLevel::FLOOR.next(),
            level: FeatureLevel::FLOOR,
            by: vec![(2, Some(("0.6.0".to_owned(), FeatureLevel::FLOOR))), (3, None)],
            other_secrets: Vec::new(),
        };
        assert_eq!(
            too_low.to_string(),
            "this request needs feature level 8, and the cluster is at 7: node 2 holds it back (version 0.6.0, level 7), \
             node 3 does not answer; start it, or remove it with `banyanctl member remove 3`"
        );
        let raising = LevelTooLow {
            by: Vec::new(),
            ..too_low
        };
        assert!(raising.to_string().ends_with("it is being raised; try again"));
    }
}
