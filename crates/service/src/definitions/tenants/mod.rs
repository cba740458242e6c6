//! Tenants, and the removal of one with its definitions and values.
//!
//! | file | responsibility |
//! |---|---|
//! | this one | lists the tenants |
//! | `ownership` | derives from the rules which tenant a subtree belongs to |
//! | `scope` | finds the definitions and values of a tenant |
//! | `removal` | deletes them, step by step |

mod ownership;
mod removal;
mod scope;

use std::collections::BTreeMap;
use std::sync::Arc;

use banyan_api::security::Tenant;
use banyan_core::security::{Directory, Mode};
use banyan_core::state::StateSnapshot;
use banyan_core::tenant::Qualified;

pub use self::ownership::outsiders;
pub use self::removal::{Operator, RemovalError, RemovalRequest, Remover};

/// Tenants by their names.
pub type Tenants = BTreeMap<Arc<str>, Tenant>;

/// The tenants that are suspended, or that have a user, an issuer, a session or a policy. Blocks.
#[must_use]
pub fn all(snapshot: &StateSnapshot) -> Tenants {
    fn entry<'a>(tenants: &'a mut Tenants, name: &str) -> &'a mut Tenant {
        tenants.entry(name.into()).or_insert_with(|| Tenant {
            name: name.to_owned(),
            ..Tenant::default()
        })
    }
    let directory = snapshot.directory();
    let mut tenants = Tenants::new();
    for (name, tenant) in directory.tenants() {
        if tenant.is_suspended {
            entry(&mut tenants, name).suspended = true;
        }
    }
    for user in directory.users().values() {
        if let Some(name) = &user.tenant {
            entry(&mut tenants, name).users += 1;
        }
    }
    for (issuer_name, issuer) in directory.issuers() {
        if let Some(name) = issuer.fixed_tenant() {
            entry(&mut tenants, name).issuers.push(issuer_name.to_string());
        }
    }
    for client_id in snapshot.clients_of_tenant(None) {
        if let Some(name) = Qualified::of_bytes(client_id).tenant {
            entry(&mut tenants, name).sessions += 1;
        }
    }
    for (scope, _) in snapshot.group_policies() {
        if let Some(name) = Qualified::of(scope.name).tenant {
            entry(&mut tenants, name);
        }
    }
    tenants
}

/// The warning that a suspension keeps no client out, unless the rules are enforced.
#[must_use]
pub fn unenforced(directory: &Directory) -> Option<String> {
    if directory.mode() == Mode::Enforce {
        return None;
    }
    let text = "The cluster does not enforce its rules, so the tenant's clients can still connect without credentials; see \
                `banyanctl security enforce`.";
    Some(text.to_owned())
}
