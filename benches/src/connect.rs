//! `banyan-bench connect`: connections per second, and the broker's memory per idle client.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use serde::Serialize;
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::client::{Client, ClientError, Login, Session};
use crate::report::rounded;

/// Arguments of `banyan-bench connect`.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct Options {
    /// MQTT addresses, as HOST:PORT separated by commas; connections are spread over them.
    #[arg(long, value_delimiter = ',', default_value = "127.0.0.1:1883")]
    addresses: Vec<String>,
    /// Number of connections.
    #[arg(long, default_value_t = 1_000)]
    connections: u32,
    /// Connections that are opened concurrently.
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..))]
    concurrency: u32,
    /// A file with a token, or a user name, a colon and a password, in each line: the clients log in with these, in turns.
    #[arg(long, value_name = "FILE")]
    logins: Option<PathBuf>,
    /// Seconds after which a client that got no answer connects again.
    #[arg(long, default_value_t = 30.0)]
    timeout: f64,
    /// Process id of the broker: its memory is read before the first connection, and when all are open (Linux).
    #[arg(long)]
    pid: Option<u32>,
    /// Seconds that the connections stay idle before memory is read.
    #[arg(long, default_value_t = 2.0)]
    idle: f64,
}

/// Result of a run.
#[derive(Debug, Serialize)]
pub(crate) struct Report {
    pub(crate) connected: u64,
    connect_s: f64,
    connected_per_s: f64,
    /// Of the broker's process, KiB.
    memory_before_kib: Option<u64>,
    memory_after_kib: Option<u64>,
    bytes_per_connection: Option<u64>,
    /// Connections that were closed without an answer, or had none in time, and were made again.
    repeated: u64,
    errors: BTreeMap<String, u64>,
}

/// Connects, waits, and reads the broker's memory.
pub(crate) async fn run(options: Options) -> Result<Report, String> {
    let idle =
        Duration::try_from_secs_f64(options.idle).map_err(|_| "--idle must be a number of seconds".to_owned())?;
    let timeout =
        Duration::try_from_secs_f64(options.timeout).map_err(|_| "--timeout must be a number of seconds".to_owned())?;
    let logins = options
        .logins
        .as_deref()
        .map(read_logins)
        .transpose()?
        .unwrap_or_default();
    for process in [Some("self".to_owned()), options.pid.map(|pid| pid.to_string())]
        .into_iter()
        .flatten()
    {
        check_open_files(&process, options.connections)?;
    }
    let memory_before_kib = options.pid.map(resident_kib).transpose()?;
    let connecting = Rc::new(Semaphore::new(options.concurrency as usize));
    let begun = Instant::now();
    let mut attempts = JoinSet::new();
    for index in 0..options.connections {
        let connecting = Rc::clone(&connecting);
        let address = options.addresses[index as usize % options.addresses.len()].clone();
        let login = logins
            .get(index as usize % logins.len().max(1))
            .cloned()
            .unwrap_or_default();
        attempts.spawn_local(async move {
            let _permit = connecting.acquire().await;
            let client_id = format!("connect-{}-{index}", std::process::id());
            connect(&address, &client_id, login, timeout).await
        });
    }
    let mut sockets: Vec<TcpStream> = Vec::new();
    let mut errors = BTreeMap::new();
    let mut repeated = 0;
    while let Some(attempt) = attempts.join_next().await {
        match attempt.map_err(|error| error.to_string())? {
            Ok((socket, repetitions)) => {
                repeated += repetitions;
                sockets.push(socket);
            }
            Err(error) => *errors.entry(error.to_string()).or_default() += 1,
        }
    }
    let connect_s = begun.elapsed().as_secs_f64();
    tokio::time::sleep(idle).await;
    let memory_after_kib = options.pid.map(resident_kib).transpose()?;
    let connected = sockets.len() as u64;
    let grown = memory_before_kib.zip(memory_after_kib);
    Ok(Report {
        connected,
        connect_s: rounded(connect_s),
        connected_per_s: rounded(connected as f64 / connect_s),
        memory_before_kib,
        memory_after_kib,
        bytes_per_connection: grown
            .map(|(before, after)| after.saturating_sub(before) * 1024)
            .and_then(|bytes| bytes.checked_div(connected)),
        repeated,
        errors,
    })
}

/// Connects, again and again while there is no answer, as common clients do. Also returns the number of repetitions.
async fn connect(
    address: &str,
    client_id: &str,
    login: Login,
    patience: Duration,
) -> Result<(TcpStream, u64), ClientError> {
    let mut repetitions = 0;
    loop {
        match timeout(
            patience,
            Client::log_in(address, client_id, Session::CLEAN, login.clone()),
        )
        .await
        {
            Ok(Ok(client)) => return Ok((client.into_socket(), repetitions)),
            Err(_) | Ok(Err(ClientError::Closed)) if repetitions < REPETITIONS_MAX => repetitions += 1,
            Err(_) => return Err(ClientError::Timeout),
            Ok(Err(error)) => return Err(error),
        }
        tokio::time::sleep(RETRY_AFTER).await;
    }
}

const REPETITIONS_MAX: u64 = 100;
const RETRY_AFTER: Duration = Duration::from_secs(1);

fn read_logins(path: &Path) -> Result<Vec<Login>, String> {
    let text = std::fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))?;
    let bytes = |text: &str| Some(Bytes::copy_from_slice(text.as_bytes()));
    let login = |line: &str| match line.split_once(':') {
        Some((user, password)) => Login {
            user_name: bytes(user),
            password: bytes(password),
        },
        None => Login {
            user_name: bytes(line),
            password: None,
        },
    };
    Ok(text.lines().filter(|line| !line.is_empty()).map(login).collect())
}

/// Open files of a process besides its connections, at least.
const OTHER_FILES: u64 = 50;

/// Fails if `process` (an id, or `self`) may not open so many connections; the error shows how to raise the limit of
/// open files (Linux).
fn check_open_files(process: &str, connections: u32) -> Result<(), String> {
    let Ok(limits) = std::fs::read_to_string(format!("/proc/{process}/limits")) else {
        return Ok(());
    };
    let needed = u64::from(connections) + OTHER_FILES;
    match open_files_max(&limits) {
        Some(max) if max < needed => Err(format!(
            "process {process} may have {max} files open, and {connections} connections need {needed}: \
             start it after `ulimit -n {needed}`"
        )),
        _ => Ok(()),
    }
}

/// The soft limit in `/proc/PID/limits`; `None` if it is unlimited.
fn open_files_max(limits: &str) -> Option<u64> {
    let line = limits.lines().find_map(|line| line.strip_prefix("Max open files"))?;
    line.split_whitespace().next()?.parse().ok()
}

/// Resident memory of a process, KiB.
pub(crate) fn resident_kib(pid: u32) -> Result<u64, String> {
    let path = PathBuf::from(format!("/proc/{pid}/status"));
    let text = std::fs::read_to_string(&path).map_err(|error| format!("{}: {error}", path.display()))?;
    let line = text.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    line.and_then(|line| line.trim().strip_suffix(" kB")?.trim().parse().ok())
        .ok_or_else(|| format!("{} has no VmRSS", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_file_limit_is_checked() {
        let limits = "Limit                     Soft Limit           Hard Limit           Units     \n\
                      Max processes             94862                94862                processes \n\
                      Max open files            1024                 524288               files     \n";
        assert_eq!(open_files_max(limits), Some(1024));
        assert_eq!(open_files_max(&limits.replace("1024", "unlimited")), None);
        let error = check_open_files("self", u32::MAX).expect_err("no process may open so many files");
        assert!(error.contains("ulimit -n"), "{error}");
        assert_eq!(check_open_files("nobody", u32::MAX), Ok(()));
    }
}
