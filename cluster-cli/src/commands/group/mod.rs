//! `banyanctl group`: shared subscriptions, their policies, and messages that are stuck.

mod policy;
mod print;

use banyan_api::group::{GroupPolicy, Groups, NamedGroups, PolicyChanged, Skipped};
use banyan_core::dead_letter::LetterOwner;
use banyan_core::tenant::qualify;
use clap::{Args, Subcommand};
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
    List {
        /// Only those of this tenant
        #[arg(long, value_name = "NAME")]
        tenant: Option<String>,
    },
    /// Show a group with its policy and workers
    Show(Named),
    /// Change the policy of a group, which need not exist yet; the other options stay
    Set {
        #[command(flatten)]
        scope: Scope,
        #[command(flatten)]
        changes: PolicyChanges,
        /// Confirm that the policy is meant for the groups of several users, and that its dead letters may mix their messages
        #[arg(long, short)]
        yes: bool,
    },
    /// Delete the policy of a group; a group with workers keeps its messages
    Delete {
        #[command(flatten)]
        scope: Scope,
        /// Do not ask if a group without workers loses its messages
        #[arg(long, short)]
        yes: bool,
    },
    /// Make a dead letter of the oldest unacknowledged message; a worker that has it is disconnected
    Skip {
        #[command(flatten)]
        named: Named,
        /// Skip the message with this cursor, without asking
        #[arg(long)]
        cursor: Option<String>,
        /// Do not ask for confirmation
        #[arg(long, short)]
        yes: bool,
    },
    /// Send the dead letters of a group to that group again, and delete them
    Retry(Named),
}

/// The groups of one name.
#[derive(Debug, Args)]
pub(crate) struct Named {
    /// The GROUP of $share/GROUP/FILTER
    name: String,
    /// The tenant of its workers
    #[arg(long, value_name = "NAME")]
    tenant: Option<String>,
}

/// The groups that a policy is for.
#[derive(Debug, Args)]
pub(crate) struct Scope {
    #[command(flatten)]
    named: Named,
    /// The policy for the groups whose filter this one covers, such as 'a/#'
    #[arg(long)]
    filter: Option<String>,
}

impl Commands {
    /// Executes the command.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        match self {
            Self::List { tenant } => print::list(&fetch_all(client, tenant.as_ref())?, output),
            Self::Show(named) => print::named(&named.fetch(client)?, output),
            Self::Set { scope, changes, yes } => scope.change(client, Some((changes, *yes)), output),
            Self::Delete { scope, yes } => {
                if !yes {
                    scope.confirm_deletion(client)?;
                }
                scope.change(client, None, output)
            }
            Self::Retry(named) => counts::retry(client, &named.call(&named.path("/retry")), output),
            Self::Skip { named, cursor, yes } => {
                let cursor = cursor
                    .clone()
                    .map_or_else(|| choose_oldest(named.fetch(client)?, *yes), Ok)?;
                let skipped: Skipped = client.fetch(&Call {
                    method: Method::POST,
                    path: &named.path("/skip"),
                    query: vec![("cursor", Some(cursor)), ("tenant", named.tenant.clone())],
                    ..Call::default()
                })?;
                if output.is_json() {
                    return output.json(&skipped);
                }
                match skipped.dead_letter {
                    Some(topic) => output.line(&format!("the dead letter is {}", printable(&topic))),
                    None => output.line("the message is dropped, because its tenant was removed"),
                }
            }
        }
    }
}

impl Named {
    fn path(&self, rest: &str) -> String {
        format!("/v1/groups/{}{rest}", utf8_percent_encode(&self.name, NON_ALPHANUMERIC))
    }

    fn call<'a>(&self, path: &'a str) -> Call<'a> {
        Call {
            query: vec![("tenant", self.tenant.clone())],
            ..Call::get(path)
        }
    }

    fn fetch(&self, client: &Client) -> Result<NamedGroups, CliError> {
        client.fetch(&self.call(&self.path("")))
    }
}

impl Scope {
    fn call<'a>(&self, path: &'a str) -> Call<'a> {
        let mut call = self.named.call(path);
        call.query.push(("filter", self.filter.clone()));
        call
    }

    /// Asks if groups without members have messages, which only the policy keeps.
    fn confirm_deletion(&self, client: &Client) -> Result<(), CliError> {
        let groups = match self.named.fetch(client) {
            Err(CliError::NotFound(_)) => return Ok(()),
            named => named?.items,
        };
        let ending = groups
            .iter()
            .filter(|group| group.member_count == 0 && group.policy_filter == self.filter);
        match ending.map(|group| group.waiting_messages).sum() {
            0 => Ok(()),
            count => ask::before_loss(&format!(
                "this discards {}",
                crate::output::counted(count, "waiting message")
            )),
        }
    }

    /// Applies the changes, which may be confirmed. Without them, deletes the policy.
    fn change(
        &self,
        client: &Client,
        changes: Option<(&PolicyChanges, bool)>,
        output: &mut Output<'_>,
    ) -> Result<(), CliError> {
        let all = match self.named.fetch(client) {
            Err(CliError::NotFound(_)) => NamedGroups::default(),
            named => named?,
        };
        let scoped = all
            .scoped_policies
            .into_iter()
            .find(|scoped| scoped.filter == self.filter);
        let former = if self.filter.is_some() {
            scoped.map(|scoped| scoped.policy)
        } else {
            all.policy
        };
        let policy = changes.map(|(changes, is_confirmed)| {
            self.confirmed(
                client,
                changes.applied_to(former.clone().unwrap_or_default()),
                is_confirmed,
            )
        });
        let policy = policy.transpose()?;
        change_setting(client, self.call(&self.named.path("/policy")), policy.as_ref(), output)?;
        let owner = LetterOwner::Group(qualify(self.named.tenant.as_deref(), &self.named.name));
        let [former, current] =
            [former, policy].map(|policy| owner.subtree(policy.and_then(|policy| policy.dead_letters).as_deref()));
        counts::warn_of_left_letters(all.stored_letters, &former, &current);
        Ok(())
    }

    /// Warns of the others whom `policy` concerns. Returns it as shared if that is confirmed.
    fn confirmed(&self, client: &Client, policy: GroupPolicy, is_confirmed: bool) -> Result<GroupPolicy, CliError> {
        let path = self.named.path("/policy");
        let mut call = self.call(&path);
        (call.method, call.body) = (Method::PUT, serde_json::to_vec(&policy)?);
        call.headers.push(("Content-Type", Some("application/json".to_owned())));
        call.query.push(("dry_run", Some("true".to_owned())));
        let warnings = client.fetch::<PolicyChanged>(&call)?.warnings;
        if warnings.is_empty() {
            return Ok(policy);
        }
        crate::warnings::print(&warnings);
        if !is_confirmed {
            complain(
                &"warning: without --yes, dead letters that another group's members could read go to dead-letters/private",
            );
            return Ok(policy);
        }
        Ok(GroupPolicy { shared: true, ..policy })
    }
}

fn fetch_all(client: &Client, tenant: Option<&String>) -> Result<Groups, CliError> {
    let mut all = Groups::default();
    loop {
        let mut page: Groups = client.fetch(&Call {
            query: vec![("cursor", all.next.take()), ("tenant", tenant.cloned())],
            ..Call::get("/v1/groups")
        })?;
        all.items.append(&mut page.items);
        all.policies.append(&mut page.policies);
        all.scoped_policies.append(&mut page.scoped_policies);
        (all.revision, all.next) = (page.revision, page.next);
        if all.next.is_none() {
            return Ok(all);
        }
    }
}

/// The cursor of the oldest message that a member has had.
fn choose_oldest(named: NamedGroups, is_confirmed: bool) -> Result<String, CliError> {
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
