//! A node whose state is damaged and whose log is sound keeps its id, and votes while the state is replaced. ADR 30 gives the reasons.
//!
//! It records the damage in the file `damaged`, and restarts. As long as that file names the state, the node runs a
//! [`StatelessReplica`] and serves no client. With a sound state it removes the file, and restarts again.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use banyan_alarms::vitals::VITALS;
use banyan_alarms::{AlarmKind, Alarms};
use banyan_consensus::stateless::{Outcome, Phase, StatelessReplica};
use banyan_peer::{Channel, ClusterIdentity, DataLossCheck, PeerHandler, PeerStream, Peers, Response, kinds};
use banyan_service::cluster::members::ADDRESS;
use banyan_service::cluster::status::{NodeStatus, STATUS};
use banyan_service::components::Components;
use banyan_service::peer_requests::ServiceRequests;
use banyan_settings::{Entry, Settings};
use banyan_storage::disk::Disk;
use banyan_storage::fatal::{Fatal, FatalError};
use banyan_storage::repairs::RepairKind;
use banyan_storage::verdict::DirectoryVerdict;
use bytes::Bytes;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::founding::Record;
use super::listeners::Listeners;
use super::part_settings::{alarm_settings, replica_settings};
use super::{Ending, RunError, enter, files, membership};

/// The beginning of the file `damaged` if the damage is in the state.
const OF_STATE: &str = "state: ";
/// Interval at which the node looks for members that have moved, and time limit of each request for that.
const ADDRESS_INTERVAL: Duration = Duration::from_secs(1);

/// The recorded damage of the state, if there is any.
pub(super) fn recorded(settings: &Settings, disk: &dyn Disk) -> Result<Option<String>, RunError> {
    let verdict = DirectoryVerdict::Damaged.read(disk, &settings.data_dir);
    let verdict = verdict.map_err(|error| files::unreadable(&settings.data_dir, &error))?;
    Ok(verdict.and_then(|text| Some(text.strip_prefix(OF_STATE)?.to_owned())))
}

/// Records the damage for the next start.
pub(super) fn record(settings: &Settings, disk: &dyn Disk, reason: &str) -> Result<Ending, RunError> {
    let written = DirectoryVerdict::Damaged.write(disk, &settings.data_dir, &format!("{OF_STATE}{reason}"));
    written.map(|()| Ending::Restart).map_err(|cause| {
        RunError::DataDirectory(format!(
            "the state of this node is damaged: {reason}. Its data directory cannot be written: {cause}"
        ))
    })
}

/// Runs the node without its state, whose damage is `reason`, until it has a sound one. Cancelling it has the effect of a crash.
///
/// # Errors
/// [`FatalError::Damaged`] if the state cannot be replaced; others as for any node.
pub(super) async fn replace(settings: &Settings, components: &Components, reason: String) -> Result<Ending, RunError> {
    let (disk, data_dir) = (&*components.disk, &settings.data_dir);
    let damage = match run_stateless(settings, components, &reason).await? {
        End::Removed => {
            enter::mark_removed(settings, disk)?;
            return match settings.entry {
                Entry::Listed(_) => Ok(Ending::Restart),
                _ => Err(enter::removed(settings)),
            };
        }
        End::Searched(Outcome::NoSource(damage)) => return Err(FatalError::Damaged(damage).into()),
        End::Searched(Outcome::Sound) => None,
        End::Searched(Outcome::Replaced) => Some(reason),
    };
    match damage {
        None => tracing::warn!("no damage is left; check the disk, its connection and the memory of this machine"),
        Some(reason) => {
            tracing::warn!(
                reason,
                "damaged state replaced; check the disk and the memory of this machine"
            );
            RepairKind::State.record(disk, data_dir, components.clock.now_us(), &reason);
        }
    }
    let verdict = data_dir.join(DirectoryVerdict::Damaged.file());
    let removed = disk.remove(&verdict).and_then(|()| disk.sync_dir(data_dir));
    removed.map_err(|error| FatalError::Storage(format!("{}: {error}", verdict.display())))?;
    Ok(Ending::Restart)
}

/// The end of the time without a state.
enum End {
    Searched(Outcome),
    Removed,
}

async fn run_stateless(settings: &Settings, components: &Components, reason: &str) -> Result<End, RunError> {
    let no_source = || Ok(End::Searched(Outcome::NoSource(reason.to_owned())));
    let record = Record::read(&*components.disk, &settings.data_dir)?;
    let Some(founding) = record.as_ref().and_then(Record::founding) else {
        return no_source();
    };
    let listeners = Listeners::open(settings, components).await?;
    let (node_id, identity, fatal) = (settings.node_id, ClusterIdentity::default(), Fatal::default());
    identity.set_founded(founding.ids());
    let peers = Peers::new(node_id, identity.clone(), listeners.peer_net.clone());
    let opening = StatelessReplica::open(
        replica_settings(settings, Some(founding.owner()), components.random.next_u64()),
        &settings.data_dir,
        components.of_replica(),
        settings.catch_up_rate_max,
        peers.clone(),
        fatal.clone(),
    );
    let Some(replica) = Box::pin(opening)
        .await
        .map_err(|error| RunError::of_opening(error, &fatal))?
    else {
        return no_source();
    };
    let alarms = Alarms::new(node_id, alarm_settings(settings), Arc::clone(&components.clock));
    let node = Arc::new(StatelessNode {
        settings: settings.clone(),
        reason: reason.to_owned(),
        condition: watch::Sender::default(),
        service: ServiceRequests::new(alarms.clone()),
        alarms,
        replica,
        peers,
    });
    node.report(&Phase::Checking);
    let (tasks, reload, stop_peers) = (fatal.tasks(), watch::Sender::new(()), CancellationToken::new());
    listeners.certificates.follow(&reload, &tasks);
    let handler = Arc::clone(&node);
    let serving = banyan_peer::serve(
        listeners.peer,
        node_id,
        identity,
        listeners.peer_net,
        handler,
        stop_peers.clone(),
    );
    let running = async {
        let (report, mut removed) = (|phase| node.report(&phase), node.peers.removed());
        let end = tokio::select! {
            biased;
            error = fatal.wait() => Err(error.into()),
            _ = removed.wait_for(|is_removed| *is_removed) => Ok(End::Removed),
            outcome = node.replica.find_state(&report) => outcome.map(End::Searched).map_err(RunError::from),
            () = node.keep_addresses() => Err(FatalError::Duplicate(node_id).into()),
            _ = listeners.clients.answer_unavailable(node.condition.subscribe()) => Err(FatalError::TaskEnded("clients").into()),
        };
        stop_peers.cancel();
        end
    };
    let ((), end) = futures_util::future::join(serving, Box::pin(running)).await;
    node.replica.shutdown().await;
    fatal.error().map_or(end, |error| Err(error.into()))
}

/// The parts of a node that run without a state.
struct StatelessNode {
    settings: Settings,
    reason: String,
    /// The answer to clients. They cannot log in, so it names no path.
    condition: watch::Sender<String>,
    replica: StatelessReplica,
    peers: Peers,
    alarms: Alarms,
    service: ServiceRequests,
}

impl StatelessNode {
    fn report(&self, phase: &Phase) {
        let condition = format!("the state of this node is damaged; {phase}");
        if *self.condition.borrow() != condition {
            tracing::warn!(%phase, "running without a state");
            let detail = format!("{phase}; cause: {}", self.reason);
            self.alarms.set(AlarmKind::Damaged, self.settings.node_id, Some(detail));
            self.condition.send_replace(condition);
        }
    }

    fn status(&self) -> NodeStatus {
        let log = self.replica.log();
        NodeStatus {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            feature_level_max: self.settings.feature_level_max.number(),
            term: log.vote().map_or(0, |vote| vote.term),
            last_log_index: log.ends().1.map_or(0, |last| last.index),
            purged_index: log.purged_index(),
            not_ready: Some(self.condition.borrow().clone()),
            ..NodeStatus::default()
        }
    }

    /// Finds members that have moved, and announces the address of this node if it has. Returns if this node is a copy of a running one.
    async fn keep_addresses(&self) {
        let (node_id, address) = (self.settings.node_id, self.settings.peer_advertise.to_string());
        loop {
            let members = self.replica.members();
            let (own, others): (Vec<_>, Vec<_>) = members.iter().partition(|member| member.node_id == node_id);
            let former = own.first().map(|own| &own.peer_address);
            let former = former.filter(|former| **former != address && self.settings.peer_advertise.port() != 0);
            if let Some(former) = former.filter(|_| !others.is_empty()) {
                if self.peers.has_original_at(former).await {
                    return;
                }
                let sent = others
                    .iter()
                    .map(|other| ADDRESS.send(&self.peers, other.node_id, &address, ADDRESS_INTERVAL));
                futures_util::future::join_all(sent).await;
            }
            tokio::time::sleep(ADDRESS_INTERVAL).await;
            if others
                .iter()
                .any(|other| !self.peers.is_connected(other.node_id, Channel::Control))
            {
                membership::find_moved_members(&self.peers, &self.settings.entry).await;
            }
        }
    }
}

impl PeerHandler for StatelessNode {
    fn data_loss_check(&self) -> &dyn DataLossCheck {
        self.replica.data_loss_check()
    }

    fn peers(&self) -> Option<&Peers> {
        Some(&self.peers)
    }

    fn on_request(&self, from: u64, channel: Channel, kind: u8, body: Bytes) -> Response {
        let answer = match kind {
            kinds::STATUS => Some(STATUS.answer(&body, |()| ready(Ok(self.status())))),
            kinds::VITALS => {
                let mut vitals = self.alarms.vitals();
                // No leader hands over to a draining node.
                vitals.is_draining = true;
                Some(VITALS.answer(&body, |()| ready(Ok(vitals))))
            }
            kinds::COMMON_SETTINGS => self.service.on_request(from, kind, &body),
            _ => None,
        };
        answer.unwrap_or_else(|| self.replica.on_request(from, channel, kind, &body))
    }

    /// Batches are for a leader, and events for subscribers.
    fn on_message(&self, _from: u64, _channel: Channel, _kind: u8, _body: Bytes) {}

    fn on_stream(&self, from: u64, channel: Channel, kind: u8, stream: PeerStream) {
        self.replica.on_stream(from, channel, kind, stream);
    }

    fn on_founding(&self, _from: u64, _body: Bytes) -> Response {
        Box::pin(ready(Err("it is replacing its damaged state".to_owned())))
    }
}
