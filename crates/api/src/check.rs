//! `/v1/definitions/check`: the refusals and warnings that changes of definitions would get.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::problem::Problem;

/// The most changes in one request.
pub const CHANGES_MAX: usize = 10_000;
/// The check ends after this many refusals.
pub const REFUSALS_MAX: usize = 100;

/// Body of `POST /v1/definitions/check`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct CheckDefinitions {
    /// Up to 10,000 changes, in their order. Without any, the definitions are checked as they are.
    pub changes: Vec<DefinitionChange>,
    /// For a run that needs several requests: the number of users that the earlier ones create. They count against the limit.
    pub earlier_users: usize,
}

/// A request that sets or deletes a definition.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DefinitionChange {
    /// Its method.
    pub method: ChangeMethod,
    /// Its path and query, such as `/v1/security/roles/device`.
    pub path: String,
    /// The body of a `PUT`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<Box<RawValue>>,
}

/// `PUT` sets a definition, and `DELETE` deletes it if it exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
#[expect(missing_docs, reason = "described together, which keeps the schema a plain list")]
pub enum ChangeMethod {
    Put,
    Delete,
}

/// Answer to `POST /v1/definitions/check`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CheckedDefinitions {
    /// The first 100 changes that would be refused. Later changes are checked without them.
    pub refusals: Vec<RefusedChange>,
    /// The warnings about all definitions as they would be. Users have them only if a change names them; roles sum up their users.
    pub warnings: Vec<DefinitionWarning>,
}

/// A change that would be refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RefusedChange {
    /// Its index in `changes`, from 0.
    pub change: usize,
    /// The reason.
    pub problem: Problem,
}

/// A valid definition that probably does not do what is intended.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct DefinitionWarning {
    /// Its table in a file of definitions, such as `roles` or `sinks`.
    pub kind: String,
    /// Its name in that table; empty for presence.
    pub name: String,
    /// The cause, and what to write instead. It begins with `MEMBER: ` if it is about one member.
    pub text: String,
}
