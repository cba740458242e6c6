//! Measures how current this node's state is, and ends the subscriptions that an outdated state would deceive.
//!
//! A node that has lost contact with a quorum, or cannot apply, delivers nothing. To a subscriber that looks like a quiet topic. So after
//! `node_lost_s`, when the cluster counts the node's clients as disconnected, the node disconnects its subscribers too.
//!
//! The age of the state is that of the last confirmation by the leader whose index this node has applied.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use banyan_broker::{Broker, Closing, Outbox};
use banyan_consensus::Replica;
use banyan_core::state::StateSnapshot;
use banyan_core::topic::TopicFilter;
use banyan_runtime::tasks::Tasks;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior};

use crate::layers::Layers;

/// A node is not current if it needs longer than this to apply entries that it knows to be committed.
const APPLY_LAG_MAX: Duration = Duration::from_secs(1);
const INTERVAL: Duration = Duration::from_millis(100);
/// The most committed indexes that wait for apply. Further ones are not recorded, which overstates the age of the state.
const TARGETS_MAX: usize = 1_024;
/// A node is outdated only after so many checks in a row. A process that was suspended gets this time to find its cluster.
const STALE_CHECKS_MIN: u32 = 20;
/// Interval at which an outdated node looks for subscribers.
const ENDING_INTERVAL: Duration = Duration::from_secs(1);

/// A moment with [contact](Replica::contact).
#[derive(Debug, Clone, Copy)]
pub(crate) struct Heard {
    at: Instant,
    /// The time of its confirmation. That is older by up to two round trips and a pause, also in a healthy cluster.
    confirmed_at: Instant,
}

/// The age of this node's state. Cheap to clone.
#[derive(Clone)]
pub struct FreshnessMonitor {
    /// The last contact whose committed entries this node has applied. It changes ten times a second while the node is current, and
    /// never without contact.
    pub(crate) heard: watch::Receiver<Option<Heard>>,
    is_outdated: watch::Receiver<bool>,
}

impl FreshnessMonitor {
    /// The node is outdated once its state may be older than `node_lost`.
    pub(crate) fn new(layers: &Layers, node_lost: Duration, tasks: &Tasks) -> Self {
        let (heard_sender, heard) = watch::channel(None);
        let (outdated_sender, is_outdated) = watch::channel(false);
        let freshness = Self { heard, is_outdated };
        let replica = &layers.replica;
        let broker = Arc::clone(&layers.broker);
        tasks.spawn(
            "freshness",
            measure(Arc::clone(replica), node_lost, heard_sender, outdated_sender),
        );
        tasks.spawn(
            "outdated subscribers",
            freshness.clone().end_subscribers(Arc::clone(replica), broker),
        );
        freshness
    }

    /// Greatest possible age of this node's state: it has every write that was acknowledged longer ago. `None` if the node has not
    /// caught up since its start.
    #[must_use]
    pub fn staleness(&self) -> Option<Duration> {
        self.heard.borrow().map(|heard| heard.confirmed_at.elapsed())
    }

    /// Whether the node has had contact with the cluster within the last second, and has applied everything committed by then.
    #[must_use]
    pub fn is_current(&self) -> bool {
        self.heard
            .borrow()
            .is_some_and(|heard| heard.at.elapsed() <= APPLY_LAG_MAX)
    }

    /// Whether the state may be older than `node_lost_s`.
    #[must_use]
    pub fn is_outdated(&self) -> bool {
        *self.is_outdated.borrow()
    }

    /// Completes once the node [is outdated](Self::is_outdated).
    pub async fn outdated(&self) {
        if self
            .is_outdated
            .clone()
            .wait_for(|is_outdated| *is_outdated)
            .await
            .is_err()
        {
            // The node is stopping.
            std::future::pending::<()>().await;
        }
    }

    async fn end_subscribers(self, replica: Arc<Replica>, broker: Arc<Broker>) {
        loop {
            self.outdated().await;
            let snapshot = replica.snapshot();
            let mut outboxes = broker.connections();
            outboxes.retain(|outbox| outbox.close_reason().is_none() && expects_current_state(outbox, &snapshot));
            if !outboxes.is_empty() {
                tracing::warn!(
                    count = outboxes.len(),
                    "node is not current; disconnecting its subscribers"
                );
            }
            for outbox in &outboxes {
                outbox.close_for(Closing::Outdated);
            }
            // A snapshot keeps memory alive during the pause.
            drop((snapshot, outboxes));
            tokio::time::sleep(ENDING_INTERVAL).await;
        }
    }
}

/// Whether the topics of `filter` come from the cluster. Those of `$SYS` are the node's own, and report its trouble.
#[must_use]
pub fn is_of_cluster(filter: &TopicFilter) -> bool {
    filter.as_str().split('/').next() != Some("$SYS")
}

fn expects_current_state(outbox: &Outbox, snapshot: &StateSnapshot) -> bool {
    let has_stored_subscription = || {
        let session = snapshot.session(outbox.client_id());
        session.is_some_and(|session| {
            session
                .subscriptions
                .values()
                .any(|row| is_of_cluster(row.subscription.filter.filter()))
        })
    };
    outbox.expects_current_state() || has_stored_subscription()
}

async fn measure(
    replica: Arc<Replica>,
    node_lost: Duration,
    heard: watch::Sender<Option<Heard>>,
    is_outdated: watch::Sender<bool>,
) {
    let mut tick = tokio::time::interval(INTERVAL);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // Committed indexes that are not applied, each with the last time at which it was the highest.
    let mut targets = VecDeque::<(u64, Heard)>::new();
    let started = Instant::now();
    let mut last = Heard {
        at: started,
        confirmed_at: started,
    };
    let mut stale_count = 0_u32;
    loop {
        tick.tick().await;
        if let Ok(confirmation) = replica.contact().await
            && targets.len() < TARGETS_MAX
        {
            let index = replica.progress().committed_index.max(confirmation.index);
            targets.pop_back_if(|(last, _)| *last == index);
            let at = Instant::now();
            let confirmed_at = confirmation.at;
            targets.push_back((index, Heard { at, confirmed_at }));
        }
        let applied_index = replica.applied().index;
        while let Some((_, target)) = targets.pop_front_if(|(index, _)| *index <= applied_index) {
            last = target;
            heard.send_replace(Some(last));
        }
        stale_count = if last.at.elapsed() > APPLY_LAG_MAX {
            stale_count.saturating_add(1)
        } else {
            0
        };
        let is_so = last.confirmed_at.elapsed() > node_lost && stale_count >= STALE_CHECKS_MIN;
        is_outdated.send_if_modified(|was_so| std::mem::replace(was_so, is_so) != is_so);
    }
}
