//! Tenants.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A dry run counts the values of a tenant up to this number.
pub const COUNTED_VALUES_MAX: u64 = 100_000;

/// A tenant. It exists while it is suspended, or has a user, an issuer, a session or a policy of groups.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Tenant {
    /// Its name.
    pub name: String,
    /// Whether none of its users may do anything at present.
    pub suspended: bool,
    /// Number of its stored users. The users of issuers are not stored.
    pub users: u64,
    /// The issuers that have it as their fixed `tenant`.
    pub issuers: Vec<String>,
    /// Number of its MQTT sessions, with or without a connection.
    pub sessions: u64,
    /// What its suspension or removal would not reach. A list of tenants omits this.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Answer to `DELETE /v1/security/tenants/{name}`: what this request has deleted. Of a dry run: what the whole removal would delete.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TenantRemoval {
    /// The revision of the state at the end of the request.
    pub revision: u64,
    /// Whether the removal is unfinished, and the tenant still suspended. Send the request again.
    pub more: bool,
    /// Number of users.
    pub users: u64,
    /// Number of their tokens.
    pub tokens: u64,
    /// Number of MQTT sessions.
    pub sessions: u64,
    /// Number of groups, with their waiting messages.
    pub groups: u64,
    /// Number of values, with dead letters and presence. A dry run counts up to 100,000.
    pub values: u64,
    /// The filters of the topics that lose their values and their earlier values.
    pub filters: Vec<String>,
    /// The definitions, such as `quota acme`.
    pub definitions: Vec<String>,
    /// What stays although it concerns the tenant, each with its remedy.
    pub warnings: Vec<String>,
}
