//! Users, roles, tokens, issuers, and the mode of security.

mod issuer;
mod login;
mod tenant;

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

pub use self::issuer::{CheckJwt, CheckedJwt, Issuer, IssuerSettings, Jwk, Jwks, LOGIN_GRACE_S_DEFAULT};
pub use self::login::{CheckLogin, CheckedLogin, LoginAnswer, LoginRequest};
pub use self::tenant::{COUNTED_VALUES_MAX, Tenant, TenantRemoval};

/// Maximum number of users, roles or tokens per page, and the default.
pub const LIMIT_MAX: usize = 1_000;

/// Body of `PUT /v1/security`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SetMode {
    /// `observe` or `enforce`; `open` only while the cluster has no users, roles or issuers.
    pub mode: String,
}

/// Answer to `GET /v1/security`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SecurityStatus {
    /// `open`, `observe` or `enforce`.
    pub mode: String,
    /// Whether the mode is `observe` only because the cluster was open when it got its users. Setting a mode ends that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub provisional: bool,
    /// Revision of the last change of mode, users, roles or tokens.
    pub revision: u64,
    /// Names of the enabled administrators.
    pub administrators: Vec<String>,
    /// Number of users.
    pub users: usize,
    /// Number of roles.
    pub roles: usize,
    /// Number of tokens.
    pub tokens: usize,
}

/// Answer to a change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SecurityChanged {
    /// The revision from which it applies.
    pub revision: u64,
    /// Members that have not applied it after two seconds, if it takes rights away.
    pub pending: Vec<u64>,
    /// Rules that are valid but probably do not do what is intended, also for some of its users.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// A user, as set with `PUT /v1/security/users/{name}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct UserSettings {
    /// The user's roles.
    pub roles: Vec<String>,
    /// The user's tenant. Each tenant has its own client identifiers and groups of workers.
    ///
    /// Left out: it stays as it is; `null`: it is removed.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    pub tenant: Option<Option<String>>,
    /// Values for the placeholders in access rules.
    pub attributes: BTreeMap<String, String>,
    /// The client identifiers that the user may use; by default any. A final `*` matches any text.
    ///
    /// `null` means any too.
    pub client_ids: Option<Vec<String>>,
    /// The networks from which the user may connect; by default any.
    ///
    /// `null` means any too.
    pub networks: Option<Vec<String>>,
    /// Whether the user may log in with a client certificate.
    pub certificate: bool,
    /// Whether the user's credentials are refused.
    pub disabled: bool,
    /// The password.
    ///
    /// Left out: it stays as it is; `null`: it is removed.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    pub password: Option<Option<String>>,
    /// The password's hash as Mosquitto writes it, instead of `password`. It begins with `$6$`, `$7$` or `$argon2id$`.
    ///
    /// It is never returned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password_hash: Option<String>,
}

/// Distinguishes `null` from an absent member.
fn present<'de, T: Deserialize<'de>, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Option<T>>, D::Error> {
    Option::deserialize(deserializer).map(Some)
}

/// A user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct User {
    /// Its name.
    pub name: String,
    /// What was set, without the password.
    #[serde(flatten)]
    pub settings: UserSettings,
    /// Whether it has a password.
    pub has_password: bool,
    /// Whether its password still has the hash of Mosquitto. The next login replaces that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_imported_hash: bool,
    /// Revision of its last change.
    pub revision: u64,
    /// Values that its roles need and it lacks, and rights that reach beyond its tenant.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Body of `PUT /v1/security/roles/{name}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RoleSettings {
    /// Access rules such as `allow read plant/#`.
    pub rules: Vec<String>,
    /// The limits for each user that has this role.
    ///
    /// They replace all former ones. Without this field, those stay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<RoleLimits>,
}

/// The limits of each user of a role. Of several roles that set a limit, the highest counts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RoleLimits {
    /// MQTT sessions in the whole cluster, with or without a connection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sessions: Option<NonZeroU64>,
    /// Writes and events per second at each node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writes_per_s: Option<NonZeroU64>,
    /// Written bytes per second at each node, counting topics, payloads and properties.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_per_s: Option<NonZeroU64>,
    /// Subscriptions of each session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subscriptions: Option<NonZeroU64>,
    /// Shared subscriptions of each session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<NonZeroU64>,
    /// New MQTT connections per second at each node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connects_per_s: Option<NonZeroU64>,
    /// Filters in SUBSCRIBE packets per second at each node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subscribes_per_s: Option<NonZeroU64>,
}

/// A role.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Role {
    /// Its name.
    pub name: String,
    /// Its rules.
    pub rules: Vec<String>,
    /// Its limits, if it has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<RoleLimits>,
    /// Revision of its last change; 0 before the first.
    pub revision: u64,
    /// Rules that are valid but probably do not mean what is intended, each with the right spelling.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Body of `POST /v1/security/tokens`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TokenSettings {
    /// The user for whom it acts; by default the sender of the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// What it may do, if its user may do it too.
    pub rules: Vec<String>,
    /// Seconds until it expires; `null`: it does not.
    #[serde(default)]
    #[serde(deserialize_with = "crate::duration::seconds")]
    pub expires_s: Option<u64>,
    /// Seconds without a use after which it ends, 3,600 or more; `null`: it does not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "crate::duration::seconds")]
    pub idle_s: Option<u64>,
    /// Client identifiers that it may use, exact or ending in `*`; `null`: any.
    #[serde(default)]
    pub client_ids: Option<Vec<String>>,
    /// Networks from which it may be used; `null`: any.
    #[serde(default)]
    pub networks: Option<Vec<String>>,
    /// What it is for.
    #[serde(default)]
    pub note: String,
}

/// Answer to `POST /v1/security/tokens`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NewToken {
    /// Its identifier.
    pub id: String,
    /// The token with its secret, which is shown only here.
    pub token: String,
    /// Time at which it expires.
    pub expires_at: Option<u64>,
    /// The revision from which it is valid.
    pub revision: u64,
    /// Rules that are valid but probably do not mean what is intended, each with the right spelling.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Default and longest lifetime of a sign-in token, seconds.
pub const SIGN_IN_S_MAX: u64 = 12 * 3_600;

/// Body of `POST /v1/security/me/token`; it may be left out.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SignIn {
    /// Seconds after which the token expires: 1 to 43,200, which is the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "crate::duration::seconds")]
    pub expires_s: Option<u64>,
}

/// A token, without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Token {
    /// Its identifier.
    pub id: String,
    /// The user for whom it acts.
    pub user: String,
    /// The token that has made it, and limits it.
    pub parent: Option<String>,
    /// What it may do, if its user may do it too.
    pub rules: Vec<String>,
    /// Time at which it expires.
    pub expires_at: Option<u64>,
    /// Seconds without a use after which it ends.
    #[serde(default)]
    pub idle_s: Option<u64>,
    /// Time of its last use, at most a day too early.
    #[serde(default)]
    pub last_used_at: Option<u64>,
    /// Client identifiers that it may use.
    pub client_ids: Option<Vec<String>>,
    /// Networks from which it may be used.
    pub networks: Option<Vec<String>>,
    /// What it is for.
    pub note: String,
    /// Time at which it was created.
    pub created_at: u64,
    /// Revision at which it was created.
    pub revision: u64,
    /// Rules that are valid but probably do not mean what is intended, each with the right spelling.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// A page of users, roles, tokens or issuers, in the order of their names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "{T}Page")]
pub struct SecurityPage<T> {
    /// Revision of the last change of any of them.
    pub revision: u64,
    /// The items.
    pub items: Vec<T>,
    /// `cursor` of the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// Answer to `GET /v1/security/me`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Me {
    /// The user; `null` without valid credentials.
    pub user: Option<String>,
    /// The tenant of the user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// The identifier of the token.
    pub token: Option<String>,
    /// The rules of the user, or of the role `everyone`.
    pub rules: Vec<String>,
    /// The rules of the token: only what both permit is permitted.
    pub token_rules: Option<Vec<String>>,
    /// Time at which the credentials expire.
    pub expires_at: Option<u64>,
    /// The mode of the cluster: `open`, `observe` or `enforce`.
    #[serde(default)]
    pub mode: String,
    /// Its rights over the cluster, of `monitor`, `operate`, `mint` and `admin`. All of them unless the mode is `enforce`;
    /// `/v1/security` is still for administrators only, once there is one.
    #[serde(default)]
    pub rights: Vec<String>,
    /// The origins at which browsers reach the members, including members that are down.
    #[serde(default)]
    pub origins: Vec<String>,
}

/// Body of `PUT /v1/security/me/password`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangePassword {
    /// The present password.
    pub old: String,
    /// The new one.
    pub new: String,
}

/// Body of `POST /v1/security/check`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Check {
    /// The user; `ISSUER:SUBJECT` for one of an issuer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// For a user with a JSON Web Token: the roles that the token claims.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<String>,
    /// For a user with a JSON Web Token: the attributes that the token claims.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub attributes: BTreeMap<String, String>,
    /// Or the identifier of a token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// The client identifier, for rules with `%c`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_id: Option<String>,
    /// `read`, `put`, `delete` or `event`.
    pub action: String,
    /// The topic.
    pub topic: String,
}

/// Answer to `POST /v1/security/check`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Checked {
    /// Whether the rules permit it.
    pub allowed: bool,
    /// The role with the rule that decides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The rule that decides; `null` if none is about it.
    pub rule: Option<String>,
    /// The rule of the token that decides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_rule: Option<String>,
    /// A fact about the user that the answer depends on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// Answer to `GET /v1/security/refusals`: those of the last hour, the latest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Refusals {
    /// What was refused, or would be refused.
    pub items: Vec<Refusal>,
    /// Members that did not answer.
    pub silent: Vec<u64>,
}

/// What a client was refused, and how often.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Refusal {
    /// The address of the client.
    pub address: String,
    /// Its MQTT client identifier.
    pub client: Option<String>,
    /// The user, if the client has logged in.
    pub user: Option<String>,
    /// `connect`, `read`, `put`, `delete`, `event`, or a right over the cluster.
    pub action: String,
    /// The topic or filter, if it is about one.
    pub topic: Option<String>,
    /// Why it was refused.
    pub reason: String,
    /// How often in the last hour.
    pub count: u64,
    /// The last time, microseconds since the epoch.
    pub last: u64,
}
