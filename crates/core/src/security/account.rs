//! Users, roles, tokens and issuers: the stored facts from which rights follow.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{ClusterRight, Limits, Rule};

/// Whether the rules apply.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[repr(u8)]
pub enum Mode {
    /// No mode was chosen. A cluster stays open only while it has no rules: see [`Directory::mode`](super::Directory::mode).
    #[default]
    Open = 0,
    /// Requests about topics are checked, but none is refused.
    Observe = 1,
    /// The rules apply.
    Enforce = 2,
}

/// A user.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct User {
    /// Its roles.
    pub roles: BTreeSet<Arc<str>>,
    /// Its [tenant](crate::tenant).
    pub tenant: Option<Arc<str>>,
    /// Values for placeholders in rules.
    pub attributes: BTreeMap<String, String>,
    /// From where, and as which client, it may connect.
    pub bounds: Bounds,
    /// Whether it may log in with a client certificate.
    pub certificate: bool,
    /// Whether it may not do anything at present.
    pub disabled: bool,
    /// The hash of its password, as text in the PHC format, or [imported](is_imported_hash).
    pub password: Option<Arc<str>>,
    /// The hashes of some passwords that were replaced or removed, the oldest first. Apply maintains them.
    pub former_passwords: Vec<Arc<str>>,
    /// Revision at which it was created.
    pub created: u64,
    /// Revision of its last change.
    pub revision: u64,
}

/// A named list of rules.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Role {
    /// The rules. Their order has no meaning.
    pub rules: Vec<Rule>,
    /// The limits of each of its users.
    pub limits: Limits,
    /// Revision of its last change.
    pub revision: u64,
}

impl Role {
    pub(super) fn makes_administrators(&self) -> bool {
        let is_admin = |rule: &Rule| matches!(rule, Rule::Cluster(rights) if rights.include(ClusterRight::Admin));
        self.rules.iter().any(is_admin)
    }
}

/// A secret that acts for a user, within rules of its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Token {
    /// SHA-256 of the secret.
    pub hash: [u8; 32],
    /// The user.
    pub user: Arc<str>,
    /// Whether its user has made it with the right `mint`: it cannot make others.
    pub is_minted: bool,
    /// The token that has made it, and limits it.
    pub parent: Option<Arc<str>>,
    /// What it may do, if the user may do it too.
    pub rules: Vec<Rule>,
    /// From where, and as which client, it may be used.
    pub bounds: Bounds,
    /// Log time at which it expires, microseconds.
    pub expires_at_us: Option<u64>,
    /// Time without a use after which it ends, microseconds.
    pub idle_us: Option<u64>,
    /// Log time at which it was last used, microseconds, give or take the interval at which nodes report it.
    pub last_used_us: Option<u64>,
    /// What it is for, in the words of its creator.
    pub note: String,
    /// Log time at which it was created, microseconds.
    pub created_at_us: u64,
    /// Revision at which it was created.
    pub revision: u64,
}

/// The attribute of a user with the certificate of an issuer: its common name.
pub const COMMON_NAME: &str = "cn";
/// The placeholder of a user's tenant. For a user without one, it stands for the attribute of this name.
pub(super) const TENANT: &str = "tenant";
/// The attribute with which a login service vouches for a client identifier.
pub(super) const CLIENT_ID: &str = "client_id";

/// An authority whose JSON Web Tokens or client certificates are accepted, or whose service checks passwords.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Issuer {
    /// The value of the claim `iss`.
    pub issuer: String,
    /// A value of the claim `aud`.
    pub audience: String,
    /// Its public keys, as the text of a JSON Web Key Set.
    pub keys: String,
    /// The URL of that set, or of a discovery document, from which the leader renews the keys.
    pub keys_url: Option<String>,
    /// The claims that have a meaning.
    pub claims: ClaimPaths,
    /// Whether spaces separate roles in the text of a claim; `None`: that depends on the claim and its words.
    pub splits_roles: Option<bool>,
    /// Instead of all these: the certificates of its CAs, as PEM.
    pub ca: Option<String>,
    /// Instead of tokens and certificates: the service that checks the passwords of its users.
    pub login: Option<LoginService>,
    /// Whether plain HTTP to `keys_url` or to that service goes through the proxy of a node's environment.
    pub uses_proxy: bool,
    /// The tenant of its users. Without one, its login service may name theirs.
    pub tenancy: Option<Tenancy>,
    /// The subjects or common names that are refused.
    pub denied: BTreeSet<Arc<str>>,
    /// The roles of all its users.
    pub roles: BTreeSet<Arc<str>>,
    /// The roles that its tokens can claim.
    pub claim_roles: BTreeSet<Arc<str>>,
    /// Tokens that were issued before are refused, microseconds.
    pub not_before_us: Option<u64>,
    /// Revision at which it was created.
    pub created: u64,
    /// Revision of its last change.
    pub revision: u64,
}

/// The source of the tenant of an issuer's users.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Tenancy {
    /// All have this tenant.
    Fixed(Arc<str>),
    /// The claim with this path names it. A token without that claim is refused.
    Claimed(String),
}

/// A service that checks passwords. The secret with which its requests are signed has [a row of its own](crate::keyspace::job).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoginService {
    /// The URL to which logins are posted.
    pub url: String,
    /// While the service fails, an expired answer counts for this much longer, microseconds. With 0, no earlier answer counts then.
    pub grace_us: u64,
}

/// Paths to the claims in the tokens of an issuer.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ClaimPaths {
    /// One of these contains the audience; none: `aud`. If a token has `aud`, that must contain it too.
    pub audience: Vec<String>,
    /// These contain roles; none: `roles`.
    pub roles: Vec<String>,
    /// Roles by the values that stand for them, besides their names.
    pub role_values: BTreeMap<String, String>,
    /// Paths by the names of attributes.
    pub attributes: BTreeMap<String, String>,
}

impl ClaimPaths {
    /// All paths, names and values.
    pub fn texts(&self) -> impl Iterator<Item = &str> {
        let pairs = self.role_values.iter().chain(&self.attributes).flat_map(<[_; 2]>::from);
        self.audience.iter().chain(&self.roles).chain(pairs).map(String::as_str)
    }
}

impl Issuer {
    /// The tenant of all its users.
    #[must_use]
    pub fn fixed_tenant(&self) -> Option<&Arc<str>> {
        match &self.tenancy {
            Some(Tenancy::Fixed(tenant)) => Some(tenant),
            Some(Tenancy::Claimed(_)) | None => None,
        }
    }

    /// The path of the claim that names the tenant.
    #[must_use]
    pub fn tenant_claim(&self) -> Option<&str> {
        match &self.tenancy {
            Some(Tenancy::Claimed(path)) => Some(path),
            Some(Tenancy::Fixed(_)) | None => None,
        }
    }

    /// Whether one of its users can have `tenant`.
    pub(super) fn gives(&self, tenant: Option<&Arc<str>>) -> bool {
        match &self.tenancy {
            Some(Tenancy::Fixed(fixed)) => tenant == Some(fixed),
            Some(Tenancy::Claimed(_)) => tenant.is_some(),
            None => tenant.is_none() || self.login.is_some(),
        }
    }
}

/// Where a user or token may be used. `None`: anywhere.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Bounds {
    /// Client identifiers; `*` at the end stands for any rest.
    pub client_ids: Option<Vec<String>>,
    /// Networks, such as `10.0.0.0/8`.
    pub networks: Option<Vec<String>>,
}

impl Mode {
    /// All modes.
    pub const ALL: [Self; 3] = [Self::Open, Self::Observe, Self::Enforce];

    /// Its name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Observe => "observe",
            Self::Enforce => "enforce",
        }
    }
}

/// Characters of a salt that are its [series](password_series): 9 bytes in Base64.
const SERIES_CHARACTERS: usize = 12;

/// Whether `hash` is one of Mosquitto, which the next login replaces. Those with Argon2id have longer salts than the PHC format permits.
#[must_use]
pub fn is_imported_hash(hash: &str) -> bool {
    hash.starts_with("$6$") || hash.starts_with("$7$") || hash.rsplit('$').nth(1).is_some_and(|salt| salt.len() > 64)
}

/// The *series* of a password hash: the beginning of its salt. A connection lasts while its user's password is of
/// the series with which it has logged in. A new password begins a new series; one that is only rotated continues the former one.
#[must_use]
pub fn password_series(hash: &str) -> &str {
    let salt = if is_imported_hash(hash) {
        hash.rsplit('$').nth(1)
    } else {
        hash.split('$').nth(4)
    };
    salt.and_then(|salt| salt.get(..SERIES_CHARACTERS)).unwrap_or(hash)
}

/// Number of former passwords that a user has at most. The first half are its oldest: a file of secrets typically has one of those,
/// and a thief must not push it out by changing the password again and again.
const FORMER_PASSWORDS_MAX: usize = 8;

impl User {
    /// The beginning of the hash of a generated password, up to its salt: a salted SHA-256 in the PHC format.
    pub const FAST_HASH_PREFIX: &str = "$sha256$v=1$i=1$";

    /// Whether `hash` is that of a generated password, which needs no slow hash.
    #[must_use]
    pub fn is_fast_hash(hash: &str) -> bool {
        hash.starts_with(Self::FAST_HASH_PREFIX)
    }

    /// Its former passwords after a change that gives it the hash `password`.
    pub(crate) fn former_passwords_with(&self, password: Option<&Arc<str>>) -> Vec<Arc<str>> {
        let all = self.former_passwords.iter().chain(&self.password);
        let mut former = Vec::from_iter(all.filter(|hash| password != Some(hash)).cloned());
        if former.len() > FORMER_PASSWORDS_MAX {
            former.remove(FORMER_PASSWORDS_MAX / 2);
        }
        former
    }

    /// The [series](password_series) of its password.
    #[must_use]
    pub fn password_series(&self) -> Option<&str> {
        self.password.as_deref().map(password_series)
    }

    /// Whether a password or certificate that was valid for `former` has ended with this version of the user.
    #[must_use]
    pub fn ends_logins_of(&self, former: &Self) -> bool {
        former.password.is_some() && former.password_series() != self.password_series()
            || former.certificate && !self.certificate
    }
}

/// Longest interval at which nodes report that a token is in use, microseconds.
const USE_INTERVAL_MAX_US: u64 = 24 * 3600 * 1_000_000;

impl Token {
    /// The note that distinguishes sign-in tokens from other minted tokens.
    pub const SIGN_IN_NOTE: &str = "sign-in";

    /// Whether a client has got it in exchange for its credentials.
    #[must_use]
    pub fn is_sign_in(&self) -> bool {
        self.is_minted && self.note == Self::SIGN_IN_NOTE
    }

    /// Interval at which nodes report that it is in use, microseconds.
    fn use_interval_us(&self) -> u64 {
        self.idle_us
            .map_or(USE_INTERVAL_MAX_US, |idle_us| (idle_us / 8).min(USE_INTERVAL_MAX_US))
    }

    /// Whether a use at this log time is to be recorded.
    #[must_use]
    pub fn is_use_due(&self, now_us: u64) -> bool {
        let last = self.last_used_us;
        last.is_none_or(|last_us| last_us.saturating_add(self.use_interval_us()) <= now_us)
    }

    /// Log time at which it ends unless it is used: by expiry or by disuse, whichever is first. Disuse counts from the end of the
    /// interval at which uses are recorded, so that it never ends too early.
    #[must_use]
    pub fn ends_at_us(&self) -> Option<u64> {
        let last_us = self.last_used_us.unwrap_or(self.created_at_us);
        let idle_us = self
            .idle_us
            .map(|idle_us| idle_us.saturating_add(self.use_interval_us()));
        let by_disuse = idle_us.map(|idle_us| last_us.saturating_add(idle_us));
        self.expires_at_us.into_iter().chain(by_disuse).min()
    }
}

impl Bounds {
    /// Whether the client identifier is named. False without a list.
    #[must_use]
    pub fn name_client(&self, client_id: &str) -> bool {
        let matches = |pattern: &String| match pattern.strip_suffix('*') {
            Some(begin) => client_id.starts_with(begin),
            None => client_id == pattern,
        };
        self.client_ids.iter().flatten().any(matches)
    }

    /// Whether `client_id` is named in full, without `*`.
    #[must_use]
    pub fn fix_client(&self, client_id: &str) -> bool {
        self.client_ids.iter().flatten().any(|named| named == client_id)
    }

    /// Whether every client identifier that `pattern` matches is named.
    #[must_use]
    pub fn name_all_of(&self, pattern: &str) -> bool {
        let covers = |wide: &String| match (wide.strip_suffix('*'), pattern.strip_suffix('*')) {
            (Some(wide), Some(begin)) => begin.starts_with(wide),
            (Some(wide), None) => pattern.starts_with(wide),
            (None, _) => wide == pattern && !pattern.ends_with('*'),
        };
        self.client_ids.iter().flatten().any(covers)
    }

    /// Whether the client identifier may be used.
    #[must_use]
    pub fn allow_client(&self, client_id: &str) -> bool {
        self.client_ids.is_none() || self.name_client(client_id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_ends_by_expiry_or_disuse() {
        let token = |expires_at_us, idle_us, last_used_us| Token {
            hash: [0; 32],
            user: "ann".into(),
            is_minted: false,
            parent: None,
            rules: Vec::new(),
            bounds: Bounds::default(),
            expires_at_us,
            idle_us,
            last_used_us,
            note: String::new(),
            created_at_us: 100,
            revision: 1,
        };
        assert_eq!(token(None, None, None).ends_at_us(), None);
        assert_eq!(token(Some(500), Some(800), None).ends_at_us(), Some(500));
        assert_eq!(token(Some(5_000), Some(800), None).ends_at_us(), Some(1_000));
        let used = token(None, Some(800), Some(300));
        assert_eq!(used.ends_at_us(), Some(1_200));
        assert!(!used.is_use_due(399) && used.is_use_due(400) && token(None, None, None).is_use_due(0));
    }

    #[test]
    fn client_identifiers_are_exact_or_begin_alike() {
        let bounds = |ids: &[&str]| Bounds {
            client_ids: Some(ids.iter().map(|id| (*id).to_owned()).collect()),
            networks: None,
        };
        let some = bounds(&["oven", "lamp-*"]);
        for (client_id, is_allowed) in [("oven", true), ("oven1", false), ("lamp-", true), ("lamp-7", true)] {
            assert_eq!(some.allow_client(client_id), is_allowed, "{client_id}");
        }
        for (pattern, is_named) in [
            ("oven", true),
            ("lamp-7", true),
            ("lamp-7*", true),
            ("lamp*", false),
            ("*", false),
        ] {
            assert_eq!(some.name_all_of(pattern), is_named, "{pattern}");
        }
        assert!(!Bounds::default().name_all_of("oven"));
        assert!(!bounds(&[]).allow_client("oven"), "an empty list allows none");
        assert!(Bounds::default().allow_client("oven") && !Bounds::default().name_client("oven"));
    }
}
