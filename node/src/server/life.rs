//! The life of a node within one process, from the check of its data directory to its end.
//!
//! ```text
//! Entering ─┬─► Starting ─┬─► Running ────────┐
//!           │             ├─► StateDamaged ───┤
//!           │             ▼                   ▼
//!           │          Damaged, RolledBack ─► Ended
//!           │             ▲                   ▲
//!           └─► WithoutState ─────────────────┘
//! ```
//!
//! Each repair ends with [`Ending::Restart`], and the next process begins at [`Life::Entering`]. The data directory carries the
//! result from one process to the next, so a crash at any point has the same effect as that restart.

use banyan_service::components::Components;
use banyan_settings::{Entry, Settings};
use banyan_storage::fatal::FatalError;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{RunError, Server, damaged_state, enter, listed};

/// The phase that a node is in.
pub enum Life {
    /// It checks its data directory. At its first start with a join token, it requests its admission.
    Entering,
    /// It opens its ports, its log and its state.
    Starting,
    /// It founds or enters a cluster if it has none, and serves clients.
    Running(Box<Server>),
    /// Its start has found this damage in the state. It records that, and restarts: tasks of the failed start may still have the
    /// log or the store open.
    StateDamaged(String),
    /// An earlier process has recorded this damage. The node votes on its log alone, until it has a sound state.
    WithoutState(String),
    /// It has damage that a new state does not mend. With a list of nodes, it waits for a quorum of the others, and gives up its id.
    Damaged(RunError),
    /// The node with this id runs on an earlier copy of its data. With a list of nodes, it gives up its id.
    RolledBack(u64),
    /// The process ends or restarts.
    Ended(Result<Ending, RunError>),
}

/// How a node has ended without an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// It has stopped on request.
    Stopped,
    /// It must start again with the same settings, because its id changes or its data is damaged. Every part of a running node depends on both.
    Restart,
}

impl Life {
    /// The phase that follows `error` while the ports of the node are closed.
    fn after(error: RunError) -> Self {
        match error {
            RunError::Fatal(FatalError::RolledBack(node_id)) => Self::RolledBack(node_id),
            error if error.is_damage() => Self::Damaged(error),
            error => Self::Ended(Err(error)),
        }
    }
}

/// The things that all phases of a node share.
pub struct Node {
    /// Its settings. [`Life::Entering`] determines the id in them.
    pub settings: Settings,
    /// Its environment.
    pub components: Components,
    /// Each notification reloads its certificates.
    pub reload: watch::Receiver<()>,
    /// Stops it in order.
    pub shutdown: CancellationToken,
}

impl Node {
    /// Runs the node until its process must end or restart.
    ///
    /// # Errors
    /// The node did not start, or had to stop by itself.
    pub async fn run(mut self) -> Result<Ending, RunError> {
        let mut life = Life::Entering;
        loop {
            match self.advance(life).await {
                Life::Ended(ending) => return ending,
                next => life = next,
            }
        }
    }

    /// Runs the phase `life`, and returns the next one.
    pub async fn advance(&mut self, life: Life) -> Life {
        let shutdown = self.shutdown.clone();
        let (settings, components) = (&self.settings, &self.components);
        match life {
            Life::Entering => unless_stopped(&shutdown, self.enter()).await,
            Life::Starting => match Box::pin(Server::start(settings.clone(), components.clone())).await {
                Ok(server) => Life::Running(Box::new(server)),
                Err(RunError::Fatal(FatalError::StateDamaged(reason))) => Life::StateDamaged(reason),
                Err(error) => Life::after(error),
            },
            Life::Running(server) => match self.serve(*server).await {
                Err(RunError::Fatal(FatalError::RolledBack(node_id))) => Life::RolledBack(node_id),
                ending => Life::Ended(ending),
            },
            Life::StateDamaged(reason) => {
                tracing::error!(reason, "the state is damaged; restarting to replace it");
                Life::Ended(damaged_state::record(settings, &*components.disk, &reason))
            }
            Life::WithoutState(reason) => {
                let replacing = Box::pin(damaged_state::replace(settings, components, reason));
                unless_stopped(&shutdown, async { Ok(Life::Ended(Ok(replacing.await?))) }).await
            }
            Life::Damaged(error) => {
                let repairing = Box::pin(listed::repair(settings, components, error));
                unless_stopped(&shutdown, async { Ok(Life::Ended(repairing.await)) }).await
            }
            Life::RolledBack(node_id) => Life::Ended(self.give_up_id(node_id)),
            ended @ Life::Ended(_) => ended,
        }
    }

    async fn enter(&mut self) -> Result<Life, RunError> {
        // First, because it moves the data of a removed node aside, with the verdicts on that data.
        self.settings.node_id = enter::enter(&self.settings, &self.components).await?;
        let disk = &*self.components.disk;
        enter::refuse_diverged(&self.settings, disk)?;
        Ok(match damaged_state::recorded(&self.settings, disk)? {
            Some(reason) => Life::WithoutState(reason),
            None => Life::Starting,
        })
    }

    /// Serves until the node is stopped, fails, is removed, or gets an id.
    async fn serve(&mut self, server: Server) -> Result<Ending, RunError> {
        let drained = async {
            self.shutdown.cancelled().await;
            server.drain_before_stop().await;
        };
        let reloading = async {
            while self.reload.changed().await.is_ok() {
                server.reload_certificates();
            }
            // All senders are dropped, so no further reload follows.
            std::future::pending::<!>().await
        };
        let ending = tokio::select! {
            never = reloading => never,
            () = drained => Ok(Ending::Stopped),
            () = server.needs_restart() => Ok(Ending::Restart),
            () = server.removed() => server.mark_removed(),
            error = server.fatal.wait() => return server.fail(error).await,
        };
        let fatal = server.fatal.clone();
        server.stop().await;
        match (ending?, fatal.error()) {
            (_, Some(error)) => Err(error.into()),
            _ if self.shutdown.is_cancelled() => Ok(Ending::Stopped),
            (ending, None) => Ok(ending),
        }
    }

    /// The next start moves the data aside, and the cluster admits the node as it does one with a new disk.
    fn give_up_id(&self, node_id: u64) -> Result<Ending, RunError> {
        let Entry::Listed(_) = self.settings.entry else {
            return Err(FatalError::RolledBack(node_id).into());
        };
        tracing::warn!(
            node = node_id,
            "replacing this node automatically, since it has a list of nodes"
        );
        enter::mark_removed(&self.settings, &*self.components.disk)?;
        Ok(Ending::Restart)
    }
}

/// Runs a `phase` that may wait without a limit. Cancelling it has the effect of a crash.
async fn unless_stopped(shutdown: &CancellationToken, phase: impl Future<Output = Result<Life, RunError>>) -> Life {
    tokio::select! {
        biased;
        next = phase => next.unwrap_or_else(Life::after),
        () = shutdown.cancelled() => Life::Ended(Ok(Ending::Stopped)),
    }
}
