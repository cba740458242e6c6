//! `query --watch`: prints the result again whenever it changes, from whichever node answers.

use std::io::{BufRead, BufReader};
use std::time::Duration;

use banyan_api::object::{ObjectPage, ObjectUpdate, QueryFailed};

use super::Query;
use crate::client::Client;
use crate::complain;
use crate::error::CliError;
use crate::output::{Output, counted};

/// Pause before the query begins again.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

impl Query {
    pub(super) fn follow(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let mut call = self.call()?;
        let limit = self.limit.map(|limit| limit.to_string());
        call.query
            .extend([("feed", Some("continuous".to_owned())), ("limit", limit)]);
        let mut stream = Ok(client.send_for_stream(&call)?);
        loop {
            match stream.and_then(|stream| self.print_updates(BufReader::new(stream), output)) {
                Ok(()) => complain(&"the connection has ended, so this result is stale; reconnecting"),
                Err(CliError::Unavailable(_)) => {}
                Err(error) => return Err(error),
            }
            std::thread::sleep(RETRY_PAUSE);
            stream = client.send_for_stream(&call);
        }
    }

    /// Returns when the stream ends for a reason that may pass.
    fn print_updates(&self, stream: impl BufRead, output: &mut Output<'_>) -> Result<(), CliError> {
        let mut result = ObjectPage::default();
        for line in stream.lines().map_while(Result::ok) {
            let Ok(update) = serde_json::from_str::<ObjectUpdate>(&line) else {
                return match serde_json::from_str(&line).map(|QueryFailed { error }| error.into()) {
                    // The last line of a broken connection is incomplete.
                    Ok(CliError::Unavailable(_)) | Err(_) => Ok(()),
                    Ok(error) => Err(error),
                };
            };
            let counts = (Some(update.count), update.mismatched, &update.doubts);
            let has_same_counts = counts == (result.count, result.mismatched, &result.doubts);
            if has_same_counts && !update.has_elements() {
                continue;
            }
            update.apply(&mut result);
            match output.is_json() {
                true => output.line(&line)?,
                false => self.redraw(&result, output)?,
            }
        }
        Ok(())
    }

    fn redraw(&self, result: &ObjectPage, output: &mut Output<'_>) -> Result<(), CliError> {
        let mut page = Vec::new();
        let mut buffered = output.redirected(&mut page);
        if !self.count {
            let objects = counted(result.count.unwrap_or(0), "object");
            buffered.line(&format!("{objects} at revision {}", result.revision))?;
        }
        let warnings = self.print(result, &mut buffered)?;
        output.replace_screen(&page)?;
        warnings.iter().for_each(|warning| complain(warning));
        Ok(())
    }
}
