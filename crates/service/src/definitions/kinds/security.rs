//! The kinds of definitions that determine the rights of clients.

use banyan_core::command::{ChangeSecurity, Condition, Operation, SecurityChange};

use super::{Description, Extent, Stage, WithTenant};

pub(super) const ROLES: Description = Description {
    deletion: |_, name| Some(unconditional(SecurityChange::DeleteRole(name.into()))),
    misspellings: |_, _| None,
    warnings: |state, accounts, name| Some(accounts.of_role(name, state.directory().role(name)?)),
    // All tenants share the roles.
    with_tenant: None,
};

pub(super) const ISSUERS: Description = Description {
    deletion: |_, name| Some(unconditional(SecurityChange::DeleteIssuer(name.into()))),
    misspellings: |_, _| None,
    warnings: |state, accounts, name| Some(accounts.of_issuer(state.directory().issuer(name)?)),
    with_tenant: Some(WithTenant {
        stage: Stage::AfterValues(4),
        label: |name| format!("issuer {name}"),
        extent: |state, name| {
            let tenant = state.directory().issuer(name)?.fixed_tenant()?;
            Some(Extent::Tenant(tenant.to_string()))
        },
        advice_if_shared: None,
    }),
};

pub(super) const USERS: Description = Description {
    deletion: |_, name| Some(unconditional(SecurityChange::DeleteUser(name.into()))),
    misspellings: |_, _| None,
    warnings: |state, accounts, name| Some(accounts.of_user(name, state.directory().user(name)?)),
    // The last step of the removal deletes many users with each operation.
    with_tenant: None,
};

pub(super) const MODE: Description = Description {
    deletion: |_, _| None,
    misspellings: |_, _| None,
    warnings: |_, _, _| None,
    with_tenant: None,
};

fn unconditional(change: SecurityChange) -> Operation {
    let condition = Condition::None;
    ChangeSecurity { condition, change }.into()
}
