//! `banyanctl presence`: the topics that show which clients are connected.

use banyan_api::presence::PresenceSettings;
use clap::Subcommand;

use super::change_setting;
use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::{Output, duration};
use crate::times;

/// Subcommands of `presence`.
#[derive(Debug, Subcommand)]
pub(crate) enum Commands {
    /// Switch presence on, or change its setting
    Set {
        /// The topic of a client; the level %c stands for its identifier, %u for its user, and %{NAME} for an attribute
        #[arg(default_value = "presence/%c")]
        topic: String,
        /// Delete the topic of a disconnected client after this time, if it has an identifier that the client has chosen freely
        #[arg(long, value_name = "TIME", default_value = "1d", value_parser = times::seconds::<u32>)]
        keep: u32,
    },
    /// Switch presence off, and delete the topics of the connected clients
    Delete,
    /// Show the setting of presence; exit code 3 if presence is off
    List,
}

impl Commands {
    /// Executes the command.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let call = Call::get("/v1/presence");
        match self {
            Self::Set { topic, keep } => change_setting(
                client,
                call,
                Some(&PresenceSettings {
                    topic: topic.clone(),
                    keep_s: *keep,
                }),
                output,
            ),
            Self::Delete => change_setting(client, call, None::<&()>, output),
            Self::List => {
                let settings: PresenceSettings = client.fetch(&call)?;
                if output.is_json() {
                    return output.json(&settings);
                }
                output.table(
                    ["TOPIC", "KEEP"],
                    vec![[settings.topic, duration(settings.keep_s.into())]],
                )
            }
        }
    }
}
