//! Starts and stops nodes as child processes: for tests, for faults on real processes, and for benchmarks.

use std::ffi::OsStr;
use std::fs::{self, OpenOptions};
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use rustix::process::{Pid, Signal, kill_process};

/// The settings in which the nodes of a cluster differ.
#[derive(Debug, Clone)]
pub struct NodeSettings {
    /// `node_id`
    pub id: u64,
    /// `data_dir`
    pub data_dir: PathBuf,
    /// `mqtt`
    pub mqtt: SocketAddr,
    /// `http`
    pub http: SocketAddr,
    /// `peer`
    pub peer: String,
}

impl NodeSettings {
    /// The node's arguments, which every released version accepts.
    ///
    /// `founders` are the peer addresses of the nodes 1, 2 and so on with which it creates a cluster; none if it joins one.
    pub fn arguments(&self, founders: impl Iterator<Item = SocketAddr>) -> Vec<String> {
        let mut arguments = vec![
            "--data-dir".to_owned(),
            self.data_dir.display().to_string(),
            format!("--node-id={}", self.id),
            format!("--mqtt={}", self.mqtt),
            format!("--http={}", self.http),
            format!("--peer={}", self.peer),
            "--stop-when-stdin-closes".to_owned(),
        ];
        let members = Vec::from_iter((1..).zip(founders).map(|(id, peer)| format!("{id}@{peer}")));
        if !members.is_empty() {
            arguments.extend(["--members".to_owned(), members.join(","), "--bootstrap".to_owned()]);
        }
        arguments
    }
}

/// A command that does not inherit the settings in the user's environment.
pub fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    for (variable, _) in std::env::vars_os() {
        let name = variable.to_string_lossy();
        if name.starts_with("BANYAN_") || name.starts_with("ETCD_") {
            command.env_remove(variable);
        }
    }
    command
}

/// A server that was started. It is killed when it is dropped.
#[derive(Debug)]
pub struct Server(Child);

impl Server {
    /// Runs `command`, and appends its output to the file `log`, unless `stderr` names another place.
    pub fn start(command: &mut Command, log: &Path, stderr: Option<Stdio>) -> io::Result<Self> {
        let log = OpenOptions::new().create(true).append(true).open(log)?;
        command
            .stdin(Stdio::piped()) // closes with this process, however that ends, and a node with it
            .stdout(log.try_clone()?)
            .stderr(stderr.unwrap_or_else(|| log.into()))
            .spawn()
            .map(Self)
    }

    /// Its process id.
    pub fn id(&self) -> u32 {
        self.0.id()
    }

    /// Its exit status, if it has ended.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.0.try_wait().expect("the status of a child")
    }

    /// Sends `signal`, unless it has ended.
    pub fn signal(&mut self, signal: Signal) {
        if self.ended().is_none() {
            let _ended_meanwhile = kill_process(Pid::from_child(&self.0), signal);
        }
    }

    /// Sends SIGKILL, and waits for its end.
    pub fn kill(&mut self) {
        self.signal(Signal::KILL);
        let _status = self.0.wait();
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}

/// The last `count` lines of the file `log`.
pub fn last_lines(log: &Path, count: usize) -> String {
    let text = fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(count)..].join("\n")
}
