//! Reads the definitions that a cluster has.

use std::collections::{BTreeMap, BTreeSet};

use banyan_api::compare::SecretState;
use banyan_api::problem::ProblemKind;
use banyan_api::url::BrokerUrl;
use banyan_core::security::{ADMIN, EVERYONE};
use serde_json::{Value, json};

use super::kind::{Id, Kind, Member};
use super::session::Session;
use super::settings::Form;
use crate::client::Call;
use crate::error::CliError;

pub(super) type Stored = BTreeMap<Id, StoredDefinition>;

pub(super) struct StoredDefinition {
    /// In their [form](Form).
    pub(super) settings: Value,
    /// The secrets that it has. The cluster does not show whether a job has a token.
    pub(super) secrets: BTreeSet<Member>,
    /// Whether the cluster has lost them, as in a restore.
    pub(super) lacks_secrets: bool,
    /// Whether it is a source, or a sink to a broker, that a restore has paused.
    pub(super) is_restored_link: bool,
    /// The results for the wanted secrets that were [compared](super::compare).
    pub(super) compared: BTreeMap<Member, SecretState>,
}

impl StoredDefinition {
    /// Whether the definition `id` has the secret `member`, as far as its settings show that.
    pub(super) fn has_secret(&self, id: &Id, member: &Member) -> bool {
        match id.kind {
            Kind::Jobs => true,
            // A password and its hash are the same secret.
            Kind::Users => !self.secrets.is_empty(),
            _ => self.secrets.contains(member) && !self.lacks_secrets,
        }
    }
}

pub(super) fn read(session: &Session<'_>, kinds: impl Iterator<Item = Kind>) -> Result<Stored, CliError> {
    let mut stored = Stored::new();
    for kind in kinds {
        for (id, item) in items(session, kind)? {
            let places = ["/replacement/definition", "/definition", "/quota"];
            let settings = places.iter().find_map(|place| item.pointer(place)).unwrap_or(&item);
            let (settings, secrets) = ((Form::of(kind).stored)(settings)?, secrets_of(kind, &item));
            let lacks_secrets = item["login_secret_missing"] == true;
            let is_link = kind == Kind::Sources || item["to"].as_str().is_some_and(BrokerUrl::is_meant);
            stored.insert(
                id,
                StoredDefinition {
                    settings,
                    secrets,
                    lacks_secrets,
                    is_restored_link: is_link && item["restored"] == true,
                    compared: BTreeMap::new(),
                },
            );
        }
    }
    Ok(stored)
}

/// The settings of a definition that exists in every cluster, as they are at first.
pub(super) fn initial_settings(id: &Id) -> Option<Value> {
    match (id.kind, id.name.as_str()) {
        (Kind::Roles, ADMIN) => Some(json!({ "rules": ["allow admin"], "limits": {} })),
        (Kind::Roles, EVERYONE) => Some(json!({ "rules": [], "limits": {} })),
        (Kind::Security, _) => Some(json!({ "mode": "open" })),
        _ => None,
    }
}

fn items(session: &Session<'_>, kind: Kind) -> Result<Vec<(Id, Value)>, CliError> {
    let (mut items, mut call) = (Vec::new(), Call::get(kind.list_path()));
    loop {
        let mut page = match session.send(&call)? {
            Err(problem) if problem.kind() == Some(ProblemKind::PresenceOff) => return Ok(items),
            page => page?,
        };
        match kind {
            Kind::Policies => return Ok(policies(&page)),
            // So a file that names `observe` chooses it, and a dump does not.
            Kind::Security if page["provisional"] == true => {
                return Ok(vec![(Id::new(kind, ""), json!({ "mode": "open" }))]);
            }
            _ if kind.is_single() => return Ok(vec![(Id::new(kind, ""), page)]),
            _ => {}
        }
        for item in serde_json::from_value::<Vec<Value>>(page["items"].take())? {
            let name = item["name"].as_str().or_else(|| item["topic"].as_str());
            items.push((Id::new(kind, name.unwrap_or_default()), item));
        }
        match page["next"].as_str() {
            Some(next) => call.query = vec![("cursor", Some(next.to_owned()))],
            None => return Ok(items),
        }
    }
}

/// The first page of the groups has all of them.
fn policies(page: &Value) -> Vec<(Id, Value)> {
    let plain = page["policies"].as_object().into_iter().flatten();
    let plain = plain.map(|(group, policy)| (Id::of_policy(None, group, None), policy.clone()));
    let scoped = page["scoped_policies"].as_array().into_iter().flatten().map(|item| {
        let [tenant, group, filter] = ["tenant", "group", "filter"].map(|member| item[member].as_str());
        (
            Id::of_policy(tenant, group.unwrap_or_default(), filter),
            item["policy"].clone(),
        )
    });
    plain.chain(scoped).collect()
}

fn secrets_of(kind: Kind, item: &Value) -> BTreeSet<Member> {
    let credential = match kind {
        Kind::Users => (item["has_password"] == true).then_some("password"),
        Kind::Issuers => item["login_url"].is_string().then_some("login_secret"),
        Kind::Sinks => item["credential"].as_str(),
        Kind::Sources => (item["with_password"] == true).then_some("password"),
        Kind::Jobs => item["user"].is_string().then_some("password"),
        _ => None,
    };
    let key = item["mqtt"]["certificate"].is_string().then(|| vec!["mqtt", "key"]);
    let headers = item["headers"].as_object().into_iter().flatten();
    let members = headers.map(|(name, _)| vec!["headers", name]).chain(key);
    let members = members.chain(credential.map(|name| vec![name]));
    members
        .map(|keys| keys.into_iter().map(str::to_owned).collect())
        .collect()
}
