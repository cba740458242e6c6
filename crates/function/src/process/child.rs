//! The main function of a function process.

use std::io::{self, stdin, stdout};
use std::process::{self, ExitCode};
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};
use std::{panic, thread};

use rustix::process::{Resource, Rlimit, setpriority_process, setrlimit};
use serde::de::DeserializeOwned;

use super::wire::{self, Reply};
use crate::interpreter::Interpreter;
use crate::limits::STACK_BYTES_MAX;
use crate::{Input, Purpose, VERSION};

const BATCH_TIME: Duration = Duration::from_millis(100);
/// A process that has had no request for so long returns its freed memory.
const IDLE_TIME: Duration = Duration::from_millis(100);
const NICENESS: i32 = 10;
/// The node is trusted.
const REQUEST_BYTES_MAX: usize = u32::MAX as usize;

/// Serves one function on standard input and output until the input ends. The caller must then exit.
///
/// `trim` returns the freed memory of the calling thread to the system. An allocator does that only while it is in use.
pub fn serve(trim: fn()) -> ExitCode {
    // The node treats a panic like any other crash of the engine.
    panic::set_hook(Box::new(|_| process::abort()));
    yield_resources();

    // This thread keeps reading, so it detects the end of the node even during an endless built-in call.
    // `PR_SET_PDEATHSIG` does not fit: it fires when the spawning thread ends.
    let (sender, requests) = mpsc::channel();
    let worker = thread::Builder::new().stack_size(4 * STACK_BYTES_MAX);
    if worker
        .spawn(move || process::exit(answer(&requests, trim).is_err().into()))
        .is_err()
    {
        return ExitCode::FAILURE;
    }
    while wire::read(stdin(), REQUEST_BYTES_MAX).is_ok_and(|request| sender.send(request).is_ok()) {}
    // Disconnecting would make the worker exit too, and `exit` must not run on two threads.
    std::mem::forget(sender);
    ExitCode::SUCCESS
}

/// Gives the node precedence for processor, memory and disk. Functions also work where the system refuses this.
fn yield_resources() {
    let _ = setpriority_process(None, NICENESS);
    let _ = setrlimit(
        Resource::Core,
        Rlimit {
            current: Some(0),
            maximum: Some(0),
        },
    );
    if cfg!(target_os = "linux") {
        let _ = std::fs::write("/proc/self/oom_score_adj", "1000");
        // Otherwise `top` shows a process that was started from /proc/self/exe as "exe".
        let _ = std::fs::write("/proc/self/comm", "banyan-function");
    }
}

fn answer(requests: &Receiver<Vec<u8>>, trim: fn()) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    if let Err(error) = super::confinement::enter() {
        return wire::write(stdout(), &Reply::<u32>::Err(error));
    }
    wire::write(stdout(), &Reply::Ok(VERSION))?;

    let (source, purpose): (String, Purpose) = receive(requests, trim)?;
    let mut interpreter = match Interpreter::new(&source, purpose) {
        Ok(interpreter) => interpreter,
        Err(error) => return wire::write(stdout(), &Reply::<()>::Err(error)),
    };
    wire::write(stdout(), &Reply::Ok(()))?;

    loop {
        let inputs: Vec<Input> = receive(requests, trim)?;
        #[expect(clippy::disallowed_methods, reason = "the simulator starts no processes")]
        let started = Instant::now();
        wire::write(
            stdout(),
            &interpreter.map_batch(&inputs, || started.elapsed() >= BATCH_TIME),
        )?;
    }
}

fn receive<T: DeserializeOwned>(requests: &Receiver<Vec<u8>>, trim: fn()) -> io::Result<T> {
    let request = requests.recv_timeout(IDLE_TIME).or_else(|_| {
        trim();
        requests.recv()
    });
    wire::decode::<T, REQUEST_BYTES_MAX>(&request.map_err(io::Error::other)?)
}
