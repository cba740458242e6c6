//! Derives from the rules with `%{tenant}` which tenant a subtree belongs to, and which users reach a tenant's topics without belonging to it.
//!
//! The functions that pass over the users block.

use std::collections::{BTreeMap, BTreeSet};

use banyan_core::security::{Directory, EVERYONE, meet};
use banyan_core::topic::TopicFilter;

use super::Tenants;

/// Most users that a warning names.
const NAMED_USERS_MAX: usize = 10;

/// The filters that any role would give to `tenant`, each with the index of the level that has its name. Its own roles would not do:
/// its users may be gone, and the next tenant of that name may get other roles.
pub(super) fn filters_of(directory: &Directory, tenant: &str) -> BTreeMap<TopicFilter, usize> {
    let rules = directory.roles().values().flat_map(|role| &role.rules);
    rules.filter_map(|rule| rule.topics_of_tenant(tenant)).collect()
}

/// The reason why `subtrees` are not those of `tenant` alone.
pub(super) fn trespass(
    directory: &Directory,
    tenants: &Tenants,
    tenant: &str,
    subtrees: &[TopicFilter],
) -> Option<String> {
    let holders = Holders::of(directory, tenants);
    let roles = directory.roles().iter();
    for (role, rule) in roles.flat_map(|(name, role)| role.rules.iter().map(move |rule| (&**name, rule))) {
        let Some((of_any, index)) = rule.topics_of_tenant("+") else {
            continue;
        };
        for subtree in subtrees.iter().filter(|subtree| meet(subtree, &of_any).is_some()) {
            let root = subtree.as_str().trim_end_matches("/#");
            // `+/%{tenant}/#` gives each tenant a part of `acme/#`, which is the subtree of acme nevertheless.
            let mut leading = root.split('/').zip(of_any.as_str().split('/')).take(index);
            if leading.any(|levels| levels == (tenant, "+")) {
                continue;
            }
            let named = root.split('/').nth(index);
            let is_other = |other: &&str| *other != tenant && named.is_none_or(|named| named == *other);
            let owner = match holders.of_role(role).find(is_other) {
                Some(other) => format!("another tenant, {other}"),
                None if named.is_none() && holders.claimed_roles.contains(role) => {
                    "each tenant of an issuer".to_owned()
                }
                None => continue,
            };
            return Some(format!(
                "{root} has topics of {owner}, by the rule `{rule}` of the role {role}. Name only subtrees that belong to {tenant} alone."
            ));
        }
    }
    None
}

/// The tenants that have each role.
#[derive(Default)]
struct Holders<'a> {
    by_role: BTreeMap<&'a str, BTreeSet<&'a str>>,
    /// The roles of the issuers that can name any tenant.
    claimed_roles: BTreeSet<&'a str>,
    all: Vec<&'a str>,
    /// The tenants without a user or issuer, which may have had any role.
    without_accounts: Vec<&'a str>,
}

impl<'a> Holders<'a> {
    fn of(directory: &'a Directory, tenants: &'a Tenants) -> Self {
        let mut holders = Self::default();
        for user in directory.users().values() {
            let Some(tenant) = user.tenant.as_deref().or_else(|| user.tenant_attribute()) else {
                continue;
            };
            for role in &user.roles {
                holders.by_role.entry(role).or_default().insert(tenant);
            }
        }
        for issuer in directory.issuers().values() {
            for role in issuer.roles.union(&issuer.claim_roles) {
                if let Some(tenant) = issuer.fixed_tenant() {
                    holders.by_role.entry(role).or_default().insert(tenant);
                } else if issuer.tenant_claim().is_some() || issuer.login.is_some() {
                    holders.claimed_roles.extend([&**role, EVERYONE]);
                }
            }
        }
        for (name, tenant) in tenants {
            holders.all.push(name);
            if tenant.users == 0 && tenant.issuers.is_empty() {
                holders.without_accounts.push(name);
            }
        }
        holders
    }

    fn of_role(&self, role: &str) -> impl Iterator<Item = &'a str> {
        let possible = match role == EVERYONE || self.claimed_roles.contains(role) {
            true => &self.all,
            false => &self.without_accounts,
        };
        self.by_role.get(role).into_iter().flatten().chain(possible).copied()
    }
}

/// The warning about the users whose attribute fills `%{tenant}` with the name of `tenant`.
#[must_use]
pub fn outsiders(directory: &Directory, tenant: &str) -> Option<String> {
    let users = directory.users().iter();
    let mut names = users
        .filter(|(_, user)| user.tenant_attribute() == Some(tenant))
        .map(|(name, _)| &**name);
    let named = Vec::from_iter(names.by_ref().take(NAMED_USERS_MAX));
    let (first, list) = (named.first()?, named.join(", "));
    let rest = match names.count() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    Some(format!(
        "A removal of {tenant} does not delete the users that only have the attribute tenant={tenant}, which fills \
         `%{{tenant}}` too: {list}{rest}. Give each the tenant, as with `banyanctl user set {first} --tenant {tenant}`."
    ))
}
