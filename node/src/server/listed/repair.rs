//! A listed node with damaged data gives up its id, and enters again with an empty directory.
//!
//! That is safe only while the other members have everything, which they show by having a leader without this node.

use std::time::Duration;

use banyan_service::components::Components;
use banyan_service::members::quorum;
use banyan_settings::node_list::ListSettings;
use banyan_settings::{Entry, Settings};
use banyan_storage::verdict::DirectoryVerdict;
use tokio::time::Instant;

use super::aside::directories;
use super::report::{Poller, Report};
use crate::server::founding::Record;
use crate::server::listeners::Listeners;
use crate::server::{Ending, RunError, enter, files};

/// Time for the others to start, or to elect a leader.
const MAJORITY_TIMEOUT: Duration = Duration::from_secs(30);
/// Pause between two rounds of polls.
const PAUSE: Duration = Duration::from_millis(300);
/// A machine that keeps damaging its data must not fill its disk with copies.
const DAMAGED_COPIES_MAX: usize = 3;

/// Handles the `error` of a start. If it is damage that the cluster can repair, marks the data directory so that the next start moves it aside.
///
/// # Errors
/// `error` in all other cases.
pub async fn repair(settings: &Settings, components: &Components, error: RunError) -> Result<Ending, RunError> {
    let (Entry::Listed(list), true) = (&settings.entry, error.is_damage()) else {
        return Err(error);
    };
    if let Err(reason) = check_possible(settings, components, list, &error).await {
        tracing::error!(reason, "this damaged node cannot take a fresh copy");
        return Err(error);
    }
    tracing::warn!(
        node = settings.node_id,
        "replacing this damaged node automatically, since the other members have a quorum"
    );
    let (disk, data_dir) = (&*components.disk, &settings.data_dir);
    let written = DirectoryVerdict::Damaged.write(disk, data_dir, &error.to_string());
    written
        .map_err(|cause| RunError::DataDirectory(format!("{error}. Its data directory cannot be written: {cause}")))?;
    enter::mark_removed(settings, disk).map(|()| Ending::Restart)
}

async fn check_possible(
    settings: &Settings,
    components: &Components,
    list: &ListSettings,
    error: &RunError,
) -> Result<(), String> {
    let (disk, data_dir) = (&*components.disk, &settings.data_dir);
    let kept = directories(data_dir).take_while(|aside| disk.read(&aside.join(files::REMOVED)).is_ok());
    if kept
        .filter(|aside| matches!(DirectoryVerdict::Damaged.read(disk, aside), Ok(Some(_))))
        .count()
        >= DAMAGED_COPIES_MAX
    {
        return Err(format!(
            "its data was damaged {DAMAGED_COPIES_MAX} times before: check the disk and the memory of this machine, delete the directories \
             removed-N, and start the node again"
        ));
    }
    let own_address = settings.peer_advertise.as_str();
    let others = Vec::from_iter(list.nodes.addresses().filter(|address| *address != own_address));
    let needed = quorum(others.len() + 1);
    if !list.nodes.contains(own_address) || others.len() < needed {
        return Err("that needs a list of at least three nodes, with this one among them".to_owned());
    }
    let record = Record::read(disk, data_dir).map_err(|error| error.to_string())?;
    let founding_id = match record.as_ref().and_then(Record::founding) {
        Some(founding) => founding.id,
        None => return Err("it has not entered a cluster".to_owned()),
    };
    let net = Listeners::peer_net(settings, components).map_err(|error| error.to_string())?;
    let poller = Poller {
        net: &*net,
        secret: &list.secret,
        random: &*components.random,
        node_id: settings.node_id,
    };
    let is_sound = |report: &&Report| {
        let membership = report
            .membership()
            .filter(|membership| membership.founding.id == founding_id);
        membership
            .and_then(|membership| membership.leader)
            .is_some_and(|leader| leader != settings.node_id)
    };
    tracing::error!(%error, "waiting for a quorum of the other members, to take a fresh copy");
    let deadline = Instant::now() + MAJORITY_TIMEOUT;
    while Instant::now() < deadline {
        let reports = futures_util::future::join_all(others.iter().map(|address| poller.poll(address, None))).await;
        if reports.iter().flatten().filter(is_sound).count() >= needed {
            return Ok(());
        }
        tokio::time::sleep(PAUSE).await;
    }
    Err("the other members have no quorum without it: start them, and then start this node again".to_owned())
}
