//! The parts that `sink`, `group` and `session` share: their counts, and dead letters.

use banyan_api::counts::{Counts, Retried};
use ureq::http::Method;

use crate::client::{Call, Client};
use crate::complain;
use crate::error::CliError;
use crate::output::{Output, count_text, counted, printable};

/// The number of dropped messages, with their causes.
pub(super) fn dropped(counts: &Counts) -> String {
    let causes = counts
        .dropped
        .iter()
        .map(|(cause, count)| format!("{} {}", printable(cause), count_text(*count)));
    match counts.dropped_sum() {
        0 => "0".to_owned(),
        sum => format!("{} ({})", count_text(sum), Vec::from_iter(causes).join(", ")),
    }
}

/// Sends dead letters again through the route of `call`, until none is left of those that were there at first.
pub(super) fn retry(client: &Client, call: &Call<'_>, output: &mut Output<'_>) -> Result<(), CliError> {
    let mut all = Retried::default();
    loop {
        let since = ("unchanged_since", all.more.then(|| all.unchanged_since.to_string()));
        let part: Retried = client.fetch(&Call {
            method: Method::POST,
            path: call.path,
            query: [&call.query[..], &[since]].concat(),
            ..Call::default()
        })?;
        all = Retried {
            retried: all.retried + part.retried,
            ..part
        };
        if !all.more {
            break;
        }
    }
    match output.is_json() {
        true => output.json(&all)?,
        false => output.line(&format!("{} sent again", counted(all.retried, "dead letter")))?,
    }
    match all.kept {
        0 => Ok(()),
        kept => Err(CliError::Usage(format!(
            "{} left, because no group of this name subscribes to their topics; start a worker, and repeat the command",
            counted(kept, "dead letter")
        ))),
    }
}

/// Warns if a consumer had `count` dead letters beneath `former`, and now has its letters beneath `current`.
pub(super) fn warn_of_left_letters(count: u64, former: &str, current: &str) {
    if count > 0 && former != current {
        complain(&printable(&format!(
            "warning: {} left at {former}/#; to retry them, set the former --dead-letters again",
            counted(count, "dead letter")
        )));
    }
}
