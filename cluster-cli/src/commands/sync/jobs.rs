//! `banyanctl sync job`: replication that the cluster runs.

use std::path::{Path, PathBuf};

use banyan_api::job::{Job, JobDirection, JobSettings};
use banyan_api::sync::{Database, DatabaseSettings};
use banyan_runtime::files::secret;
use clap::{Args, Subcommand};
use ureq::http::Method;

use super::invitation::Invitation;
use super::{path, report, send, status};
use crate::client::{Call, Client, is_exposed};
use crate::complain;
use crate::error::CliError;
use crate::output::{Output, printable};

/// Subcommands of `sync job`.
#[derive(Debug, Subcommand)]
pub(crate) enum Commands {
    /// Sync a database with one of another cluster or of a CouchDB, or replace such a job
    Set(Box<Set>),
    /// List the jobs
    List,
    /// Show a job, and the documents that were refused
    Show(Named),
    /// Stop a job until it is resumed
    Pause(Named),
    /// Continue a paused job
    Resume(Named),
    /// End the wait after an error, or run a job that is done once more
    Run {
        /// The name of the job
        name: String,
        /// Compare all documents again, which also retries those that were refused
        #[arg(long)]
        from_start: bool,
    },
    /// Delete a job; the documents stay on both sides
    Delete(Named),
}

/// The argument of most subcommands.
#[derive(Debug, Args)]
pub(crate) struct Named {
    /// The name of the job
    name: String,
}

/// Arguments of `sync job set`.
#[derive(Debug, Args)]
pub(crate) struct Set {
    /// The name of the job
    name: String,
    /// The output of `sync invite` on the other side, or - to read it from standard input; also creates the database here
    #[arg(long, value_name = "TEXT", conflicts_with_all = ["remote", "remote_user", "remote_token_file"])]
    invitation: Option<String>,
    /// The database on this side
    #[arg(long, value_name = "NAME", required_unless_present = "invitation")]
    database: Option<String>,
    /// The database on the other side
    #[arg(long, value_name = "URL", required_unless_present = "invitation")]
    remote: Option<String>,
    /// For a URL with http://: send through the proxy of the node's environment, which can read the requests
    #[arg(long)]
    proxy: bool,
    /// both (the default), push or pull
    #[arg(long, value_name = "WAY", value_parser = direction)]
    direction: Option<JobDirection>,
    /// Only documents that match this topic filter, relative to the database
    #[arg(long)]
    filter: Option<String>,
    /// Stop when the job has caught up
    #[arg(long)]
    once: bool,
    /// File with a token of the other side
    #[arg(long, value_name = "FILE", conflicts_with = "remote_user")]
    remote_token_file: Option<PathBuf>,
    /// A user of the other side
    #[arg(long, value_name = "USER")]
    remote_user: Option<String>,
    /// File with its password
    #[arg(long, value_name = "FILE", requires = "remote_user")]
    remote_password_file: Option<PathBuf>,
}

impl Commands {
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let fetch = |name| client.fetch::<Job>(&Call::get(&path("jobs", name)));
        let put = |name, settings: JobSettings| send(client, Method::PUT, &path("jobs", name), &settings);
        let set_paused = |name, paused| {
            put(
                name,
                JobSettings {
                    paused,
                    ..fetch(name)?.settings
                },
            )
        };
        let (job, result): (Job, _) = match self {
            Self::List => return status::list(client, output),
            Self::Show(Named { name }) => return status::show(&fetch(name)?, output),
            Self::Set(set) => (
                put(&set.name, set.settings(client)?)?,
                "set; `banyanctl sync status` shows its progress",
            ),
            Self::Pause(Named { name }) => (set_paused(name, true)?, "paused"),
            Self::Resume(Named { name }) => (set_paused(name, false)?, "resumed"),
            Self::Delete(Named { name }) => (send(client, Method::DELETE, &path("jobs", name), &())?, "removed"),
            Self::Run { name, from_start } => {
                let (path, query) = (
                    path("jobs", name) + "/run",
                    vec![("from_start", Some(from_start.to_string()))],
                );
                (
                    client.fetch(&Call {
                        method: Method::POST,
                        query,
                        ..Call::get(&path)
                    })?,
                    "started",
                )
            }
        };
        crate::warnings::print(&job.warnings);
        report(&job, &format!("job {} {result}", job.name), output)
    }
}

impl Set {
    fn settings(&self, client: &Client) -> Result<JobSettings, CliError> {
        let invited = self
            .invitation
            .as_deref()
            .map(Invitation::parse)
            .transpose()?
            .unwrap_or_default();
        let token = self.remote_token_file.as_deref().map(token_in).transpose()?;
        let settings = JobSettings {
            database: self.database.clone().unwrap_or(invited.database),
            remote: self.remote.clone().unwrap_or(invited.remote),
            proxy: self.proxy,
            direction: self.direction.unwrap_or(invited.direction),
            filter: self.filter.clone(),
            continuous: !self.once,
            paused: false,
            user: self.remote_user.clone(),
            password: self.remote_password_file.as_deref().map(secret_in).transpose()?,
            token: token.map(|token| token.trim().to_owned()).or(invited.token),
        };
        if (settings.token.is_some() || settings.password.is_some()) && is_exposed(&settings.remote) {
            complain(&"warning: the job sends its credentials unencrypted; use https:// if the other side offers it");
        }
        if self.invitation.is_some() {
            if self.database.is_none() {
                refuse_existing_topics(client, &settings)?;
            }
            let path = path("databases", &settings.database);
            send::<Database>(client, Method::PUT, &path, &DatabaseSettings::default())?;
        }
        Ok(settings)
    }
}

/// The other side has chosen the name in an invitation, and the operator cannot read it there.
fn refuse_existing_topics(client: &Client, settings: &JobSettings) -> Result<(), CliError> {
    let JobSettings { database, remote, .. } = settings;
    let query = vec![
        ("filter", Some(format!("{database}/#"))),
        ("limit", Some("1".to_owned())),
    ];
    let page: serde_json::Value = client.fetch(&Call {
        query,
        ..Call::get("/v1/topics")
    })?;
    if page["items"].get(0).is_none() {
        return Ok(());
    }
    Err(CliError::Usage(printable(&format!(
        "the invitation links the topics beneath {database} with {remote}; add --database {database} to agree"
    ))))
}

fn secret_in(file: &Path) -> Result<String, CliError> {
    secret::line_in(file).map_err(|error| CliError::Usage(format!("{}: {error}", file.display())))
}

fn token_in(file: &Path) -> Result<String, CliError> {
    secret::token_in(file).map_err(|error| CliError::Usage(format!("{}: {error}", file.display())))
}

fn direction(text: &str) -> Result<JobDirection, &'static str> {
    serde_json::from_value(text.into()).map_err(|_| "write both, push or pull")
}
