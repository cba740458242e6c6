//! The feature level of the cluster: the leader raises it once all members support the next one. The origin refuses commands above
//! it; [`Levels::require`] names the members that hold it back. [`banyan_core::feature`] describes the levels.

use std::sync::Arc;
use std::time::Duration;

use banyan_consensus::Replica;
use banyan_consensus::leader::proposal_queue::Submission;
use banyan_core::feature::{CHANGES_MEANINGS, FeatureLevel, HAS_SINKS, MARKS_MEANINGS, Need};
use banyan_origin::Origin;
use tokio::time::Instant;

use crate::cluster::readiness::Readiness;
use crate::cluster::status::{ClusterStatus, MemberStatus, Status};
use crate::layers::Layers;

/// Interval at which the leader checks whether all members support a higher level.
const RAISE_INTERVAL: Duration = Duration::from_secs(1);
/// How long a request or a new node waits for a level that all members support.
const RAISE_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval at which it checks the level meanwhile.
const RAISE_POLL: Duration = Duration::from_millis(50);

/// A request needs a level that the cluster has not reached. Nothing has changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{what} needs feature level {needed}, and the cluster is at {level}: {}", held_back(.by))]
pub struct LevelTooLow {
    /// The requested feature, for the error text.
    pub what: &'static str,
    /// The level that it needs.
    pub needed: FeatureLevel,
    /// The level of the cluster.
    pub level: FeatureLevel,
    /// The members that do not support the level: id, version and their highest level; `None` if they do not answer.
    pub by: Vec<(u64, Option<(String, FeatureLevel)>)>,
}

fn held_back(by: &[(u64, Option<(String, FeatureLevel)>)]) -> String {
    if by.is_empty() {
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
}

/// Checks and raises the feature level.
pub struct Levels {
    replica: Arc<Replica>,
    origin: Origin,
    status: Arc<Status>,
}

impl Levels {
    pub(crate) fn new(layers: &Layers, status: &Arc<Status>) -> Self {
        Self {
            replica: Arc::clone(&layers.replica),
            origin: layers.origin.clone(),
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
        let needed = if self.skips(needed) { MARKS_MEANINGS } else { needed };
        let status = self.status.of_cluster().await;
        let knows = |member: &&MemberStatus| member.feature_level_max().is_some_and(|known| known >= needed);
        if status.members.iter().all(|member| knows(&member)) && self.reaches(needed).await {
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
        })
    }

    /// Whether the cluster must not be raised to exactly `level`: its definitions of version 0.4 would change their
    /// [meaning](banyan_core::meaning) there. It then waits below that level until all members support the next.
    fn skips(&self, level: FeatureLevel) -> bool {
        if level != CHANGES_MEANINGS || self.current() >= level {
            return false;
        }
        let state = self.replica.snapshot();
        !state.sinks().is_empty() || !state.jobs().is_empty() || state.group_policies().next().is_some()
    }

    /// Waits until the leader has raised the level to `needed`; returns whether it has in time.
    async fn reaches(&self, needed: FeatureLevel) -> bool {
        let deadline = Instant::now() + RAISE_TIMEOUT;
        while self.current() < needed && Instant::now() < deadline {
            tokio::time::sleep(RAISE_POLL).await;
        }
        self.current() >= needed
    }

    /// A new cluster begins at the first level, and its nodes are not ready until it has left that level. Ends this wait at once if a
    /// member supports no other level, and after [`RAISE_TIMEOUT`] if one does not answer.
    pub(crate) async fn limit_first_wait(self: Arc<Self>, readiness: Arc<Readiness>) {
        const FIRST: FeatureLevel = FeatureLevel::FIRST;
        let _ = self.origin.is_open().wait_for(|is_open| *is_open).await;
        if self.current() == FIRST {
            let members = self.status.of_cluster().await.members;
            if !members.iter().any(|member| member.feature_level_max() == Some(FIRST)) {
                self.reaches(FIRST.next()).await;
            }
        }
        readiness.accept_first_level();
    }

    /// While this node leads, raises the level to the highest one that all members support. Returns at the highest level of this node.
    pub(crate) async fn raise(self: Arc<Self>) {
        let own = self.replica.feature_level_max();
        let mut look = tokio::time::interval(RAISE_INTERVAL);
        look.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut leadership = self.replica.follow_leadership();
        loop {
            tokio::select! {
                _ = look.tick() => {}
                Ok(()) = leadership.changed() => {}
            }
            let level = self.current();
            if level >= own {
                // Levels never fall, and this program supports no higher one.
                return;
            }
            if !self.replica.is_leader() {
                continue;
            }
            if let Some(common) = self
                .status
                .of_cluster()
                .await
                .common_level()
                .map(|common| if self.skips(common) { HAS_SINKS } else { common })
                .filter(|common| *common > level)
            {
                tracing::info!(level = %common, "all members support a higher feature level");
                self.replica.submit(Submission::RaiseLevel(common));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{MemberRole, NodeStatus};

    fn member(node_id: u64, feature_level_max: Option<u16>) -> MemberStatus {
        MemberStatus {
            node_id,
            peer_address: String::new(),
            role: MemberRole::Learner,
            node: feature_level_max.map(|feature_level_max| NodeStatus {
                feature_level_max,
                ..NodeStatus::default()
            }),
            goal: None,
            replaces: None,
            vitals: None,
            round_trip: None,
        }
    }

    #[test]
    fn the_level_is_what_all_members_know() {
        let common = |levels: &[Option<u16>]| {
            let status = ClusterStatus {
                cluster_id: 1,
                node_id: 1,
                term: 1,
                leader: None,
                members: (1..).zip(levels).map(|(id, level)| member(id, *level)).collect(),
                alarms: Vec::new(),
                tokens: Vec::new(),
            };
            status.common_level().map(FeatureLevel::number)
        };
        assert_eq!(common(&[Some(2), Some(3), Some(2)]), Some(2));
        assert_eq!(
            common(&[Some(2), Some(0)]),
            Some(1),
            "a program that knows of no levels"
        );
        assert_eq!(
            common(&[Some(2), None]),
            None,
            "who does not answer may be of any version"
        );
    }

    #[test]
    fn who_holds_back_is_named() {
        let too_low = LevelTooLow {
            what: "a join token",
            needed: FeatureLevel::FIRST.next(),
            level: FeatureLevel::FIRST,
            by: vec![(2, Some(("0.1.0".to_owned(), FeatureLevel::FIRST))), (3, None)],
        };
        assert_eq!(
            too_low.to_string(),
            "a join token needs feature level 2, and the cluster is at 1: node 2 holds it back (version 0.1.0, level 1), \
             node 3 does not answer; start it, or remove it with `banyanctl member remove 3`"
        );
        let raising = LevelTooLow {
            by: Vec::new(),
            ..too_low
        };
        assert!(raising.to_string().ends_with("it is being raised; try again"));
    }
}
