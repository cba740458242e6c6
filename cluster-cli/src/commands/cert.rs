//! `banyanctl cert`: certificates from an authority of one's own, in a folder.

use std::path::PathBuf;
use std::time::Duration;

use banyan_runtime::clock::{Clock, SystemClock};
use banyan_security::certificates::{Authority, Purpose};
use clap::{Args, Subcommand};

use crate::error::CliError;
use crate::output::Output;

/// Subcommands of `cert`.
#[derive(Debug, Subcommand)]
pub(crate) enum Cert {
    /// Create an authority: ca.crt for those who shall trust it, and ca.key to keep secret
    Ca {
        /// Its folder
        folder: PathBuf,
    },
    /// Issue a certificate for a server, for `tls_certificate` and `tls_key`
    Server(Issue),
    /// Issue a certificate for a client
    Client(Issue),
    /// Issue a certificate for a node, for `peer_certificate` and `peer_key`. Use an authority that issues no others
    Node(Issue),
}

/// What to issue.
#[derive(Debug, Args)]
pub(crate) struct Issue {
    /// The folder of the authority
    folder: PathBuf,
    /// The name: the first host name of a server, or the client
    name: String,
    /// A further host name or address; can be repeated
    #[arg(long = "host", value_name = "HOST")]
    hosts: Vec<String>,
    /// Days for which it is valid
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u64).range(1..=36_500))]
    days: u64,
}

impl Cert {
    /// Executes the command.
    pub(super) fn run(&self, output: &mut Output<'_>) -> Result<(), CliError> {
        let now = Duration::from_micros(SystemClock.now_us());
        let (purpose, issue) = match self {
            Self::Ca { folder } => {
                let authority = Authority::create(folder, now).map_err(CliError::from)?;
                return output.line(&authority.certificate().display().to_string());
            }
            Self::Server(issue) => (Purpose::Server, issue),
            Self::Client(issue) => (Purpose::Client, issue),
            Self::Node(issue) => (Purpose::Node, issue),
        };
        let mut hosts = issue.hosts.clone();
        if purpose != Purpose::Client {
            hosts.insert(0, issue.name.clone());
        }
        let authority = Authority::open(&issue.folder).map_err(CliError::from)?;
        let issued = authority.issue(purpose, &issue.name, &hosts, issue.days, now);
        let (certificate, key) = issued.map_err(CliError::from)?;
        output.line(&certificate.display().to_string())?;
        output.line(&key.display().to_string())
    }
}
