//! Waits for operations that continue after the answer, with progress on a terminal.

use std::io::{IsTerminal, Write};
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use banyan_api::cluster::Members;
use clap::Args;

use super::member::{members, state};
use crate::client::Client;
use crate::error::CliError;

/// Polling interval.
const INTERVAL: Duration = Duration::from_millis(200);

/// Options for waiting.
#[derive(Debug, Args)]
pub(super) struct Waiting {
    /// Do not wait for completion
    #[arg(long)]
    pub(super) no_wait: bool,
    /// Maximum time to wait; the operation continues by itself afterwards
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = banyan_api::duration::parse_seconds::<u64>)]
    timeout: u64,
}

impl Waiting {
    /// Whether standard error is a terminal.
    pub(super) fn has_terminal() -> bool {
        std::io::stderr().is_terminal()
    }

    /// Repeats `check` while it continues with a text of progress, or no node answers. After the time limit, the error
    /// refers to `status_command`.
    pub(super) fn poll<T>(
        &self,
        status_command: &str,
        check: impl Fn() -> Result<ControlFlow<T, String>, CliError>,
    ) -> Result<T, CliError> {
        let (started, mut progress) = (Instant::now(), StatusLine::default());
        loop {
            let checked = check();
            let has_time = started.elapsed().as_secs() < self.timeout;
            match checked {
                Ok(ControlFlow::Break(result)) => return Ok(result),
                Ok(ControlFlow::Continue(text)) if has_time => progress.show(&text),
                Ok(ControlFlow::Continue(_)) => {
                    return Err(CliError::Failed(format!(
                        "not completed after {} s; the operation continues, see `banyanctl {status_command}`",
                        self.timeout
                    )));
                }
                Err(CliError::Unavailable(_)) if has_time => {}
                Err(error) => return Err(error),
            }
            std::thread::sleep(INTERVAL);
        }
    }
}

/// Waits until the members satisfy `is_done`; meanwhile shows the progress of node `id` (0: any that is not ready).
///
/// # Errors
/// The time limit has passed, or no node answers.
pub(super) fn wait_until(
    client: &Client,
    waiting: &Waiting,
    id: u64,
    is_done: impl Fn(&Members) -> bool,
) -> Result<Members, CliError> {
    waiting.poll("member list", || {
        let members = members(client)?;
        Ok(match is_done(&members) {
            true => ControlFlow::Break(members),
            false => ControlFlow::Continue(doing(&members, id)),
        })
    })
}

fn doing(members: &Members, id: u64) -> String {
    let end = members.items.iter().filter_map(|member| member.last_log_index).max();
    let shown = members.items.iter().find(|member| match id {
        0 => member.goal.is_some() && state(member) != "ready",
        id => member.id == id,
    });
    let Some(member) = shown else {
        return "waiting for the node".to_owned();
    };
    match (end, member.last_log_index) {
        (Some(end), Some(last)) if end > last => {
            let entries = if end - last == 1 { "entry" } else { "entries" };
            format!("node {}: {}, {} {entries} behind", member.id, state(member), end - last)
        }
        _ => format!("node {}: {}", member.id, state(member)),
    }
}

/// A progress line on a terminal, removed at the end.
#[derive(Default)]
struct StatusLine {
    last: String,
}

impl StatusLine {
    fn show(&mut self, text: &str) {
        if !Waiting::has_terminal() || self.last == text {
            return;
        }
        let mut stderr = std::io::stderr().lock();
        let _nobody_watches = write!(stderr, "\r\x1b[K{text}").and_then(|()| stderr.flush());
        text.clone_into(&mut self.last);
    }
}

impl Drop for StatusLine {
    fn drop(&mut self) {
        if !self.last.is_empty() {
            let mut stderr = std::io::stderr().lock();
            let _nobody_watches = write!(stderr, "\r\x1b[K").and_then(|()| stderr.flush());
        }
    }
}
