//! `banyanctl watch`: prints changes as they happen.

use banyan_api::changes::ChangeItem;
use clap::Args;

use super::change_text;
use super::feed::{Feed, FeedOptions};
use crate::client::Client;
use crate::error::CliError;
use crate::output::{Output, printable};

/// Arguments of `watch`.
#[derive(Debug, Args)]
pub(crate) struct Watch {
    /// A topic filter; default: all topics
    filter: Option<String>,
    /// Only values that meet a condition such as '$.temp > 30', and all deletions
    #[arg(long = "where", value_name = "CONDITION")]
    condition: Option<String>,
    /// Each change of the topics with a history, not only the latest; --from-start begins at the oldest that it keeps
    #[arg(long)]
    every: bool,
    #[command(flatten)]
    feed: FeedOptions,
}

impl Watch {
    /// Prints changes until stopped.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let selection = vec![
            ("filter", self.filter.clone()),
            ("where", self.condition.clone()),
            ("every", self.every.then(|| "true".to_owned())),
        ];
        Feed::new("/v1/changes", selection, &self.feed).follow(client, |change| print(change, output))
    }
}

fn print(change: &str, output: &mut Output<'_>) -> Result<(), CliError> {
    if output.is_json() {
        return output.line(change);
    }
    let change: ChangeItem = serde_json::from_str(change)?;
    let value = printable(&change_text(&change));
    output.line(&format!(
        "{}\t{}\t{value}",
        change.record.revision,
        printable(&change.record.topic)
    ))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use banyan_api::changes::FeedLine;
    use banyan_api::record::{Payload, Record};

    use super::*;
    use crate::output::{Format, printed};

    fn change(deleted: bool) -> String {
        let payload = if deleted {
            Payload::default()
        } else {
            Payload::of(b"two\nlines", None)
        };
        let record = Record {
            topic: "a/b".into(),
            revision: 7,
            payload,
            ..Record::default()
        };
        let change = ChangeItem {
            cursor: "0.7.0".into(),
            deleted,
            record,
            ..ChangeItem::default()
        };
        serde_json::to_string(&change).unwrap()
    }

    #[test]
    fn one_line_per_change() {
        assert_eq!(
            printed(Format::Table, |output| print(&change(false), output)),
            "7\ta/b\ttwo\\nlines\n"
        );
        assert_eq!(
            printed(Format::Table, |output| print(&change(true), output)),
            "7\ta/b\t(deleted)\n"
        );
        let json = printed(Format::Json, |output| print(&change(true), output));
        assert_eq!(json.lines().count(), 1);
        assert_matches!(serde_json::from_str(&json).unwrap(), FeedLine::Change(item) if item.deleted);
    }
}
