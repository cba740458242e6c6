//! Settings from environment variables.

use crate::error::Problem;
use crate::keys;
use crate::nearest::nearest;
use crate::value::{ValueSource, Values};

const PREFIX: &str = "BANYAN_";

/// Variables of this project that are not node settings: `--config`, those of `banyanctl`, and that of `interop/run`.
const OTHERS: [&str; 8] = [
    "BANYAN_CONFIG",
    "BANYAN_ENDPOINT",
    "BANYAN_TOKEN",
    "BANYAN_CA",
    "BANYAN_CLIENT_CERT",
    "BANYAN_CLIENT_KEY",
    "BANYAN_BROKER_PASSWORD",
    "BANYAN_BIN",
];

/// Reads all variables that begin with `BANYAN_`.
pub(crate) fn read(
    environment: impl IntoIterator<Item = (String, String)>,
    values: &mut Values,
    problems: &mut Vec<Problem>,
) {
    for (variable, text) in environment {
        if !variable.starts_with(PREFIX) || OTHERS.contains(&variable.as_str()) || is_service_link(&variable) {
            continue;
        }
        match keys::KEYS.iter().find(|key| key.variable() == variable) {
            Some(key) => problems.extend(values.put_text(key, &text, ValueSource::Environment).err()),
            None => problems.push(unknown(variable)),
        }
    }
}

fn unknown(variable: String) -> Problem {
    let name = variable.trim_start_matches(PREFIX).to_lowercase();
    let message = match nearest(&name, keys::KEYS.iter().map(|key| key.name)).and_then(keys::find) {
        _ if let Some(advice) = crate::removed::advice(&name) => advice,
        Some(key) => format!("unknown setting; did you mean `{}`?", key.variable()),
        None => "unknown setting; `banyan --help` lists all of them".to_owned(),
    };
    Problem {
        place: variable,
        message,
    }
}

/// Kubernetes sets variables in every pod that are named after each service: a service `banyan` or `banyan-peer` must
/// not prevent the nodes from starting.
fn is_service_link(variable: &str) -> bool {
    variable.contains("_SERVICE_HOST")
        || variable.contains("_SERVICE_PORT")
        || variable.ends_with("_PORT")
        || variable.contains("_TCP")
        || variable.contains("_UDP")
}
