//! The checks of a data directory at the start: whether it fits the settings, and may still be used.

use banyan_service::components::Components;
use banyan_settings::{Entry, Settings};
use banyan_storage::disk::Disk;
use banyan_storage::diverged;

use super::founding::{Founding, Record};
use super::{RunError, files, join};

/// Checks that the data directory fits the settings, and joins the cluster of the settings at the first start. Returns the
/// node's id.
///
/// # Errors
/// The cluster refused or was not reached, the directory belongs to another cluster or was removed from its own, or the
/// settings do not define how to enter.
pub(super) async fn enter(settings: &Settings, components: &Components) -> Result<u64, RunError> {
    let (disk, data_dir) = (&*components.disk, &settings.data_dir);
    if files::read(disk, &data_dir.join(files::REMOVED))?.is_some() {
        return Err(removed(settings));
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
        (None, Entry::Join(addresses, token)) => {
            let (node_id, ids) = join::request_admission(settings, components, addresses, token).await?;
            files::write_number(disk, &data_dir.join(files::NODE_ID), node_id)?;
            Record::Founded(Founding::joined(ids)).write(disk, data_dir)?;
            Ok(node_id)
        }
        (None, Entry::None) => Err(RunError::Settings(format!(
            "{} contains no node yet; configure how it enters a cluster: `join` and `join_token` (from `banyanctl member add`) to \
             join one, or `bootstrap = true` with `members` to create one",
            data_dir.display()
        ))),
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
    let mark = diverged::read(disk, &settings.data_dir);
    match mark.map_err(|error| files::unreadable(&settings.data_dir, &error))? {
        None => Ok(()),
        Some(reason) => Err(RunError::DataDirectory(format!(
            "{} must not be used any more: {reason}; {}",
            settings.data_dir.display(),
            banyan_storage::fatal::NEVER_AGAIN
        ))),
    }
}
