//! Runs a node until it is shut down, fails, or is removed from its cluster.

use std::path::PathBuf;
use std::sync::Arc;

use banyan_consensus::replica::ReplicaOpenError;
use banyan_service::components::Components;
use banyan_settings::{Entry, Settings};
use banyan_storage::StoreOpenError;
use banyan_storage::fatal::{Fatal, FatalError};
use banyan_storage::log::LogError;
use banyan_storage::os_error::remedy_in;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{Server, damaged_state, enter, listed};

/// How a node has ended without an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// It has stopped on request.
    Stopped,
    /// It must start again with the same settings, because its id changes or its data is damaged. Every part of a running node depends on both.
    Restart,
}

/// The reason why a node did not start, or stopped by itself.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// A listener could not be opened.
    #[error("cannot listen on {address} for {service}: {error}{}", listen_remedy(error))]
    Listen {
        /// The protocol of the listener.
        service: &'static str,
        /// The address.
        address: String,
        /// The error of the operating system.
        error: std::io::Error,
    },
    /// The thread that exports spans could not be started.
    #[error("cannot start the export of spans: {0}")]
    Tracing(std::io::Error),
    /// Log or state could not be opened.
    #[error(transparent)]
    Open(ReplicaOpenError),
    /// The data directory cannot be used.
    #[error("{0}")]
    DataDirectory(String),
    /// The settings do not define how the node enters a cluster.
    #[error("{0}")]
    Settings(String),
    /// The cluster refused the node or could not be reached.
    #[error("{0}")]
    Refused(String),
    /// The node was removed from its cluster.
    #[error(
        "node {node_id} was removed from its cluster and cannot return under this id; to use this machine again, give \
         it an empty `data_dir` instead of {} and a join token (`banyanctl member add`)", data_dir.display()
    )]
    Removed {
        /// Id of the node.
        node_id: u64,
        /// Its data directory.
        data_dir: PathBuf,
    },
    /// A failure that stopped the node.
    #[error(transparent)]
    Fatal(#[from] FatalError),
}

impl From<ReplicaOpenError> for RunError {
    fn from(error: ReplicaOpenError) -> Self {
        match error {
            ReplicaOpenError::Fatal(error) => Self::Fatal(error),
            error => Self::Open(error),
        }
    }
}

fn listen_remedy(error: &std::io::Error) -> &'static str {
    match error.kind() {
        std::io::ErrorKind::AddrInUse => "; is another node running there?",
        _ => remedy_in(&error.to_string()),
    }
}

impl RunError {
    /// The reason why a replica did not open. Damage that the replay of the log meets ends the start of Raft, with an `error` that does not
    /// name it.
    pub(super) fn of_opening(error: ReplicaOpenError, fatal: &Fatal) -> Self {
        let damage = fatal.error().filter(FatalError::is_damage);
        damage.map_or_else(|| error.into(), Self::Fatal)
    }

    /// Whether stored bytes are wrong or missing.
    #[must_use]
    pub const fn is_damage(&self) -> bool {
        matches!(
            self,
            Self::Fatal(FatalError::Damaged(_) | FatalError::StateDamaged(_))
                | Self::Open(
                    ReplicaOpenError::Damaged(_)
                        | ReplicaOpenError::Log(LogError::Damaged { .. })
                        | ReplicaOpenError::Store(StoreOpenError::Damaged(_))
                )
        )
    }

    /// The exit code of the process.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Settings(_) => 2,
            Self::Refused(_)
            | Self::Removed { .. }
            | Self::Fatal(
                FatalError::DataGone(_) | FatalError::Removed(_) | FatalError::RolledBack(_) | FatalError::Duplicate(_),
            ) => 4,
            Self::Open(ReplicaOpenError::Consensus(_))
            | Self::Listen { .. }
            | Self::Tracing(_)
            | Self::Fatal(FatalError::Consensus(_) | FatalError::TaskEnded(_)) => 1,
            Self::Open(_)
            | Self::DataDirectory(_)
            | Self::Fatal(
                FatalError::Storage(_)
                | FatalError::Damaged(_)
                | FatalError::StateDamaged(_)
                | FatalError::Diverged(_)
                | FatalError::Level(_)
                | FatalError::OldMember { .. },
            ) => 3,
        }
    }
}

/// Runs a node until `shutdown` is cancelled and everything is stopped in order. Each notification of `reload` reloads
/// its certificates.
///
/// # Errors
/// The node did not start, or had to stop by itself.
pub async fn run(
    mut settings: Settings,
    components: Components,
    reload: watch::Receiver<()>,
    shutdown: CancellationToken,
) -> Result<Ending, RunError> {
    let entered = tokio::select! {
        () = shutdown.cancelled() => return Ok(Ending::Stopped),
        entered = enter::enter(&settings, &components) => entered,
    };
    settings.node_id = entered?;
    let disk = Arc::clone(&components.disk);
    match serve(settings.clone(), components, reload, shutdown).await {
        // The next start moves the data aside, and the cluster admits the node as it does one with a new disk.
        Err(RunError::Fatal(FatalError::RolledBack(node))) if matches!(settings.entry, Entry::Listed(_)) => {
            tracing::warn!(node, "replacing this node automatically, since it has a list of nodes");
            enter::mark_removed(&settings, &*disk).map(|()| Ending::Restart)
        }
        ending => ending,
    }
}

/// Handles the `error` of a start with the smallest remedy: replaces a damaged state, or else the whole node if it has a list of nodes.
///
/// # Errors
/// `error` is not damage, or neither remedy is possible.
pub async fn repair(settings: &Settings, components: &Components, mut error: RunError) -> Result<Ending, RunError> {
    if let RunError::Fatal(FatalError::StateDamaged(reason)) = error {
        match Box::pin(damaged_state::replace(settings, components, reason)).await {
            Ok(ending) => return Ok(ending),
            Err(remaining) => error = remaining,
        }
    }
    listed::repair(settings, components, error).await
}

async fn serve(
    settings: Settings,
    components: Components,
    mut reload: watch::Receiver<()>,
    shutdown: CancellationToken,
) -> Result<Ending, RunError> {
    let server = match Server::start(settings.clone(), components.clone()).await {
        Ok(server) => server,
        Err(error) => {
            return tokio::select! {
                biased;
                repaired = repair(&settings, &components, error) => repaired,
                () = shutdown.cancelled() => Ok(Ending::Stopped),
            };
        }
    };
    let reloading = async {
        while reload.changed().await.is_ok() {
            server.reload_certificates();
        }
        // All senders are dropped: no further reloads.
        std::future::pending::<()>().await;
    };
    let drained = async {
        shutdown.cancelled().await;
        server.drain_before_stop().await;
    };
    let ending = tokio::select! {
        () = reloading => Ok(Ending::Stopped),
        () = drained => Ok(Ending::Stopped),
        () = server.needs_restart() => Ok(Ending::Restart),
        () = server.removed() => server.mark_removed(),
        error = server.fatal.wait() => return server.fail(error).await,
    };
    let fatal = server.fatal.clone();
    server.stop().await;
    match (ending?, fatal.error()) {
        (_, Some(error)) => Err(error.into()),
        _ if shutdown.is_cancelled() => Ok(Ending::Stopped),
        (ending, None) => Ok(ending),
    }
}
