//! One node as a process that can be started, stopped, killed and paused, and whose exit is detected.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use banyan_testing::launcher::{self, NodeSettings, Server};
use rustix::process::Signal;

use super::clock::{self, Clock};
use super::error::RealError;
use super::stage::Stage;
use super::volume::Volume;

/// Exit code of a node whose storage failed or is damaged.
pub(super) const STORAGE_EXIT: i32 = 3;

const MQTT_PORT: u16 = 1883;
const HTTP_PORT: u16 = 8080;
const PEER_PORT: u16 = 7400;

/// Settings of every node: small files, so that segments, checkpoints, purges and snapshots occur within minutes, and
/// short write timeouts, so that clients continue.
const SETTINGS: [&str; 6] = [
    "--log-segment-bytes=1 MiB",
    "--log-keep-bytes=6 MiB",
    "--checkpoint-bytes=1 MiB",
    "--write-timeout-ms=3000",
    "--allow-anonymous=true",
    "--insecure-peers=true",
];

/// The persistent parts of a node.
#[derive(Debug)]
pub(super) struct Node {
    /// Its id, from 1.
    pub(super) id: u64,
    /// The volume of its data.
    pub(super) volume: Volume,
    /// Its clock, if it can be set.
    pub(super) clock: Option<Clock>,
    address: Ipv4Addr,
    namespace: Option<String>,
    binary: PathBuf,
    arguments: Vec<String>,
    log_file: PathBuf,
    pid_file: PathBuf,
    starts: AtomicU32,
    /// Set while its process is alive and not paused, by the task that changes it: a hint for observers.
    up: AtomicBool,
}

/// Parameters of a node.
pub(super) struct NodePlan<'a> {
    pub(super) id: u64,
    pub(super) address: Ipv4Addr,
    pub(super) namespace: Option<String>,
    pub(super) members: &'a [Ipv4Addr],
    pub(super) binary: &'a Path,
    pub(super) volume: Volume,
    pub(super) clock: Option<Clock>,
    pub(super) dir: &'a Path,
}

impl Node {
    /// Does not start anything.
    pub(super) fn new(plan: NodePlan<'_>) -> Self {
        let base = plan.dir.join(format!("node-{}", plan.id));
        let address = plan.address;
        let settings = NodeSettings {
            id: plan.id,
            data_dir: plan.volume.data_dir(),
            mqtt: (address, MQTT_PORT).into(),
            http: (address, HTTP_PORT).into(),
            peer: format!("{address}:{PEER_PORT}"),
        };
        Self {
            id: plan.id,
            volume: plan.volume,
            clock: plan.clock,
            address,
            namespace: plan.namespace,
            binary: plan.binary.to_owned(),
            arguments: settings.arguments(plan.members.iter().map(|&member| (member, PEER_PORT).into())),
            log_file: base.with_extension("log"),
            pid_file: Stage::pid_file(&base),
            starts: AtomicU32::new(0),
            up: AtomicBool::new(false),
        }
    }

    /// Its MQTT address.
    pub(super) fn mqtt(&self) -> SocketAddr {
        (self.address, MQTT_PORT).into()
    }

    /// Its HTTP address.
    pub(super) fn http(&self) -> SocketAddr {
        (self.address, HTTP_PORT).into()
    }

    /// Its log output over all restarts.
    pub(super) fn log_file(&self) -> &Path {
        &self.log_file
    }

    /// Directory of its Raft log.
    pub(super) fn raft_log_dir(&self) -> PathBuf {
        self.volume.data_dir().join("log")
    }

    /// Number of restarts.
    pub(super) fn life(&self) -> u32 {
        self.starts.load(Ordering::Relaxed).saturating_sub(1)
    }

    /// Whether requests make sense: as far as known, its process runs and is not paused.
    pub(super) fn is_up(&self) -> bool {
        self.up.load(Ordering::Relaxed)
    }

    fn command(&self) -> Command {
        let mut command = match &self.namespace {
            Some(namespace) => {
                // `ip` replaces itself with the node: one process, one pid.
                let mut command = launcher::command("ip");
                command.args(["netns", "exec", namespace]).arg(&self.binary);
                command
            }
            None => launcher::command(&self.binary),
        };
        if let Some(clock) = &self.clock {
            clock.apply_to(&mut command);
        }
        command.args(&self.arguments).args(SETTINGS);
        command
    }
}

/// The process of a node, for the task that changes it.
#[derive(Debug)]
pub(super) struct Process {
    node: Arc<Node>,
    child: Option<Server>,
    /// Its volume was full since the last start: it may notice this at the next write, and exit.
    was_full: bool,
}

impl Process {
    /// Without a process.
    pub(super) fn new(node: Arc<Node>) -> Self {
        Self {
            node,
            child: None,
            was_full: false,
        }
    }

    /// The node of the process.
    pub(super) fn node(&self) -> &Arc<Node> {
        &self.node
    }

    /// Starts the node if it is not running, and does not wait for it.
    ///
    /// # Errors
    /// It cannot be started.
    pub(super) fn start(&mut self) -> Result<(), RealError> {
        if self.child.is_some() {
            return Ok(());
        }
        let node = &self.node;
        let child = Server::start(&mut node.command(), &node.log_file, None).map_err(RealError::file(&node.binary))?;
        fs::write(&node.pid_file, child.id().to_string()).map_err(RealError::file(&node.pid_file))?;
        node.starts.fetch_add(1, Ordering::Relaxed);
        self.child = Some(child);
        self.was_full = false;
        self.set_up(true);
        Ok(())
    }

    /// Records that its volume is full.
    pub(super) fn note_full(&mut self) {
        self.was_full = true;
    }

    /// Whether its volume was full since the last start.
    pub(super) fn was_full(&self) -> bool {
        self.was_full
    }

    /// Sends SIGKILL, and waits for the exit. Does nothing if the node is not running.
    pub(super) fn kill(&mut self) {
        self.set_up(false);
        if let Some(mut child) = self.child.take() {
            child.kill();
            self.forget(child.id());
        }
    }

    /// Sends SIGSTOP.
    pub(super) fn pause(&mut self) {
        self.signal(Signal::STOP);
        self.set_up(false);
    }

    /// Sends SIGCONT.
    pub(super) fn resume(&mut self) {
        self.signal(Signal::CONT);
        self.set_up(self.child.is_some());
    }

    /// Sends SIGTERM.
    pub(super) fn terminate(&mut self) {
        self.set_up(false);
        self.signal(Signal::TERM);
    }

    /// Its exit status, returned once, if it has exited by itself since the last start.
    pub(super) fn ended(&mut self) -> Option<ExitStatus> {
        let child = self.child.as_mut()?;
        let (status, pid) = (child.ended()?, child.id());
        self.child = None;
        self.set_up(false);
        self.forget(pid);
        Some(status)
    }

    /// Whether it was started and neither killed nor [found dead](Self::ended).
    pub(super) fn is_started(&self) -> bool {
        self.child.is_some()
    }

    fn signal(&mut self, signal: Signal) {
        if let Some(child) = &mut self.child {
            child.signal(signal);
        }
    }

    fn set_up(&self, up: bool) {
        self.node.up.store(up, Ordering::Relaxed);
    }

    /// Stops tracking the process `pid`.
    fn forget(&self, pid: u32) {
        clock::forget(pid);
        let _gone = fs::remove_file(&self.node.pid_file);
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}
