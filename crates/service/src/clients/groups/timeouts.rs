//! Finds the members of groups that hold messages and acknowledge none.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use banyan_broker::Broker;
use banyan_core::command::GroupPolicy;
use banyan_core::state::StateSnapshot;
use bytes::Bytes;
use tokio::time::Instant;

/// The number of acknowledgements of each member, and since when it has had that number. The key is the fence of its connection, and
/// the text of a group whose messages it holds.
#[derive(Debug, Default)]
pub(super) struct Timeouts(BTreeMap<(u64, Bytes), (u16, Instant)>);

impl Timeouts {
    /// Returns the fences of the connections at the node `node_id` whose time is over.
    pub(super) fn check(&mut self, snapshot: &StateSnapshot, broker: &Broker, node_id: u64, now: Instant) -> Vec<u64> {
        let mut former = std::mem::take(&mut self.0);
        let mut late = Vec::new();
        let timed = snapshot
            .group_policies()
            .filter(|(_, policy)| timeout_of(policy).is_some());
        for name in BTreeSet::from_iter(timed.map(|(scope, _)| scope.name)) {
            for group in snapshot.groups_named(name) {
                let Some(timeout) = group.policy().and_then(timeout_of) else {
                    continue;
                };
                let text = group.filter().as_bytes();
                for session in snapshot.holders_of(group) {
                    let Some(connection) = session.connection.filter(|connection| connection.node_id == node_id) else {
                        continue;
                    };
                    let key = (connection.fence, text.clone());
                    let outbox = broker.connection(connection.fence);
                    let count = outbox.map_or(0, |outbox| outbox.activity().group_acknowledgements);
                    let unchanged = former.remove(&key).filter(|(earlier, _)| *earlier == count);
                    let since = unchanged.map_or(now, |(_, since)| since);
                    if now >= since + timeout {
                        late.push(connection.fence);
                    }
                    self.0.insert(key, (count, since));
                }
            }
        }
        late
    }
}

pub(super) fn timeout_of(policy: &GroupPolicy) -> Option<Duration> {
    policy
        .effective_ack_timeout_s()
        .map(|seconds| Duration::from_secs(seconds.into()))
}
