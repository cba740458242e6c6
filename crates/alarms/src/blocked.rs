//! Finds the members whose own connections are blocked.
//!
//! Such a member reports the others as unreachable, although they are sound. The cluster shows one alarm about it instead.

use std::collections::{BTreeMap, BTreeSet};

use crate::AlarmKind::Unreachable;
use crate::{Alarm, AlarmKind, ClusterAlarm};

/// The alarms of a cluster, by kind and affected node.
pub(crate) type Merged = BTreeMap<(AlarmKind, u64), ClusterAlarm>;

/// Replaces the alarms of each of `openers` that misses several `sound` members, if those reach it.
pub(crate) fn blame_openers(all: &mut Merged, openers: &[u64], sound: &[u64]) {
    let misses = |one: u64, other: u64| {
        let alarm = all.get(&(Unreachable, other));
        alarm.is_some_and(|alarm| alarm.raised_by.contains(&one))
    };
    let missed_by = |opener: u64| {
        let missed = sound.iter().copied();
        Vec::from_iter(missed.filter(|other| misses(opener, *other) && !misses(*other, opener)))
    };
    let blocked = openers.iter().map(|opener| (*opener, missed_by(*opener)));
    for (opener, missed) in Vec::from_iter(blocked.filter(|(_, missed)| missed.len() > 1)) {
        let mut since_us = u64::MAX;
        for other in &missed {
            if let Some(known) = all.get_mut(&(Unreachable, *other)) {
                known.raised_by.remove(&opener);
                since_us = since_us.min(known.alarm.since_us);
            }
        }
        let missed = Vec::from_iter(missed.iter().map(u64::to_string)).join(", ");
        let alarm = Alarm {
            kind: Unreachable,
            node_id: opener,
            since_us,
            detail: format!(
                "it cannot connect to nodes {missed}, although they reach it, so check for a firewall that drops its own connections"
            ),
        };
        let raised_by = BTreeSet::from([opener]);
        all.insert((Unreachable, opener), ClusterAlarm { alarm, raised_by });
    }
    all.retain(|_, known| !known.raised_by.is_empty());
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The nodes that the alarms name, if each node of `missed` is unreachable for those beside it, and the nodes 1 to 4 answer.
    fn named(missed: &[(u64, &[u64])]) -> Vec<u64> {
        let alarms = missed.iter().map(|(node_id, raised_by)| {
            let alarm = Alarm {
                kind: Unreachable,
                node_id: *node_id,
                since_us: 0,
                detail: String::new(),
            };
            let raised_by = raised_by.iter().copied().collect();
            ((Unreachable, *node_id), ClusterAlarm { alarm, raised_by })
        });
        let mut all = alarms.collect();
        blame_openers(&mut all, &[1, 2, 3, 4], &[1, 2, 3, 4]);
        all.into_keys().map(|(_, node_id)| node_id).collect()
    }

    #[test]
    fn only_a_member_that_misses_several_sound_ones_is_blamed() {
        assert_eq!(named(&[(1, &[4]), (2, &[4]), (3, &[4])]), [4]);
        assert_eq!(named(&[(1, &[3, 4]), (2, &[3, 4]), (3, &[4]), (4, &[3])]), [3, 4]);
        assert_eq!(named(&[(1, &[4]), (2, &[4]), (5, &[1, 2, 3, 4])]), [4, 5]);
        assert_eq!(named(&[(1, &[4])]), [1], "one link");
        assert_eq!(named(&[(1, &[4]), (2, &[4]), (4, &[1, 2])]), [1, 2, 4], "two links");
        assert_eq!(named(&[(5, &[1]), (6, &[1])]), [5, 6], "two nodes are down");
    }
}
