//! `banyanctl history`, and the option `--as-of` of other commands.

mod definitions;
mod erase;
mod revert;
mod show;

use clap::{Args, Subcommand};

use self::definitions::Bounds;
use self::revert::Revert;
use crate::client::Client;
use crate::error::CliError;
use crate::output::Output;
use crate::times::{self, Moment};

/// Subcommands of `history`.
#[derive(Debug, Subcommand)]
pub(crate) enum Commands {
    /// Keep the replaced and deleted values of topics from now on, or change the bounds of a history
    Set {
        /// Its name
        name: String,
        /// The topic filter of a new history; it cannot be changed later
        filter: Option<String>,
        #[command(flatten)]
        bounds: Bounds,
    },
    /// List the histories, and how far back they reach
    List,
    /// Delete a history and its earlier values; current values stay
    Delete {
        /// Its name
        name: String,
        /// Do not ask
        #[arg(long)]
        yes: bool,
    },
    /// Erase the earlier values of some topics; current values stay, and later changes are kept
    Erase {
        /// A topic filter
        filter: String,
        /// Do not ask
        #[arg(long)]
        yes: bool,
    },
    /// Show values with their time and writer, or their numbers by steps of time
    Show(show::Show),
    /// Give topics their values of an earlier moment; shows the changes and asks first
    Revert {
        #[command(flatten)]
        revert: Revert,
        /// A revision, or a time such as -10m or 2026-12-01T08:00Z
        #[arg(long, value_name = "MOMENT", value_parser = times::moment, allow_hyphen_values = true)]
        to: Moment,
        /// Keep the topics that have changed after this revision [default: that of the preview]
        #[arg(long, value_name = "REVISION")]
        unchanged_since: Option<u64>,
    },
    /// Take back the changes of one revision; topics that have changed since stay
    Undo {
        /// The revision
        #[arg(value_parser = clap::value_parser!(u64).range(1..))]
        revision: u64,
        #[command(flatten)]
        revert: Revert,
    },
}

impl Commands {
    /// Executes the command.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        match self {
            Self::Set { name, filter, bounds } => bounds.set(name, filter.as_deref(), client, output),
            Self::List => definitions::list(client, output),
            Self::Delete { name, yes } => definitions::delete(name, *yes, client, output),
            Self::Erase { filter, yes } => erase::run(filter, *yes, client, output),
            Self::Show(show) => show.run(client, output),
            Self::Revert {
                revert,
                to,
                unchanged_since,
            } => revert.run(to, *unchanged_since, client, output),
            Self::Undo { revision, revert } => {
                revert.run(&Moment::Revision(revision - 1), Some(*revision), client, output)
            }
        }
    }
}

/// The moment of a read.
#[derive(Debug, Default, Args)]
pub(super) struct AsOf {
    /// Read from a history: at a revision, or a time such as -10m or 2026-12-01T08:00Z
    #[arg(long, value_name = "MOMENT", allow_hyphen_values = true)]
    #[arg(value_parser = |text: &str| times::moment(text).map(|moment| (moment, text.to_owned())))]
    as_of: Option<(Moment, String)>,
}

impl AsOf {
    pub(super) const fn is_given(&self) -> bool {
        self.as_of.is_some()
    }

    pub(super) fn given(&mut self) -> Option<&mut Moment> {
        self.as_of.as_mut().map(|(moment, _)| moment)
    }

    pub(super) fn parameter(&self) -> (&'static str, Option<String>) {
        match &self.as_of {
            Some((Moment::Time(time), _)) => ("as_of_time", Some(time.clone())),
            Some((Moment::Revision(revision), _)) => ("as_of", Some(revision.to_string())),
            None => ("as_of", None),
        }
    }

    /// The end of a sentence, with the moment as it was typed.
    pub(super) fn describe(&self) -> String {
        self.as_of
            .as_ref()
            .map(|(_, text)| format!(", as of {text}"))
            .unwrap_or_default()
    }
}

/// Fails if the selection of a command has topics without a history. Call it after printing the others.
pub(super) fn fail_if_partial(is_partial: bool) -> Result<(), CliError> {
    if is_partial {
        let text = "the result is incomplete: topics without a history are left out; `history list` shows the filters that have one";
        return Err(CliError::Failed(text.to_owned()));
    }
    Ok(())
}
