//! The errors that end a node, and their exit codes.

use std::path::PathBuf;

use banyan_consensus::replica::ReplicaOpenError;
use banyan_storage::StoreOpenError;
use banyan_storage::fatal::{Fatal, FatalError};
use banyan_storage::log::LogError;
use banyan_storage::os_error::remedy_in;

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
