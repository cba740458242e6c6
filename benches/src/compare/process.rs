//! Server processes: started with a log file, killed when they are dropped.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use banyan_testing::launcher::{self, Server};
use rustix::process::Signal;

/// Folders that contain servers but are not on the PATH of every user.
const SERVER_FOLDERS: [&str; 2] = ["/usr/sbin", "/usr/local/sbin"];

/// Lines of a log that an error shows.
const LOG_LINES_SHOWN: usize = 12;

/// Why a server does not run.
#[derive(Debug, thiserror::Error)]
pub(super) enum ProcessError {
    #[error("cannot start {program}: {error}")]
    Start { program: PathBuf, error: io::Error },
    #[error("{name} has ended ({status}); the end of its log:\n{tail}")]
    Ended { name: String, status: String, tail: String },
}

/// A server, running or killed.
#[derive(Debug)]
pub(super) struct Process {
    /// For messages: `banyan 1`.
    pub(super) name: String,
    program: PathBuf,
    arguments: Vec<String>,
    log: PathBuf,
    child: Server,
}

impl Process {
    /// Starts `program`; its output goes to the file `log`.
    pub(super) fn start(
        name: String,
        program: &Path,
        arguments: Vec<String>,
        log: PathBuf,
    ) -> Result<Self, ProcessError> {
        let child = spawn(program, &arguments, &log)?;
        Ok(Self {
            name,
            program: program.to_owned(),
            arguments,
            log,
            child,
        })
    }

    /// Its process id.
    pub(super) fn id(&self) -> u32 {
        self.child.id()
    }

    /// Fails if the process has ended by itself.
    pub(super) fn check(&mut self) -> Result<(), ProcessError> {
        match self.child.ended() {
            Some(status) => Err(ProcessError::Ended {
                name: self.name.clone(),
                status: status.to_string(),
                tail: launcher::last_lines(&self.log, LOG_LINES_SHOWN),
            }),
            None => Ok(()),
        }
    }

    /// Sends SIGKILL, without waiting for the end.
    pub(super) fn kill(&mut self) {
        self.child.signal(Signal::KILL);
    }

    /// Starts it again after [`kill`](Self::kill), with the same arguments.
    pub(super) fn restart(&mut self) -> Result<(), ProcessError> {
        self.child.kill();
        self.child = spawn(&self.program, &self.arguments, &self.log)?;
        Ok(())
    }
}

fn spawn(program: &Path, arguments: &[String], log: &Path) -> Result<Server, ProcessError> {
    let failed = |error| ProcessError::Start {
        program: program.to_owned(),
        error,
    };
    // The kernel kills the server if this process is killed and cannot do so itself.
    let mut command = match find("setpriv") {
        Some(setpriv) => {
            let mut command = launcher::command(setpriv);
            command.args(["--pdeathsig", "KILL", "--"]).arg(program);
            command
        }
        None => launcher::command(program),
    };
    Server::start(command.args(arguments), log, None).map_err(failed)
}

/// The program `name` on the PATH or in a usual folder of servers.
pub(super) fn find(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path)
        .chain(SERVER_FOLDERS.map(PathBuf::from))
        .map(|folder| folder.join(name))
        .find(|program| program.is_file())
}

/// Writes a settings file or a key, which only this user may read.
pub(super) fn write_file(path: &Path, text: &str) -> Result<(), String> {
    let written = fs::write(path, text).and_then(|()| fs::set_permissions(path, fs::Permissions::from_mode(0o600)));
    written.map_err(|error| format!("{}: {error}", path.display()))
}
