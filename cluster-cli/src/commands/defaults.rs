//! `banyanctl defaults`: the expiry of values that are written to a subtree without one.

use banyan_api::defaults::{Defaults, DefaultsList, SubtreeDefaults};
use banyan_core::topic::TopicName;
use clap::Subcommand;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::change_setting;
use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::{Output, duration, or_dash};
use crate::times;

/// Subcommands of `defaults`.
#[derive(Debug, Subcommand)]
pub(crate) enum Commands {
    /// List the subtrees that have a default
    List,
    /// Show the default of a subtree
    Show {
        /// The root of the subtree
        topic: TopicName,
    },
    /// Set the expiry of later writes that have none; the deepest subtree wins
    Set {
        /// The root of the subtree
        topic: TopicName,
        /// Delete values after this time, such as 90s or 7d
        #[arg(long, value_name = "DURATION", value_parser = times::seconds::<u32>, required_unless_present = "no_expiry")]
        expiry: Option<u32>,
        /// Values of this subtree do not expire, despite a default above it
        #[arg(long, conflicts_with = "expiry")]
        no_expiry: bool,
    },
    /// Delete the default of a subtree; stored values keep their expiry
    Delete {
        /// The root of the subtree
        topic: TopicName,
    },
}

impl Commands {
    /// Executes the command.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let path = match self {
            Self::List => "/v1/defaults".to_owned(),
            Self::Show { topic } | Self::Set { topic, .. } | Self::Delete { topic } => {
                format!("/v1/defaults/{}", utf8_percent_encode(topic.as_str(), NON_ALPHANUMERIC))
            }
        };
        let call = Call::get(&path);
        match self {
            Self::List => {
                let list: DefaultsList = client.fetch(&call)?;
                if output.is_json() {
                    output.json(&list)
                } else {
                    print_table(&list.items, output)
                }
            }
            Self::Show { .. } => {
                let item: SubtreeDefaults = client.fetch(&call)?;
                if output.is_json() {
                    output.json(&item)
                } else {
                    print_table(&[item], output)
                }
            }
            Self::Set { expiry, .. } => change_setting(client, call, Some(&Defaults { expiry_s: *expiry }), output),
            Self::Delete { .. } => change_setting(client, call, None::<&()>, output),
        }
    }
}

fn print_table(items: &[SubtreeDefaults], output: &mut Output<'_>) -> Result<(), CliError> {
    let row = |item: &SubtreeDefaults| {
        let expiry = item
            .expiry_s
            .map_or_else(|| "never".to_owned(), |seconds| duration(seconds.into()));
        [item.topic.clone(), expiry, or_dash(item.expiry_s)]
    };
    output.table(["TOPIC", "EXPIRY", "SECONDS"], items.iter().map(row).collect())
}
