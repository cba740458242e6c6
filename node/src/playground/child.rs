//! One node as a child process.

use std::fs::OpenOptions;
use std::io;
use std::num::NonZero;
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use banyan_settings::keys;
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio_util::sync::CancellationToken;

use super::plan::{NodePlan, PlaygroundPlan};

/// Time that a node has to stop after SIGTERM, before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(8);

/// Free disk space below which the nodes refuse writes.
const DISK_FREE_MIN: &str = "256 MiB";

/// Origins whose pages may read and write: local development servers.
const CORS_ORIGINS: &str = "http://localhost:*,http://127.0.0.1:*";

/// The environment variable with tokio's number of worker threads.
const TOKIO_WORKERS: &str = "TOKIO_WORKER_THREADS";

/// Timeout of one readiness check.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The command-line flags of node `node` of `plan`.
pub(super) fn arguments(plan: &PlaygroundPlan, node: &NodePlan) -> Vec<String> {
    let flag = |key: &keys::Key, value: String| [format!("--{}", key.flag()), value];
    [
        flag(&keys::DATA_DIR, node.data_dir.display().to_string()),
        flag(&keys::NODE_ID, node.id.to_string()),
        flag(&keys::MQTT, format!("127.0.0.1:{}", node.mqtt_port)),
        flag(&keys::HTTP, format!("127.0.0.1:{}", node.http_port)),
        flag(&keys::PEER, format!("127.0.0.1:{}", node.peer_port)),
        flag(&keys::MEMBERS, plan.members()),
        // On a developer's machine the nodes keep more disk space free and preallocate none.
        flag(&keys::DISK_FREE_MIN_BYTES, DISK_FREE_MIN.to_owned()),
        flag(&keys::DISK_RESERVE_BYTES, "0".to_owned()),
        flag(&keys::BOOTSTRAP_WAIT_MS, "0".to_owned()),
    ]
    .into_iter()
    .flatten()
    .chain([format!("--{}", keys::BOOTSTRAP.flag())])
    .chain(tls_arguments(plan, node))
    // Pages served by a developer on this machine may use the playground, unless the environment lists other origins.
    .chain(match std::env::var_os(keys::CORS_ORIGINS.variable()) {
        None => vec![format!("--{}={CORS_ORIGINS}", keys::CORS_ORIGINS.flag())],
        Some(_) => Vec::new(),
    })
    .collect()
}

fn tls_arguments(plan: &PlaygroundPlan, node: &NodePlan) -> Vec<String> {
    let Some(tls) = &plan.tls else { return Vec::new() };
    let offset = u16::try_from(node.id - 1).unwrap_or(0);
    let flag = |key: &keys::Key, value: String| format!("--{}={value}", key.flag());
    vec![
        flag(&keys::MQTTS, format!("127.0.0.1:{}", tls.mqtts + offset)),
        flag(&keys::HTTPS, format!("127.0.0.1:{}", tls.https + offset)),
        // Browsers do not trust the certificate, so a console could not continue at the HTTPS listener of another node.
        flag(&keys::HTTP_ADVERTISE, format!("http://127.0.0.1:{}", node.http_port)),
        flag(&keys::TLS_CERTIFICATE, tls.files.certificate.display().to_string()),
        flag(&keys::TLS_KEY, tls.files.key.display().to_string()),
    ]
}

/// Starts a node that writes its log to its log file. It stops when this process ends for any reason: its standard
/// input is a pipe from this process, and it stops when the pipe closes. It has a process group of its own, so that
/// Ctrl-C reaches only this process, which then stops the node.
pub(super) fn spawn(program: &Path, plan: &PlaygroundPlan, node: &NodePlan) -> io::Result<Child> {
    let log = OpenOptions::new().create(true).append(true).open(&node.log_file)?;
    let mut command = Command::new(program);
    command
        .args(arguments(plan, node))
        .arg(format!("--{}", super::STOP_WHEN_STDIN_CLOSES))
        .stdin(Stdio::piped())
        .stdout(log.try_clone()?)
        .stderr(log)
        .process_group(0)
        .kill_on_drop(true);
    // Node settings from this environment would conflict with the flags.
    command.env_remove("BANYAN_CONFIG");
    for key in [
        &keys::MQTTS,
        &keys::HTTPS,
        &keys::JOIN,
        &keys::JOIN_TOKEN,
        &keys::PEER_ADVERTISE,
    ] {
        command.env_remove(key.variable());
    }
    // Without a place for the user's file, each node would make up its own secret.
    if std::env::var_os(keys::JOIN_SECRET.variable()).is_none() {
        let secret = crate::user_secret::get().map_err(io::Error::other)?;
        command.env(keys::JOIN_SECRET.variable(), secret.as_str());
    }
    // The nodes share this machine: each gets its share of the cores, which avoids needless wake-ups between threads.
    if std::env::var_os(TOKIO_WORKERS).is_none() {
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        command.env(TOKIO_WORKERS, (cores / plan.nodes.len().max(1)).max(1).to_string());
    }
    command.spawn()
}

/// How a child process ended.
#[derive(Debug)]
pub(super) struct Ended {
    /// Index of the node, from 0.
    pub(super) index: usize,
    /// The exit status from the operating system.
    pub(super) status: io::Result<ExitStatus>,
    /// Whether it ended after a request to stop.
    pub(super) asked: bool,
}

/// Waits for the end of the child. Cancelling `stop` sends SIGTERM; the child is killed if it does not end in time or
/// if `kill` is cancelled.
pub(super) async fn supervise(
    index: usize,
    mut child: Child,
    stop: CancellationToken,
    kill: CancellationToken,
) -> Ended {
    let _stdin = child.stdin.take(); // `wait` would close it, and the node would stop
    tokio::select! {
        status = child.wait() => return Ended { index, status, asked: false },
        () = stop.cancelled() => {}
    }
    if let Some(pid) = child.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw) {
        let _already_gone = kill_process(pid, Signal::TERM);
    }
    let status = tokio::select! {
        status = child.wait() => return Ended { index, status, asked: true },
        () = tokio::time::sleep(STOP_TIMEOUT) => None,
        () = kill.cancelled() => None,
    };
    let status = match status {
        Some(status) => status,
        None => match child.kill().await {
            Ok(()) => child.wait().await,
            Err(error) => Err(error),
        },
    };
    Ended {
        index,
        status,
        asked: true,
    }
}

/// Polls a node until it is ready.
pub(super) async fn wait_until_ready(http_port: u16) {
    loop {
        if let Ok(Ok(true)) = tokio::time::timeout(PROBE_TIMEOUT, is_ready(http_port)).await {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// One `GET /health/ready`: whether the status is 200.
async fn is_ready(http_port: u16) -> io::Result<bool> {
    let request = "GET /health/ready HTTP/1.0\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n";
    Ok(status_of(http_port, request).await? == 200)
}

/// Sends `request` and returns the status of the answer.
pub(super) async fn status_of(http_port: u16, request: &str) -> io::Result<u16> {
    let mut stream = TcpStream::connect(("127.0.0.1", http_port)).await?;
    stream.write_all(request.as_bytes()).await?;
    let mut status_line = [0; 12];
    stream.read_exact(&mut status_line).await?;
    let digits = std::str::from_utf8(&status_line[9..]).ok();
    digits
        .and_then(|digits| digits.parse().ok())
        .ok_or_else(|| io::Error::other("this is no HTTP"))
}
