//! The claims of a token, read as its issuer's settings describe them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use banyan_core::security::{Issuer, is_name};
use serde::Deserialize;
use serde_json::{Map, Value};

use super::Cause;

/// Claims that say nothing about the user.
const REGISTERED: [&str; 7] = ["iss", "aud", "exp", "nbf", "iat", "jti", "roles"];
/// Claims whose text has spaces between its values (RFC 6749 §3.3), and the default one for roles.
const LISTS: [&str; 3] = ["scope", "scp", "roles"];
/// Claims with a companion `…_verified`.
const VERIFIABLE: [&str; 2] = ["email", "phone_number"];
/// Number of claims that are attributes under their own names.
pub(crate) const ATTRIBUTES_MAX: usize = 32;
/// Longest value of an attribute, bytes.
pub(crate) const ATTRIBUTE_BYTES_MAX: usize = 256;

/// Follows a refusal if [`Payload::has_unsplit_roles`].
pub(crate) const SPLIT_ADVICE: &str = "a word in the token's claim is a role, but the claim is read as one value; if spaces separate its \
                                       roles, set the issuer with `--split-roles always`";

#[derive(Deserialize)]
pub(super) struct Payload(pub(super) Map<String, Value>);

impl Payload {
    pub(super) fn text(&self, name: &str) -> &str {
        self.0.get(name).and_then(Value::as_str).unwrap_or_default()
    }

    /// A time in microseconds, if the token has this claim.
    pub(super) fn time(&self, name: &'static str) -> Result<Option<u64>, Cause> {
        let micros = |seconds: &Value| {
            seconds
                .as_f64()
                .map(|seconds| (seconds * 1e6) as u64)
                .ok_or(Cause::Claim(name))
        };
        self.0.get(name).map(micros).transpose()
    }

    /// The claim at `path`, if it can be the name of a tenant.
    pub(super) fn name_at(&self, path: &str) -> Option<String> {
        let claim = find(&self.0, path).filter(|_| !self.is_unverified(path))?;
        attribute(claim).filter(|name| is_name(name))
    }

    /// The audiences that count. If the token has `aud`, no other claim can add the issuer's audience (RFC 7519 §4.1.3).
    pub(super) fn audiences(&self, issuer: &Issuer) -> Vec<&str> {
        if let Some(aud) = self.0.get("aud").filter(|aud| !aud.is_null())
            && !texts(aud).any(|audience| audience == issuer.audience)
        {
            return texts(aud).collect();
        }
        let claims = paths_or(&issuer.claims.audience, "aud").filter_map(|path| find(&self.0, path));
        claims.flat_map(texts).collect()
    }

    /// The claimed roles that the issuer may give.
    pub(super) fn roles(&self, issuer: &Issuer) -> BTreeSet<Arc<str>> {
        self.claimed(issuer)
            .into_iter()
            .filter_map(|value| role_for(value, issuer))
            .cloned()
            .collect()
    }

    /// Whether splitting a claim at its spaces would give a further role, and the issuer has no setting on that.
    pub(super) fn has_unsplit_roles(&self, issuer: &Issuer) -> bool {
        let texts = paths_or(&issuer.claims.roles, "roles").filter_map(|path| find(&self.0, path)?.as_str());
        let words = texts
            .filter(|text| role_for(text, issuer).is_none())
            .flat_map(str::split_whitespace);
        let mut roles = words.filter_map(|word| role_for(word, issuer));
        let given = self.roles(issuer);
        issuer.splits_roles.is_none() && roles.any(|role| !given.contains(role))
    }

    fn claimed(&self, issuer: &Issuer) -> Vec<&str> {
        let values = |path| match find(&self.0, path) {
            Some(Value::Array(names)) => names.iter().filter_map(Value::as_str).collect(),
            Some(Value::String(text)) if is_list(path, text, issuer) => text.split_whitespace().collect(),
            Some(Value::String(text)) => vec![text.as_str()],
            _ => Vec::new(),
        };
        paths_or(&issuer.claims.roles, "roles").flat_map(values).collect()
    }

    /// Whether the provider states that the user has not proved this address (OpenID Connect Core §5.1). Some write the flag as a text.
    fn is_unverified(&self, path: &str) -> bool {
        VERIFIABLE.contains(&last_name(path))
            && find(&self.0, &format!("{path}_verified")).is_some_and(|flag| flag == false || flag == "false")
    }

    pub(super) fn attributes(&self, issuer: &Issuer) -> BTreeMap<String, String> {
        let own = self
            .0
            .iter()
            .filter(|(name, _)| is_name(name) && is_unused(name, issuer) && !self.is_unverified(name));
        let own = own.filter_map(|(name, value)| Some((name.clone(), attribute(value)?)));
        let named = issuer
            .claims
            .attributes
            .iter()
            .filter(|(_, path)| !self.is_unverified(path));
        let named = named.filter_map(|(name, path)| Some((name.clone(), attribute(find(&self.0, path)?)?)));
        own.take(ATTRIBUTES_MAX).chain(named).collect()
    }

    /// Describes the roles and claims that have no effect.
    pub(super) fn warnings(&self, issuer: &Issuer) -> Vec<String> {
        let (attributes, named) = (self.attributes(issuer), &issuer.claims.attributes);
        let roles = self
            .claimed(issuer)
            .into_iter()
            .filter(|value| role_for(value, issuer).is_none());
        let missing = named.keys().filter(|name| !attributes.contains_key(*name));
        let claims = self.0.iter().filter(|(name, value)| {
            let is_attribute = attributes.contains_key(*name) || named.values().any(|path| path == *name);
            is_unused(name, issuer) && !is_attribute && !self.is_unverified(name) && attribute(value).is_some()
        });
        let lists: [(_, Vec<_>); 4] = [
            (
                "The provider has not verified these claims, so they have no value in rules",
                self.0.keys().filter(|name| self.is_unverified(name)).cloned().collect(),
            ),
            (
                "The issuer may not give these claimed roles (--claim-role)",
                roles.map(str::to_owned).collect(),
            ),
            (
                "The token has no usable claim for",
                missing.map(|name| format!("%{{{name}}}")).collect(),
            ),
            (
                "Rules can use these claims only under a name from --attribute",
                claims.map(|(name, _)| name.clone()).collect(),
            ),
        ];
        let lists = lists.into_iter().filter(|(_, names)| !names.is_empty());
        let unsplit = self
            .has_unsplit_roles(issuer)
            .then(|| format!("A role is missing: {SPLIT_ADVICE}."));
        lists
            .map(|(text, names)| format!("{text}: {}.", names.join(", ")))
            .chain(unsplit)
            .collect()
    }
}

fn paths_or<'a>(paths: &'a [String], default: &'a str) -> impl Iterator<Item = &'a str> {
    paths
        .iter()
        .map(String::as_str)
        .chain(paths.is_empty().then_some(default))
}

/// The strings of a claim that is a list, or the one string.
fn texts(claim: &Value) -> impl Iterator<Item = &str> {
    let values = claim.as_array().map_or(std::slice::from_ref(claim), Vec::as_slice);
    values.iter().filter_map(Value::as_str)
}

fn last_name(path: &str) -> &str {
    path.rsplit(['.', '/', ':']).next().unwrap_or(path)
}

/// Whether spaces separate several values in the `text` of a claim. "assistant manager" must not give the role `manager`.
fn is_list(path: &str, text: &str, issuer: &Issuer) -> bool {
    let is_role = |value| role_for(value, issuer).is_some();
    let by_default = || LISTS.contains(&last_name(path)) || text.split_whitespace().all(is_role);
    !is_role(text) && issuer.splits_roles.unwrap_or_else(by_default)
}

/// Dots lead into objects, and may also be part of a name, as in `https://example.org/roles`.
fn find<'a>(object: &'a Map<String, Value>, path: &str) -> Option<&'a Value> {
    let within = |(at, _)| find(object.get(&path[..at])?.as_object()?, &path[at + 1..]);
    object.get(path).or_else(|| path.match_indices('.').find_map(within))
}

fn role_for<'a>(value: &str, issuer: &'a Issuer) -> Option<&'a Arc<str>> {
    issuer
        .claim_roles
        .get(issuer.claims.role_values.get(value).map_or(value, String::as_str))
}

/// Whether neither the standard nor the issuer's settings give `name` a meaning.
fn is_unused(name: &str, issuer: &Issuer) -> bool {
    !REGISTERED.contains(&name) && !issuer.claims.attributes.contains_key(name)
}

/// `value` as the text for a placeholder.
pub(crate) fn attribute(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => (text.len() <= ATTRIBUTE_BYTES_MAX).then(|| text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn payload(claims: Value) -> Payload {
        serde_json::from_value(claims).unwrap()
    }

    #[test]
    fn a_word_of_a_title_is_not_a_role() {
        let mut issuer = Issuer {
            claim_roles: ["manager".into(), "plant".into()].into(),
            ..Issuer::default()
        };
        issuer.claims.roles = ["role", "roles", "scope"].map(str::to_owned).into();
        issuer
            .claims
            .role_values
            .insert("deputy manager".to_owned(), "plant".to_owned());
        for (claim, text, expected) in [
            ("role", "assistant manager", ""),
            ("role", "manager plant", "manager plant"),
            ("roles", "deputy manager", "plant"),
            ("roles", "other plant", "plant"),
            ("scope", "openid plant", "plant"),
        ] {
            assert_eq!(
                Vec::from_iter(payload(json!({ claim: text })).roles(&issuer)).join(" "),
                expected,
                "{claim}: {text}"
            );
        }
    }

    #[test]
    fn an_unverified_address_is_no_attribute() {
        let mut issuer = Issuer::default();
        issuer
            .claims
            .attributes
            .insert("phone".to_owned(), "phone_number".to_owned());
        for (flag, counts) in [
            (json!(true), true),
            (Value::Null, true),
            (json!(false), false),
            (json!("false"), false),
        ] {
            let claims =
                json!({ "email": "a", "email_verified": flag, "phone_number": "1", "phone_number_verified": flag });
            let attributes = payload(claims).attributes(&issuer);
            assert_eq!(
                ["email", "phone"].map(|name| attributes.contains_key(name)),
                [counts; 2],
                "{flag}"
            );
        }
    }
}
