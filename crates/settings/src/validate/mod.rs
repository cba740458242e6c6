//! Checks of the meaning of settings, and of settings that depend on each other.

mod entry;
mod listeners;

use std::path::{Path, PathBuf};

use tracing_subscriber::EnvFilter;

use crate::address::Address;
use crate::error::{Problem, SettingsError};
use crate::keys::{Derived, Key};
use crate::value::Values;
use crate::{Draft, Settings, keys};

/// Converts values that are valid one by one into settings that are valid together.
///
/// # Errors
/// All problems found.
pub(crate) fn validate(values: &Values) -> Result<Draft, SettingsError> {
    Validation {
        values,
        problems: Vec::new(),
    }
    .run()
}

struct Validation<'a> {
    values: &'a Values,
    problems: Vec<Problem>,
}

/// The absolute form of `path`, without links as far as it exists.
fn resolved(path: &Path) -> PathBuf {
    let path = Path::new(".").join(path);
    let through = |existing: &Path| Some(existing.canonicalize().ok()?.join(path.strip_prefix(existing).ok()?));
    path.ancestors().find_map(through).unwrap_or_else(|| path.clone())
}

impl Validation<'_> {
    fn run(mut self) -> Result<Draft, SettingsError> {
        let data_dir = self.data_dir();
        let password_cache_key_file = self.password_cache_key_file(data_dir.as_deref());
        let listeners = self.client_listeners();
        let tls = self.tls(&listeners);
        let proxy_protocol = self.proxy_protocol();
        let trusted_proxies = self.trusted_proxies();
        let proxy_certificates = self.proxy_certificates(&proxy_protocol, &trusted_proxies);
        let cors_origins = self.cors_origins();
        let control_names = self.control_names();
        let ordinary_roots = self.ordinary_roots();
        let sync_remotes = self.sync_remotes();
        let peer = self.address(&keys::PEER);
        self.distinct_listeners(listeners.iter().flat_map(|(_, addresses)| addresses).chain(&peer));
        let peer_tls = self.peer_tls();
        let peer_advertise = peer.as_ref().and_then(|peer| self.peer_advertise(peer));
        let mqtt_advertise = self.client_advertise(&keys::MQTT_ADVERTISE);
        let mqtts_advertise = self.client_advertise(&keys::MQTTS_ADVERTISE);
        let http_advertise = self.http_advertise();
        let [mqtt, mqtts, http, https] = listeners.map(|(_, addresses)| addresses);
        let (join_secret, former_join_secret) = self.join_secrets();
        let (entry, node_id) = self.entry(peer_advertise.as_ref(), &join_secret);
        let timings_are_fixed = self.election();
        self.otlp_endpoint();
        self.log_filter();

        match (data_dir, peer, peer_advertise) {
            (Some(data_dir), Some(peer), Some(peer_advertise)) if self.problems.is_empty() => {
                let derived = Derived {
                    data_dir,
                    node_id: 0, // set by `Draft::with_node_id`, the only way out of a draft
                    mqtt,
                    mqtts,
                    http,
                    https,
                    tls,
                    requires_credentials: self.values.is_given(&keys::ALLOW_ANONYMOUS)
                        && !self.values.switch(&keys::ALLOW_ANONYMOUS),
                    admin_password_file: self.values.text(&keys::ADMIN_PASSWORD_FILE).map(PathBuf::from),
                    password_cache_key_file,
                    proxy_protocol,
                    proxy_certificates,
                    trusted_proxies,
                    cors_origins,
                    control_names,
                    ordinary_roots,
                    sync_remotes,
                    peer,
                    peer_advertise,
                    mqtt_advertise,
                    mqtts_advertise,
                    http_advertise,
                    peer_tls,
                    join_secret,
                    former_join_secret,
                    entry,
                    timings_are_fixed,
                    memory_is_fixed: !self.values.is_default(&keys::MEMORY_BYTES),
                };
                Ok(Draft {
                    node_id,
                    settings: Settings::new(self.values, derived),
                })
            }
            _ => Err(SettingsError {
                problems: self.problems,
            }),
        }
    }

    fn problem(&mut self, key: &Key, message: String) {
        self.problems.push(Problem {
            place: self.values.place(key),
            message,
        });
    }

    fn otlp_endpoint(&mut self) {
        let Some(endpoint) = self.values.text(&keys::OTLP_ENDPOINT) else {
            return;
        };
        let host = endpoint.strip_prefix("http://").map(|rest| rest.trim_end_matches('/'));
        if host.is_none_or(|host| host.is_empty() || host.contains(char::is_whitespace)) {
            let message = format!(
                "`otlp_endpoint` is `{endpoint}`; write the address of a collector that accepts OTLP over HTTP \
                 without TLS: {}",
                keys::OTLP_ENDPOINT.example
            );
            self.problem(&keys::OTLP_ENDPOINT, message);
        }
    }

    fn data_dir(&mut self) -> Option<PathBuf> {
        let data_dir = self.values.text(&keys::DATA_DIR).map(PathBuf::from);
        if data_dir.is_none() {
            let message = format!("`data_dir` is missing; for example: {}", keys::DATA_DIR.example);
            self.problem(&keys::DATA_DIR, message);
        }
        data_dir
    }

    /// A copy of the data directory must not contain the key, nor a link to it.
    fn password_cache_key_file(&mut self, data_dir: Option<&Path>) -> Option<PathBuf> {
        let key = &keys::PASSWORD_CACHE_KEY_FILE;
        let file = PathBuf::from(self.values.text(key)?);
        let data_dir = resolved(data_dir?);
        let folder = resolved(file.parent().unwrap_or(&file));
        if resolved(&file).starts_with(&data_dir) || folder.starts_with(&data_dir) {
            let message = format!(
                "`{}`: {} is inside `data_dir`, with the checks that it protects: move it elsewhere; for example: {}",
                key.name,
                file.display(),
                key.example
            );
            self.problem(key, message);
        }
        Some(file)
    }

    fn address(&mut self, key: &'static Key) -> Option<Address> {
        let parsed = Address::parse(self.values.text(key)?);
        parsed
            .map_err(|error| self.problem(key, format!("`{}`: {error}", key.name)))
            .ok()
    }

    fn listeners(&mut self, key: &'static Key) -> Vec<Address> {
        let parsed: Vec<_> = self.values.list(key).iter().map(|text| Address::parse(text)).collect();
        let mut addresses = Vec::with_capacity(parsed.len());
        for address in parsed {
            match address {
                Ok(address) => addresses.push(address),
                Err(error) => self.problem(key, format!("`{}`: {error}", key.name)),
            }
        }
        addresses
    }

    fn peer_advertise(&mut self, peer: &Address) -> Option<Address> {
        self.peers_prove_themselves(peer);
        if self.values.is_given(&keys::PEER_ADVERTISE) {
            let advertised = self.address(&keys::PEER_ADVERTISE)?;
            if advertised.is_unspecified() || advertised.port() == 0 {
                let message = format!(
                    "`peer_advertise` is `{advertised}`, which is not an address to connect to; write the host and \
                     port at which other nodes reach this one"
                );
                self.problem(&keys::PEER_ADVERTISE, message);
            }
            return Some(advertised);
        }
        if peer.is_unspecified() {
            let message = format!(
                "`peer` is `{peer}`, which listens on all interfaces, so other nodes need an address to connect to; \
                 for example: {}",
                keys::PEER_ADVERTISE.example
            );
            self.problem(&keys::PEER, message);
        }
        Some(peer.clone())
    }

    /// Returns whether one of the timings was set.
    fn election(&mut self) -> bool {
        let timings = [
            &keys::HEARTBEAT_MS,
            &keys::ELECTION_TIMEOUT_MIN_MS,
            &keys::ELECTION_TIMEOUT_MAX_MS,
        ];
        let [heartbeat, min, max] = timings.map(|key| self.values.number(key).unwrap_or_default());
        if min < 2 * heartbeat {
            let message = format!(
                "`election_timeout_min_ms` is {min}, but must be at least twice `heartbeat_ms` ({heartbeat}), or one late \
                 heartbeat starts an election"
            );
            self.problem(&keys::ELECTION_TIMEOUT_MIN_MS, message);
        }
        if max <= min {
            let message = format!(
                "`election_timeout_max_ms` is {max}, but must be greater than `election_timeout_min_ms` ({min}), or \
                 elections fail because several nodes start them at the same time"
            );
            self.problem(&keys::ELECTION_TIMEOUT_MAX_MS, message);
        }
        timings.into_iter().any(|key| self.values.is_given(key))
    }

    fn log_filter(&mut self) {
        let filter = self.values.text(&keys::LOG_FILTER).unwrap_or_default();
        if let Err(error) = EnvFilter::try_new(filter) {
            let message = format!(
                "`log_filter` is not a list of tracing directives ({error}); for example: info,banyan_consensus=debug"
            );
            self.problem(&keys::LOG_FILTER, message);
        }
    }
}
