//! `banyan playground`: a whole cluster on this machine, with one child process per node.
//!
//! ```text
//! DIR/playground.toml   layout of the cluster: number of nodes, first peer port
//! DIR/lock              held while a playground runs on DIR
//! DIR/certificates/     with --secure, beside DIR/admin-password
//! DIR/node-1/           data directory of node 1
//! DIR/node-1.log        its log lines
//! ```
//!
//! If a child ends unexpectedly, the playground reports it and does not restart it, so that users can observe how a
//! cluster handles a failed node. Apart from that, nodes run as in production; they have no playground mode.

mod child;
mod definitions;
mod demo;
mod plan;
mod report;
mod secure;

use std::fs;
use std::io::{self, Write};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::time::Duration;

use banyan_runtime::tasks;
use banyan_storage::data_dir;
use banyan_storage::data_dir::DataDirError;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;
use tokio_util::sync::{CancellationToken, DropGuard};

use self::child::Ended;
use self::plan::{NodePlan, PlaygroundPlan};

/// Flag of a node: shut down when standard input closes. This is how children notice that the playground has ended.
pub const STOP_WHEN_STDIN_CLOSES: &str = "stop-when-stdin-closes";

/// Time for all nodes to become ready after the start.
const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// Time for nodes of an earlier run, whose playground was killed, to stop.
const EARLIER_RUN_TIMEOUT: Duration = Duration::from_secs(10);

/// Arguments of `banyan playground`.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// Number of nodes.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=32))]
    pub nodes: u16,
    /// Directory for data and logs [default: ./banyan-playground].
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Start without data in a new directory (below --data-dir, if given), and remove it at the end.
    #[arg(long)]
    pub ephemeral: bool,
    /// Run a simulated fleet of devices as clients, to watch in the console.
    #[arg(long)]
    pub demo: bool,
    /// Give the cluster the definitions of this file, as `banyanctl apply --yes` does.
    #[arg(long, value_name = "FILE")]
    pub apply: Option<PathBuf>,
    /// MQTT port of the first node; the other nodes use the next ports.
    #[arg(long, default_value_t = 1883, value_name = "PORT")]
    pub mqtt: u16,
    /// HTTP port of the first node; the other nodes use the next ports.
    #[arg(long, default_value_t = 8080, value_name = "PORT")]
    pub http: u16,
    /// Peer port of the first node; the other nodes use the next ports.
    #[arg(long, default_value_t = 7400, value_name = "PORT")]
    pub peer: u16,
    /// With TLS and an administrator; reads and writes require credentials.
    #[arg(long)]
    pub secure: bool,
    /// With --secure, port of the first node for MQTT over TLS; the other nodes use the next ports.
    #[arg(long, default_value_t = 8883, value_name = "PORT")]
    pub mqtts: u16,
    /// With --secure, port of the first node for HTTPS; the other nodes use the next ports.
    #[arg(long, default_value_t = 8443, value_name = "PORT")]
    pub https: u16,
}

/// Why a playground did not start, or ended unexpectedly.
#[derive(Debug, thiserror::Error)]
pub enum PlaygroundError {
    /// Invalid or conflicting arguments.
    #[error("{0}")]
    Usage(String),
    /// The directory contains a cluster with another layout.
    #[error(
        "{dir} contains a cluster of {nodes} nodes with peer ports from {peer}: start it with \
         `--nodes {nodes} --peer {peer}`, or choose another --data-dir"
    )]
    OtherLayout {
        /// Directory of the playground.
        dir: PathBuf,
        /// Its number of nodes.
        nodes: usize,
        /// First peer port of the cluster.
        peer: u16,
    },
    /// Another playground, or a node, has the directory open.
    #[error("{0}; stop it first, or choose another --data-dir")]
    DirInUse(DataDirError),
    /// A port is in use, or not permitted.
    #[error(
        "cannot open port {port} ({service} of node {node}): {error}; stop the program that uses it, or choose other \
         ports with --{flag}"
    )]
    Port {
        /// The port.
        port: u16,
        /// The service on this port.
        service: &'static str,
        /// Id of the node.
        node: u64,
        /// The option that changes the port.
        flag: &'static str,
        /// The error from the operating system.
        error: io::Error,
    },
    /// A file could not be read or written.
    #[error("{path}: {error}")]
    File {
        /// The file.
        path: PathBuf,
        /// The cause.
        error: String,
    },
    /// A node ended during the start.
    #[error("node {node} {ending} while starting; the end of {log}:\n{tail}", log = log.display())]
    NodeEnded {
        /// Id of the node.
        node: u64,
        /// How it ended.
        ending: String,
        /// Its exit code, if any.
        code: Option<u8>,
        /// Its log file.
        log: PathBuf,
        /// The last lines of the log.
        tail: String,
    },
    /// The nodes are running but not ready.
    #[error("not all nodes were ready within {} s; see the logs in {dir}", READY_TIMEOUT.as_secs())]
    NotReady {
        /// Directory of the logs.
        dir: PathBuf,
    },
    /// All nodes have ended unexpectedly.
    #[error("all nodes have ended")]
    AllEnded,
    /// An error from the operating system.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl PlaygroundError {
    /// Exit code of the process for this error.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Usage(_) | Self::OtherLayout { .. } => 2,
            Self::DirInUse(_) => 3,
            Self::NotReady { .. } => 4,
            Self::NodeEnded { code, .. } => code.unwrap_or(1),
            Self::Port { .. } | Self::File { .. } | Self::AllEnded | Self::Io(_) => 1,
        }
    }
}

/// Runs a cluster until SIGINT or SIGTERM, or until all nodes have ended. All children have ended when this returns;
/// dropping the future kills them.
///
/// # Errors
/// See [`PlaygroundError`].
pub async fn run(options: Options) -> Result<(), PlaygroundError> {
    let directory = Directory::create(&options)?;
    let plan = PlaygroundPlan::new(&options, directory.path.clone())?;
    let _lock = data_dir::lock(&plan.dir).map_err(PlaygroundError::DirInUse)?;
    plan.keep_layout()?;
    wait_for_earlier_run(&plan).await?;

    // Handle signals from here on, so that none leaves a child process behind.
    let stop = CancellationToken::new();
    let kill = CancellationToken::new();
    let signals = tasks::spawn(watch_signals(stop.clone(), kill.clone()));

    let mut cluster = Cluster {
        program: std::env::current_exe()?,
        keeps_data: !options.ephemeral,
        has_demo: options.demo,
        definitions: options.apply,
        plan,
        children: JoinSet::new(),
        stop,
        kill,
    };
    let result = cluster.run().await;
    cluster.stop_all().await;
    signals.abort();
    drop(directory);
    result
}

/// The directory of the playground; an ephemeral one is removed with its contents on drop.
struct Directory {
    path: PathBuf,
    ephemeral: bool,
}

impl Directory {
    fn create(options: &Options) -> Result<Self, PlaygroundError> {
        let base = match (&options.data_dir, options.ephemeral) {
            (Some(dir), _) => dir.clone(),
            (None, true) => std::env::temp_dir(),
            (None, false) => PathBuf::from("./banyan-playground"),
        };
        let failed = |path: &Path, error: io::Error| PlaygroundError::File {
            path: path.to_owned(),
            error: error.to_string(),
        };
        fs::create_dir_all(&base).map_err(|error| failed(&base, error))?;
        if !options.ephemeral {
            return Ok(Self {
                path: base,
                ephemeral: false,
            });
        }
        let path = base.join(format!("banyan-playground-{}", std::process::id()));
        fs::create_dir(&path).map_err(|error| failed(&path, error))?; // refuses one that exists: it is removed at the end
        Ok(Self { path, ephemeral: true })
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        if self.ephemeral
            && let Err(error) = fs::remove_dir_all(&self.path)
        {
            say(&format!("cannot remove {}: {error}", self.path.display()));
        }
    }
}

struct Cluster {
    program: PathBuf,
    keeps_data: bool,
    has_demo: bool,
    definitions: Option<PathBuf>,
    plan: PlaygroundPlan,
    children: JoinSet<Ended>,
    stop: CancellationToken,
    kill: CancellationToken,
}

impl Cluster {
    async fn run(&mut self) -> Result<(), PlaygroundError> {
        let dir = self.plan.dir.display();
        let count = self.plan.nodes.len();
        let plural = if count == 1 { "" } else { "s" };
        say(&format!(
            "Banyan playground: {count} node{plural}, data and logs in {dir}"
        ));
        let mut pids = Vec::new();
        for (index, node) in self.plan.nodes.iter().enumerate() {
            let child = child::spawn(&self.program, &self.plan, node)?;
            pids.push(child.id().unwrap_or_default());
            self.children
                .spawn(child::supervise(index, child, self.stop.clone(), self.kill.clone()));
        }
        if !self.wait_until_ready().await? {
            return Ok(());
        }
        let banyanctl = report::banyanctl(&self.program);
        let console = report::console(&self.plan, self.has_demo);
        if self.plan.tls.is_some() {
            secure::enforce(&self.plan).await?;
        }
        let mut is_enforced = false;
        if let Some(file) = &self.definitions {
            let applying = definitions::apply(&self.program, &self.plan, file);
            let Some(applied) = self.stop.run_until_cancelled(applying).await else {
                return Ok(());
            };
            is_enforced = applied?;
        }
        if self.plan.tls.is_some() {
            let password =
                secure::kept_password(&self.plan.dir).unwrap_or_else(|| "PASSWORD_FROM_YOUR_FILE".to_owned());
            say(&console);
            say(&report::secured(&self.plan, &pids, &password, &banyanctl));
        } else {
            say(&console);
            say(&report::table(&self.plan, &pids, &banyanctl));
            say(&match secure::kept_password(&self.plan.dir) {
                Some(password) => format!("The rules apply: log in as admin with the password {password}\n"),
                None if is_enforced => {
                    "The rules of the file apply: add one of its users to these commands.\n".to_owned()
                }
                None => "With users and TLS: the same command with --secure and another --data-dir.\n".to_owned(),
            });
        }
        if cfg!(debug_assertions) {
            say("This is the quick build. To measure speed, use `cargo build --release`.");
        }
        say(if self.keeps_data {
            "Ctrl-C stops all nodes; the same command starts them again with their data."
        } else {
            "Ctrl-C stops all nodes and removes their data."
        });
        let _stops_demo = self.has_demo.then(|| self.start_demo());
        self.watch().await
    }

    /// Runs the demo until a stop is requested or the guard is dropped.
    fn start_demo(&self) -> DropGuard {
        let (plan, stop) = (self.plan.clone(), self.stop.child_token());
        let guard = stop.clone().drop_guard();
        tasks::spawn(async move {
            stop.run_until_cancelled(demo::run(&plan)).await;
        });
        guard
    }

    /// Returns true when all nodes are ready, false if a stop is requested before that.
    async fn wait_until_ready(&mut self) -> Result<bool, PlaygroundError> {
        let all_ready = async {
            for node in &self.plan.nodes {
                child::wait_until_ready(node.http_port).await;
            }
        };
        tokio::select! {
            () = all_ready => Ok(true),
            () = self.stop.cancelled() => Ok(false),
            Some(Ok(ended)) = self.children.join_next() => match self.plan.nodes.get(ended.index) {
                Some(node) => Err(ended_while_starting(node, &ended)),
                None => Err(PlaygroundError::AllEnded),
            },
            () = tokio::time::sleep(READY_TIMEOUT) => Err(PlaygroundError::NotReady { dir: self.plan.dir.clone() }),
        }
    }

    /// Reports every child that ends, until a stop is requested or all have ended.
    async fn watch(&mut self) -> Result<(), PlaygroundError> {
        while let Some(joined) = self.children.join_next().await {
            let Ok(ended) = joined else { continue };
            if ended.asked || self.stop.is_cancelled() {
                return Ok(());
            }
            if let Some(node) = self.plan.nodes.get(ended.index) {
                let restart = report::command_line(&self.program, &child::arguments(&self.plan, node));
                say(&format!(
                    "\nnode {} {}. Its log: {}. To restart it independently of the playground:\n\n  \
                     {restart}\n",
                    node.id,
                    report::ending(&ended.status),
                    node.log_file.display(),
                ));
            }
        }
        Err(PlaygroundError::AllEnded)
    }

    /// Stops the remaining nodes.
    async fn stop_all(&mut self) {
        if self.children.is_empty() {
            return;
        }
        say("stopping all nodes");
        self.stop.cancel();
        while let Some(joined) = self.children.join_next().await {
            let Ok(ended) = joined else { continue };
            if !ended.status.as_ref().is_ok_and(std::process::ExitStatus::success) {
                say(&format!("node {} {}", ended.index + 1, report::ending(&ended.status)));
            }
        }
    }
}

fn ended_while_starting(node: &NodePlan, ended: &Ended) -> PlaygroundError {
    let code = ended.status.as_ref().ok().and_then(std::process::ExitStatus::code);
    PlaygroundError::NodeEnded {
        node: node.id,
        ending: report::ending(&ended.status),
        code: code.and_then(|code| u8::try_from(code).ok()).filter(|&code| code != 0),
        log: node.log_file.clone(),
        tail: report::last_lines(&node.log_file),
    }
}

/// Waits until directories and ports are free: nodes whose playground was killed stop shortly after it.
async fn wait_for_earlier_run(plan: &PlaygroundPlan) -> Result<(), PlaygroundError> {
    let deadline = tokio::time::Instant::now() + EARLIER_RUN_TIMEOUT;
    for node in &plan.nodes {
        while node.data_dir.exists() {
            match data_dir::lock(&node.data_dir) {
                Ok(_unlocked_again) => break,
                Err(error) if tokio::time::Instant::now() >= deadline => return Err(PlaygroundError::DirInUse(error)),
                Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
        let services = [
            (node.mqtt_port, "MQTT", "mqtt"),
            (node.http_port, "HTTP", "http"),
            (node.peer_port, "peer", "peer"),
        ];
        let tls = plan.tls.iter().flat_map(|tls| {
            let offset = u16::try_from(node.id - 1).unwrap_or(0);
            [
                (tls.mqtts + offset, "MQTT over TLS", "mqtts"),
                (tls.https + offset, "HTTPS", "https"),
            ]
        });
        for (port, service, flag) in services.into_iter().chain(tls) {
            TcpListener::bind(("127.0.0.1", port)).map_err(|error| PlaygroundError::Port {
                port,
                service,
                node: node.id,
                flag,
                error,
            })?;
        }
    }
    Ok(())
}

/// The first SIGINT or SIGTERM cancels `stop`, the second `kill`.
async fn watch_signals(stop: CancellationToken, kill: CancellationToken) {
    let (Ok(mut interrupt), Ok(mut terminate)) = (signal(SignalKind::interrupt()), signal(SignalKind::terminate()))
    else {
        return;
    };
    for token in [stop, kill] {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        token.cancel();
    }
}

/// Prints a message to the user. Errors are ignored: a closed terminal is no reason to stop.
fn say(text: &str) {
    let mut out = io::stdout().lock();
    let _closed = writeln!(out, "{text}").and_then(|()| out.flush());
}
