//! Common parts of the alarm tasks, and the task that watches the quorum.

use std::sync::Arc;
use std::time::Duration;

use banyan_consensus::Replica;
use banyan_consensus::snapshot::SnapshotNeed;
use banyan_peer::Peers;
use banyan_runtime::tasks::Tasks;
use banyan_storage::disk::Disk;
use banyan_storage::fatal::Fatal;
use tokio::time::MissedTickBehavior;

use crate::board::Settled;
use crate::room::Room;
use crate::self_check::SelfCheck;
use crate::space::human_bytes;
use crate::status_exchange::StatusExchange;
use crate::vitals::DiskSpace;
use crate::{AlarmKind, Alarms, room, settings_exchange};

/// Interval at which a node checks itself and requests the status of the others.
pub(crate) const INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which the quorum is checked.
const QUORUM_INTERVAL: Duration = Duration::from_millis(250);
/// Time without contact after which an alarm about the quorum is raised: longer than an election.
const NO_QUORUM_AFTER: Duration = Duration::from_millis(750);

/// The components that the tasks observe.
#[derive(Clone)]
pub struct Watched {
    /// State, log and leadership.
    pub replica: Arc<Replica>,
    /// Connections to the other members.
    pub peers: Peers,
    /// The disk of the data directory.
    pub disk: Arc<dyn Disk>,
    /// Stops the node if its state has diverged.
    pub fatal: Fatal,
}

pub(crate) fn start(alarms: Alarms, watched: Watched, tasks: &Tasks) {
    tasks.spawn("quorum", follow_quorum(alarms.clone(), watched.clone()));
    tasks.spawn(
        "status exchange",
        StatusExchange::new(alarms.clone(), watched.clone()).run(),
    );
    tasks.spawn(
        "settings exchange",
        settings_exchange::run(alarms.clone(), watched.clone()),
    );
    tasks.spawn("self check", SelfCheck::new(alarms, watched).run());
}

pub(crate) fn every(interval: Duration) -> tokio::time::Interval {
    let mut tick = tokio::time::interval(interval);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    tick
}

/// Watches whether there is a leader with a quorum, and contact with it.
async fn follow_quorum(alarms: Alarms, Watched { replica, peers, .. }: Watched) {
    let node_id = replica.node_id();
    let mut lost = Settled::new(NO_QUORUM_AFTER, Duration::ZERO);
    let mut tick = every(QUORUM_INTERVAL);
    loop {
        tick.tick().await;
        let reason = replica
            .contact()
            .await
            .err()
            .filter(|_| !replica.awaits_first_snapshot());
        let is_lost = lost.see(reason.is_some());
        let detail = |reason| match replica.leadership().leader {
            None if let Some(reason) = peers.identity().wait_reason() => {
                format!("this node has not joined a cluster yet: {reason}")
            }
            None if replica.members().is_empty() => "this node has not joined a cluster yet".to_owned(),
            _ => reason,
        };
        alarms.set(AlarmKind::NoQuorum, node_id, reason.filter(|_| is_lost).map(detail));
    }
}

/// Decides whether client writes are accepted, from the latest status of all members.
pub(crate) fn judge_room(alarms: &Alarms, replica: &Replica) {
    let node_id = replica.node_id();
    let room_of = |space: Option<DiskSpace>| match space {
        Some(space) if space.is_low => Room::Low(space),
        _ => Room::Enough,
    };
    let own = alarms.0.own.lock().disk;
    let low = own.filter(|space| space.is_low);
    let detail = match replica.snapshot_need() {
        Some(SnapshotNeed::NoRoom { room_bytes }) => Some(format!(
            "it needs a snapshot of the state, which does not fit into the {} that are free on its disk",
            human_bytes(own.map_or(room_bytes, |space| space.free_bytes))
        )),
        Some(SnapshotNeed::Receiving { .. }) | None => low.map(|space| space.to_string()),
    };
    alarms.set(AlarmKind::DiskSpace, node_id, detail);
    let members = replica.members();
    let voters: Vec<_> = members
        .iter()
        .filter(|member| member.voter)
        .map(|member| match member.node_id {
            id if id == node_id => (id, room_of(own)),
            id => match alarms.vitals_of(id) {
                Some(vitals) => (id, room_of(vitals.disk)),
                None => (id, Room::Unknown),
            },
        })
        .collect();
    let refusal = room::refusal(&voters);
    alarms.refuse(refusal.as_deref());
    replica.set_refusing(refusal.is_some());
    alarms.set(AlarmKind::WritesRefused, node_id, refusal);
}
