//! The claims of a token, read as its issuer's settings describe them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use banyan_core::security::{Issuer, is_name};
use serde::Deserialize;
use serde_json::{Map, Value};

use super::Cause;

/// Claims that say nothing about the user.
const REGISTERED: [&str; 7] = ["iss", "aud", "exp", "nbf", "iat", "jti", "roles"];
/// Number of claims that are attributes under their own names.
const ATTRIBUTES_MAX: usize = 32;
/// Longest value of an attribute, bytes.
const ATTRIBUTE_BYTES_MAX: usize = 256;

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

    pub(super) fn audiences(&self, issuer: &Issuer) -> Vec<&str> {
        let claims = self.values(&issuer.claims.audience, "aud").into_iter();
        let values = claims.flat_map(|claim| claim.as_array().map_or(std::slice::from_ref(claim), Vec::as_slice));
        values.filter_map(Value::as_str).collect()
    }

    /// The claimed roles that the issuer may give.
    pub(super) fn roles(&self, issuer: &Issuer) -> BTreeSet<Arc<str>> {
        self.claimed(issuer)
            .into_iter()
            .filter_map(|value| role_for(value, issuer))
            .cloned()
            .collect()
    }

    /// Each claim is a list, or a text with spaces between its values.
    fn claimed(&self, issuer: &Issuer) -> Vec<&str> {
        let claims = self.values(&issuer.claims.roles, "roles").into_iter();
        claims
            .flat_map(|claim| match claim {
                Value::Array(names) => names.iter().filter_map(Value::as_str).collect(),
                Value::String(names) => names.split_whitespace().collect(),
                _ => Vec::new(),
            })
            .collect()
    }

    pub(super) fn attributes(&self, issuer: &Issuer) -> BTreeMap<String, String> {
        let own = self
            .0
            .iter()
            .filter(|(name, _)| is_name(name) && is_unused(name, issuer));
        let own = own.filter_map(|(name, value)| Some((name.clone(), attribute(value)?)));
        let named = issuer.claims.attributes.iter();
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
            is_unused(name, issuer) && !is_attribute && attribute(value).is_some()
        });
        let lists: [(_, Vec<_>); 3] = [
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
        lists
            .map(|(text, names)| format!("{text}: {}.", names.join(", ")))
            .collect()
    }

    fn values(&self, paths: &[String], default: &str) -> Vec<&Value> {
        let paths = paths
            .iter()
            .map(String::as_str)
            .chain(paths.is_empty().then_some(default));
        paths.filter_map(|path| find(&self.0, path)).collect()
    }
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

fn attribute(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => (text.len() <= ATTRIBUTE_BYTES_MAX).then(|| text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}
