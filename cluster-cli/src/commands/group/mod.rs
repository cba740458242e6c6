//! `banyanctl group`: shared subscriptions, their policies, and messages that are stuck.

mod policy;
mod print;

use banyan_api::group::{Groups, NamedGroups, Skipped};
use banyan_core::dead_letter::LetterOwner;
use clap::Subcommand;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use ureq::http::Method;

use self::policy::PolicyChanges;
use super::{change_setting, counts};
use crate::client::{Call, Client};
use crate::error::CliError;
use crate::output::{Output, printable};
use crate::{ask, complain};

/// Subcommands of `group`.
#[derive(Debug, Subcommand)]
pub(crate) enum Commands {
    /// List the groups, each with its oldest unacknowledged message
    List,
    /// Show a group with its policy and members
    Show {
        /// The GROUP of $share/GROUP/FILTER
        name: String,
    },
    /// Change the policy of a group, which need not exist yet; the other options stay
    Set {
        /// The GROUP of $share/GROUP/FILTER
        name: String,
        #[command(flatten)]
        changes: PolicyChanges,
    },
    /// Delete the policy of a group; a group with members keeps its messages
    Reset {
        /// The GROUP of $share/GROUP/FILTER
        name: String,
    },
    /// Make a dead letter of the oldest unacknowledged message; a member that has it is disconnected
    Skip {
        /// The GROUP of $share/GROUP/FILTER
        name: String,
        /// Skip the message with this cursor, without asking
        #[arg(long)]
        cursor: Option<String>,
        /// Do not ask for confirmation
        #[arg(long, short)]
        yes: bool,
    },
    /// Send the dead letters of a group to that group again, and delete them
    Retry {
        /// The GROUP of $share/GROUP/FILTER
        name: String,
    },
}

impl Commands {
    /// Executes the command.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        match self {
            Self::List => print::list(&fetch_all(client)?, output),
            Self::Show { name } => print::named(&client.fetch(&Call::get(&path(name, "")))?, output),
            Self::Set { name, changes } => change_policy(client, name, Some(changes), output),
            Self::Reset { name } => change_policy(client, name, None, output),
            Self::Retry { name } => counts::retry(client, &path(name, "/retry"), output),
            Self::Skip { name, cursor, yes } => {
                let cursor = cursor.clone().map_or_else(|| choose_oldest(client, name, *yes), Ok)?;
                let skipped: Skipped = client.fetch(&Call {
                    method: Method::POST,
                    path: &path(name, "/skip"),
                    query: vec![("cursor", Some(cursor))],
                    ..Call::default()
                })?;
                if output.is_json() {
                    return output.json(&skipped);
                }
                output.line(&format!("the dead letter is {}", printable(&skipped.dead_letter)))
            }
        }
    }
}

/// Without `changes`, deletes the policy.
fn change_policy(
    client: &Client,
    name: &str,
    changes: Option<&PolicyChanges>,
    output: &mut Output<'_>,
) -> Result<(), CliError> {
    let former = match client.fetch::<NamedGroups>(&Call::get(&path(name, ""))) {
        Err(CliError::NotFound(_)) => NamedGroups::default(),
        named => named?,
    };
    let policy = changes.map(|changes| changes.applied_to(former.policy.unwrap_or_default()));
    change_setting(client, Call::get(&path(name, "/policy")), policy.as_ref(), output)?;
    let root = policy.and_then(|policy| policy.dead_letters);
    let current = LetterOwner::Group(name.to_owned()).subtree(root.as_deref());
    counts::warn_of_left_letters(former.stored_letters, &former.dead_letters, &current);
    Ok(())
}

fn path(name: &str, rest: &str) -> String {
    format!("/v1/groups/{}{rest}", utf8_percent_encode(name, NON_ALPHANUMERIC))
}

fn fetch_all(client: &Client) -> Result<Groups, CliError> {
    let mut all = Groups::default();
    loop {
        let mut page: Groups = client.fetch(&Call {
            query: vec![("cursor", all.next.take())],
            ..Call::get("/v1/groups")
        })?;
        all.items.append(&mut page.items);
        all.policies.append(&mut page.policies);
        (all.revision, all.next) = (page.revision, page.next);
        if all.next.is_none() {
            return Ok(all);
        }
    }
}

/// The cursor of the oldest message that a member has had.
fn choose_oldest(client: &Client, name: &str, is_confirmed: bool) -> Result<String, CliError> {
    let named: NamedGroups = client.fetch(&Call::get(&path(name, "")))?;
    let delivered = named
        .items
        .into_iter()
        .filter_map(|group| group.oldest)
        .filter(|oldest| oldest.deliveries > 0);
    let oldest = delivered.max_by_key(|oldest| oldest.age_s);
    let oldest = oldest.ok_or_else(|| {
        CliError::Usage("the members have acknowledged all that they got; nothing to skip".to_owned())
    })?;
    if !is_confirmed {
        complain(&format_args!("{}", print::message(&oldest)));
        ask::to_confirm("It becomes a dead letter. Type yes to continue:", "yes")?;
    }
    Ok(oldest.cursor)
}
