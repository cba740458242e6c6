//! Replaces function processes that die, and finds the record that causes a crash.

use std::path::PathBuf;

use super::handle::{Failure, Process};
use crate::{Engine, EngineError, Fault, Function, Input, Output, Purpose};

/// Failures of processes within one call, after which the engine is unavailable.
const FAILURES_MAX: usize = 3;
/// A request ends with the record that reaches this size. Records beyond the answered prefix are sent in vain.
const REQUEST_BYTES: usize = 1024 * 1024;
/// Omits the signal, which may differ between nodes.
const CRASH: &str = "the JavaScript engine crashed: change the function, and report this as a bug";

/// Runs each function in a process of its own. On Linux, seccomp confines the process.
#[derive(Debug, Clone)]
pub struct ChildProcesses {
    program: PathBuf,
}

impl ChildProcesses {
    /// Runs `program` with the argument [`SUBCOMMAND`](crate::SUBCOMMAND).
    pub fn new(program: PathBuf) -> Self {
        Self { program }
    }

    /// Runs the program of this process; on Linux even after its file was replaced or deleted.
    pub fn of_this_program() -> Self {
        if cfg!(target_os = "linux") {
            Self::new("/proc/self/exe".into())
        } else {
            Self::new(std::env::current_exe().unwrap_or_default())
        }
    }
}

impl Engine for ChildProcesses {
    fn process_ids(&self) -> Vec<u32> {
        super::handle::running().iter().copied().collect()
    }

    fn start(&self, source: &str, purpose: Purpose) -> Result<Box<dyn Function>, EngineError> {
        let mut failures = Failures::default();
        let process = loop {
            match Process::start(&self.program, source, purpose) {
                Ok(process) => break Some(process),
                Err(Failure::Crashed) if failures.has_crash => return Err(EngineError::Invalid(Fault::new(CRASH))),
                Err(failure) => failures.add(failure)?,
            }
        };
        let (program, source) = (self.program.clone(), source.to_owned());
        Ok(Box::new(Supervisor {
            program,
            source,
            purpose,
            process,
            suspect_count: 0,
        }))
    }
}

struct Supervisor {
    program: PathBuf,
    source: String,
    purpose: Purpose,
    process: Option<Process>,
    /// Remaining records of a request that crashed a process. They are sent one at a time.
    suspect_count: usize,
}

impl Function for Supervisor {
    fn map(&mut self, inputs: &[Input]) -> Result<Vec<Output>, EngineError> {
        if inputs.is_empty() {
            return Ok(Vec::new());
        }
        let mut failures = Failures::default();
        loop {
            let mut process = self.take_process(&mut failures)?;
            let count = if self.suspect_count > 0 {
                1
            } else {
                request_count(inputs)
            };
            match process.map(&inputs[..count]) {
                Ok(outputs) => {
                    self.process = Some(process);
                    self.suspect_count = self.suspect_count.saturating_sub(1);
                    return Ok(outputs);
                }
                // The second crash: this process was new and received only this record.
                Err(Failure::Crashed) if failures.has_crash && count == 1 => {
                    self.suspect_count = 0;
                    return Ok(vec![Output {
                        rows: Err(Fault::new(CRASH)),
                        log: Vec::new(),
                    }]);
                }
                Err(Failure::Crashed) => {
                    self.suspect_count = self.suspect_count.max(count);
                    failures.add(Failure::Crashed)?;
                }
                Err(failure) => failures.add(failure)?,
            }
        }
    }
}

impl Supervisor {
    fn take_process(&mut self, failures: &mut Failures) -> Result<Process, EngineError> {
        loop {
            match self
                .process
                .take()
                .map_or_else(|| Process::start(&self.program, &self.source, self.purpose), Ok)
            {
                Ok(process) => return Ok(process),
                Err(failure) => failures.add(failure)?,
            }
        }
    }
}

fn request_count(inputs: &[Input]) -> usize {
    let mut bytes = 0;
    let last = inputs.iter().position(|input| {
        bytes += size_of::<Input>() + input.topic.len() + input.json.len();
        bytes >= REQUEST_BYTES
    });
    last.map_or(inputs.len(), |index| index + 1)
}

/// The failures within one call.
#[derive(Default)]
struct Failures {
    count: usize,
    has_crash: bool,
}

impl Failures {
    /// Returns `Ok` if the caller should try another process.
    fn add(&mut self, failure: Failure) -> Result<(), EngineError> {
        self.count += 1;
        self.has_crash |= matches!(failure, Failure::Crashed);
        let reason = match failure {
            Failure::Final(error) => return Err(error),
            _ if self.count < FAILURES_MAX => return Ok(()),
            Failure::Crashed => "crash".to_owned(),
            Failure::Lost(reason) => reason,
        };
        Err(EngineError::Unavailable(format!(
            "the function process failed {FAILURES_MAX} times in a row ({reason}): \
             check the free memory and the kernel log"
        )))
    }
}
