//! `banyanctl tenant`: manages a customer as a whole.

use banyan_api::security::{COUNTED_VALUES_MAX, Tenant, TenantRemoval, User};
use clap::{ArgGroup, Args, Subcommand};
use serde_json::json;
use ureq::http::Method;

use super::{change, fetch_all, joined, path, report, user, warn};
use crate::client::{Call, Client, Retrying};
use crate::error::CliError;
use crate::output::{Output, count_text, counted, printable};
use crate::{ask, complain};

/// Subcommands of `tenant`.
#[derive(Debug, Subcommand)]
pub(crate) enum Commands {
    /// List the tenants
    List,
    /// Show a tenant and its users
    Show {
        /// Its name
        name: String,
    },
    /// End the connections of all its users, and refuse their logins; its values and sessions stay
    Suspend {
        /// Its name
        name: String,
    },
    /// Let the users of a suspended tenant log in again
    Resume {
        /// Its name
        name: String,
    },
    /// Delete a tenant with its users, sessions, groups, values and earlier values; shows them and asks first
    Delete(Delete),
}

/// Arguments of `tenant delete`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("topics").args(["subtrees", "no_subtree"]).required(true))]
pub(crate) struct Delete {
    /// Its name
    name: String,
    /// The root of its topics, such as acme; can be repeated
    #[arg(long = "subtree", value_name = "TOPIC", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    subtrees: Vec<String>,
    /// It has no topics of its own, or they are to stay
    #[arg(long)]
    no_subtree: bool,
    /// Only show what would be deleted
    #[arg(long)]
    dry_run: bool,
    /// Do not ask
    #[arg(long)]
    yes: bool,
}

impl Commands {
    /// Executes the command.
    pub(in crate::commands) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let (name, action, result) = match self {
            Self::List => return list(client, output),
            Self::Show { name } => return show(name, client, output),
            Self::Delete(delete) => return delete.run(client, output),
            Self::Suspend { name } => (name, "suspend", "suspended"),
            Self::Resume { name } => (name, "resume", "active"),
        };
        let path = format!("{}/{action}", path("tenants", name));
        let changed = change::<()>(client, Method::POST, &path, None, None)?;
        report(&format!("tenant {name} {result}"), &changed, output)
    }
}

fn list(client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
    let tenants = fetch_all::<Tenant>(client, "tenants", ("", None))?;
    match output.is_json() {
        true => output.json(&tenants),
        false => print(&tenants.items, output),
    }
}

fn show(name: &str, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
    let tenant: Tenant = client.fetch(&Call::get(&path("tenants", name)))?;
    let users = fetch_all::<User>(client, "users", ("tenant", Some(name)))?.items;
    warn("", &tenant.warnings);
    if output.is_json() {
        return output.json(&json!({ "tenant": tenant, "users": users }));
    }
    print(&[tenant], output)?;
    output.line("")?;
    user::print(&users, client, output)
}

fn print(tenants: &[Tenant], output: &mut Output<'_>) -> Result<(), CliError> {
    let row = |tenant: &Tenant| {
        [
            tenant.name.clone(),
            if tenant.suspended { "suspended" } else { "active" }.to_owned(),
            count_text(tenant.users),
            count_text(tenant.sessions),
            joined(&tenant.issuers),
        ]
    };
    output.table(
        ["NAME", "STATE", "USERS", "SESSIONS", "ISSUERS"],
        tenants.iter().map(row).collect(),
    )
}

impl Delete {
    fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let path = path("tenants", &self.name);
        let mut removal: TenantRemoval = client.fetch(&self.call(&path, true))?;
        let at_least = if removal.values >= COUNTED_VALUES_MAX {
            "at least "
        } else {
            ""
        };
        let preview = format!("would delete {}", contents(&removal, at_least));
        warn("", &removal.warnings);
        if self.dry_run {
            return match output.is_json() {
                true => output.json(&removal),
                false => output.line(&preview),
            };
        }
        if !self.yes {
            preview.lines().for_each(|line| complain(&line));
            ask::to_confirm(
                "This cannot be undone. Type the name of the tenant to continue:",
                &self.name,
            )?;
        }
        // The other numbers of the preview are complete, and a failed request reports none.
        removal.values = 0;
        let mut nodes = Retrying::new(client);
        loop {
            let part: TenantRemoval = nodes.fetch(&self.call(&path, false)).inspect_err(|_| {
                complain(&"the removal is unfinished, and the tenant may be suspended; run the same command again");
            })?;
            (removal.revision, removal.values) = (part.revision, removal.values + part.values);
            if !part.more {
                break;
            }
        }
        if output.is_json() {
            return output.json(&removal);
        }
        output.line(&format!("deleted {}", contents(&removal, "")))?;
        output.line(&format!(
            "tenant {} removed at revision {}",
            self.name, removal.revision
        ))
    }

    fn call<'a>(&self, path: &'a str, is_dry_run: bool) -> Call<'a> {
        let subtrees = self.subtrees.iter().cloned().chain(self.no_subtree.then(String::new));
        let subtrees = subtrees.map(|subtree| ("subtree", Some(subtree)));
        Call {
            method: Method::DELETE,
            query: subtrees.chain([("dry_run", Some(is_dry_run.to_string()))]).collect(),
            ..Call::get(path)
        }
    }
}

/// A line with the numbers of `removal`, and one for each filter and definition.
fn contents(removal: &TenantRemoval, at_least: &str) -> String {
    let numbers = format!(
        "{}, {}, {}, {} and {at_least}{}, with:",
        counted(removal.users, "user"),
        counted(removal.tokens, "token"),
        counted(removal.sessions, "session"),
        counted(removal.groups, "group"),
        counted(removal.values, "value"),
    );
    let filters = removal.filters.iter();
    let filters = filters.map(|filter| format!("the values and earlier values of {filter}"));
    let items = filters.chain(removal.definitions.iter().cloned());
    items.fold(numbers, |text, item| format!("{text}\n  {}", printable(&item)))
}
