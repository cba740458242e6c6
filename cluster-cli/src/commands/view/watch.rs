//! `banyanctl view watch`: prints changes of rows or groups as they happen.

use banyan_api::rows::TopicRows;
use clap::Args;

use super::View;
use super::selection::Selection;
use super::tables::group_cells;
use crate::client::Client;
use crate::commands::feed::{Feed, FeedOptions};
use crate::complain;
use crate::error::CliError;
use crate::output::{Output, printable};

/// Arguments of `view watch`.
#[derive(Debug, Args)]
#[command(
    after_help = r#"A line has a revision, a topic, and the key and value of each row that the topic now has.
With --group-level it has key, count, sum, minimum and maximum.
After the line (reset), in JSON {"reset":true}, discard all earlier lines: the current contents follow."#
)]
pub(crate) struct Watch {
    #[command(flatten)]
    view: View,
    #[command(flatten)]
    selection: Selection,
    #[command(flatten)]
    feed: FeedOptions,
}

impl Watch {
    /// Prints changes until stopped.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let path = self.view.path("/changes");
        let mut feed = Feed::new(&path, self.selection.query(), &self.feed);
        loop {
            match feed.follow(client, |change| self.print(change, output)) {
                Err(CliError::SinceTooOld(_)) if feed.rewind() => {
                    complain(&"the view was replaced or the cursor is too old; starting again with its contents");
                    output.line(if output.is_json() {
                        r#"{"reset":true}"#
                    } else {
                        "(reset)"
                    })?;
                }
                other => return other,
            }
        }
    }

    fn print(&self, change: &str, output: &mut Output<'_>) -> Result<(), CliError> {
        if output.is_json() {
            return output.line(change);
        }
        let cells = match self.selection.is_grouped() {
            true => group_cells(&serde_json::from_str(change)?).into(),
            false => topic_cells(serde_json::from_str(change)?),
        };
        output.line(&cells.iter().map(|cell| printable(cell)).collect::<Vec<_>>().join("\t"))
    }
}

fn topic_cells(change: TopicRows) -> Vec<String> {
    let mut cells = vec![change.revision.to_string(), change.topic];
    cells.extend(
        change
            .rows
            .iter()
            .flat_map(|row| [row.key.to_string(), row.value.to_string()]),
    );
    if change.rows.is_empty() {
        cells.push("(no rows)".to_owned());
    }
    cells
}
