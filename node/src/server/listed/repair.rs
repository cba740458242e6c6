//! A listed node with damaged data gives up its id, and enters again with an empty directory.
//!
//! That is safe only while the other members have everything, which they show by having a leader without this node. Until then it waits,
//! without a time limit, and reports its condition to the members and on its own ports.

use std::sync::Arc;
use std::time::Duration;

use banyan_alarms::damage::{ANNOUNCE_INTERVAL, Outlook};
use banyan_peer::{Channel, ClusterIdentity, ClusterIds, PeerHandler, PeerNet, PeerStream, Response};
use banyan_service::cluster::members::quorum;
use banyan_service::components::Components;
use banyan_settings::node_list::{ListSettings, NodeList};
use banyan_settings::{Entry, Settings};
use banyan_storage::fatal::{DAMAGE_REMEDY, Fatal};
use banyan_storage::repairs::RepairKind;
use banyan_storage::verdict::DirectoryVerdict;
use bytes::Bytes;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::aside::directories;
use super::entry_rules::quorum_without;
use super::read_list;
use super::report::{DAMAGED, Poller};
use crate::server::announce::Announcer;
use crate::server::founding::{Founding, Record};
use crate::server::listeners::Listeners;
use crate::server::{Ending, RunError, enter, files, membership};

/// Pause between two rounds of polls.
const PAUSE: Duration = Duration::from_millis(300);
/// A machine that keeps damaging its data must not keep the cluster busy with copies.
const DAMAGED_COPIES_MAX: usize = 3;

/// Handles the damage that `error` describes. If the cluster can repair it, waits until that is safe, and marks the data directory so that
/// the next start moves it aside. The ports of the node must be closed.
///
/// # Errors
/// `error` in all other cases.
pub async fn repair(settings: &Settings, components: &Components, error: RunError) -> Result<Ending, RunError> {
    let (disk, data_dir) = (&*components.disk, &settings.data_dir);
    let record = Record::read(disk, data_dir).ok().flatten();
    let Some(ids) = record.as_ref().and_then(Record::founding).map(Founding::ids) else {
        return Err(error);
    };
    let node = DamagedNode {
        settings,
        components,
        ids,
        cause: cause_of(&error),
    };
    let Entry::Listed(list) = &settings.entry else {
        node.announce_stop(Outlook::REPLACE).await;
        return Err(error);
    };
    if let Err(reason) = node.check_possible(&list.nodes) {
        tracing::error!(reason, "this damaged node cannot take a fresh copy");
        node.announce_stop(Outlook::Stops(&reason)).await;
        return Err(error);
    }
    tracing::error!(%error, "waiting for a quorum of the other members, to take a fresh copy");
    Box::pin(node.wait_for_quorum(list)).await?;
    tracing::warn!(
        node = settings.node_id,
        "replacing this damaged node automatically, since the other members have a quorum"
    );
    let written = DirectoryVerdict::Damaged.write(disk, data_dir, &error.to_string());
    written
        .map_err(|cause| RunError::DataDirectory(format!("{error}. Its data directory cannot be written: {cause}")))?;
    enter::mark_removed(settings, disk)?;
    RepairKind::Node.record(disk, data_dir, components.clock.now_us(), &node.cause);
    Ok(Ending::Restart)
}

/// The text of `error` without its general remedy.
fn cause_of(error: &RunError) -> String {
    let text = error.to_string().replace(DAMAGE_REMEDY, "");
    let text = text.trim_start_matches("the data of this node is damaged: ");
    text.trim_end_matches([';', '.', ' ']).to_owned()
}

/// A member whose start has failed for damage.
struct DamagedNode<'a> {
    settings: &'a Settings,
    components: &'a Components,
    ids: ClusterIds,
    cause: String,
}

impl DamagedNode<'_> {
    fn address(&self) -> &str {
        self.settings.peer_advertise.as_str()
    }

    fn others(&self, addresses: impl IntoIterator<Item = impl Into<String>>) -> Vec<String> {
        let addresses = addresses.into_iter().map(Into::into);
        addresses.filter(|address| address != self.address()).collect()
    }

    /// Fails if no waiting would help.
    fn check_possible(&self, nodes: &NodeList) -> Result<(), String> {
        let disk = &*self.components.disk;
        let kept = directories(&self.settings.data_dir)
            .take_while(|aside| disk.read(&aside.join(files::REMOVED)).is_ok())
            .filter(|aside| matches!(DirectoryVerdict::Damaged.read(disk, aside), Ok(Some(_))));
        if kept.count() >= DAMAGED_COPIES_MAX {
            return Err(format!(
                "its data was damaged {DAMAGED_COPIES_MAX} times before: check the disk and the memory of this machine, delete the directories \
                 removed-N, and start the node again"
            ));
        }
        let other_count = self.others(nodes.addresses()).len();
        if !nodes.contains(self.address()) || other_count < quorum(other_count + 1) {
            return Err("a fresh copy needs a list of at least three nodes, with this one among them. If the other members have no \
                        quorum, run `banyanctl recover` on a sound one, or restore a backup"
                .to_owned());
        }
        Ok(())
    }

    async fn announce_stop(&self, outlook: Outlook<'_>) {
        let Ok(net) = Listeners::peer_net(self.settings, self.components) else {
            return;
        };
        let others = self.others(membership::configured_addresses(&self.settings.entry));
        let announcer = Announcer::new(self.settings, net, self.ids);
        announcer.announce(&others, &outlook.with_cause(&self.cause)).await;
    }

    /// Returns once the other members have a quorum. Answers on the ports of the node meanwhile.
    async fn wait_for_quorum(&self, list: &ListSettings) -> Result<(), RunError> {
        let listeners = Listeners::open(self.settings, self.components).await?;
        let (tasks, reload) = (Fatal::default().tasks(), watch::Sender::new(()));
        listeners.certificates.follow(&reload, &tasks);
        let net = listeners.peer_net;
        let announcer = Announcer::new(self.settings, net.clone(), self.ids);
        let waiting = Waiting {
            nodes: watch::Sender::new(list.nodes.clone()),
            obstacle: watch::Sender::new(String::new()),
            answer: watch::Sender::new(String::new()),
        };
        self.report(&waiting, "it is polling them");
        // Without a cluster's identity, the port refuses every connection but those of polls.
        let (identity, stop) = (ClusterIdentity::default(), CancellationToken::new());
        let _stop_on_drop = stop.clone().drop_guard();
        tasks.spawn_finite(banyan_peer::serve(
            listeners.peer,
            self.settings.node_id,
            identity,
            net.clone(),
            Arc::new(DamagedPeer),
            stop,
        ));
        tokio::select! {
            biased;
            () = self.poll_until_quorum(list, &net, &waiting) => {}
            never = self.keep_announcing(&announcer, &waiting) => never,
            never = listeners.clients.answer_unavailable(waiting.answer.subscribe()) => match never {},
        }
        let others = self.others(waiting.nodes.borrow().addresses());
        announcer
            .announce(&others, &Outlook::Rejoins.with_cause(&self.cause))
            .await;
        Ok(())
    }

    async fn poll_until_quorum(&self, list: &ListSettings, net: &PeerNet, waiting: &Waiting) {
        let poller = Poller {
            net,
            secret: &list.secret,
            random: &*self.components.random,
            node_id: self.settings.node_id,
        };
        loop {
            if let Some(path) = &list.file
                && let Ok(nodes) = read_list(&self.components.disk, path).await
            {
                waiting.nodes.send_replace(nodes);
            }
            let others = self.others(waiting.nodes.borrow().addresses());
            let polls = others.into_iter().map(async |address| {
                let report = poller.poll(&address, None).await;
                (address, report)
            });
            let reports = futures_util::future::join_all(polls).await.into_iter().collect();
            match quorum_without(
                self.address(),
                Some(self.settings.node_id),
                self.ids.founding_id,
                &reports,
            ) {
                Ok(()) => return,
                Err(obstacle) if obstacle == *waiting.obstacle.borrow() => {}
                Err(obstacle) => {
                    tracing::warn!(obstacle, "this damaged node keeps waiting");
                    self.report(waiting, &obstacle);
                }
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    fn report(&self, waiting: &Waiting, obstacle: &str) {
        waiting.obstacle.send_replace(obstacle.to_owned());
        // Without the cause, which names files: these clients are not authenticated.
        let answer = format!(
            "node {} is damaged; {}",
            self.settings.node_id,
            Outlook::Waits(obstacle)
        );
        waiting.answer.send_replace(answer);
    }

    async fn keep_announcing(&self, announcer: &Announcer, waiting: &Waiting) -> ! {
        loop {
            let others = self.others(waiting.nodes.borrow().addresses());
            let text = Outlook::Waits(&waiting.obstacle.borrow()).with_cause(&self.cause);
            tokio::join!(
                announcer.announce(&others, &text),
                tokio::time::sleep(ANNOUNCE_INTERVAL)
            );
        }
    }
}

/// The latest findings of a node that waits.
struct Waiting {
    nodes: watch::Sender<NodeList>,
    obstacle: watch::Sender<String>,
    /// The reason that clients get.
    answer: watch::Sender<String>,
}

/// Answers polls with an error, so that this node counts as one that has not answered.
struct DamagedPeer;

impl PeerHandler for DamagedPeer {
    fn on_request(&self, from: u64, _channel: Channel, _kind: u8, body: Bytes) -> Response {
        self.on_founding(from, body)
    }

    fn on_message(&self, _from: u64, _channel: Channel, _kind: u8, _body: Bytes) {}

    fn on_stream(&self, _from: u64, _channel: Channel, _kind: u8, stream: PeerStream) {
        stream.sender.fail(DAMAGED);
    }

    fn on_founding(&self, _from: u64, _body: Bytes) -> Response {
        Box::pin(std::future::ready(Err(DAMAGED.to_owned())))
    }
}
