//! `banyanctl`: operates a Banyan cluster and reads and writes its data from the command line, through any node.

#![allow(
    clippy::disallowed_methods,
    reason = "the simulator does not run this program; it uses real time"
)]

mod ask;
mod broker;
mod cell;
mod checkpoint;
mod client;
#[allow(
    rustdoc::broken_intra_doc_links,
    reason = "comments on arguments are the text of --help, where brackets are literal"
)]
mod commands;
mod error;
mod help;
mod hyphen;
mod limit;
mod output;
mod pace;
mod progress;
mod times;
mod warnings;

use std::ffi::OsString;
use std::io::IsTerminal;
use std::path::Path;
use std::process::ExitCode;

use banyan_runtime::escape;
use clap::{Args, Parser};

use crate::client::{Client, ClientOptions};
use crate::commands::Command;
use crate::error::CliError;
use crate::output::{Format, Output};

/// Operate a Banyan cluster and read and write its topics, through any node.
///
/// Exit codes: 0 done, 1 failed (also: outcome unknown), 2 usage, 3 not found, 4 unavailable.
#[derive(Debug, Parser)]
#[command(name = "banyanctl", version, propagate_version = true, help_template = help::template())]
#[command(before_help = help::names(), before_long_help = help::descriptions())]
struct Arguments {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Command,
}

/// Options of every command.
#[derive(Debug, Args)]
#[command(next_help_heading = "Global options")]
struct Global {
    #[command(flatten)]
    client: ClientOptions,
    /// Output format
    #[arg(short, long, global = true, value_enum, default_value_t = Format::Table)]
    output: Format,
}

fn main() -> ExitCode {
    let arguments: Vec<OsString> = std::env::args_os().collect();
    // Exits with 2 for wrong usage and 0 for help.
    let mut arguments = parse_arguments(&arguments).unwrap_or_else(|error| error.exit());
    let mut stdout = std::io::stdout().lock();
    let is_terminal = stdout.is_terminal();
    let mut output = Output::new(arguments.global.output, &mut stdout).on_terminal(is_terminal);
    let outcome = match arguments.command.run_here(&mut output) {
        Some(outcome) => outcome,
        None => Client::new(&arguments.global.client).and_then(|client| {
            if let Some(moment) = arguments.command.moment() {
                moment.settle(&client)?;
            }
            arguments.command.run(&client, &mut output)
        }),
    };
    match outcome {
        Ok(()) | Err(CliError::OutputClosed) => ExitCode::SUCCESS,
        Err(CliError::Reported(code)) => ExitCode::from(code),
        Err(error) => {
            complain(&error);
            ExitCode::from(error.exit_code())
        }
    }
}

/// `import mosquitto` without a further file imports a file of that name, if there is one.
fn parse_arguments(arguments: &[OsString]) -> Result<Arguments, clap::Error> {
    const FILE: &str = "./mosquitto";
    hyphen::parse(arguments).or_else(|error| {
        let is_file = error.use_stderr() && Path::new(FILE).is_file() && arguments.contains(&"import".into());
        let as_file = arguments.iter().map(|word| {
            if is_file && word == "mosquitto" {
                FILE.into()
            } else {
                word.clone()
            }
        });
        Arguments::try_parse_from(as_file).map_err(|_| error)
    })
}

/// Prints the error to standard error. It may quote a client's text.
#[expect(
    clippy::print_stderr,
    reason = "a command-line program reports errors on standard error"
)]
pub(crate) fn complain(message: &dyn std::fmt::Display) {
    progress::erase();
    eprintln!("banyanctl: {}", escape::in_document(&message.to_string()));
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    fn parse(line: &str) -> Result<Arguments, clap::Error> {
        Arguments::try_parse_from(line.split(' '))
    }

    #[test]
    fn the_definition_is_consistent() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn endpoints_come_from_several_flags_or_one_list() {
        let arguments = parse("banyanctl --endpoint http://a:1 --endpoint http://b:2 status").unwrap();
        assert_eq!(arguments.global.client.endpoints, ["http://a:1", "http://b:2"]);
        let arguments = parse("banyanctl status --endpoint a:1,b:2 -o json").unwrap();
        assert_eq!(arguments.global.client.endpoints, ["a:1", "b:2"]);
        assert_eq!(arguments.global.output, Format::Json);
    }

    #[test]
    fn commands_and_their_options() {
        for line in [
            "banyanctl status",
            "banyanctl health -o json",
            "banyanctl top --interval 0.5",
            "banyanctl get a/b --consistency local",
            "banyanctl put a/b 21.5 --content-type text/plain --expiry 60 --timestamp 1490347944.893743",
            "banyanctl put a/b --file payload.bin --if-absent",
            "banyanctl put a/b - --if-revision 7 --user-property unit=C --user-property site=7",
            "banyanctl delete a/b --if-revision 7",
            "banyanctl delete --filter a/# --limit 10 --dry-run",
            "banyanctl list",
            "banyanctl list a/+ --limit 10 --values --reverse",
            "banyanctl list --prefix a --start a/b --end a/c --count",
            "banyanctl snapshot save f --rate 8M --consistency local --overwrite",
            "banyanctl snapshot verify f -o json",
            "banyanctl snapshot restore f --data-dir d --node-id 1 --member 1@a:7400 --member 2@b:7400 --prefix a/b",
            "banyanctl snapshot restore f --data-dir d --node-id 1 --member 1@a:7400,2@b:7400 --dry-run",
            "banyanctl recover --data-dir d --peer-address a:7400 --yes",
            "banyanctl recover --data-dir d --dry-run",
            "banyanctl node drain",
            "banyanctl node drain 2 --rate 200/s --wait --for-good --force",
            "banyanctl node drain 2 --dry-run",
            "banyanctl node drain 2 --undo",
            "banyanctl node drain 2 --status",
            "banyanctl session list --limit 10",
            "banyanctl session show sensor-7 -o json",
            "banyanctl session kick sensor-7",
            "banyanctl member list",
            "banyanctl member add --learner --expires 60 --no-wait",
            "banyanctl member add --replace 3 --dry-run",
            "banyanctl member promote 4 --dry-run",
            "banyanctl member demote 4 --timeout 5",
            "banyanctl member remove 4 -o json",
            "banyanctl member replace 3 4",
            "banyanctl leader transfer --to 2 --dry-run",
            "banyanctl security enforce --yes",
            "banyanctl user set admin --ask-password --role admin --login root",
            "banyanctl user set ann --role a --role b --client-id any --disable",
            "banyanctl user password ann --drop-tokens",
            "banyanctl role set empty",
            "banyanctl token create --for app --allow monitor --expires 8h --token-file t",
            "banyanctl acl check app put plant/7/limits --token-id k7m2q9xa",
            "banyanctl status --endpoint https://a:1 --ca ca.pem --client-cert c.pem --client-key k.pem",
            "banyanctl watch a/# --since 0.7.1",
            "banyanctl watch --from-start",
            "banyanctl delete --filter a/# --unchanged-since 7",
            "banyanctl defaults set a --expiry 60",
            "banyanctl defaults set a/b --no-expiry",
        ] {
            assert!(parse(line).is_ok(), "{line}: {}", parse(line).unwrap_err());
        }
    }

    #[test]
    fn contradictions_are_usage_errors() {
        for line in [
            "banyanctl",
            "banyanctl fetch a",
            "banyanctl get",
            "banyanctl put a b --file c",
            "banyanctl put a b --if-absent --if-revision 7",
            "banyanctl delete",
            "banyanctl delete a --filter b",
            "banyanctl delete a --dry-run",
            "banyanctl list a --prefix b",
            "banyanctl list --count --limit 7",
            "banyanctl snapshot",
            "banyanctl snapshot save",
            "banyanctl snapshot save f --rate fast",
            "banyanctl snapshot restore f --data-dir d --node-id 1",
            "banyanctl snapshot restore f --data-dir d --node-id 1 --member a:7400",
            "banyanctl snapshot restore f --data-dir d --node-id 1 --member 1@a:7400 --prefix a/#",
            "banyanctl recover",
            "banyanctl recover --data-dir d --dry-run --yes",
            "banyanctl node drain 2 --undo --wait",
            "banyanctl node drain x",
            "banyanctl session",
            "banyanctl session kick",
            "banyanctl member remove",
            "banyanctl member replace 3",
            "banyanctl member add --learner --replace 3",
            "banyanctl member add --wait --no-wait",
            "banyanctl leader",
            "banyanctl delete a --unchanged-since 7",
            "banyanctl defaults set a",
            "banyanctl defaults set a --expiry 60 --no-expiry",
            "banyanctl watch --since 1 --from-start",
            "banyanctl user set ann --disable --enable",
            "banyanctl token create --for app",
            "banyanctl token create --allow monitor --expires soon",
            "banyanctl status --client-cert c.pem",
            "banyanctl status -o yaml",
            "banyanctl top --interval 0",
        ] {
            assert_eq!(parse(line).unwrap_err().exit_code(), 2, "{line}");
        }
    }
}
