//! `banyanctl import mosquitto`: takes over users, passwords, rights and bridges.
//!
//! Invariant: no user may do more than at Mosquitto. A right that cannot be expressed is left out, and reported.
//!
//! | module | responsibility |
//! |---|---|
//! | `config` | `mosquitto.conf`, and the files that it names |
//! | `plugins` | the files that its plugins read |
//! | `settings` | the matching settings of a node |
//! | `files`, `dynamic` | accounts from the password and ACL files, or from dynamic security |
//! | `acl` | from lists in which the first match decides to rules |
//! | `roles` | few roles for many users |
//! | `bridges` | sinks and sources for its `connection` sections |
//! | `differences` | everything that has no counterpart |
//! | `plan`, `apply` | the users and roles to create, and their creation |

mod acl;
mod apply;
mod bridges;
mod config;
mod differences;
mod dynamic;
mod files;
#[cfg(test)]
mod mosquitto_test;
mod plan;
mod plugins;
mod roles;
mod settings;

use std::path::PathBuf;

use banyan_core::security::ADMIN;
use clap::Args;

use self::plan::Plan;
use super::first_administrator::Unadministered;
use crate::client::Client;
use crate::complain;
use crate::error::CliError;
use crate::output::Output;

/// Arguments of `import mosquitto`.
#[derive(Debug, Default, Args)]
pub(crate) struct Mosquitto {
    /// Its mosquitto.conf; the files that it names may also lie beside it
    file: PathBuf,
    /// Change nothing, and contact no cluster: show settings, roles, and everything that has no counterpart
    #[arg(long)]
    dry_run: bool,
    /// Replace the rules of the role `everyone`, which all users have, by the rights of anonymous clients
    #[arg(long)]
    anonymous: bool,
    /// If listeners have different users or rights: the one whose users and rights are imported
    #[arg(long, value_name = "PORT")]
    listener: Option<u16>,
    /// Do not ask before clients without credentials are disconnected.
    #[arg(long)]
    yes: bool,
}

impl Mosquitto {
    /// Executes the command.
    pub(in crate::commands) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let plan = Plan::new(self)?;
        plan.print(output)?;
        if self.dry_run {
            return Ok(());
        }
        // Bridges alone are no reason to shut out the clients of an open cluster.
        let has_accounts = !plan.users.is_empty() || !plan.roles.is_empty();
        let Some(cluster) = has_accounts.then(|| Unadministered::find(client)).flatten() else {
            return apply::apply(&plan, client, output);
        };
        cluster.confirm(client, self.yes)?;
        // A user of Mosquitto must not gain rights through its name.
        let name = match plan.users.contains_key(ADMIN) {
            true => "banyan-admin",
            false => ADMIN,
        };
        let password = Unadministered::create(client, name)?;
        Unadministered::report(client, name);
        complain(&format_args!(
            "the password of {name}, which is shown only once: {password}"
        ));
        apply::apply(&plan, &client.logged_in(name, &password), output)
    }
}
