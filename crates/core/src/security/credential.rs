//! Who a client is.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use xxhash_rust::xxh3::{xxh3_64, xxh3_128_with_seed};

/// How a client has proved who it is. Sessions keep it: it decides to whom they belong, and whether their wills are published.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Credential {
    /// The name of the user. Of a JSON Web Token: the name of its issuer, `:`, and its subject.
    pub user: Arc<str>,
    /// Revision at which the user, or the issuer, was created: a later one of the same name has another one.
    pub created: u64,
    /// The identifier of the token that acts for the user; `None` after a password.
    pub token: Option<Arc<str>>,
    /// The [tenant](crate::tenant) of the user.
    pub tenant: Option<Arc<str>>,
    /// What a JSON Web Token says about the user, for whom its issuer vouches.
    pub claims: Option<Arc<Claims>>,
}

/// What a JSON Web Token says about its bearer, as far as rules can refer to it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Claims {
    /// The roles that it claims. It has those of them that its issuer may give.
    pub roles: BTreeSet<Arc<str>>,
    /// Values for placeholders in rules.
    pub attributes: BTreeMap<String, String>,
    /// Time at which it was issued, microseconds; 0 if it does not say.
    pub issued_at_us: u64,
    /// Time at which it expires, microseconds.
    pub expires_at_us: u64,
}

impl Credential {
    /// The part that a session keeps. Claims are kept only if the session has a will.
    #[must_use]
    pub fn for_session(&self, has_will: bool) -> Self {
        let reduced = |claims: &Arc<Claims>| {
            Arc::new(Claims {
                issued_at_us: claims.issued_at_us,
                expires_at_us: claims.expires_at_us,
                ..Claims::default()
            })
        };
        match has_will {
            true => self.clone(),
            false => Self {
                claims: self.claims.as_ref().map(reduced),
                ..self.clone()
            },
        }
    }

    /// A hash that is the same for all credentials of one user. It takes less memory than the name.
    #[must_use]
    pub fn user_key(&self) -> u128 {
        let tenant = self.tenant.as_deref().map_or(0, party_of_tenant);
        xxh3_128_with_seed(self.user.as_bytes(), self.created ^ tenant)
    }

    /// A hash of the *party*, which has one share of everything that clients share: the tenant, or else the user.
    #[must_use]
    pub fn party(&self) -> u64 {
        self.tenant
            .as_deref()
            .map_or_else(|| self.user_key() as u64, party_of_tenant)
    }

    /// The same user in the tenant that its token or its login service names, unless its issuer has given it one.
    #[must_use]
    pub fn claiming(self, tenant: Option<&str>) -> Self {
        Self {
            tenant: self.tenant.or_else(|| tenant.map(Into::into)),
            ..self
        }
    }

    /// The name of the issuer that vouches for the user, if one does.
    #[must_use]
    pub fn issuer(&self) -> Option<&str> {
        self.claims.as_ref()?;
        self.user.split_once(':').map(|(issuer, _)| issuer)
    }
}

/// The [party](Credential::party) of the users of `tenant`.
fn party_of_tenant(tenant: &str) -> u64 {
    xxh3_64(tenant.as_bytes())
}

/// The publisher of HTTP requests without credentials.
pub const ANONYMOUS: &str = "anonymous";

/// Longest name of a role, issuer or attribute, and longest identifier of a token, bytes.
pub const NAME_BYTES_MAX: usize = 128;

const _: () = assert!(NAME_BYTES_MAX <= crate::limits::TENANT_BYTES_MAX);

/// Longest name of a user, bytes: values are stored with the name of their writer.
pub const USER_NAME_BYTES_MAX: usize = 256;

/// Whether `text` can be the name of a user. It need not fit into a topic; `%u` then has no value.
#[must_use]
pub fn is_user_name(text: &str) -> bool {
    !text.is_empty() && text.len() <= USER_NAME_BYTES_MAX && !text.contains(char::is_control)
}

/// Whether `text` can be the name of a role, issuer, tenant or attribute: one level of a topic, which no wildcard matches by accident.
#[must_use]
pub fn is_name(text: &str) -> bool {
    let is_refused = |character: char| character.is_control() || matches!(character, '/' | '+' | '#' | ':');
    !text.is_empty() && text.len() <= NAME_BYTES_MAX && !text.starts_with('$') && !text.contains(is_refused)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_one_level() {
        for (text, is_valid) in [
            ("ann", true),
            ("oven 7", true),
            ("Zoë", true),
            ("", false),
            ("+", false),
            ("a/b", false),
            ("a#", false),
            ("issuer:ann", false),
            ("$SYS", false),
            ("a\n", false),
        ] {
            assert_eq!(is_name(text), is_valid, "{text:?}");
        }
        assert!(!is_name(&"a".repeat(NAME_BYTES_MAX + 1)));
    }
}
