//! `/v1/definitions/compare`: whether the cluster has given secrets. It never returns one.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The most secrets in one request. A chosen password costs a slow hash, and up to nine if it differs.
pub const SECRETS_MAX: usize = 32;

/// Body of `POST /v1/definitions/compare`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CompareSecrets {
    /// Up to 32 secrets.
    pub secrets: Vec<GivenSecret>,
}

/// A secret, and its place.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct GivenSecret {
    /// The table of its definition, such as `users` or `sinks`.
    pub kind: String,
    /// The name of the definition.
    pub name: String,
    /// The keys that lead to it, such as `["password"]` or `["headers","X-Key"]`.
    pub member: Vec<String>,
    /// The secret.
    pub value: String,
}

impl fmt::Debug for GivenSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.kind, self.name, self.member.join("."))
    }
}

/// Answer to `POST /v1/definitions/compare`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ComparedSecrets {
    /// One for each secret, in their order.
    pub results: Vec<SecretState>,
}

/// The cluster has the `same` secret, a `different` one, or it is `missing`. A `replaced` password is one that the user has had before.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[expect(missing_docs, reason = "described together, which keeps the schema a plain list")]
pub enum SecretState {
    Same,
    Different,
    Missing,
    Replaced,
}
