//! I-3: a later leader has every entry that was committed earlier.

use std::collections::BTreeMap;

use crate::history::{Invariant, LogIdSeen, Observation, Violation};

const ID: &str = "I-3";

/// See the module documentation.
#[derive(Debug, Default)]
pub(super) struct LeaderCompleteness {
    /// For each leader id (term, leader), the last entry that a node with this vote knew to be committed. The entry's own leader
    /// id would be too early: a later leader can commit the entries of an earlier one (Raft, section 5.4.2).
    committed: BTreeMap<(u64, u64), LogIdSeen>,
}

impl Invariant for LeaderCompleteness {
    fn id(&self) -> &'static str {
        ID
    }

    fn observe(&mut self, observation: &Observation<'_>) -> Result<(), Violation> {
        for node in observation.nodes {
            let Some(id) = node.committed else { continue };
            let vote = (node.term, node.vote_for.unwrap_or(0)).max((id.term, id.leader));
            let last = self.committed.entry(vote).or_insert(id);
            if last.index < id.index {
                *last = id;
            }
        }
        for leader in observation.nodes.iter().filter(|node| node.leads()) {
            let earlier = self.committed.range(..(leader.term, leader.node));
            let Some(last) = earlier.map(|(_, id)| *id).max_by_key(|id| id.index) else {
                continue;
            };
            if leader.last_log.index < last.index {
                return Err(Violation {
                    invariant: ID,
                    at: observation.at,
                    message: format!(
                        "node {} leads in term {} without {last}, which was committed before; its log ends with {}",
                        leader.node, leader.term, leader.last_log
                    ),
                });
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;

    #[test]
    fn a_later_leader_has_every_committed_entry() {
        let moments = [vec![leader(1, 1, 5)], vec![leader(1, 1, 5), leader(2, 2, 6)]];
        assert!(observe(&mut LeaderCompleteness::default(), &moments).is_ok());
    }

    #[test]
    fn a_later_leader_lacks_an_entry() {
        let moments = [vec![leader(1, 1, 5)], vec![leader(2, 2, 4)]];
        assert!(observe(&mut LeaderCompleteness::default(), &moments).is_err());
    }

    #[test]
    fn a_deposed_leader_may_lack_an_old_entry_that_its_successor_has_committed() {
        let mut successor = leader(3, 2, 9);
        successor.committed = Some(id(1, 6));
        let moments = [vec![leader(2, 2, 5), successor]];
        assert!(observe(&mut LeaderCompleteness::default(), &moments).is_ok());
    }

    #[test]
    fn a_deposed_leader_may_lack_what_came_later() {
        let moments = [vec![leader(2, 2, 9)], vec![leader(1, 1, 5), leader(2, 2, 9)]];
        assert!(observe(&mut LeaderCompleteness::default(), &moments).is_ok());
    }
}
