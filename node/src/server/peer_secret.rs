//! The secrets that a node proves to its peers, and the moment from which it requires their proofs.

use std::sync::Arc;

use banyan_core::feature::{FeatureLevel, PROVES_SECRETS};
use banyan_peer::PeerNet;
use banyan_runtime::blocking;
use banyan_runtime::net::Net;
use banyan_runtime::tasks::Tasks;
use banyan_service::Layers;
use banyan_service::components::Components;
use banyan_settings::Settings;
use banyan_settings::node_list::JoinSecret;
use banyan_storage::fatal::{Fatal, FatalError};

use super::{RunError, files};

/// `net` with the secrets in `settings`. It requires proofs if an earlier start on this data has.
pub(super) fn net(settings: &Settings, components: &Components, net: Arc<dyn Net>) -> Result<PeerNet, RunError> {
    let former = settings.former_join_secret.as_ref().map(JoinSecret::as_str);
    if former.is_some() {
        tracing::warn!("peers with `former_join_secret` are accepted; remove it once all nodes have the new secret");
    }
    let net = PeerNet::new(
        net,
        Arc::clone(&components.random),
        settings.join_secret.as_str(),
        former,
    );
    if files::read(&*components.disk, &settings.data_dir.join(files::REQUIRES_SECRET))?.is_some() {
        net.require_proofs();
    }
    Ok(net)
}

/// Lets `net` require proofs once the replica has the level for it, and records that for later starts.
pub(super) fn require_from_level(settings: &Settings, layers: &Layers, net: &PeerNet, fatal: &Fatal, tasks: &Tasks) {
    let is_reached = |level: &FeatureLevel| *level >= PROVES_SECRETS;
    // Before the peer port is served. Restored data has the level, but not the file.
    if is_reached(&layers.replica.feature_level()) {
        net.require_proofs();
    }
    let (mut levels, net, fatal) = (layers.replica.follow_feature_level(), net.clone(), fatal.clone());
    let (disk, path) = (
        Arc::clone(&layers.components.disk),
        settings.data_dir.join(files::REQUIRES_SECRET),
    );
    tasks.spawn_finite(async move {
        if levels.wait_for(is_reached).await.is_err() {
            return;
        }
        net.require_proofs();
        let record = move || match files::read(&*disk, &path)? {
            Some(_) => Ok(()),
            None => files::write(&*disk, &path, &[]),
        };
        if let Err(error) = blocking::run(record).await {
            fatal.stop(FatalError::Storage(error.to_string()));
        }
    });
}
