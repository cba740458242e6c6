//! How a node enters its cluster: the checks of its data directory at the start, and the search for a cluster if it has none.

use std::sync::Arc;

use banyan_peer::PeerNet;
use banyan_service::components::Components;
use banyan_settings::{Entry, Settings};
use banyan_storage::disk::Disk;
use banyan_storage::fatal::{Fatal, FatalError};
use banyan_storage::owner::Owner;
use banyan_storage::verdict::DirectoryVerdict;

use super::founding::{Founder, Founding, Record};
use super::listed::ListedNode;
use super::{RunError, files, join, listed};

/// Checks that the data directory fits the settings, and joins the cluster of the settings at the first start. Returns the
/// node's id.
///
/// # Errors
/// The cluster refused or was not reached, the directory belongs to another cluster or was removed from its own, or the
/// settings do not define how to enter.
pub(super) async fn enter(settings: &Settings, components: &Components) -> Result<u64, RunError> {
    let (disk, data_dir) = (&*components.disk, &settings.data_dir);
    if files::read(disk, &data_dir.join(files::REMOVED))?.is_some() {
        let Entry::Listed(_) = settings.entry else {
            return Err(removed(settings));
        };
        listed::set_aside(disk, data_dir, components.random.next_u64())?;
    }
    let founding_id = match Record::read(disk, data_dir)?.as_ref().and_then(Record::founding) {
        Some(founding) => Some(founding.ids().founding_id),
        None => files::read_number(disk, &data_dir.join(files::CLUSTER_ID))?,
    };
    match (founding_id, &settings.entry) {
        (Some(own), Entry::Join(_, token)) if token.cluster_id != own => Err(RunError::Settings(format!(
            "data directory {} belongs to cluster {own:016x}, but `join_token` is for cluster {:016x}; give this node an empty \
             data directory, or remove `join` and `join_token`",
            data_dir.display(),
            token.cluster_id,
        ))),
        (Some(_), _) if settings.node_id == Settings::NO_NODE_ID => Err(RunError::Settings(format!(
            "{} belongs to a cluster, but its file `node-id` is missing; set `node_id` to the id that this node had",
            data_dir.display()
        ))),
        (Some(_), _) | (None, Entry::Bootstrap(_)) => Ok(settings.node_id),
        // The id is not stored, because it only stays if the node becomes a founder.
        (None, Entry::Listed(list)) => Ok(list.nodes.first_id(settings.peer_advertise.as_str())),
        (None, Entry::Join(addresses, token)) => {
            let (node_id, ids) = join::request_admission(settings, components, addresses, token).await?;
            files::write_number(disk, &data_dir.join(files::NODE_ID), node_id)?;
            Record::Founded(Founding::joined(ids)).write(disk, data_dir)?;
            Ok(node_id)
        }
        (None, Entry::None) => Err(RunError::Settings(format!(
            "{} contains no node yet; configure how it enters a cluster: `nodes` with the addresses of all its nodes, `join` and \
             `join_token` (from `banyanctl member add`) to join one, or `bootstrap = true` with `members` to create one",
            data_dir.display()
        ))),
    }
}

/// The cluster of the data directory, if it has one.
pub(super) fn owner(settings: &Settings, disk: &dyn Disk) -> Result<Option<Owner>, RunError> {
    if let Some(founding) = Record::read(disk, &settings.data_dir)?
        .as_ref()
        .and_then(Record::founding)
    {
        return Ok(Some(founding.owner()));
    }
    let cluster_id = files::read_number(disk, &settings.data_dir.join(files::CLUSTER_ID))?;
    Ok(cluster_id.map(Owner::of_cluster))
}

/// Whether the id in the data directory belongs to the node. On the new disk of a member, a start with its former settings stores the
/// former id and is refused. The node must then be able to join under a new one.
#[must_use]
pub fn stored_id_counts(settings: &Settings, disk: &dyn Disk) -> bool {
    let data_dir = &settings.data_dir;
    let has_only_waited = matches!(Record::read(disk, data_dir), Ok(Some(Record::Waiting { .. })))
        && matches!(files::read(disk, &data_dir.join(files::CLUSTER_ID)), Ok(None));
    !(has_only_waited && matches!(settings.entry, Entry::Join(..)))
}

/// Founds or enters a cluster while the node runs, unless it has one. A failure stops the node.
pub(super) async fn find_cluster(founder: Arc<Founder>, listed: Option<Arc<ListedNode>>, net: PeerNet, fatal: Fatal) {
    let find = async {
        if let Some(listed) = listed {
            listed.wait_for_cluster().await?;
        }
        founder.run(&net).await
    };
    match find.await {
        Ok(()) => {}
        Err(RunError::Fatal(error)) => fatal.stop(error),
        Err(RunError::DataDirectory(error)) => fatal.stop(FatalError::Storage(error)),
        Err(error) => fatal.stop(FatalError::Consensus(error.to_string())),
    }
}

/// Marks the data directory as removed from the cluster.
pub(super) fn mark_removed(settings: &Settings, disk: &dyn Disk) -> Result<(), RunError> {
    files::write_number(disk, &settings.data_dir.join(files::REMOVED), settings.node_id)
}

/// The error of a node that was removed.
pub(super) fn removed(settings: &Settings) -> RunError {
    RunError::Removed {
        node_id: settings.node_id,
        data_dir: settings.data_dir.clone(),
    }
}

/// Refuses to start on a data directory whose state has diverged.
pub(super) fn refuse_diverged(settings: &Settings, disk: &dyn Disk) -> Result<(), RunError> {
    let mark = DirectoryVerdict::Diverged.read(disk, &settings.data_dir);
    match mark.map_err(|error| files::unreadable(&settings.data_dir, &error))? {
        None => Ok(()),
        Some(reason) => Err(RunError::DataDirectory(format!(
            "{} must not be used any more: {reason}; {}",
            settings.data_dir.display(),
            banyan_storage::fatal::NEVER_AGAIN
        ))),
    }
}
