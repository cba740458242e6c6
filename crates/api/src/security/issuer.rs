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
    /// The value that a token's claim `iss` must have.
    #[serde(default)]
    pub issuer: String,
    /// The value that a token's claim `aud` must contain.
    #[serde(default)]
    pub audience: String,
    /// The public keys that verify tokens, as a JSON Web Key Set.
    #[serde(default)]
    pub keys: Jwks,
    /// The URL of the key set, or of an OpenID discovery document. The cluster fetches the keys, and keeps them current.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys_url: Option<String>,
    /// The claims in which to look for `audience`, by default `aud`. If a token has `aud`, that must contain `audience` too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub audience_from: Vec<String>,
    /// The claims that contain roles; by default `roles`. Write a nested claim with dots, as in `realm_access.roles`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub roles_from: Vec<String>,
    /// Whether a claim that is one string may contain several roles, separated by spaces.
    ///
    /// By default it may in `scope`, `scp` and `roles`, and in other claims only if each word is one of `claim_roles`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub split_roles: Option<bool>,
    /// Maps a value in a token, such as the id of a group, to one of `claim_roles`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub role_values: BTreeMap<String, String>,
    /// Maps the name of each attribute to the claim that contains its value.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub attributes: BTreeMap<String, String>,
    /// The CA certificates that sign the clients' certificates, as PEM. The setting `tls_client_ca` must contain them too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// The URL of a login service. That service checks the passwords of users who are not stored in the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login_url: Option<String>,
    /// The secret with which requests to `login_url` are signed, as for a webhook.
    ///
    /// It is never shown; a `PUT` without it keeps it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login_secret: Option<String>,
    /// How long a node keeps using an expired, cached answer while the login service fails. The default is an hour.
    ///
    /// In seconds. With 0, no earlier answer counts then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "crate::duration::seconds")]
    pub login_grace_s: Option<u64>,
    /// Whether `login_url` may use plain HTTP to another machine.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub login_insecure: bool,
    /// Whether the login service also checks user names without an issuer's prefix. Only one issuer can have this setting, and none
    /// with a tenant.
    ///
    /// `true` takes it from any other issuer. A `PUT` without this field changes nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login_default: Option<bool>,
    /// For a `keys_url` or `login_url` with `http://`: whether the requests go through the proxy of the node's environment.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub proxy: bool,
    /// The users that are refused: common names of certificates, or subjects of tokens.
    ///
    /// A `PUT` without this field keeps the list, so that an older program accepts nobody by accident.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deny: Option<Vec<String>>,
    /// The tenant of all users of this issuer.
    ///
    /// A `PUT` without this field and `tenant_from` keeps the tenants; the empty text removes them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// The claim that names the tenant of each user, instead of `tenant`. A token without that claim is refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant_from: Option<String>,
    /// The roles that all users of this issuer have.
    #[serde(default)]
    pub roles: Vec<String>,
    /// The roles that a token may request in its claims.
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
