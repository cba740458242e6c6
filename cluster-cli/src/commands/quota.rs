//! `banyanctl quota`: bounds on the values of subtrees.

use banyan_api::quota::{Quota, Quotas, SubtreeQuota};
use banyan_core::topic::TopicName;
use clap::{Args, Subcommand};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::change_setting;
use crate::client::{Call, Client};
use crate::error::CliError;
use crate::limit::{self, Limit};
use crate::output::{Output, bytes_text, count_text, or_dash};

/// Subcommands of `quota`.
#[derive(Debug, Subcommand)]
pub(crate) enum Commands {
    /// List the quotas and their use
    List,
    /// Change the quota of a subtree; its other limit stays. Writes beyond it are refused, and deletes always pass
    Set {
        /// The root of the subtree
        topic: TopicName,
        #[command(flatten)]
        changes: QuotaChanges,
    },
    /// Remove the quota of a subtree
    Delete {
        /// The root of the subtree
        topic: TopicName,
    },
}

/// The options of `quota set`.
#[derive(Debug, Args)]
#[group(required = true)]
pub(crate) struct QuotaChanges {
    /// The size of its topics, payloads and properties, such as 1G; or `none`
    #[arg(long, value_name = "SIZE", value_parser = limit::size)]
    bytes: Option<Limit>,
    /// The number of its values; or `none`
    #[arg(long, value_name = "NUMBER", value_parser = limit::number)]
    topics: Option<Limit>,
}

impl Commands {
    /// Executes the command.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let path = |topic: &TopicName| format!("/v1/quotas/{}", utf8_percent_encode(topic.as_str(), NON_ALPHANUMERIC));
        match self {
            Self::List => print(&client.fetch(&Call::get("/v1/quotas"))?, output),
            Self::Set { topic, changes } => {
                let former = match client.fetch::<SubtreeQuota>(&Call::get(&path(topic))) {
                    Err(CliError::NotFound(_)) => Quota::default(),
                    former => former?.quota,
                };
                let quota = Quota {
                    bytes: changes.bytes.map_or(former.bytes, |limit| limit.0),
                    topics: changes.topics.map_or(former.topics, |limit| limit.0),
                };
                change_setting(client, Call::get(&path(topic)), Some(&quota), output)
            }
            Self::Delete { topic } => change_setting(client, Call::get(&path(topic)), None::<&()>, output),
        }
    }
}

fn print(quotas: &Quotas, output: &mut Output<'_>) -> Result<(), CliError> {
    if output.is_json() {
        return output.json(quotas);
    }
    let rows = quotas.items.iter().map(|item| {
        let at_least = if item.counting { "≥ " } else { "" };
        [
            item.topic.clone(),
            format!("{at_least}{}", bytes_text(item.used_bytes)),
            or_dash(item.quota.bytes.map(|bytes| bytes_text(bytes.get()))),
            format!("{at_least}{}", count_text(item.used_topics)),
            or_dash(item.quota.topics.map(|count| count_text(count.get()))),
            count_text(item.refused),
        ]
    });
    output.table(
        ["SUBTREE", "SIZE", "MAX-SIZE", "TOPICS", "MAX-TOPICS", "REFUSED"],
        rows.collect(),
    )
}
