//! `banyanctl dump` and `apply`: all definitions of a cluster as one file, whose tables are the bodies of the HTTP API.
//!
//! ```text
//! file or table of users ──► wanted ─┐
//!                                    ├──► plan ──► requests
//! cluster ─────────────────► stored ─┘
//! ```
//!
//! | module | responsibility |
//! |---|---|
//! | `kind` | the kinds of definitions, with their names and routes |
//! | `settings` | the one form of equal settings, and the mistakes that need no node to be found |
//! | `file`, `secret`, `render` | reading the file and the secrets that it names; writing it |
//! | `users` | `user import`: a table as wanted users |
//! | `session`, `stored` | requests as an administrator; the definitions that a cluster has |
//! | `plan`, `conflicts`, `risks` | the differences in their order; those that a node would refuse; those that need a confirmation |
//! | `change`, `execute` | showing the changes, and making them |

mod change;
mod conflicts;
mod execute;
mod file;
mod kind;
mod plan;
mod render;
mod risks;
mod secret;
mod session;
mod settings;
mod stored;
pub(super) mod users;

use std::path::PathBuf;

use clap::{Args, ValueEnum};

use self::execute::RunOptions;
use self::kind::Kind;
use self::session::Session;
use crate::client::Client;
use crate::error::CliError;
use crate::output::Output;

/// The kinds that a command covers.
#[derive(Debug, Args)]
struct Selection {
    /// Leave out this kind of definitions, such as users that come from a table; can be repeated
    #[arg(long, value_name = "KIND", value_delimiter = ',')]
    except: Vec<Kind>,
}

impl Selection {
    fn has(&self, kind: Kind) -> bool {
        !self.except.contains(&kind)
    }
}

/// Arguments of `dump`.
#[derive(Debug, Args)]
pub(crate) struct Dump {
    #[command(flatten)]
    kinds: Selection,
}

impl Dump {
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        if output.is_json() {
            return Err(CliError::Usage("the file is TOML: omit -o json".to_owned()));
        }
        let kinds = Kind::value_variants().iter().copied();
        let stored = stored::read(&Session::new(client), kinds.filter(|kind| self.kinds.has(*kind)))?;
        output.bytes(render::file(&stored).as_bytes())
    }
}

/// Arguments of `apply`.
#[derive(Debug, Args)]
#[command(after_help = "The whole file is checked before the first change. To finish an interrupted run, repeat it.")]
pub(crate) struct Apply {
    /// A file as `dump` prints it; - for standard input
    file: PathBuf,
    /// Also delete the definitions that the file lacks
    #[arg(long)]
    prune: bool,
    #[command(flatten)]
    kinds: Selection,
    #[command(flatten)]
    options: RunOptions,
}

impl Apply {
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let mut wanted = file::read(&self.file)?;
        wanted.definitions.retain(|id, _| self.kinds.has(id.kind));
        let session = Session::new(client).with_administrators_of(&wanted);
        let stored = stored::read(&session, Kind::value_variants().iter().copied())?;
        let is_pruned = |kind| self.prune && self.kinds.has(kind);
        let steps = plan::steps(&wanted, &stored, self.options.secrets, is_pruned)?;
        execute::run(&session, steps, (&wanted, &stored), &self.options, output)
    }
}
