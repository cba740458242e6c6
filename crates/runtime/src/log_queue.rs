//! Log lines on their way to standard error. A thread of its own writes them, so a paused reader or a full disk stops nothing else.
//! Lines that do not fit into the queue, or cannot be written, are dropped and counted.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard};

/// Size of the queue: some ten thousand lines.
const BYTES_MAX: usize = 4 * 1024 * 1024;
/// Longest time that the end of the process waits for the reader.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

static QUEUE: Mutex<Queue> = Mutex::new(Queue {
    lines: VecDeque::new(),
    bytes: 0,
    dropped: 0,
    has_writer: false,
});
static CHANGED: Condvar = Condvar::new();

struct Queue {
    lines: VecDeque<Vec<u8>>,
    /// Of these lines, and of the one that is being written.
    bytes: usize,
    dropped: u64,
    has_writer: bool,
}

/// Starts the thread. Until then, or if that fails, [`push`] writes by itself.
pub fn start() {
    let mut queue = QUEUE.lock();
    queue.has_writer = queue.has_writer
        || std::thread::Builder::new()
            .name("log lines".to_owned())
            .spawn(write_lines)
            .is_ok();
}

/// Queues a line with its line end.
pub fn push(line: &[u8]) {
    let mut queue = QUEUE.lock();
    if !queue.has_writer {
        queue.dropped += u64::from(io::stderr().write_all(line).is_err());
    } else if queue.bytes >= BYTES_MAX {
        queue.dropped += 1;
    } else {
        queue.bytes += line.len();
        queue.lines.push_back(line.to_vec());
        CHANGED.notify_all();
    }
}

/// Waits a limited time until all lines are written. Must precede the end of the process.
pub fn flush() {
    CHANGED.wait_while_for(&mut QUEUE.lock(), |queue| queue.bytes > 0, FLUSH_TIMEOUT);
}

/// Number of lines that were dropped.
#[must_use]
pub fn dropped_count() -> u64 {
    QUEUE.lock().dropped
}

fn write_lines() {
    let (mut queue, mut reported) = (QUEUE.lock(), 0);
    loop {
        let Some(line) = queue.lines.pop_front() else {
            CHANGED.notify_all();
            CHANGED.wait(&mut queue);
            continue;
        };
        let written = MutexGuard::unlocked(&mut queue, || io::stderr().write_all(&line));
        queue.bytes -= line.len();
        queue.dropped += u64::from(written.is_err());
        if written.is_ok() && queue.lines.is_empty() && queue.dropped > reported {
            let count = queue.dropped - std::mem::replace(&mut reported, queue.dropped);
            MutexGuard::unlocked(&mut queue, || {
                tracing::warn!(count, "log lines dropped: standard error did not accept them");
            });
        }
    }
}
