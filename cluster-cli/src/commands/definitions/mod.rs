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
//! | `file`, `secret`, `variable`, `render` | reading the files, and the secrets and variables that they name; writing a file |
//! | `users`, `columns` | `user import`: a table as wanted users; the meaning of its columns |
//! | `session`, `stored` | requests as an administrator; the definitions that a cluster has |
//! | `plan`, `conflicts`, `risks` | the differences in their order; those that a node would refuse; those that need a confirmation |
//! | `first_administrator` | the order of the steps in a cluster without an administrator |
//! | `check` | the refusals and warnings of a node, before the first change |
//! | `login_default` | the default login service, if the files do not name it |
//! | `upgraded` | files that were written for an earlier version |
//! | `compare` | the secrets that differ from those of the cluster |
//! | `widening`, `accounts` | the access that a step adds; the same for other imports |
//! | `change`, `lacking`, `execute` | showing the changes, and the definitions that only the cluster has; making the changes |

pub(super) mod accounts;
mod change;
mod check;
mod columns;
mod compare;
mod conflicts;
mod execute;
mod file;
mod first_administrator;
mod kind;
mod lacking;
mod login_default;
mod plan;
#[cfg(test)]
mod reference_test;
mod render;
pub(super) mod risks;
mod secret;
mod session;
mod settings;
mod stored;
mod upgraded;
pub(super) mod users;
mod variable;
mod widening;

use std::path::PathBuf;

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};

use self::execute::{LeftOut, RunOptions};
use self::kind::Kind;
use self::session::Session;
use self::users::TableFormat;
use crate::client::Client;
use crate::error::CliError;
use crate::output::Output;

/// The definitions that a command covers.
#[derive(Debug, Args)]
struct Selection {
    /// Leave out this kind of definitions, in the files and in the cluster; can be repeated
    #[arg(long, value_name = "KIND", value_delimiter = ',', value_parser = kind_parser())]
    except: Vec<Kind>,
    /// Leave out the cluster's users that this table of `user import` names; can be repeated
    #[arg(long, value_name = "TABLE")]
    imported: Vec<PathBuf>,
    #[command(flatten)]
    format: TableFormat,
}

fn kind_parser() -> impl TypedValueParser<Value = Kind> {
    let tables = PossibleValuesParser::new(Kind::ALL.iter().map(|kind| kind.table()));
    tables.try_map(|table| Kind::of_table(&table).ok_or("unknown kind"))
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
        let kinds = Kind::ALL.iter().copied();
        let imported = self.kinds.format.users_in(&self.kinds.imported)?;
        let mut stored = stored::read(&Session::new(client), kinds.filter(|kind| self.kinds.has(*kind)))?;
        stored.retain(|id, _| !imported.contains(id));
        output.bytes(render::file(&stored).as_bytes())
    }
}

/// Arguments of `apply`.
#[derive(Debug, Args)]
#[command(after_help = "All files are checked before the first change. To finish an interrupted run, repeat it.")]
pub(crate) struct Apply {
    /// Files as `dump` prints them; - for standard input
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Also delete the definitions that the files lack
    #[arg(long)]
    prune: bool,
    #[command(flatten)]
    kinds: Selection,
    #[command(flatten)]
    options: RunOptions,
}

impl Apply {
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let mut wanted = file::read(&self.files)?;
        let imported = self.kinds.format.users_in(&self.kinds.imported)?;
        wanted.definitions.retain(|id, _| self.kinds.has(id.kind));
        let session = Session::new(client).with_administrators_of(&wanted);
        let mut stored = stored::read(&session, Kind::ALL.iter().copied())?;
        plan::skip_omitted(&wanted, &mut stored);
        let skipped = compare::run(&session, &wanted, &mut stored)?;
        let lacking = plan::lacking(&wanted, &stored).filter(|id| self.kinds.has(id.kind) && !imported.contains(id));
        let (pruned, lacking): (Vec<_>, _) = lacking.partition(|_| self.prune);
        let steps = plan::steps(&wanted, &stored, &pruned)?;
        login_default::check(&wanted, &steps)?;
        let left_out = LeftOut { skipped, lacking };
        execute::run(&session, steps, &left_out, (&wanted, &stored), &self.options, output)
    }
}
