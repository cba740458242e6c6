//! Decides when a leader hands over to another voter although Raft would let it stay.
//!
//! | the leader | its successor |
//! |---|---|
//! | has not applied committed entries for seconds | has applied them |
//! | has no link to a voter | has links to more voters |
//! | has a [slow disk](crate::slow) | has a much faster one, and links to as many voters |
//! | serves no quorum: they cannot connect to it, or it commits nothing | is elected by a quorum of sound voters, after the leader has resigned |
//!
//! The successor has no such trouble itself, so a fault of the whole cluster, such as overload, moves nothing. It also has no reason to
//! hand back, so one fault changes the leader once, however often it comes and goes.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::board::Settled;
use crate::slow::{self, Candidate};
use crate::{AlarmKind, Vitals};

/// A voter must be ahead of a stalled leader for this long.
const STALLED_AFTER: Duration = Duration::from_secs(5);
/// A voter must have more links for this long. One that has just started reports its broken links only after five seconds.
const UNLINKED_AFTER: Duration = Duration::from_secs(7);
/// A quorum must be without contact for this long. By then, the voters report their broken links.
const USELESS_AFTER: Duration = Duration::from_secs(3);

/// The recent status of each voter, with that of the leader; `None` if it does not answer the leader.
pub(crate) type Voters = BTreeMap<u64, Option<Vitals>>;

/// The judgement of a leader about itself.
pub(crate) struct Succession {
    disk_slow: Duration,
    /// The leader's committed index at the last check.
    committed_index: u64,
    stalled: Settled,
    unlinked: Settled,
    useless: Settled,
}

impl Succession {
    /// Begins with a leadership. A disk is slow if its syncs take `disk_slow`.
    pub(crate) fn new(disk_slow: Duration) -> Self {
        Self {
            disk_slow,
            committed_index: 0,
            stalled: Settled::new(STALLED_AFTER, Duration::ZERO),
            unlinked: Settled::new(UNLINKED_AFTER, Duration::ZERO),
            useless: Settled::new(USELESS_AFTER, Duration::ZERO),
        }
    }

    /// Whether `leader` serves no quorum, and the other voters could form one without it. To be called every second.
    pub(crate) fn should_resign(&mut self, leader: u64, voters: &Voters) -> bool {
        let quorum = voters.len() / 2 + 1;
        let answering = || voters.iter().filter_map(|(id, vitals)| Some((*id, vitals.as_ref()?)));
        let served = answering().filter(|(id, vitals)| !reports(vitals, AlarmKind::NoQuorum, *id));
        let fit = answering().filter(|(id, vitals)| *id != leader && can_store(*id, vitals));
        let fit = Vec::from_iter(fit.map(|(id, _)| id));
        let has_quorum = |heir: &u64| fit.iter().filter(|id| are_linked(*heir, **id, voters)).count() >= quorum;
        self.useless.see(served.count() < quorum && fit.iter().any(has_quorum))
    }

    /// The voter that should replace `leader`, and the reason. To be called every second.
    pub(crate) fn successor(&mut self, leader: u64, voters: &Voters) -> Option<(u64, String)> {
        let own = voters.get(&leader)?.as_ref()?;
        let is_late = own.applied_index < std::mem::replace(&mut self.committed_index, own.committed_index);
        let links = |node_id| link_count(node_id, voters);
        let others = voters.iter().filter_map(|(id, vitals)| Some((*id, vitals.as_ref()?)));
        let sound = Vec::from_iter(others.filter(|(id, vitals)| *id != leader && is_sound(*id, vitals)));
        let best = |is_better: &dyn Fn(u64, &Vitals) -> bool| {
            let better = sound.iter().filter(|(id, vitals)| is_better(*id, vitals));
            better.map(|(id, _)| *id).max_by_key(|id| links(*id))
        };
        let ahead = best(&|_, vitals| is_late && vitals.applied_index > own.applied_index);
        let linked = best(&|id, _| links(id) > links(leader));
        let (is_stalled, is_unlinked) = (self.stalled.see(ahead.is_some()), self.unlinked.see(linked.is_some()));
        if is_stalled {
            return ahead.zip(Some("this node does not apply committed entries in time".to_owned()));
        }
        if is_unlinked {
            return linked.zip(Some("another voter reaches more voters than this node".to_owned()));
        }
        let sync = own.sync.filter(|_| reports(own, AlarmKind::DiskSlow, leader))?;
        let candidates = sound.iter().filter(|(id, _)| links(*id) >= links(leader));
        let candidates = candidates.map(|(node_id, vitals)| Candidate {
            node_id: *node_id,
            sync: vitals.sync,
        });
        let (heir, theirs) = slow::heir(sync, self.disk_slow, &Vec::from_iter(candidates))?;
        Some((
            heir,
            format!("this node's disk is slow (syncs take {sync}, and {theirs} at node {heir})"),
        ))
    }
}

/// Whether the node of `vitals` has raised an alarm of `kind` about `node_id`.
pub(crate) fn reports(vitals: &Vitals, kind: AlarmKind, node_id: u64) -> bool {
    vitals
        .alarms()
        .any(|alarm| (alarm.kind, alarm.node_id) == (kind, node_id))
}

/// Whether a voter keeps up with a leader that sends it entries.
fn can_store(node_id: u64, vitals: &Vitals) -> bool {
    !reports(vitals, AlarmKind::DiskSlow, node_id) && !reports(vitals, AlarmKind::Lagging, node_id)
}

fn is_sound(node_id: u64, vitals: &Vitals) -> bool {
    !vitals.is_draining
        && !vitals.disk.is_some_and(|disk| disk.is_low)
        && can_store(node_id, vitals)
        && !reports(vitals, AlarmKind::NoQuorum, node_id)
}

/// A link is down if either end says so.
fn are_linked(one: u64, other: u64, voters: &Voters) -> bool {
    let misses = |one: u64, other: u64| {
        let vitals = voters.get(&one).and_then(Option::as_ref);
        vitals.is_some_and(|vitals| reports(vitals, AlarmKind::Unreachable, other))
    };
    !misses(one, other) && !misses(other, one)
}

/// The number of other voters to which `node_id` has a link.
fn link_count(node_id: u64, voters: &Voters) -> usize {
    let others = voters.keys().filter(|other| **other != node_id);
    others.filter(|other| are_linked(node_id, **other, voters)).count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Alarm;
    use crate::AlarmKind::{DiskSlow, Lagging, NoQuorum, Unreachable};
    use crate::vitals::DiskSpace;

    fn vitals(applied_index: u64, alarms: &[(AlarmKind, u64)]) -> Vitals {
        let alarms = Vec::from_iter(alarms.iter().map(|(kind, node_id)| Alarm {
            kind: *kind,
            node_id: *node_id,
            since_us: 0,
            detail: String::new(),
        }));
        let vitals = Vitals {
            committed_index: 9,
            applied_index,
            ..Vitals::default()
        };
        vitals.with_alarms(alarms.iter())
    }

    /// The first successor of node 1 within a minute. `status` has that of the nodes 1 to 3 in each second.
    async fn successor(status: impl Fn(u64) -> [Option<Vitals>; 3]) -> Option<u64> {
        let mut succession = Succession::new(Duration::from_millis(100));
        for second in 0..60 {
            if let Some((heir, _)) = succession.successor(1, &(1..).zip(status(second)).collect()) {
                return Some(heir);
            }
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        None
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_leader_hands_over_only_to_a_voter_that_keeps_up() {
        let with = |second: Vitals, third: Vitals| {
            successor(move |_| [vitals(5, &[]), second.clone(), third.clone()].map(Some))
        };
        assert_eq!(with(vitals(5, &[]), vitals(9, &[])).await, Some(3));
        assert_eq!(with(vitals(5, &[]), vitals(4, &[])).await, None);
        assert_eq!(with(vitals(5, &[]), vitals(6, &[(Lagging, 3)])).await, None);
        let low = DiskSpace {
            free_bytes: 0,
            total_bytes: 9,
            floor_bytes: 1,
            is_low: true,
        };
        let (mut draining, mut full) = (vitals(9, &[]), vitals(9, &[]));
        (draining.is_draining, full.disk) = (true, Some(low));
        assert_eq!(with(draining, full).await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_leader_resigns_only_if_the_others_could_form_a_quorum() {
        let resigns = async |followers: &[Option<Vitals>]| {
            let voters: Voters = (1..).zip([&[Some(vitals(9, &[]))], followers].concat()).collect();
            let mut succession = Succession::new(Duration::from_millis(100));
            assert!(!succession.should_resign(1, &voters), "not at once");
            tokio::time::advance(USELESS_AFTER).await;
            succession.should_resign(1, &voters)
        };
        let with = |id, alarm| Some(vitals(9, &[(NoQuorum, id), alarm]));
        let (unserved, served) = (|id| with(id, (Unreachable, 1)), || Some(vitals(9, &[])));
        assert!(resigns(&[unserved(2), unserved(3)]).await);
        assert!(resigns(&[unserved(2), unserved(3), served()]).await);
        assert!(resigns(&[unserved(2), unserved(3), unserved(4), None]).await);
        assert!(!resigns(&[unserved(2)]).await, "the other one is no quorum");
        assert!(!resigns(&[unserved(2), served()]).await, "it serves a quorum");
        assert!(!resigns(&[unserved(2), None]).await);
        assert!(!resigns(&[unserved(2), with(3, (Unreachable, 2))]).await);
        assert!(!resigns(&[unserved(2), with(3, (DiskSlow, 3))]).await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_broken_link_moves_the_lead_and_a_dead_node_does_not() {
        let (content, misses_1, misses_3) = (
            vitals(9, &[]),
            vitals(9, &[(Unreachable, 1)]),
            vitals(9, &[(Unreachable, 3)]),
        );
        let (content, misses_1, misses_3) = (
            || Some(content.clone()),
            || Some(misses_1.clone()),
            || Some(misses_3.clone()),
        );
        assert_eq!(successor(|_| [misses_3(), content(), None]).await, Some(2));
        assert_eq!(successor(|_| [content(), content(), misses_1()]).await, Some(2));
        assert_eq!(successor(|_| [misses_3(), misses_3(), None]).await, None);
        let restarts_often = |second| if second % 10 < 6 { content() } else { misses_3() };
        assert_eq!(
            successor(|second| [misses_3(), restarts_often(second), None]).await,
            None
        );
    }
}
