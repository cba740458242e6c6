//! The node's handle of one function process.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::patience::{Patient, processor_time};
use super::wire::{self, REPLY_BYTES_MAX, Reply};
use crate::{EngineError, Input, Output, Purpose, SUBCOMMAND, VERSION};

/// Signals that a process raises by its own fault.
const CRASH_SIGNALS: [i32; 6] = [
    libc::SIGABRT,
    libc::SIGBUS,
    libc::SIGFPE,
    libc::SIGILL,
    libc::SIGSEGV,
    libc::SIGTRAP,
];

/// The ids of all function processes of this process.
pub fn running() -> MutexGuard<'static, BTreeSet<u32>> {
    static RUNNING: Mutex<BTreeSet<u32>> = Mutex::new(BTreeSet::new());
    RUNNING.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The reason why a process is no longer usable.
pub enum Failure {
    /// The process ended by its own fault.
    Crashed,
    /// The process was killed from outside or broke the protocol.
    Lost(String),
    /// Another process would fail in the same way.
    Final(EngineError),
}

pub struct Process {
    child: Child,
    /// Standard input and output of the child. Unlike a pipe, a socket pair has timeouts.
    stream: UnixStream,
    timeout: Duration,
}

impl Process {
    pub fn start(program: &Path, source: &str, purpose: Purpose) -> Result<Self, Failure> {
        let unavailable = |reason: String| {
            Failure::Final(EngineError::Unavailable(format!(
                "cannot start {} {SUBCOMMAND}: {reason}",
                program.display()
            )))
        };
        let mut process = Self::spawn(program, purpose).map_err(|error| {
            unavailable(format!(
                "{error}; check the program and the limits on processes and files"
            ))
        })?;
        // The process has not received the function yet, so no failure here may be attributed to it.
        match process.receive() {
            Ok(VERSION) => process.request(&(source, purpose)).map(|()| process),
            Ok(version) => Err(unavailable(format!(
                "its engine version is {version}, not {VERSION}; restart the node"
            ))),
            Err(Failure::Crashed) => Err(Failure::Lost("crash during startup".to_owned())),
            Err(Failure::Final(EngineError::Silent)) => {
                Err(unavailable("timeout; check the machine's load".to_owned()))
            }
            Err(failure) => Err(failure),
        }
    }

    fn spawn(program: &Path, purpose: Purpose) -> io::Result<Self> {
        let timeout = match purpose {
            Purpose::Index => Duration::from_secs(60),
            Purpose::Trial => Duration::from_secs(5),
        };
        let (stream, child_stream) = UnixStream::pair()?;
        stream.set_read_timeout(Some(timeout))?;
        stream.set_write_timeout(Some(timeout))?;
        let child = Command::new(program)
            .arg0("banyan")
            .arg(SUBCOMMAND)
            .env_clear()
            // Ctrl-C in a terminal must reach only the node.
            .process_group(0)
            .stdin(OwnedFd::from(child_stream.try_clone()?))
            .stdout(OwnedFd::from(child_stream))
            .stderr(Stdio::null())
            .spawn()?;
        running().insert(child.id());
        Ok(Self { child, stream, timeout })
    }

    pub fn map(&mut self, inputs: &[Input]) -> Result<Vec<Output>, Failure> {
        let outputs: Vec<Output> = self.request(&inputs)?;
        if outputs.is_empty() || outputs.len() > inputs.len() {
            return Err(Failure::Lost(format!(
                "{} outputs for {} records",
                outputs.len(),
                inputs.len()
            )));
        }
        Ok(outputs)
    }

    fn request<T: DeserializeOwned>(&mut self, request: &impl Serialize) -> Result<T, Failure> {
        wire::write(&self.stream, request).map_err(|error| self.diagnose(&error))?;
        self.receive()
    }

    fn receive<T: DeserializeOwned>(&mut self) -> Result<T, Failure> {
        let reader = Patient::new(&self.stream, self.timeout / 2, || processor_time(self.child.id()));
        wire::read(reader, REPLY_BYTES_MAX)
            .and_then(|message| wire::decode::<Reply<T>, REPLY_BYTES_MAX>(&message))
            .map_err(|error| self.diagnose(&error))?
            .map_err(Failure::Final)
    }

    fn diagnose(&mut self, error: &io::Error) -> Failure {
        // A process that is already exiting keeps its status.
        let _ = self.child.kill();
        match (error.kind(), self.child.wait()) {
            (ErrorKind::WouldBlock | ErrorKind::TimedOut, _) => Failure::Final(EngineError::Silent),
            (ErrorKind::InvalidData, _) | (_, Err(_)) => Failure::Lost(error.to_string()),
            (_, Ok(status)) if status.signal().is_some_and(|signal| CRASH_SIGNALS.contains(&signal)) => {
                Failure::Crashed
            }
            (_, Ok(status)) => Failure::Lost(status.to_string()),
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        running().remove(&self.child.id());
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
