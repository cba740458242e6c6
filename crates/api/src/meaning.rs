//! The version whose rules apply to a sink or a policy.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// `0.4`: `sslmode=require` and `verify-ca` verify everything, a sink uses no proxy and writes dead letters only with `dead_letters`,
/// a group ends with its last member unless it has `idle_timeout_s`, and its dead letters always go to the topic of its policy.
/// `0.5`: the present rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[expect(missing_docs, reason = "described together, which keeps the schema a plain list")]
pub enum Meaning {
    #[serde(rename = "0.4")]
    V0_4,
    #[serde(rename = "0.5")]
    V0_5,
}

impl fmt::Display for Meaning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::V0_4 => "0.4",
            Self::V0_5 => "0.5",
        })
    }
}

impl FromStr for Meaning {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "0.4" => Ok(Self::V0_4),
            "0.5" => Ok(Self::V0_5),
            _ => Err("write 0.4, or 0.5 for the present rules"),
        }
    }
}
