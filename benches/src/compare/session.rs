//! The systems while they are measured. Dropping the session ends all servers and removes their data.

use std::path::Path;

use tempfile::TempDir;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

use super::launcher::Launcher;
use super::options::{Candidate, Common};
use super::system::{Kind, System};

/// File system types that keep files in memory: tmpfs and ramfs.
const MEMORY_FILE_SYSTEMS: [u64; 2] = [0x0102_1994, 0x8584_58f6];

/// All running systems.
pub(super) struct Session {
    // Fields are dropped in this order: the servers end before their data is removed.
    pub(super) systems: Vec<System>,
    pub(super) interruption: Interruption,
    _dir: TempDir,
}

impl Session {
    /// Starts `candidates`, and waits until all accept writes.
    pub(super) async fn start(options: &Common, candidates: &[Candidate]) -> Result<Self, String> {
        let mut interruption = Interruption::watch()?;
        if is_in_memory(&options.data_dir) {
            eprintln!(
                "{} is in memory: durable writes cost nothing there. Choose a folder on a disk with --data-dir.",
                options.data_dir.display()
            );
        }
        let dir = tempfile::Builder::new()
            .prefix("banyan-compare-")
            .tempdir_in(&options.data_dir)
            .map_err(|error| format!("--data-dir {}: {error}", options.data_dir.display()))?;
        let mut launcher = Launcher {
            dir: dir.path().to_owned(),
            ports: Vec::new(),
        };
        let mut systems = Vec::new();
        for candidate in candidates {
            eprintln!("starting {}", candidate.label);
            let started = tokio::select! {
                started = launcher.start(candidate) => started?,
                () = interruption.wait() => return Err("interrupted".to_owned()),
            };
            systems.push(started);
        }
        Ok(Self {
            systems,
            interruption,
            _dir: dir,
        })
    }

    /// Index of the system that the others are compared with: that of `kind`, or else the first.
    pub(super) fn reference(&self, kind: Kind) -> usize {
        self.systems.iter().position(|system| system.kind == kind).unwrap_or(0)
    }
}

/// SIGINT or SIGTERM.
#[derive(Clone)]
pub(super) struct Interruption(watch::Receiver<bool>);

impl Interruption {
    /// Begins to listen for them.
    pub(super) fn watch() -> Result<Self, String> {
        let listen = |kind| signal(kind).map_err(|error| format!("cannot handle signals: {error}"));
        let (mut interrupt, mut terminate) = (listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?);
        let (sender, receiver) = watch::channel(false);
        tokio::task::spawn_local(async move {
            tokio::select! {
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
            }
            sender.send_replace(true);
        });
        Ok(Self(receiver))
    }

    /// Returns after the signal, also if it has arrived already.
    pub(super) async fn wait(&mut self) {
        if self.0.wait_for(|arrived| *arrived).await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

fn is_in_memory(dir: &Path) -> bool {
    rustix::fs::statfs(dir).is_ok_and(|status| MEMORY_FILE_SYSTEMS.contains(&(status.f_type as u64)))
}
