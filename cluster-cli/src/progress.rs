//! Progress of long operations, on a terminal.

use std::io::{IsTerminal, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crate::output::{bytes_text, count_text};

/// Interval at which the line is updated.
const INTERVAL: Duration = Duration::from_millis(200);

/// Whether the terminal shows a progress line.
static IS_VISIBLE: AtomicBool = AtomicBool::new(false);

/// A progress line on standard error; absent if that is not a terminal. Removed when this is dropped.
pub(crate) struct ProgressLine {
    what: &'static str,
    started: Instant,
    shown: Option<Instant>,
    is_terminal: bool,
}

impl ProgressLine {
    /// Creates the line for work that is counted in `what`.
    pub(crate) fn new(what: &'static str) -> Self {
        Self {
            what,
            started: Instant::now(),
            shown: None,
            is_terminal: std::io::stderr().is_terminal(),
        }
    }

    /// Shows `done` of `expected` units and the `bytes` processed so far.
    pub(crate) fn show(&mut self, done: u64, expected: Option<u64>, bytes: u64) {
        let due = self.shown.is_none_or(|shown| shown.elapsed() >= INTERVAL);
        if !self.is_terminal || !due {
            return;
        }
        self.shown = Some(Instant::now());
        let line = line(self.what, done, expected, bytes, self.started.elapsed());
        IS_VISIBLE.store(true, Ordering::Relaxed);
        // A terminal that rejects the line shows no progress.
        let _ = write!(std::io::stderr(), "\r\x1b[K{line}");
    }
}

fn line(what: &str, done: u64, expected: Option<u64>, bytes: u64, elapsed: Duration) -> String {
    let rate = (bytes as f64 / elapsed.as_secs_f64().max(0.001)) as u64;
    let percent = expected.filter(|expected| *expected > 0).map(|expected| {
        let percent = (done.saturating_mul(100) / expected).min(100);
        format!("{percent:>3} %  ")
    });
    let count = match what {
        "bytes" => String::new(),
        what => format!("{} {what}  ", count_text(done)),
    };
    let size = (bytes > 0 || count.is_empty()).then(|| format!("{}  {}/s", bytes_text(bytes), bytes_text(rate)));
    format!("{}{count}{}", percent.unwrap_or_default(), size.unwrap_or_default())
}

impl Drop for ProgressLine {
    fn drop(&mut self) {
        erase();
    }
}

/// Removes the progress line until its next update, so that a message can take its place.
pub(crate) fn erase() {
    if IS_VISIBLE.swap(false, Ordering::Relaxed) {
        let _ = write!(std::io::stderr(), "\r\x1b[K");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_of_progress() {
        let elapsed = Duration::from_secs(2);
        assert_eq!(
            line("rows", 1_500, Some(3_000), 4 << 20, elapsed),
            " 50 %  1,500 rows  4.0 MiB  2.0 MiB/s"
        );
        assert_eq!(line("bytes", 10, None, 10, elapsed), "10 B  5 B/s");
    }
}
