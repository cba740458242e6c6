//! The kinds of definitions, with their names and routes.

use std::fmt;

use banyan_api::url::encode;
use banyan_api::view::is_view_name;
use banyan_core::security::{is_name, is_user_name};
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_security::is_reserved_name;
use clap::ValueEnum;
use serde::Serialize;

use crate::client::Call;

/// The tables of the file, in the order of their changes: what records messages comes before what brings them in, and the rules come
/// last, because they can end the caller's access.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Kind {
    Defaults,
    Quotas,
    Histories,
    Databases,
    Views,
    Policies,
    Sinks,
    Presence,
    Keeps,
    Sources,
    Jobs,
    Alerts,
    Roles,
    Issuers,
    Users,
    Security,
}

/// One definition. It is shown as the header of its table.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Id {
    pub(super) kind: Kind,
    /// Empty if the kind [is single](Kind::is_single).
    pub(super) name: String,
}

/// The keys that lead to a member of a definition.
pub(super) type Member = Vec<String>;

impl Kind {
    /// The name of its table, and its route.
    const fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Defaults => ("defaults", "/v1/defaults"),
            Self::Quotas => ("quotas", "/v1/quotas"),
            Self::Histories => ("histories", "/v1/histories"),
            Self::Databases => ("databases", "/v1/sync/databases"),
            Self::Views => ("views", "/v1/views"),
            Self::Policies => ("policies", "/v1/groups"),
            Self::Sinks => ("sinks", "/v1/sinks"),
            Self::Presence => ("presence", "/v1/presence"),
            Self::Keeps => ("keeps", "/v1/keeps"),
            Self::Sources => ("sources", "/v1/sources"),
            Self::Jobs => ("jobs", "/v1/sync/jobs"),
            Self::Alerts => ("alerts", "/v1/alerts"),
            Self::Roles => ("roles", "/v1/security/roles"),
            Self::Issuers => ("issuers", "/v1/security/issuers"),
            Self::Users => ("users", "/v1/security/users"),
            Self::Security => ("security", "/v1/security"),
        }
    }

    pub(super) const fn table(self) -> &'static str {
        self.names().0
    }

    pub(super) const fn route(self) -> &'static str {
        self.names().1
    }

    /// Whether a cluster has at most one, which has no name.
    pub(super) const fn is_single(self) -> bool {
        matches!(self, Self::Presence | Self::Security)
    }

    /// Whether the cluster never shows this member.
    pub(super) fn is_secret(self, member: &[String]) -> bool {
        matches!(
            (self, &Vec::from_iter(member.iter().map(String::as_str))[..]),
            (Self::Users, ["password" | "password_hash"])
                | (Self::Issuers, ["login_secret"])
                | (
                    Self::Sinks,
                    ["secret" | "token" | "password"] | ["headers", _] | ["mqtt", "key"]
                )
                | (Self::Sources, ["password"] | ["mqtt", "key"])
                | (Self::Jobs, ["password" | "token"])
        )
    }

    /// The members that a secret is stored for, as JSON pointers. It must be given again if one of them changes.
    pub(super) const fn recipient(self) -> &'static [&'static str] {
        match self {
            Self::Sinks => &["/to", "/mqtt/certificate"],
            Self::Sources => &["/from", "/mqtt/certificate"],
            Self::Jobs => &["/remote", "/user"],
            Self::Issuers => &["/login_url"],
            _ => &[],
        }
    }

    pub(super) fn named(self, name: &str) -> Id {
        let name = name.to_owned();
        Id { kind: self, name }
    }
}

impl Id {
    /// The id of a policy: `TENANT+GROUP/FILTER`, where tenant and filter are optional. Neither a tenant nor a group contains `+` or `/`.
    pub(super) fn of_policy(tenant: Option<&str>, group: &str, filter: Option<&str>) -> Self {
        let tenant = tenant.map(|tenant| format!("{tenant}+")).unwrap_or_default();
        let filter = filter.map(|filter| format!("/{filter}")).unwrap_or_default();
        Kind::Policies.named(&format!("{tenant}{group}{filter}"))
    }

    fn policy_scope(&self) -> (Option<&str>, &str, Option<&str>) {
        let (name, filter) = match self.name.split_once('/') {
            Some((name, filter)) => (name, Some(filter)),
            None => (self.name.as_str(), None),
        };
        match name.split_once('+') {
            Some((tenant, group)) => (Some(tenant), group, filter),
            None => (None, name, filter),
        }
    }

    /// The error says how to write the name.
    pub(super) fn check_name(&self) -> Result<(), String> {
        let name = self.name.as_str();
        let (is_valid, form) = match self.kind {
            Kind::Presence | Kind::Security => return Ok(()),
            Kind::Defaults | Kind::Quotas | Kind::Databases => {
                let topic = TopicName::parse(name).map(drop);
                return topic.map_err(|error| format!("the name is the root of a subtree: {error}"));
            }
            Kind::Histories | Kind::Views | Kind::Sinks | Kind::Keeps | Kind::Sources | Kind::Jobs | Kind::Alerts => (
                is_view_name(name),
                "up to 64 lowercase letters and digits, with _ or - after the first",
            ),
            Kind::Roles | Kind::Issuers => (
                is_name(name),
                "1 to 128 bytes without / + # : and control characters, and no $ in front",
            ),
            Kind::Users => (
                is_user_name(name) && !is_reserved_name(name),
                "1 to 256 bytes without control characters, and not bnyn_, eyJ or sync: in front",
            ),
            Kind::Policies => {
                let (tenant, group, filter) = self.policy_scope();
                let is_filter = |filter| TopicFilter::parse(filter).is_ok();
                (
                    tenant.is_none_or(is_name) && TopicName::parse(group).is_ok() && filter.is_none_or(is_filter),
                    "GROUP, GROUP/FILTER, TENANT+GROUP or TENANT+GROUP/FILTER",
                )
            }
        };
        is_valid
            .then_some(())
            .ok_or_else(|| format!("the name is not valid: write {form}"))
    }

    pub(super) fn path(&self) -> String {
        // A client would resolve the segments `.` and `..`.
        let segment = |name| encode(name).replace('.', "%2E");
        match self.kind {
            kind if kind.is_single() => kind.route().to_owned(),
            Kind::Policies => format!("/v1/groups/{}/policy", segment(self.policy_scope().1)),
            kind => format!("{}/{}", kind.route(), segment(&self.name)),
        }
    }

    /// A request for this definition, at its [`path`](Self::path).
    pub(super) fn call<'a>(&self, path: &'a str) -> Call<'a> {
        let mut call = Call::get(path);
        if self.kind == Kind::Policies {
            let (tenant, _, filter) = self.policy_scope();
            call.query = vec![("tenant", tenant.map(Into::into)), ("filter", filter.map(Into::into))];
        }
        call
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind.is_single() {
            true => f.write_str(self.kind.table()),
            false => write!(f, "{}.{}", self.kind.table(), key_text(&self.name)),
        }
    }
}

/// `name` as a key of TOML.
pub(super) fn key_text(name: &str) -> String {
    let is_bare = |byte: u8| byte.is_ascii_alphanumeric() || b"_-".contains(&byte);
    match !name.is_empty() && name.bytes().all(is_bare) {
        true => name.to_owned(),
        // TOML has the escapes of JSON, and forbids one more character.
        false => serde_json::Value::from(name).to_string().replace('\x7f', "\\u007f"),
    }
}
