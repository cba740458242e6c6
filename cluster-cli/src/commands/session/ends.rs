//! `banyanctl session ends`: the causes for which connections and attempts to connect have ended.

use banyan_api::disconnect::{Disconnect, Disconnects};
use banyan_api::timestamp::format_utc;
use banyan_core::cause::Cause;
use clap::Args;
use clap::builder::PossibleValuesParser;

use super::fail_if_silent;
use super::selection::Clients;
use crate::client::{Call, Client};
use crate::complain;
use crate::error::CliError;
use crate::output::{Output, TENANT, or_dash};

/// Arguments of `session ends`.
#[derive(Debug, Args)]
pub(crate) struct Ends {
    /// Only this client identifier
    client_id: Option<String>,
    #[command(flatten)]
    clients: Clients,
    /// Only this cause
    #[arg(long, value_parser = PossibleValuesParser::new(Cause::NAMES))]
    cause: Option<String>,
    /// Print at most this many, up to 1,000 [default: 100]
    #[arg(long, value_name = "COUNT")]
    limit: Option<usize>,
}

impl Ends {
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let mut query = self.clients.parameters();
        query.extend([
            ("client_id", self.client_id.clone()),
            ("cause", self.cause.clone()),
            ("limit", self.limit.map(|limit| limit.to_string())),
        ]);
        let ends = fetch(client, query)?;
        if output.is_json() {
            output.json(&ends)?;
        } else {
            print(&ends, output)?;
            if ends.more {
                complain(&"there are older ones: raise --limit, or select fewer clients");
            }
        }
        fail_if_silent(&ends.silent)
    }
}

pub(super) fn fetch(client: &Client, query: Vec<(&str, Option<String>)>) -> Result<Disconnects, CliError> {
    client.fetch(&Call {
        path: "/v1/disconnects",
        query,
        ..Call::default()
    })
}

pub(super) fn print(ends: &Disconnects, output: &mut Output<'_>) -> Result<(), CliError> {
    let header = ["ENDED", "CLIENT", TENANT, "USER", "NODE", "ADDRESS", "CAUSE", "DETAIL"];
    output.table(header, ends.items.iter().map(row).collect())
}

fn row(end: &Disconnect) -> [String; 8] {
    let repetitions = (end.count > 1).then(|| format!("{} times since {}", end.count, to_the_second(end.first)));
    let detail = Some(end.detail.clone()).filter(|detail| !detail.is_empty());
    [
        to_the_second(end.last),
        or_dash(end.client_id.as_deref()),
        or_dash(end.tenant.as_deref()),
        or_dash(end.user.as_deref()),
        end.node.to_string(),
        or_dash(end.address.as_deref()),
        end.cause.clone(),
        Vec::from_iter(detail.into_iter().chain(repetitions)).join("; "),
    ]
}

fn to_the_second(time_us: u64) -> String {
    format_utc(time_us - time_us % 1_000_000).replace(".000000", "")
}
