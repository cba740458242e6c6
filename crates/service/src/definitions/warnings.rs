//! The warnings about definitions of all kinds. The answers to changes and the dry run both get them here.

use std::collections::BTreeSet;

use banyan_api::check::DefinitionWarning;
use banyan_api::definition::{Kind, policy_name};
use banyan_core::command::PolicyScope;
use banyan_core::security::warnings::Accounts;
use banyan_core::state::StateSnapshot;
use banyan_core::tenant::Qualified;
use banyan_runtime::blocking;

use super::kinds;

/// The warnings about the definition `name` in `state`; none if it does not exist.
#[must_use]
pub fn of(state: &StateSnapshot, kind: Kind, name: &str) -> Vec<String> {
    let may_read_all_users = matches!(kind, Kind::Roles | Kind::Presence | Kind::Keeps);
    blocking::read(may_read_all_users, || {
        of_one(state, &Accounts::new(state.directory()), kind, name)
    })
}

fn of_one(state: &StateSnapshot, accounts: &Accounts<'_>, kind: Kind, name: &str) -> Vec<String> {
    let description = kinds::of(kind);
    let misspellings = (description.misspellings)(state, name).into_iter().flatten();
    let others = (description.warnings)(state, accounts, name).unwrap_or_default();
    misspellings.map(|found| found.text).chain(others).collect()
}

/// The warnings about the `users`, and about all definitions of the other kinds. Blocks.
pub(super) fn of_all(state: &StateSnapshot, users: &BTreeSet<String>) -> Vec<DefinitionWarning> {
    let accounts = Accounts::new(state.directory());
    let mut warnings = Vec::new();
    for &kind in Kind::ALL {
        let names = match kind {
            // A cluster may have a million users. The warnings about their roles sum them up.
            Kind::Users => users.iter().cloned().collect(),
            _ => kinds::names(state, kind),
        };
        for name in names {
            for text in of_one(state, &accounts, kind, &name) {
                warnings.push(DefinitionWarning {
                    kind: kind.table().to_owned(),
                    name: name_in_file(kind, &name),
                    text,
                });
            }
        }
    }
    warnings
}

/// The name of a definition in a file of definitions.
fn name_in_file(kind: Kind, name: &str) -> String {
    if kind != Kind::Policies {
        return name.to_owned();
    }
    let scope = PolicyScope::of(name);
    let group = Qualified::of(scope.name);
    policy_name(group.tenant, group.name, scope.filter)
}
