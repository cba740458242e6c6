//! Follows a continuous feed. If its node fails, another continues after the last complete line.

use std::time::Duration;

use clap::Args;
use serde::Deserialize;

use crate::client::{Answer, Call, Client};
use crate::complain;
use crate::error::CliError;

/// Pause before the nodes are tried again after none could serve.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The position before all current values.
const START: &str = "0";

/// The beginning and the end of a feed.
#[derive(Debug, Args)]
pub(super) struct FeedOptions {
    /// Start after this cursor or revision
    #[arg(long, value_name = "CURSOR", conflicts_with = "from_start")]
    since: Option<String>,
    /// Start with the current contents
    #[arg(long)]
    from_start: bool,
    /// Stop after this many changes
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
}

/// The members that the lines of all feeds have in common.
#[derive(Deserialize)]
struct Line {
    cursor: String,
    #[serde(default)]
    progress: bool,
}

/// A feed and the position in it.
pub(super) struct Feed<'a> {
    path: &'a str,
    selection: Vec<(&'a str, Option<String>)>,
    since: String,
    remaining: Option<u64>,
    /// Until then, an unavailable cluster is an error: the addresses may be wrong.
    has_connected: bool,
}

impl<'a> Feed<'a> {
    pub(super) fn new(path: &'a str, selection: Vec<(&'a str, Option<String>)>, options: &FeedOptions) -> Self {
        let begin = if options.from_start { START } else { "now" };
        let since = options.since.as_deref().unwrap_or(begin).to_owned();
        Self {
            path,
            selection,
            since,
            remaining: options.limit,
            has_connected: false,
        }
    }

    /// Passes the JSON text of each change to `visit`, until the limit is reached.
    pub(super) fn follow(
        &mut self,
        client: &Client,
        mut visit: impl FnMut(&str) -> Result<(), CliError>,
    ) -> Result<(), CliError> {
        while self.remaining != Some(0) {
            let lines = match client.send(&self.call()) {
                Ok(answer) => self.read(answer, &mut visit)?,
                Err(CliError::Unavailable(reason)) if self.has_connected => {
                    complain(&format_args!("{}; retrying", reason.trim_end_matches('.')));
                    0
                }
                Err(error) => return Err(error),
            };
            if lines == 0 {
                std::thread::sleep(RETRY_PAUSE);
            }
        }
        Ok(())
    }

    /// Moves the position before all current values; false if it is there already.
    pub(super) fn rewind(&mut self) -> bool {
        std::mem::replace(&mut self.since, START.to_owned()) != START
    }

    fn call(&self) -> Call<'a> {
        let mut query = self.selection.clone();
        query.extend([
            ("feed", Some("continuous".to_owned())),
            ("since", Some(self.since.clone())),
            ("limit", self.remaining.map(|limit| limit.to_string())),
        ]);
        Call {
            query,
            ..Call::get(self.path)
        }
    }

    /// Reads until the answer ends, fails, or has been open for a minute. Returns the number of complete lines.
    fn read(&mut self, answer: Answer, mut visit: impl FnMut(&str) -> Result<(), CliError>) -> Result<u64, CliError> {
        self.has_connected = true;
        let mut count = 0;
        for text in answer.into_lines().map_while(Result::ok) {
            let Ok(Line { cursor, progress }) = serde_json::from_str(&text) else {
                break;
            };
            if !progress {
                visit(&text)?;
                self.remaining = self.remaining.map(|remaining| remaining.saturating_sub(1));
            }
            self.since = cursor;
            count += 1;
        }
        Ok(count)
    }
}
