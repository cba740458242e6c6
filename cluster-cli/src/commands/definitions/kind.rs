//! The names of definitions, in files and in paths.

use std::fmt;

pub(super) use banyan_api::definition::Kind;
use banyan_api::definition::policy_name;
use banyan_api::url::encode;
use banyan_api::view::is_view_name;
use banyan_core::security::{is_name, is_user_name};
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_security::is_reserved_name;
use serde::Serialize;

use crate::client::Call;

/// One definition. It is shown as the header of its table.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Id {
    pub(super) kind: Kind,
    /// Empty if the kind [is single](Kind::is_single).
    pub(super) name: String,
}

/// The keys that lead to a member of a definition.
pub(super) type Member = Vec<String>;

impl Id {
    pub(super) fn new(kind: Kind, name: &str) -> Self {
        let name = name.to_owned();
        Self { kind, name }
    }

    pub(super) fn of_policy(tenant: Option<&str>, group: &str, filter: Option<&str>) -> Self {
        Self::new(Kind::Policies, &policy_name(tenant, group, filter))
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
        let name = match self.kind {
            Kind::Policies => self.policy_scope().1,
            _ => &self.name,
        };
        // A client would resolve the segments `.` and `..`.
        self.kind.path(&encode(name).replace('.', "%2E"))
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
