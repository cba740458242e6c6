//! `banyanctl node`: drains a node before it is stopped.

use std::io::IsTerminal;
use std::time::Duration;

use banyan_api::cluster::ClusterStatus;
use banyan_api::drain::Drain;
use clap::{Args, Subcommand};
use ureq::http::Method;

use super::plural::plural;
use crate::client::{Call, Client};
use crate::complain;
use crate::error::CliError;
use crate::output::{Output, or_dash};
use crate::pace::parse_rate;

/// Polling interval of `--wait`.
const LOOK: Duration = Duration::from_millis(500);

/// Subcommands of `node`.
#[derive(Debug, Subcommand)]
pub(crate) enum Node {
    /// Drain a node before it is stopped: transfer its leadership and its clients to other nodes without interruption
    Drain(DrainNode),
}

impl Node {
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        match self {
            Self::Drain(drain) => drain.run(client, output),
        }
    }
}

/// `banyanctl node drain`
#[derive(Debug, Args)]
pub(crate) struct DrainNode {
    /// Id of the node [default: the contacted node]
    #[arg(value_name = "ID")]
    id: Option<u64>,
    /// Clients disconnected per second (as in 200/s), 0 for all at once [default: the node's `drain_rate`]
    #[arg(long, value_name = "N/s", value_parser = parse_rate)]
    rate: Option<u32>,
    /// End the drain: the node serves again
    #[arg(long, conflicts_with_all = ["rate", "dry_run", "wait", "force", "for_good", "status"])]
    undo: bool,
    /// Print what would happen and change nothing
    #[arg(long, conflicts_with = "wait")]
    dry_run: bool,
    /// Return when the node is ready to stop
    #[arg(long)]
    wait: bool,
    /// Drain even if the quorum is lost, or no other node can take the clients
    #[arg(long)]
    force: bool,
    /// The node will not return: clients are told to remember the others (0x9D instead of 0x9C)
    #[arg(long)]
    for_good: bool,
    /// Print the progress and change nothing
    #[arg(long, conflicts_with_all = ["rate", "dry_run", "wait", "force", "for_good"])]
    status: bool,
}

impl DrainNode {
    fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let mut drain = self.request(client, self.method())?;
        if self.dry_run {
            // The right to drain does not include that to read the status.
            let status = client.fetch(&Call {
                path: "/v1/cluster",
                ..Call::default()
            });
            let warning = status.ok().and_then(|status| last_way_back(drain.node_id, &status));
            if !output.is_json() {
                plan(&drain, output)?;
                return warning.map_or(Ok(()), |warning| output.line(&format!("warning     {warning}")));
            }
            warning.inspect(|warning| complain(&format_args!("warning: {warning}")));
        }
        if self.wait {
            drain = self.wait_until_ready(client, drain)?;
        }
        match output.is_json() {
            true => output.json(&drain),
            false => output.line(&line(&drain)),
        }
    }

    fn method(&self) -> Method {
        match (self.undo, self.status) {
            (true, _) => Method::DELETE,
            (_, true) => Method::GET,
            _ => Method::POST,
        }
    }

    fn request(&self, client: &Client, method: Method) -> Result<Drain, CliError> {
        let id = self.id.map_or_else(|| "self".to_owned(), |id| id.to_string());
        let path = format!("/v1/cluster/members/{id}/drain");
        let is = |given: bool| given.then(|| "true".to_owned());
        let query = match method == Method::POST {
            true => vec![
                ("rate", self.rate.map(|rate| rate.to_string())),
                ("for_good", is(self.for_good)),
                ("force", is(self.force)),
                ("dry_run", is(self.dry_run)),
            ],
            false => Vec::new(),
        };
        client.fetch(&Call {
            method,
            path: &path,
            query,
            ..Call::default()
        })
    }

    /// Polls until the node is drained. On a terminal the last line shows the progress.
    #[expect(
        clippy::disallowed_methods,
        reason = "another process drains the node, and sends no notification"
    )]
    fn wait_until_ready(&self, client: &Client, mut drain: Drain) -> Result<Drain, CliError> {
        let terminal = std::io::stderr().is_terminal();
        let asked = Self {
            // Later requests may reach another node, so they name this one.
            id: Some(drain.node_id),
            undo: false,
            status: true,
            ..*self
        };
        while drain.state == "draining" {
            if terminal {
                progress(&format!("\r\x1b[K{}", line(&drain)));
            }
            std::thread::sleep(LOOK);
            drain = asked.request(client, Method::GET)?;
        }
        if terminal {
            progress("\r\x1b[K");
        }
        if drain.state == "serving" {
            return Err(CliError::Failed(format!(
                "node {} serves again: the drain was undone, or the node was restarted",
                drain.node_id
            )));
        }
        Ok(drain)
    }
}

#[expect(clippy::print_stderr, reason = "progress is not output")]
fn progress(text: &str) {
    eprint!("{text}");
}

/// The progress of a drain, in one line.
fn line(drain: &Drain) -> String {
    let id = drain.node_id;
    match drain.state.as_str() {
        "serving" => format!("node {id} serves, {}", plural(drain.clients, "client")),
        "ready-to-stop" => format!("node {id} is drained: ready to stop"),
        _ => {
            let leads = if drain.leader { ", still leads" } else { "" };
            let streams = match drain.streams {
                0 => String::new(),
                1 => ", 1 stream left".to_owned(),
                count => format!(", {count} streams left"),
            };
            format!(
                "node {id} drains: {} left at {}{streams}{leads}",
                plural(drain.clients, "client"),
                pace(drain.rate)
            )
        }
    }
}

fn pace(rate: u32) -> String {
    match rate {
        0 => "full speed".to_owned(),
        rate => format!("{rate}/s"),
    }
}

/// Warns if `node_id` alone holds the feature level back: its upgrade is the step that cannot be undone.
fn last_way_back(node_id: u64, status: &ClusterStatus) -> Option<String> {
    let level = status
        .members
        .iter()
        .find(|member| member.id == node_id)?
        .feature_level_max?;
    let others = status.members.iter().filter(|member| member.id != node_id);
    let next = others
        .map(|member| member.feature_level_max)
        .min()?
        .filter(|next| *next > level)?;
    Some(format!(
        "only node {node_id} holds the cluster at feature level {level}. Once it supports level {next}, no node can return to the former \
         version. Take a backup first, or start it with feature_level_max = {level}"
    ))
}

/// Prints the effects of a drain.
fn plan(drain: &Drain, output: &mut Output<'_>) -> Result<(), CliError> {
    let clients = match drain.rate {
        0 => format!("{}, all at once", drain.clients),
        rate => format!(
            "{}, {rate}/s: about {} s",
            drain.clients,
            drain.clients.div_ceil(u64::from(rate))
        ),
    };
    let to = Some(drain.sends_to.join(" ")).filter(|addresses| !addresses.is_empty());
    output.line(&format!("node {} would be drained; nothing was done", drain.node_id))?;
    output.line(&format!("clients     {clients}"))?;
    output.line(&format!("to          {}", or_dash(to)))?;
    output.line(&format!("streams     {}", drain.streams))?;
    let leader = if drain.leader { "yes, handed over" } else { "no" };
    output.line(&format!("leads       {leader}"))?;
    output.line(&format!(
        "when down   {} ready, quorum {}",
        plural(drain.voters_left, "voter"),
        drain.quorum
    ))?;
    for objection in &drain.objections {
        output.line(&format!("refused     {objection}"))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::{Format, printed};

    fn drain(state: &str) -> Drain {
        Drain {
            node_id: 2,
            state: state.into(),
            clients: 1_001,
            streams: 1,
            leader: true,
            rate: 500,
            sends_to: vec!["a:1883".into(), "b:1883".into()],
            quorum: 2,
            voters_left: 2,
            objections: Vec::new(),
        }
    }

    #[test]
    fn only_the_last_node_of_an_upgrade_gets_a_warning() {
        let warns = |levels: &[Option<u16>]| {
            let member = |(id, level): (u64, &Option<u16>)| banyan_api::cluster::Member {
                id,
                feature_level_max: *level,
                ..Default::default()
            };
            let members = (1..).zip(levels).map(member).collect();
            last_way_back(
                1,
                &ClusterStatus {
                    members,
                    ..Default::default()
                },
            )
            .is_some()
        };
        assert!(warns(&[Some(5), Some(6), Some(6)]));
        for others in [[Some(5), Some(6)], [None, Some(6)], [Some(5), Some(5)]] {
            assert!(!warns(&[Some(5), others[0], others[1]]));
        }
        assert!(!warns(&[Some(5)]));
    }

    #[test]
    fn a_rate_is_clients_a_second() {
        assert_eq!(parse_rate("200/s"), Ok(200));
        assert_eq!(parse_rate("0"), Ok(0));
        assert!(parse_rate("200/min").is_err());
    }

    #[test]
    fn one_line_tells_where_it_is() {
        assert_eq!(
            line(&drain("draining")),
            "node 2 drains: 1001 clients left at 500/s, 1 stream left, still leads"
        );
        assert_eq!(line(&drain("ready-to-stop")), "node 2 is drained: ready to stop");
        assert_eq!(line(&drain("serving")), "node 2 serves, 1001 clients");
    }

    #[test]
    fn a_plan_names_what_speaks_against_it() {
        let refused = Drain {
            objections: vec!["no other member is ready to take its clients".into()],
            sends_to: Vec::new(),
            ..drain("serving")
        };
        let text = printed(Format::Table, |output| plan(&refused, output));
        assert_eq!(
            text,
            "node 2 would be drained; nothing was done\n\
             clients     1001, 500/s: about 3 s\n\
             to          -\n\
             streams     1\n\
             leads       yes, handed over\n\
             when down   2 voters ready, quorum 2\n\
             refused     no other member is ready to take its clients\n"
        );
    }
}
