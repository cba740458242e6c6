//! Compares users, roles and issuers.

use std::collections::BTreeSet;

use banyan_api::security::UserSettings;
use banyan_core::security::{Bounds, EVERYONE, Rule, Subject};
use banyan_runtime::net::network::Network;
use serde::Deserialize;
use serde_json::Value;

use super::super::kind::Kind;
use super::super::plan::{Step, role_names, texts};
use super::rules::Permitted;
use super::{Comparison, Definitions, Limits, limits_in, raised};

/// The one widening that needs a confirmation, because it undoes what an operator has done in an emergency.
pub(in super::super) const ADMITS_REFUSED: &str = "admits logins that are refused at present";
/// The widening by the first password of an existing user.
pub(super) const ALLOWS_PASSWORD: &str = "allows logins with a password";

/// The value of `%{tenant}` for a user with these settings.
pub(in super::super) fn tenant_of(user: &Value) -> Option<&str> {
    user["tenant"]
        .as_str()
        .or_else(|| user["attributes"]["tenant"].as_str())
}

impl<'a> Definitions<'a> {
    fn rules_of(&self, role: &str) -> &[Rule] {
        self.rules.get(role).map_or(&[], Vec::as_slice)
    }

    /// What a client with `roles` may do.
    fn permitted(&self, roles: &[&str], subject: Option<&Subject>) -> Permitted {
        let rules = roles.iter().chain(&[EVERYONE]).flat_map(|role| self.rules_of(role));
        Permitted::new(rules, subject)
    }

    /// The limits of a client with `roles`, as [`Directory::limits`](banyan_core::security::Directory::limits) finds them.
    fn limits(&self, roles: &[&str]) -> Limits<'a> {
        let mut highest = Limits::new();
        let roles = || roles.iter().chain(&[EVERYONE]);
        let rules = roles().flat_map(|role| self.rules_of(role));
        if !Permitted::new(rules.filter(|rule| matches!(rule, Rule::Cluster(_))), None).is_admin() {
            let settings = roles().filter_map(|role| self.get(Kind::Roles, role));
            for (name, limit) in settings.flat_map(|role| limits_in(&role["limits"])) {
                let known = highest.entry(name).or_default();
                *known = limit.max(*known);
            }
        }
        highest
    }
}

impl Comparison<'_> {
    /// The gains of a client whose roles and placeholders change from the first to the second.
    fn of_client(&self, roles: [&[&str]; 2], subjects: [Option<&Subject>; 2]) -> Vec<String> {
        let after = self.after.permitted(roles[1], subjects[1]);
        let mut found = after.gains(&self.before.permitted(roles[0], subjects[0]));
        if !after.is_admin() {
            let limits = [self.before.limits(roles[0]), self.after.limits(roles[1])];
            found.extend(raised("the limit", &limits[0], &limits[1]));
        }
        found
    }

    pub(super) fn of_role(&self, step: &Step<'_>) -> Vec<String> {
        let (Some(before), Some(after), name) = (step.before, &step.after, step.id.name.as_str()) else {
            return Vec::new();
        };
        // A rule may move to or from `everyone`, whose own gains belong to its own step.
        let shared = |rule: &&Rule, is_denial| name != EVERYONE && rule.is_denial() == is_denial;
        let shared_allows = self.before.rules_of(EVERYONE).iter().filter(|rule| shared(rule, false));
        let shared_denials = self.after.rules_of(EVERYONE).iter().filter(|rule| shared(rule, true));
        let former = Permitted::new(self.before.rules_of(name).iter().chain(shared_allows), None);
        let permitted = Permitted::new(self.after.rules_of(name).iter().chain(shared_denials), None);
        let mut found = permitted.gains_beside_others(&former);
        if before["limits"] == after["limits"] || permitted.is_admin() {
            return found;
        }
        // The highest limit of a client's roles counts, so a new limit can raise that of another role.
        let accounts = self.before.of(Kind::Users).chain(self.before.of(Kind::Issuers));
        let combinations = accounts.map(|(_, account)| Vec::from_iter(role_names(account)));
        let combinations = combinations.filter(|roles| name == EVERYONE || roles.contains(&name));
        for roles in BTreeSet::from_iter(combinations.chain([vec![name]])) {
            let mut former = self.before.limits(&roles);
            former.retain(|limit, _| before["limits"][limit] != after["limits"][limit]);
            found.extend(raised("the limit", &former, &self.after.limits(&roles)));
        }
        found
    }

    pub(super) fn of_user(&self, step: &Step<'_>) -> Vec<String> {
        let typed = |settings: &Value| UserSettings::deserialize(settings).ok();
        let Some(after) = step.after.as_ref().and_then(typed) else {
            return Vec::new();
        };
        let Some(before) = step.before.and_then(typed) else {
            let everyone = self.after.permitted(&[], None);
            return self.after.permitted(&roles(&after), None).cluster_gains(&everyone);
        };
        let mut found = Vec::new();
        if before != after {
            let subjects = [&before, &after].map(|user| subject(&step.id.name, user));
            found.extend(moved([&before, &after].map(|user| user.tenant.as_ref()?.as_deref())));
            found.extend(of_logins(&before, &after));
            found.extend(self.of_client([&roles(&before), &roles(&after)], subjects.each_ref().map(Some)));
            found.extend(self.of_templates(&subjects));
        }
        if !step.secrets.is_empty() && self.stored.get(step.id).is_some_and(|user| user.secrets.is_empty()) {
            found.push(ALLOWS_PASSWORD.to_owned());
        }
        found
    }

    /// The cluster fills the topics of presence and copies with a client's attributes, and writes them with its own rights.
    fn of_templates(&self, [before, after]: &[Subject; 2]) -> Vec<String> {
        let changed = after.attributes.iter();
        let changed = changed.filter(|(name, value)| before.attributes.get(*name) != Some(value));
        let mut found = Vec::new();
        for (name, value) in changed {
            let placeholder = format!("%{{{name}}}");
            for (kind, key) in [(Kind::Presence, "topic"), (Kind::Keeps, "to")] {
                let uses = |template: &str| template.split('/').any(|level| level == placeholder);
                let using = self
                    .after
                    .of(kind)
                    .filter(|(_, settings)| texts(&settings[key]).any(uses));
                found.extend(using.map(|(id, _)| format!("fills {placeholder} of {id} with {value}")));
            }
        }
        found
    }

    pub(super) fn of_issuer(&self, step: &Step<'_>) -> Vec<String> {
        let Some(after) = &step.after else {
            return Vec::new();
        };
        let Some(before) = step.before else {
            return vec!["admits the users of a new issuer".to_owned()];
        };
        let both = [before, after];
        let keys = both
            .into_iter()
            .filter_map(Value::as_object)
            .flat_map(|members| members.keys());
        let changed = BTreeSet::from_iter(keys.filter(|key| before[key] != after[key]));
        let mut found = Vec::from_iter(changed.into_iter().filter_map(|key| of_issuer_key(key, both)));
        // A login claims no role, one, or all.
        let claimable = BTreeSet::from_iter(both.into_iter().flat_map(|issuer| texts(&issuer["claim_roles"])));
        let single = claimable.iter().map(|role| BTreeSet::from([*role]));
        for claimed in single.chain([BTreeSet::new(), claimable.clone()]) {
            let [former, roles] = both.map(|issuer| {
                let granted = texts(&issuer["claim_roles"]).filter(|role| claimed.contains(role));
                Vec::from_iter(texts(&issuer["roles"]).chain(granted))
            });
            found.extend(self.of_client([&former, &roles], [None, None]));
        }
        found
    }
}

/// The widening by a changed key of an issuer. A key that is not known to be harmless is reported.
fn of_issuer_key(key: &str, both: [&Value; 2]) -> Option<String> {
    let [before, after] = both.map(|issuer| &issuer[key]);
    let is_within = match key {
        "roles" | "claim_roles" => true,
        "not_before" => return (after.as_u64() < before.as_u64()).then(|| ADMITS_REFUSED.to_owned()),
        "tenant" => return moved([before, after].map(|tenant| tenant.as_str().filter(|name| !name.is_empty()))),
        "deny" => {
            let denied = BTreeSet::from_iter(texts(after));
            let admitted = Vec::from_iter(texts(before).filter(|name| !denied.contains(name)));
            return (!admitted.is_empty()).then(|| format!("no longer denies {}", admitted.join(", ")));
        }
        "login_grace_s" => after.as_u64() < before.as_u64(),
        "keys" => {
            let [former, keys] = [before, after].map(|set| set["keys"].as_array().map_or(&[][..], Vec::as_slice));
            keys.iter().all(|key| former.contains(key))
        }
        "ca" => {
            let [former, pem] = [before, after].map(|pem| pem.as_str().unwrap_or_default());
            let mut certificates = pem.split("-----END CERTIFICATE-----");
            certificates.all(|certificate| former.contains(certificate.trim()))
        }
        "role_values" | "attributes" => {
            let mut entries = after.as_object().into_iter().flatten();
            entries.all(|(name, value)| before[name] == *value)
        }
        "audience_from" | "roles_from" => {
            after.is_array() && texts(after).all(|claim| texts(before).any(|former| former == claim))
        }
        "split_roles" => *before == true || *after == false,
        "login_insecure" | "proxy" => *after != true,
        "login_default" => {
            return (*after == true).then(|| "receives the passwords of names without a prefix".to_owned());
        }
        _ => false,
    };
    (!is_within).then(|| format!("trusts other logins or claims by `{key}`"))
}

fn roles(user: &UserSettings) -> Vec<&str> {
    user.roles.iter().map(String::as_str).collect()
}

/// `%c` has a value only for a user with `client_ids`. It stays a placeholder, because [`of_logins`] compares the identifiers.
fn subject(name: &str, user: &UserSettings) -> Subject {
    let mut attributes = user.attributes.clone();
    attributes.extend(
        user.tenant
            .clone()
            .flatten()
            .map(|tenant| ("tenant".to_owned(), tenant)),
    );
    Subject {
        user: Some(name.to_owned()),
        client_id: user.client_ids.as_ref().map(|_| "%c".to_owned()),
        attributes,
    }
}

/// Each tenant has its own client identifiers and groups, and so have all users without one.
fn moved(tenants: [Option<&str>; 2]) -> Option<String> {
    match tenants {
        [Some(former), Some(tenant)] if former != tenant => Some(format!("moves from the tenant {former} to {tenant}")),
        [Some(former), None] => Some(format!("leaves the tenant {former}")),
        [None, Some(tenant)] => Some(format!("joins the tenant {tenant}")),
        _ => None,
    }
}

fn of_logins(before: &UserSettings, after: &UserSettings) -> Vec<String> {
    let mut found = Vec::new();
    if before.disabled && !after.disabled {
        found.push(ADMITS_REFUSED.to_owned());
    }
    if after.certificate && !before.certificate {
        found.push("allows logins with a certificate".to_owned());
    }
    let bounds = Bounds {
        client_ids: before.client_ids.clone(),
        networks: None,
    };
    let client_ids = [&before.client_ids, &after.client_ids];
    found.extend(beyond("client identifier", client_ids, |id| bounds.name_all_of(id)));
    let parsed = |network: &str| network.parse::<Network>().ok();
    let former = Vec::from_iter(before.networks.iter().flatten().filter_map(|network| parsed(network)));
    found.extend(beyond("network", [&before.networks, &after.networks], |network| {
        parsed(network).is_some_and(|network| former.iter().any(|wide| wide.covers(&network)))
    }));
    found
}

/// The elements of the second list that the first does not allow. A missing list allows everything.
fn beyond(noun: &str, lists: [&Option<Vec<String>>; 2], was_allowed: impl Fn(&str) -> bool) -> Vec<String> {
    match lists {
        [None, _] => Vec::new(),
        [Some(_), None] => vec![format!("allows any {noun}")],
        [Some(_), Some(list)] => {
            let added = list.iter().filter(|element| !was_allowed(element));
            added.map(|element| format!("allows the {noun} {element}")).collect()
        }
    }
}
