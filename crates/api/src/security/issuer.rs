//! Issuers, their keys and their tokens.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Default of `login_grace_s`.
pub const LOGIN_GRACE_S_DEFAULT: u64 = 3600;

/// An authority whose JSON Web Tokens, client certificates or passwords are accepted, as set with `PUT /v1/security/issuers/{name}`. It
/// has either `issuer` and `audience` with `keys` or `keys_url`, or `ca`, or `login_url`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct IssuerSettings {
    /// The claim `iss` of its tokens.
    #[serde(default)]
    pub issuer: String,
    /// The value that their claim `aud` must contain.
    #[serde(default)]
    pub audience: String,
    /// Its public keys, as it publishes them.
    #[serde(default)]
    pub keys: Jwks,
    /// The URL of its keys, or of its OpenID discovery document. The cluster then fetches `keys`, and keeps them current.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys_url: Option<String>,
    /// The claims of which one must contain `audience`; by default `aud`. Dots lead into objects: `realm_access.roles`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub audience_from: Vec<String>,
    /// The claims that contain roles; by default `roles`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub roles_from: Vec<String>,
    /// Whether spaces separate the roles in a claim that is a text.
    ///
    /// By default they do in `scope`, `scp` and `roles`, and in other claims only if each word is one of `claim_roles`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub split_roles: Option<bool>,
    /// Maps a value of the claims in `roles_from`, such as the id of a group, to one of `claim_roles`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub role_values: BTreeMap<String, String>,
    /// Maps each placeholder of the access rules to a claim.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub attributes: BTreeMap<String, String>,
    /// The certificates of its CAs, as PEM. The listeners must trust them too (`tls_client_ca`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// The URL of a service that checks the passwords of users that the cluster does not store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login_url: Option<String>,
    /// The secret with which requests to `login_url` are signed, as for a webhook.
    ///
    /// It is never shown; a `PUT` without it keeps it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login_secret: Option<String>,
    /// While the login service fails, its last answer for a client stays valid for this many seconds after its expiry; by default
    /// 3600.
    ///
    /// With 0, no earlier answer counts then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login_grace_s: Option<u64>,
    /// Permits a `login_url` without TLS on another machine.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub login_insecure: bool,
    /// Whether the login service also checks user names without an issuer's prefix. Only one issuer can have this setting.
    ///
    /// `true` takes it from any other issuer. A `PUT` without this field changes nothing, except that the first service of a
    /// cluster becomes the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login_default: Option<bool>,
    /// The users that are refused: common names of certificates, or subjects of tokens.
    ///
    /// A `PUT` without this field keeps the list, so that an older program accepts nobody by accident.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deny: Option<Vec<String>>,
    /// The tenant of all its users.
    ///
    /// A `PUT` without this field and `tenant_from` keeps the tenants; the empty text removes them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// Instead of `tenant`: the claim that names the tenant of each user. A token without it is refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant_from: Option<String>,
    /// The roles of all its users.
    #[serde(default)]
    pub roles: Vec<String>,
    /// The roles that its tokens can claim.
    #[serde(default)]
    pub claim_roles: Vec<String>,
    /// Tokens and certificates that were issued before this time are refused.
    #[serde(default)]
    pub not_before: Option<u64>,
}

/// An issuer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Issuer {
    /// Its name.
    pub name: String,
    /// What was set.
    #[serde(flatten)]
    pub settings: IssuerSettings,
    /// Whether the cluster lacks the secret of its login service, as after a restore.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub login_secret_missing: bool,
    /// Revision of its last change.
    pub revision: u64,
}

/// Body of `POST /v1/security/check-jwt`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CheckJwt {
    /// The JSON Web Token.
    pub token: String,
}

/// Answer to `POST /v1/security/check-jwt`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CheckedJwt {
    /// The user that it logs in; `null` if it is refused.
    pub user: Option<String>,
    /// Why it is refused.
    pub cause: Option<String>,
    /// The name of the issuer that matches its `iss`.
    pub issuer: Option<String>,
    /// The key that it names.
    pub kid: Option<String>,
    /// The tenant of the user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// The roles of the user.
    pub roles: Vec<String>,
    /// The values for placeholders in rules.
    pub attributes: BTreeMap<String, String>,
    /// Roles and claims that have no effect, and problems with fetching the keys.
    pub warnings: Vec<String>,
    /// Its payload, also if the signature is wrong.
    pub claims: serde_json::Map<String, serde_json::Value>,
}

/// A JSON Web Key Set (RFC 7517 §5).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Jwks {
    /// The keys.
    pub keys: Vec<Jwk>,
}

/// A public key for signatures. Other members are ignored.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Jwk {
    /// `RSA`, `EC` or `OKP`.
    pub kty: String,
    /// Its identifier.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kid: Option<String>,
    /// `sig`, if it says so.
    #[serde(rename = "use", skip_serializing_if = "Option::is_none")]
    pub usage: Option<String>,
    /// The only algorithm that it verifies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alg: Option<String>,
    /// Its curve.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub crv: Option<String>,
    /// Modulus of an RSA key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub n: Option<String>,
    /// Exponent of an RSA key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub e: Option<String>,
    /// First coordinate of a point.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub x: Option<String>,
    /// Second coordinate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub y: Option<String>,
    /// The private part: a set with one is refused.
    #[serde(skip_serializing)]
    pub d: Option<String>,
    /// A symmetric key: refused too.
    #[serde(skip_serializing)]
    pub k: Option<String>,
}

impl std::fmt::Debug for Jwk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Jwk")
            .field("kty", &self.kty)
            .field("kid", &self.kid)
            .finish_non_exhaustive()
    }
}
