//! Accounts from the JSON file of the dynamic security plugin.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use banyan_api::security::UserSettings;
use banyan_security::is_usable_hash;
use serde::Deserialize;

use super::acl::{Acls, Entry};
use super::config;
use super::differences::Differences;
use super::plan::Accounts;
use crate::commands::json_mistake::json_mistake;
use crate::error::CliError;

#[derive(Deserialize)]
struct File {
    clients: Vec<Client>,
    #[serde(default)]
    groups: Vec<Group>,
    #[serde(default)]
    roles: Vec<Role>,
    #[serde(default, rename = "defaultACLAccess")]
    defaults: BTreeMap<String, bool>,
    #[serde(rename = "anonymousGroup")]
    anonymous_group: Option<String>,
}

#[derive(Deserialize)]
struct Client {
    username: String,
    clientid: Option<String>,
    #[serde(default)]
    disabled: bool,
    #[serde(default)]
    roles: Vec<Link>,
    password: Option<String>,
    salt: Option<String>,
    iterations: Option<u64>,
    /// After version 2.0, instead of these three.
    encoded_password: Option<String>,
}

#[derive(Deserialize)]
struct Group {
    groupname: String,
    #[serde(default)]
    roles: Vec<Link>,
    #[serde(default)]
    clients: Vec<Link>,
}

/// A reference to a role or a client.
#[derive(Deserialize)]
struct Link {
    #[serde(rename = "rolename", alias = "username")]
    name: String,
    priority: Option<i64>,
}

#[derive(Deserialize)]
struct Role {
    rolename: String,
    #[serde(default)]
    acls: Vec<Acl>,
    /// Written since version 2.1, which is also the first with `%u` and `%c` in this file.
    allowwildcardsubs: Option<bool>,
}

#[derive(Deserialize)]
struct Acl {
    acltype: String,
    topic: String,
    #[serde(default)]
    priority: i64,
    #[serde(default)]
    allow: bool,
}

/// The entries of a role, each kind by priority.
#[derive(Default)]
struct Entries {
    send: Vec<Entry>,
    receive: Vec<Entry>,
    literals: Vec<Entry>,
    patterns: Vec<Entry>,
    refuses_wildcards: bool,
}

/// Adds the clients in the file at `path`.
pub(super) fn add_accounts(path: &Path, accounts: &mut Accounts) -> Result<(), CliError> {
    let wrong = |reason: String| CliError::Usage(format!("{}: {reason}", path.display()));
    let text = config::read(path)?;
    let file: File =
        serde_json::from_str(&text).map_err(|error| wrong(json_mistake(&text).unwrap_or_else(|| error.to_string())))?;
    let mut roles = BTreeMap::new();
    for role in &file.roles {
        if roles
            .insert(&role.rolename, role.entries(&mut accounts.differences).map_err(wrong)?)
            .is_some()
        {
            return Err(wrong(format!("the role {} occurs twice; remove one", role.rolename)));
        }
    }
    let defaults = file.default_entries();
    let acls_of = |lists: Vec<&Vec<Link>>| {
        join(
            lists
                .into_iter()
                .flat_map(|links| by_priority(links))
                .filter_map(|link| roles.get(&link.name))
                .chain([&defaults]),
        )
    };
    let mut groups = BTreeMap::<_, BTreeMap<_, _>>::new();
    for group in &file.groups {
        for member in &group.clients {
            groups
                .entry(&member.name)
                .or_default()
                .insert((member.rank(), &group.groupname), &group.roles);
        }
    }
    for client in &file.clients {
        let of_groups = groups.remove(&client.username).unwrap_or_default().into_values();
        let settings = UserSettings {
            password_hash: client.hash().filter(|hash| is_usable_hash(hash)),
            disabled: client.disabled,
            ..UserSettings::default()
        };
        if accounts.has_user(&client.username) {
            return Err(wrong(format!(
                "the client {} occurs twice; remove one",
                client.username
            )));
        }
        accounts.add_user(
            &client.username,
            settings,
            client.clientid.as_deref(),
            &acls_of([&client.roles].into_iter().chain(of_groups).collect()),
        );
    }
    let anonymous = file
        .groups
        .iter()
        .filter(|group| file.anonymous_group.as_ref() == Some(&group.groupname));
    accounts.add_anonymous(&acls_of(anonymous.map(|group| &group.roles).collect()));
    Ok(())
}

fn by_priority(links: &[Link]) -> Vec<&Link> {
    let mut links = Vec::from_iter(links);
    links.sort_by_key(|link| (link.rank(), &link.name));
    links
}

/// The entries of `roles`, one role after the other.
fn join<'a>(roles: impl Iterator<Item = &'a Entries>) -> Acls<'a> {
    let (mut acls, mut subscribe) = (Acls::default(), Vec::new());
    let (mut refused, mut refuses_wildcards) = (Vec::new(), false);
    for role in roles {
        acls.send.extend(&role.send);
        acls.receive.extend(&role.receive);
        refuses_wildcards |= role.refuses_wildcards;
        for literal in &role.literals {
            // The refusal of one filter hides no topic: a client can subscribe to it by name.
            if literal.topics.is_exact() || literal.allows && !refuses_wildcards && !refused.contains(&&literal.topics)
            {
                subscribe.push(literal);
            } else {
                refused.push(&literal.topics);
            }
        }
        subscribe.extend(&role.patterns);
    }
    Acls {
        subscribe: Some(subscribe),
        ..acls
    }
}

impl File {
    fn default_entries(&self) -> Entries {
        let of = |kind: &str| {
            Entry::everything("defaultACLAccess")
                .into_iter()
                .filter(|_| self.defaults.get(kind) == Some(&true))
                .collect::<Vec<_>>()
        };
        let mut send = of("publishClientSend");
        send.retain(|entry| !super::acl::is_of_broker(entry.topics.as_str()));
        Entries {
            send,
            receive: of("publishClientReceive"),
            patterns: of("subscribe"),
            ..Entries::default()
        }
    }
}

impl Client {
    fn hash(&self) -> Option<String> {
        let of_parts = || {
            Some(format!(
                "$7${}${}${}",
                self.iterations?,
                self.salt.as_ref()?,
                self.password.as_ref()?
            ))
        };
        self.encoded_password.clone().or_else(of_parts)
    }
}

impl Link {
    fn rank(&self) -> Reverse<i64> {
        Reverse(self.priority.unwrap_or(-1))
    }
}

impl Role {
    fn entries(&self, differences: &mut Differences) -> Result<Entries, String> {
        let source = format!("role {}", self.rolename);
        let mut entries = Entries {
            refuses_wildcards: self.allowwildcardsubs == Some(false),
            ..Entries::default()
        };
        let mut acls = Vec::from_iter(&self.acls);
        acls.sort_by_key(|acl| Reverse(acl.priority));
        let mut seen = BTreeSet::new();
        for acl in acls {
            let (list, has_patterns) = match acl.acltype.to_ascii_lowercase().as_str() {
                "publishclientsend" => (&mut entries.send, true),
                "publishclientreceive" => (&mut entries.receive, true),
                "subscribepattern" => (&mut entries.patterns, true),
                "subscribeliteral" => (&mut entries.literals, false),
                "unsubscribeliteral" | "unsubscribepattern" => {
                    if !acl.allow {
                        differences.add(&source, "clients can always unsubscribe", None);
                    }
                    continue;
                }
                _ => return Err(format!("{source}: the acltype {} is unknown", acl.acltype)),
            };
            let shared = acl.topic.strip_prefix("$share/");
            if shared.is_some() {
                // No message has such a topic, and the refusal of a group hides none.
                if !acl.acltype.to_ascii_lowercase().starts_with("subscribe") {
                    continue;
                }
                differences.add(&source, "rules are about topics, so its clients can receive the same topics in any shared group, or without one", None);
                if !acl.allow {
                    continue;
                }
            }
            let filter = shared.map_or(&*acl.topic, |rest| {
                rest.split_once('/').map_or(rest, |(_group, filter)| filter)
            });
            let topics = filter
                .parse()
                .map_err(|error| format!("{source}: {}: {error}", acl.topic))?;
            if !seen.insert((acl.acltype.to_ascii_lowercase(), &acl.topic)) {
                return Err(format!("{source}: {} {topics} occurs twice; remove one", acl.acltype));
            }
            let fills_levels = acl
                .topic
                .split('/')
                .all(|level| matches!(level, "%u" | "%c") || !level.contains('%'));
            list.push(Entry {
                source: source.clone(),
                allows: acl.allow,
                topics,
                is_pattern: has_patterns && fills_levels && self.allowwildcardsubs.is_some(),
            });
        }
        if entries.refuses_wildcards || entries.literals.iter().any(|entry| !entry.topics.is_exact()) {
            differences.add(&source, "rules are about topics, so its clients can receive the same topics with any filter; see the setting refuse_root_wildcard", None);
        }
        Ok(entries)
    }
}
