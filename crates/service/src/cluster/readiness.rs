//! Decides whether this node can serve clients.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use banyan_alarms::{AlarmKind, Alarms};
use banyan_broker::Broker;
use banyan_consensus::Replica;
use banyan_consensus::snapshot::SnapshotNeed;
use banyan_core::feature::FeatureLevel;
use banyan_origin::Origin;
use banyan_peer::Peers;
use banyan_security::Authenticator;
use banyan_views::Views;

use crate::cluster::drain::{Drain, DrainState};
use crate::cluster::feature::RAISE_TIMEOUT;
use crate::cluster::freshness::FreshnessMonitor;
use crate::layers::Layers;

/// The requests that a new member serves while it copies the state. Its access rules are missing or outdated until then.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WhileCopying {
    /// All: it begins with its cluster.
    All,
    /// Those for status and metrics.
    Monitoring,
    /// None that needs a right.
    Nothing,
}

/// The readiness of this node.
pub struct Readiness {
    replica: Arc<Replica>,
    peers: Peers,
    origin: Origin,
    alarms: Alarms,
    broker: Arc<Broker>,
    authenticator: Arc<Authenticator>,
    drain: Arc<Drain>,
    views: Arc<Views>,
    freshness: FreshnessMonitor,
    while_copying: WhileCopying,
    /// Whether requests may not use the state yet; cleared once the state shows this node as a member.
    is_hidden: AtomicBool,
}

impl Readiness {
    pub(crate) fn new(
        layers: &Layers,
        authenticator: &Arc<Authenticator>,
        drain: &Arc<Drain>,
        views: &Arc<Views>,
        while_copying: WhileCopying,
        freshness: FreshnessMonitor,
    ) -> Self {
        Self {
            replica: Arc::clone(&layers.replica),
            peers: layers.peers.clone(),
            origin: layers.origin.clone(),
            alarms: layers.alarms.clone(),
            broker: Arc::clone(&layers.broker),
            authenticator: Arc::clone(authenticator),
            drain: Arc::clone(drain),
            views: Arc::clone(views),
            freshness,
            while_copying,
            is_hidden: AtomicBool::new(while_copying != WhileCopying::All),
        }
    }

    /// Adds to `reason` the progress of the snapshot that this node needs, if it needs one.
    fn with_snapshot(&self, reason: &str) -> String {
        match self.replica.snapshot_need() {
            None => reason.to_owned(),
            Some(SnapshotNeed::Receiving { from }) => {
                format!("{reason}: it needs a snapshot, and receives it from node {from}")
            }
            Some(SnapshotNeed::NoRoom { .. }) => {
                format!("{reason}: it needs a snapshot, but its disk has no room for it")
            }
        }
    }

    /// Whether a request may use the state of this node; see [`WhileCopying`].
    ///
    /// # Errors
    /// The reason why it may not, as readable text.
    pub fn check_state(&self, is_monitoring: bool) -> Result<(), String> {
        let is_exempt = is_monitoring && self.while_copying == WhileCopying::Monitoring;
        if self.is_hidden.load(Ordering::Acquire) && !is_exempt {
            if !self.replica.has_own_origin() {
                return self.check();
            }
            // Restored data has the rules, but may never become that of a cluster.
            if self.peers.identity().ids().is_none() {
                return if is_monitoring { Ok(()) } else { self.check() };
            }
            self.is_hidden.store(false, Ordering::Release);
        }
        Ok(())
    }

    /// Waits a moment for the floor of the feature level, which a cluster reaches as soon as it has a leader. Only monitoring may use the
    /// state below it.
    ///
    /// # Errors
    /// The reason why the node is not ready, as readable text.
    pub async fn wait_for_floor(&self) -> Result<(), String> {
        // Boxed, so that the future of every request stays small.
        let reaches_floor = || Box::pin(self.replica.wait_for_level(FeatureLevel::FLOOR, RAISE_TIMEOUT));
        if self.replica.is_below_floor() && !reaches_floor().await {
            return self.check();
        }
        Ok(())
    }

    /// Whether this node has lost contact with a leader that has a quorum, or has had none yet.
    #[must_use]
    pub fn is_cut_off(&self) -> bool {
        self.alarms.is_raised(AlarmKind::NoQuorum) || self.replica.awaits_first_snapshot()
    }

    /// Waits until this node [is ready](Self::check), at most `timeout`; returns at once while it drains.
    ///
    /// # Errors
    /// The reason why it is not ready, as readable text.
    pub async fn wait(&self, timeout: Duration) -> Result<(), String> {
        let mut heard = self.freshness.heard.clone();
        let ready = async {
            loop {
                heard.mark_unchanged();
                if self.check().is_ok() {
                    return;
                }
                if heard.changed().await.is_err() {
                    std::future::pending::<()>().await;
                }
            }
        };
        tokio::select! {
            biased;
            () = self.drain.begins() => {}
            _ = tokio::time::timeout(timeout, ready) => {}
        }
        self.check()
    }

    /// As [`check`](Self::check), for load balancers and operators: after a start, they also wait for the indexes of views.
    ///
    /// # Errors
    /// The reason why the node is not ready, as readable text.
    pub fn check_with_views(&self) -> Result<(), String> {
        self.check()?;
        match self.views.awaited_index() {
            Some(view) => Err(format!("this node is building its index of the view {view}")),
            None => Ok(()),
        }
    }

    /// Lets the views find out which indexes to wait for, once the state is current.
    pub(crate) async fn await_indexes(self: Arc<Self>) {
        let mut heard = self.freshness.heard.clone();
        while self.check().is_err() {
            if heard.changed().await.is_err() {
                return;
            }
        }
        self.views.await_indexes().await;
    }

    /// Whether this node can serve writes and linearizable reads, according to its own information.
    ///
    /// # Errors
    /// The reason why it cannot, as readable text.
    pub fn check(&self) -> Result<(), String> {
        match self.drain.state() {
            DrainState::Serving => {}
            DrainState::Draining => {
                return Err(format!("draining: {} clients left", self.broker.client_count()));
            }
            DrainState::ReadyToStop => return Err("drained: ready to stop".to_owned()),
        }
        if self.replica.member_goals().is_leaving(self.replica.node_id()) {
            return Err("this node is leaving the cluster".to_owned());
        }
        if let Some(reason) = self.peers.identity().wait_reason() {
            return Err(format!("this node has no cluster yet: {reason}"));
        }
        if self.replica.is_below_floor() && self.replica.has_data() {
            return Err(self.with_snapshot(&format!(
                "this node has not joined the cluster yet: its state is at feature level {}, and reaches level {} once a majority of the \
                 voters runs this version",
                self.replica.feature_level(),
                FeatureLevel::FLOOR
            )));
        }
        if !*self.origin.is_open().borrow() {
            return Err(self.with_snapshot("this node has not joined the cluster yet"));
        }
        if self.replica.leadership().leader.is_none() {
            return Err("no quorum: no leader is known".to_owned());
        }
        if self.is_cut_off() {
            return Err("this node has no contact with a leader that has a quorum".to_owned());
        }
        if !self.freshness.is_current() {
            return Err(self.with_snapshot("this node lags behind the cluster"));
        }
        if self.origin.is_stuck() {
            return Err("the writes of this node do not get through".to_owned());
        }
        if self.authenticator.is_waiting() {
            return Err("the first administrator (`admin_password_file`) does not exist yet".to_owned());
        }
        Ok(())
    }
}
