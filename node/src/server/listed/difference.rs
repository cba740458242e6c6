//! Finds a lasting difference between the members and the list of nodes, for the alarm `members-differ`.

use std::time::Duration;

use banyan_consensus::replica::ClusterMember;
use banyan_settings::node_list::NodeList;
use tokio::time::Instant;

/// A step of a planned change takes less: the longest is the removal of a node, which has 10 s for its clients.
const LASTING: Duration = Duration::from_secs(20);

/// The current difference, and the time since which it is unchanged.
#[derive(Default)]
pub(super) struct Difference(Option<(String, Instant)>);

impl Difference {
    /// Compares again. Returns the difference if it lasts. A learner counts as a member, however long it copies the state.
    pub(super) fn update(&mut self, nodes: &NodeList, members: &[ClusterMember]) -> Option<&str> {
        let is_member = |address: &&str| members.iter().any(|member| member.peer_address == *address);
        let missing = nodes.addresses().filter(|address| !is_member(address));
        let missing = missing.map(|address| format!("{address} is listed, but is not a member"));
        let surplus = members.iter().filter(|member| !nodes.contains(&member.peer_address));
        let surplus = surplus.map(|member| {
            format!(
                "node {} at {} is a member, but is not listed",
                member.node_id, member.peer_address
            )
        });
        let text = missing.chain(surplus).collect::<Vec<_>>().join("; ");
        self.0.take_if(|(former, _)| *former != text);
        if text.is_empty() {
            return None;
        }
        let (text, since) = self.0.get_or_insert_with(|| (text, Instant::now()));
        (since.elapsed() >= LASTING).then_some(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_difference_without_progress_lasts() {
        let members = [1, 2, 3, 4].map(|node_id| ClusterMember {
            node_id,
            peer_address: format!("{node_id}:1"),
            voter: node_id < 3,
        });
        let nodes = NodeList::new(["2:1", "3:1", "4:1"]).unwrap();
        let mut difference = Difference::default();
        for count in [1, 2, 3] {
            tokio::time::advance(LASTING).await;
            assert_eq!(difference.update(&nodes, &members[..count]), None);
        }
        tokio::time::advance(LASTING).await;
        assert_eq!(
            difference.update(&nodes, &members[..3]),
            Some("4:1 is listed, but is not a member; node 1 at 1:1 is a member, but is not listed")
        );
        for _ in 0..2 {
            assert_eq!(difference.update(&nodes, &members[1..]), None);
            tokio::time::advance(LASTING).await;
        }
    }
}
