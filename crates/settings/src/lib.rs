//! What a node is told: values only, checked before anything runs.
//!
//! Every setting is one entry in [`keys`] and can be given three ways. The first of these that gives it wins:
//!
//! | from | form | example |
//! |---|---|---|
//! | flag | `--` and the key with `-` for `_` | `--write-timeout-ms 5000` |
//! | environment | `BANYAN_` and the key in capitals | `BANYAN_WRITE_TIMEOUT_MS=5000` |
//! | file | TOML, all keys at the top level | `write_timeout_ms = 5000` |
//!
//! Lists are TOML arrays in the file, and separated by commas (or the flag repeated) elsewhere. What is unknown,
//! out of range or contradictory is reported with where it stands and what to write instead, all of it at once.
//!
//! | module | responsibility |
//! |---|---|
//! | [`keys`] | the settings: one entry per key, from which the fields, flags and variables are generated |
//! | `file`, `environment`, [`flags`] | the three sources |
//! | `value` | a value with the place it came from |
//! | `key` | name, type and range of a setting |
//! | `field` | from the value of a key to a field of [`Settings`] |
//! | `validate` | the rules that concern several settings |
//! | [`join_token`] | what lets a node into a cluster |
//! | [`node_list`] | the nodes that a cluster should have |
//! | `memory` | defaults that follow `memory_bytes` |
//! | [`address`] | `host:port`, and `id@host:port` |
//! | `page_origin` | origins of web pages |
//! | `nearest`, `removed` | "did you mean"; the replacements of former settings |

pub mod address;
mod environment;
mod error;
mod field;
mod file;
pub mod flags;
pub mod join_token;
mod key;
pub mod keys;
mod memory;
mod nearest;
pub mod node_list;
mod page_origin;
mod remotes;
mod removed;
mod validate;
mod value;

use std::path::{Path, PathBuf};

use banyan_runtime::net::tls::TlsFiles;
use banyan_runtime::net::tls::clients::ClientCertificates;

pub use self::address::{Address, InitialMember};
pub use self::error::{Problem, SettingsError};
use self::join_token::JoinToken;
pub use self::keys::Settings;
use self::node_list::ListSettings;
pub use self::page_origin::PageOrigin;
pub use self::remotes::Remotes;
pub use self::value::parse_bytes;
use self::value::{Value, ValueSource, Values};

/// A kind of listener for clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientListener {
    /// `mqtt`
    Mqtt,
    /// `mqtts`
    Mqtts,
    /// `http`
    Http,
    /// `https`
    Https,
}

impl ClientListener {
    /// All kinds.
    pub const ALL: [Self; 4] = [Self::Mqtt, Self::Mqtts, Self::Http, Self::Https];

    /// Its key in the settings file.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Mqtt => "mqtt",
            Self::Mqtts => "mqtts",
            Self::Http => "http",
            Self::Https => "https",
        }
    }
}

/// TLS settings of the listeners.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsSettings {
    /// `tls_certificate`, `tls_key`, and `tls_client_ca` if client certificates are requested.
    pub files: TlsFiles,
    /// `tls_client_certificates`
    pub client_certificates: ClientCertificates,
}

/// How a node enters a cluster at its first start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Entry {
    /// The data directory already belongs to a cluster; otherwise the first start fails.
    None,
    /// Creates a new cluster of these members, including this node. Every member has the same list.
    Bootstrap(Vec<InitialMember>),
    /// Sends a join request with a token to these members.
    Join(Vec<Address>, JoinToken),
    /// Founds or joins the cluster of the listed nodes. The list also applies after the first start.
    Listed(ListSettings),
}

/// Format of the log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogFormat {
    /// Plain text.
    Text,
    /// One JSON object per line.
    Json,
}

/// Valid settings of a node whose id may still have to be read from the data directory or generated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Draft {
    settings: Settings,
    node_id: Option<u64>,
}

impl Draft {
    /// Directory for all data of the node.
    #[must_use]
    pub fn data_dir(&self) -> &Path {
        &self.settings.data_dir
    }

    /// The configured node id: `node_id`, or the id of the member with this node's address.
    #[must_use]
    pub fn node_id(&self) -> Option<u64> {
        self.node_id
    }

    /// Format of the log lines.
    #[must_use]
    pub fn log_format(&self) -> LogFormat {
        self.settings.log_format
    }

    /// Log levels by module.
    #[must_use]
    pub fn log_filter(&self) -> &str {
        &self.settings.log_filter
    }

    /// The settings with the id that the data directory holds.
    #[must_use]
    pub fn with_node_id(self, node_id: u64) -> Settings {
        Settings {
            node_id,
            ..self.settings
        }
    }
}

impl Settings {
    /// The defaults: loopback listeners, no cluster to enter.
    ///
    /// # Panics
    /// If the defaults contradict each other, which a test excludes.
    #[must_use]
    pub fn defaults(node_id: u64, data_dir: impl Into<PathBuf>) -> Self {
        let mut values = Values::default();
        let data_dir = data_dir.into();
        values.put(
            &keys::DATA_DIR,
            Value::Text(data_dir.to_string_lossy().into_owned()),
            ValueSource::Default,
        );
        let mut settings = validate::validate(&values)
            .expect("the defaults are valid")
            .with_node_id(node_id);
        settings.data_dir = data_dir; // whatever its encoding
        settings
    }
}

/// Reads and checks the settings of a node.
///
/// `file` is the settings file, if there is one; `environment` all variables of the process (those without the prefix
/// `BANYAN_` are ignored); `matches` the parsed command line, built with [`flags::arguments`].
///
/// # Errors
/// All problems found, each with its source.
pub fn load(
    file: Option<&Path>,
    environment: impl IntoIterator<Item = (String, String)>,
    matches: &clap::ArgMatches,
) -> Result<Draft, SettingsError> {
    let mut problems = Vec::new();
    let mut values = Values::default();
    if let Some(path) = file {
        file::read(path, &mut values, &mut problems);
    }
    environment::read(environment, &mut values, &mut problems);
    flags::read(matches, &mut values, &mut problems);
    memory::size_defaults(banyan_runtime::memory::available_bytes(), &mut values);
    validated(values, problems)
}

/// Checks a settings file alone, as `banyan config check` does. Missing settings are no problem, since the environment
/// or flags may add them.
///
/// # Errors
/// All problems found, each with its line.
pub fn check_file(path: &Path) -> Result<Draft, SettingsError> {
    let mut problems = Vec::new();
    let mut values = Values::default();
    file::read(path, &mut values, &mut problems);
    values.put_if_absent(&keys::DATA_DIR, Value::Text("data".to_owned()), ValueSource::Default);
    validated(values, problems)
}

/// Checks `values` together, after `problems` were found in the single values.
fn validated(mut values: Values, mut problems: Vec<Problem>) -> Result<Draft, SettingsError> {
    if problems.is_empty() {
        return validate::validate(&values);
    }
    // A value that could not be read must not also be reported as missing.
    values.put_if_absent(&keys::DATA_DIR, Value::Text("data".to_owned()), ValueSource::Default);
    problems.extend(
        validate::validate(&values)
            .err()
            .into_iter()
            .flat_map(|error| error.problems),
    );
    Err(SettingsError { problems })
}

#[cfg(test)]
mod settings_test;
