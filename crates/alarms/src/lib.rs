//! Alarms: problems of the cluster that every node shows.
//!
//! A node raises alarms about itself (its disk, its clock, its contact with the others) and about members that are
//! silent or report errors. Members exchange their alarms every second, so that any node can show all. An alarm is
//! raised after its condition has lasted for some time, and clears by itself after the condition has ended, with one
//! log line each.
//!
//! Each node decides for itself whether there is room for writes (ADR 14), which state has diverged (ADR 15), and, as leader, whether
//! another voter would serve better. None of this is replicated, and no promise of safety depends on it.
//!
//! | module | responsibility |
//! |---|---|
//! | [`kind`](AlarmKind) | the kinds of alarms with their meanings and remedies |
//! | `board` | the alarms raised by this node |
//! | `blocked` | members whose own connections are blocked |
//! | [`vitals`] | the status that members exchange |
//! | `monitor`, `self_check`, `status_exchange`, `settings_exchange` | the tasks: watch the quorum, check this node, request status and settings of the others |
//! | [`space`] | free disk space: floor and reserve |
//! | `room` | decides whether client writes are accepted |
//! | `repaired` | the notice about repairs |
//! | `slow` | slow disks |
//! | `succession` | the choice of another leader |
//! | `skew` | clocks |
//! | [`common_settings`] | settings that must be equal |
//! | [`damage`] | what becomes of a damaged node |
//! | `divergence` | states that differ |
//! | this one | the API for the rest of the node |

mod blocked;
mod board;
pub mod common_settings;
pub mod damage;
mod divergence;
mod kind;
mod monitor;
mod repaired;
mod room;
mod self_check;
mod settings_exchange;
mod skew;
mod slow;
pub mod space;
mod status_exchange;
mod succession;
pub mod vitals;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use banyan_consensus::Replica;
use banyan_peer::Peers;
use banyan_runtime::clock::Clock;
use banyan_runtime::tasks::Tasks;
use banyan_storage::repairs::Repairs;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

pub use self::board::Alarm;
use self::board::Board;
use self::common_settings::CommonSettings;
use self::damage::Announcement;
pub use self::kind::AlarmKind;
pub use self::monitor::Watched;
use self::skew::Offset;
use self::space::SpaceSettings;
use self::vitals::DAMAGED;
pub use self::vitals::Vitals;

/// A member's status is valid for this long.
const STATUS_AGE_MAX: Duration = Duration::from_secs(10);
/// A member whose status is older has missed a request.
const FRESH_MAX: Duration = Duration::from_millis(2_500);
/// A member's alarms are shown for this long: they may have cleared since.
const SHOWN_MAX: Duration = Duration::from_secs(4);
/// A damaged node delays its end by at most this time, to notify the others.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_millis(300);

/// Settings of the alarms.
#[derive(Debug, Clone)]
pub struct AlarmSettings {
    /// The node's data directory.
    pub data_dir: PathBuf,
    /// Free disk space.
    pub space: SpaceSettings,
    /// Median duration of log syncs from which the disk counts as slow.
    pub disk_slow: Duration,
    /// The peer address, if other machines reach it and nodes need no certificate.
    pub insecure_peer: Option<String>,
    /// The settings that must be equal on all nodes.
    pub common: CommonSettings,
}

/// An alarm of the cluster, merged from all nodes that report it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterAlarm {
    /// As reported by the affected node, or else by the one with the lowest id; with the time at which it was first
    /// raised.
    pub alarm: Alarm,
    /// The nodes that have raised it.
    pub raised_by: BTreeSet<u64>,
}

/// The alarms of this node, and the reported ones of others; cheap to clone.
#[derive(Clone)]
pub struct Alarms(Arc<Inner>);

struct Inner {
    node_id: u64,
    settings: AlarmSettings,
    clock: Arc<dyn Clock>,
    board: Mutex<Board>,
    /// Status of this node, without its alarms.
    own: Mutex<Vitals>,
    /// The repairs of this node, as last read.
    repairs: Mutex<Repairs>,
    /// Status of the others.
    received: Mutex<BTreeMap<u64, ReceivedStatus>>,
    /// When each of the others has last requested the status of this node.
    requested: Mutex<BTreeMap<u64, Instant>>,
    /// The latest news of damaged members.
    damaged: Mutex<BTreeMap<u64, Announcement>>,
    /// The reason why client writes are refused, if they are.
    refusal: Mutex<Option<Arc<str>>>,
    /// Whether client writes are refused: read by every write.
    refuses: AtomicBool,
    /// Counts raised and cleared alarms of this node.
    changes: watch::Sender<u64>,
}

/// The last reported status of a member.
struct ReceivedStatus {
    at: Instant,
    offset: Offset,
    vitals: Vitals,
}

impl Alarms {
    /// Creates the alarms of node `node_id`. None is raised before [`start`](Self::start).
    #[must_use]
    pub fn new(node_id: u64, settings: AlarmSettings, clock: Arc<dyn Clock>) -> Self {
        Self(Arc::new(Inner {
            node_id,
            settings,
            clock,
            board: Mutex::default(),
            own: Mutex::default(),
            repairs: Mutex::default(),
            received: Mutex::default(),
            requested: Mutex::default(),
            damaged: Mutex::default(),
            refusal: Mutex::default(),
            refuses: AtomicBool::new(false),
            changes: watch::Sender::new(0),
        }))
    }

    /// Starts the tasks.
    pub fn start(&self, watched: Watched, tasks: &Tasks) {
        monitor::start(self.clone(), watched, tasks);
    }

    /// This node's values of the settings that must be equal.
    #[must_use]
    pub fn common_settings(&self) -> CommonSettings {
        self.0.settings.common.clone()
    }

    /// The alarms of this node, the most severe first.
    #[must_use]
    pub fn own(&self) -> Vec<Alarm> {
        self.0.board.lock().raised().cloned().collect()
    }

    /// The alarms of all members, as far as this node has received them; the most severe first.
    #[must_use]
    pub fn all(&self) -> Vec<ClusterAlarm> {
        let mut all = blocked::Merged::new();
        let mut add = |raised_by: u64, alarm: Alarm| {
            let known = all.entry((alarm.kind, alarm.node_id)).or_insert_with(|| ClusterAlarm {
                alarm: alarm.clone(),
                raised_by: BTreeSet::new(),
            });
            let is_own_account = raised_by == alarm.node_id;
            let is_lowest = known.raised_by.first().is_none_or(|first| raised_by < *first);
            let has_own_account = known.raised_by.contains(&alarm.node_id);
            let since_us = known.alarm.since_us.min(alarm.since_us);
            if is_own_account || is_lowest && !has_own_account {
                known.alarm = alarm;
            }
            known.alarm.since_us = since_us;
            known.raised_by.insert(raised_by);
        };
        self.own().into_iter().for_each(|alarm| add(self.0.node_id, alarm));
        let mut answering = vec![self.0.node_id];
        for (node_id, received) in &*self.0.received.lock() {
            if received.at.elapsed() < SHOWN_MAX {
                answering.push(*node_id);
                received.vitals.alarms().for_each(|alarm| add(*node_id, alarm));
            }
        }
        let mut sound = answering.clone();
        if answering.len() == 1 {
            // This node reaches nobody, so only their requests show that the others run.
            let requested = self.0.requested.lock();
            sound.extend(
                requested
                    .iter()
                    .filter(|(_, at)| at.elapsed() < FRESH_MAX)
                    .map(|(node_id, _)| *node_id),
            );
        }
        sound.sort_unstable();
        blocked::blame_openers(&mut all, &answering, &sound);
        all.into_values().collect()
    }

    /// Whether this node has raised an alarm of this kind about itself.
    #[must_use]
    pub fn is_raised(&self, kind: AlarmKind) -> bool {
        self.0.board.lock().about(kind).contains(&self.0.node_id)
    }

    /// A counter of raised and cleared alarms of this node, to subscribe to changes.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.0.changes.subscribe()
    }

    /// The repairs that this node has made in its data directory.
    #[must_use]
    pub fn repairs(&self) -> Repairs {
        self.0.repairs.lock().clone()
    }

    /// The reason why client writes are refused, if they are.
    #[must_use]
    pub fn refusal(&self) -> Option<Arc<str>> {
        match self.0.refuses.load(Ordering::Relaxed) {
            true => self.0.refusal.lock().clone(),
            false => None,
        }
    }

    fn refuse(&self, reason: Option<&str>) {
        *self.0.refusal.lock() = reason.map(Arc::from);
        self.0.refuses.store(reason.is_some(), Ordering::Relaxed);
    }

    /// The latest status of this node.
    #[must_use]
    pub fn vitals(&self) -> Vitals {
        let vitals = self.0.own.lock().clone();
        Vitals {
            now_us: self.0.clock.now_us(),
            ..vitals
        }
        .with_alarms(self.0.board.lock().raised())
    }

    /// The latest status of member `node_id`, unless it is outdated.
    #[must_use]
    pub fn vitals_of(&self, node_id: u64) -> Option<Vitals> {
        self.vitals_within(node_id, STATUS_AGE_MAX)
    }

    fn vitals_within(&self, node_id: u64, age_max: Duration) -> Option<Vitals> {
        if node_id == self.0.node_id {
            return Some(self.vitals());
        }
        let received = self.0.received.lock();
        let received = received
            .get(&node_id)
            .filter(|received| received.at.elapsed() < age_max)?;
        Some(received.vitals.clone())
    }

    /// The free space below which this node's disk is low, bytes; 0 if it is unknown.
    #[must_use]
    pub fn floor_bytes(&self) -> u64 {
        self.0.own.lock().disk.map_or(0, |disk| disk.floor_bytes)
    }

    /// Whether another member has answered within `silence_max`, had applied `index`, and was not draining.
    #[must_use]
    pub fn is_serving(&self, node_id: u64, silence_max: Duration, index: u64) -> bool {
        let received = self.0.received.lock();
        received.get(&node_id).is_some_and(|ReceivedStatus { at, vitals, .. }| {
            at.elapsed() < silence_max && vitals.applied_index >= index && !vitals.is_draining
        })
    }

    /// Whether the member `node_id` reports that it has no contact with a leader that has a quorum.
    #[must_use]
    pub fn is_cut_off(&self, node_id: u64) -> bool {
        self.vitals_of(node_id)
            .is_some_and(|vitals| succession::reports(&vitals, AlarmKind::NoQuorum, node_id))
    }

    /// Records that the member `from` has requested the status of this node: its connections work.
    pub fn on_status_request(&self, from: u64) {
        self.0.requested.lock().insert(from, Instant::now());
    }

    /// Handles a member's message that it stops for a problem of this `kind`.
    pub fn on_stop(&self, from: u64, kind: AlarmKind, reason: &str) {
        self.set(kind, from, Some(reason.chars().take(400).collect()));
    }

    /// Handles a member's announcement that its data is damaged.
    pub fn on_damage(&self, from: u64, text: &str) {
        let announcement = Announcement::new(text);
        self.set(AlarmKind::Damaged, from, Some(announcement.detail()));
        self.0.damaged.lock().insert(from, announcement);
    }

    /// Lets the other members raise the alarm about this node, which stops because its data is damaged. `reason` begins with its
    /// [outlook](damage::Outlook).
    pub async fn announce_damage(&self, replica: &Replica, peers: &Peers, reason: &String) {
        // With this alarm in its last status, the others do not take the node for repaired.
        self.set(AlarmKind::Damaged, self.0.node_id, Some(reason.clone()));
        let members = replica.members();
        let others = members.iter().filter(|member| member.node_id != self.0.node_id);
        let sent = others.map(|member| DAMAGED.send(peers, member.node_id, reason, ANNOUNCE_TIMEOUT));
        futures_util::future::join_all(sent).await;
    }

    /// Raises, updates or clears an alarm.
    pub fn set(&self, kind: AlarmKind, node_id: u64, detail: Option<String>) {
        let now_us = self.0.clock.now_us();
        if self.0.board.lock().set(kind, node_id, detail, now_us) {
            self.0.changes.send_modify(|count| *count += 1);
        }
    }
}
