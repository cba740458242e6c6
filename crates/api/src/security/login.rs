//! Logins that a service of the user's team checks.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The body that a node posts to a login service.
#[derive(Clone, PartialEq, Eq, Serialize)]
pub struct LoginRequest {
    /// The name of the issuer.
    pub issuer: String,
    /// The user name, without the issuer's name in front.
    pub user: String,
    /// The password, if it is UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// The password, if it is not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password_base64: Option<String>,
    /// The client identifier; `null` over HTTP.
    pub client_id: Option<String>,
    /// The client's IP address.
    pub address: String,
    /// The common name of the client's certificate.
    pub common_name: Option<String>,
}

/// The body with which a login service accepts a login. Other members are refused: `{"allow":false}` must admit nobody.
/// `null` counts as an omitted member.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LoginAnswer {
    /// Roles of the user. It gets those that are among the issuer's `claim_roles`.
    pub roles: Option<Vec<String>>,
    /// Values for placeholders in rules: texts, numbers or truth values.
    pub attributes: Option<BTreeMap<String, serde_json::Value>>,
    /// The tenant of the user, a text or a number.
    pub tenant: Option<serde_json::Value>,
    /// Seconds until the connection ends; by default a day.
    pub expires_in: Option<u64>,
}

/// Body of `POST /v1/security/check-login`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CheckLogin {
    /// The user name, as a client sends it.
    pub user: String,
    /// Its password.
    pub password: String,
    /// Its client identifier; none over HTTP.
    #[serde(default)]
    pub client_id: Option<String>,
}

/// Answer to `POST /v1/security/check-login`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CheckedLogin {
    /// The user that logs in; `null` if the login fails.
    pub user: Option<String>,
    /// Why it fails.
    pub cause: Option<String>,
    /// Whether the service has refused the login, as opposed to having failed.
    pub refused: bool,
    /// The name of the issuer whose service was asked.
    pub issuer: Option<String>,
    /// The tenant of the user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// The roles of the user.
    pub roles: Vec<String>,
    /// The values for placeholders in rules.
    pub attributes: BTreeMap<String, String>,
    /// Seconds until a connection with this answer ends.
    pub expires_in: Option<u64>,
    /// Parts of the answer that have no effect.
    pub warnings: Vec<String>,
}
