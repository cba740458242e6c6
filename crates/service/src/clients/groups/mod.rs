//! Watches the groups of shared subscriptions: ends the connections of members that hang, and reports messages that are stuck.
//!
//! | module | responsibility |
//! |---|---|
//! | `ages` | the time since a message was published |
//! | `gaps` | notices of lost messages |
//! | `timeouts` | members that acknowledge nothing |
//! | `stuck` | the oldest message of each group: metrics, alarm and log |

mod ages;
mod gaps;
pub mod reach;
mod stuck;
mod timeouts;

use std::sync::Arc;
use std::time::Duration;

use banyan_alarms::AlarmKind;
use banyan_broker::Closing;
use banyan_runtime::blocking;
use banyan_runtime::metrics::Families;
use banyan_runtime::metrics::sample::gauge;
use parking_lot::Mutex;
use tokio::time::{Instant, MissedTickBehavior};

pub use self::ages::Ages;
use self::ages::Samples;
use self::stuck::{Report, Stuck};
use self::timeouts::Timeouts;
use crate::layers::Layers;

const INTERVAL: Duration = Duration::from_secs(1);

/// The groups as this node has last seen them.
pub struct Groups {
    layers: Layers,
    samples: Mutex<Samples>,
    report: Mutex<Report>,
}

impl Groups {
    pub(crate) fn new(layers: &Layers) -> Self {
        Self {
            layers: layers.clone(),
            samples: Mutex::default(),
            report: Mutex::default(),
        }
    }

    /// The ages of messages as of now.
    #[must_use]
    pub fn ages(&self) -> Ages {
        Ages {
            samples: self.samples.lock().clone(),
            now: Instant::now(),
            now_us: self.layers.replica.log_time_us(),
        }
    }

    pub(crate) async fn keep_watching(self: Arc<Self>) -> ! {
        let Layers {
            replica,
            broker,
            alarms,
            ..
        } = &self.layers;
        let mut tick = tokio::time::interval(INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut timeouts = Timeouts::default();
        let mut stuck = Stuck::default();
        loop {
            tick.tick().await;
            let node_id = replica.node_id();
            let is_leader = replica.is_leader();
            self.samples.lock().add(replica.applied().revision, Instant::now());
            let mut report = Report::default();
            if replica.has_groups() {
                let snapshot = replica.snapshot();
                let ages = self.ages();
                let connections = Arc::clone(broker);
                let late;
                (late, report, timeouts, stuck) = blocking::run(move || {
                    gaps::notify(&snapshot, &connections, node_id);
                    let late = timeouts.check(&snapshot, &connections, node_id, ages.now);
                    let report = stuck.check(&snapshot, &ages, is_leader);
                    (late, report, timeouts, stuck)
                })
                .await;
                for outbox in late.into_iter().filter_map(|fence| broker.connection(fence)) {
                    outbox.close_for(Closing::AckTimeout);
                }
            }
            alarms.set(AlarmKind::GroupStuck, node_id, report.alarm.take());
            *self.report.lock() = report;
        }
    }

    #[rustfmt::skip] // one line a row
    pub(crate) fn gather(&self, families: &mut Families) {
        let report = self.report.lock();
        families.add([
            gauge("banyan_group_waiting_messages", report.waiting_count, "Messages of all groups that no member has."),
            gauge("banyan_group_oldest", report.age, "Age of the oldest unacknowledged message of all groups.").seconds(),
            gauge("banyan_group_oldest_deliveries", u64::from(report.deliveries), "Deliveries of that message."),
        ]);
    }
}
