//! One [`Description`] of each kind of definition.
//!
//! The compiler demands that a new kind is complete. A new field of [`Definitions`] must be named in [`names`], which needs a new
//! [`Kind`]. That needs a description in [`of`], which has no defaults, and a plan in the dry run of `banyan_transport`.
//!
//! | file | kinds |
//! |---|---|
//! | `topics` | defaults, quotas, histories, databases, views, policies, presence, keep rules |
//! | `jobs` | sinks, sources, sync jobs, alerts |
//! | `security` | roles, issuers, users, the mode |

mod jobs;
mod security;
mod topics;

use banyan_api::definition::Kind;
use banyan_core::command::Operation;
use banyan_core::security::warnings::{Accounts, Misspelling};
use banyan_core::state::{Definitions, StateSnapshot};
use banyan_core::topic::TopicName;

use crate::jobs::JobKind;
use crate::jobs::alerts::AlertKind;

/// A kind of definition. Each function takes the state and the name of one definition, and may return `None` if that does not exist.
pub(super) struct Description {
    /// The operation that deletes a definition.
    pub(super) deletion: fn(&StateSnapshot, &str) -> Option<Operation>,
    /// The findings of [`spelling`](super::spelling) about a definition. Those about access rules are among the warnings of a role.
    pub(super) misspellings: fn(&StateSnapshot, &str) -> Option<Vec<Misspelling>>,
    /// The other warnings about a definition.
    pub(super) warnings: fn(&StateSnapshot, &Accounts<'_>, &str) -> Option<Vec<String>>,
    /// Its part in the removal of a tenant; `None` if that deletes no definition of this kind one by one.
    pub(super) with_tenant: Option<WithTenant>,
}

/// The part of one kind in the removal of a tenant.
pub(super) struct WithTenant {
    pub(super) stage: Stage,
    /// The kind and the name of a definition, as the answer shows them.
    pub(super) label: fn(&str) -> String,
    /// The topics or the tenant of a definition, which determine whether it is deleted.
    pub(super) extent: fn(&StateSnapshot, &str) -> Option<Extent>,
    /// The advice for a definition that stays because it also has topics of others; `None` for no warning.
    pub(super) advice_if_shared: Option<&'static str>,
}

/// The time at which the removal of a tenant deletes the definitions of a kind. The numbers order the kinds of one stage.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    /// For kinds that would bring values back, or pass their deletion on to the tenant's own servers.
    BeforeValues(u8),
    AfterValues(u8),
}

impl Stage {
    pub(super) const fn is_before_values(self) -> bool {
        matches!(self, Self::BeforeValues(_))
    }
}

/// The topics or the tenant of a definition.
pub(super) enum Extent {
    Tenant(String),
    /// A topic, and all topics beneath it.
    Subtree(TopicName),
    Filters(Vec<String>),
}

pub(super) fn of(kind: Kind) -> &'static Description {
    match kind {
        Kind::Defaults => &topics::DEFAULTS,
        Kind::Quotas => &topics::QUOTAS,
        Kind::Histories => &topics::HISTORIES,
        Kind::Databases => &topics::DATABASES,
        Kind::Views => &topics::VIEWS,
        Kind::Policies => &topics::POLICIES,
        Kind::Sinks => &jobs::SINKS,
        Kind::Presence => &topics::PRESENCE,
        Kind::Keeps => &topics::KEEPS,
        Kind::Sources => &jobs::SOURCES,
        Kind::Jobs => &jobs::SYNC_JOBS,
        Kind::Alerts => &jobs::ALERTS,
        Kind::Roles => &security::ROLES,
        Kind::Issuers => &security::ISSUERS,
        Kind::Users => &security::USERS,
        Kind::Security => &security::MODE,
    }
}

/// The names of the definitions of `kind` in `state`.
pub(super) fn names(state: &StateSnapshot, kind: Kind) -> Vec<String> {
    fn owned(names: impl Iterator<Item = impl ToString>) -> Vec<String> {
        names.map(|name| name.to_string()).collect()
    }
    // The pattern has no `..`, so that a new table cannot remain without a kind.
    #[rustfmt::skip]
    let all @ Definitions {
        defaults, quotas, histories, databases, catalog, sinks, keeps, sources, jobs, directory,
        alerts: _, lapses: _, presence: _, members: _,
    } = state.definitions();
    match kind {
        Kind::Defaults => owned(defaults.keys()),
        Kind::Quotas => owned(quotas.keys()),
        Kind::Histories => owned(histories.iter().map(|history| &history.name)),
        Kind::Databases => owned(databases.iter().map(|database| &database.name)),
        Kind::Views => owned(catalog.keys()),
        Kind::Policies => state.group_policies().map(|(scope, _)| scope.text()).collect(),
        Kind::Sinks => owned(sinks.keys()),
        Kind::Keeps => owned(keeps.table.keys()),
        Kind::Sources => owned(sources.keys()),
        Kind::Jobs => owned(jobs.keys()),
        // The row of a deleted alert stays until its topics are deleted.
        Kind::Alerts => owned(AlertKind::select(all, None).map(|(name, _)| name)),
        Kind::Roles => owned(directory.roles().keys()),
        Kind::Issuers => owned(directory.issuers().keys()),
        Kind::Users => owned(directory.users().keys()),
        Kind::Presence | Kind::Security => vec![String::new()],
    }
}

/// The operation that deletes the definition `name` in `state`; `None` if there is nothing to delete.
#[must_use]
pub fn deletion(state: &StateSnapshot, kind: Kind, name: &str) -> Option<Operation> {
    (of(kind).deletion)(state, name)
}

/// Puts the name of the `member` that the warnings are about in front of their `texts`.
fn about(member: &str, texts: impl IntoIterator<Item = String>) -> Vec<String> {
    texts.into_iter().map(|text| format!("{member}: {text}")).collect()
}
