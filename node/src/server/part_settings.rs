//! The settings of each part of a node, derived from the settings of the node.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use banyan_alarms::AlarmSettings;
use banyan_alarms::common_settings::CommonSettings;
use banyan_alarms::space::SpaceSettings;
use banyan_consensus::ReplicaSettings;
use banyan_consensus::apply::checkpoint;
use banyan_consensus::timing::timings::Timings;
use banyan_core::control::Control;
use banyan_core::limits::TOPIC_CACHE_BYTES_DEFAULT;
use banyan_core::state::Retention;
use banyan_runtime::memory::{ControlGroup, Resident};
use banyan_runtime::trace::TelemetrySettings;
use banyan_runtime::{processors, simulation};
use banyan_security::AuthenticatorSettings;
use banyan_service::cluster::readiness::WhileCopying;
use banyan_service::health::memory::MemorySettings;
use banyan_service::{Identity, ServiceSettings};
use banyan_settings::{Address, Entry, Settings};
use banyan_storage::log::LogSettings;
use banyan_storage::owner::Owner;

use super::listeners::{Addresses, ClientListeners};

/// By default the topic cache may grow to this fraction of the memory.
const TOPIC_CACHE_SHARE: u64 = 8;
/// The newest entries of the log take at most this fraction.
const LOG_CACHE_SHARE: u64 = 32;
/// Longest time that a linearizable read waits.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

const fn retention(settings: &Settings) -> Retention {
    Retention {
        keep_bytes: settings.message_keep_bytes,
        keep_us: settings.message_keep_s.saturating_mul(1_000_000),
    }
}

pub(super) fn service_settings(
    settings: &Settings,
    listeners: &ClientListeners,
    awaits_administrator: bool,
) -> ServiceSettings {
    ServiceSettings {
        read_timeout: READ_TIMEOUT,
        write_timeout: write_timeout(settings),
        node_lost: Duration::from_secs(settings.node_lost_s),
        snapshot_lease: Duration::from_secs(settings.view_lease_s),
        memory: memory_settings(settings),
        drain_rate: settings.drain_rate,
        identity: identity(settings, &listeners.addresses()),
        data_dir: settings.data_dir.clone(),
        password_cache_key_file: settings.password_cache_key_file.clone(),
        connections: listeners.connections.clone(),
        disconnects: Arc::clone(&listeners.disconnects),
        control_names: settings.control_names,
        ordinary_roots: settings.ordinary_roots.clone(),
        retention: retention(settings),
        while_copying: match settings.entry {
            Entry::Bootstrap(_) => WhileCopying::All,
            Entry::Join(..) | Entry::None => WhileCopying::Monitoring,
            Entry::Listed(_) => WhileCopying::Nothing,
        },
        authenticator: AuthenticatorSettings {
            requires_credentials: settings.requires_credentials,
            ignores_wrong_logins: settings.ignore_wrong_logins,
            awaits_administrator,
            are_peers_private: !settings.insecure_peers,
            password_checks_max: match settings.password_checks_max {
                0 => processors::count().div_ceil(2),
                count => count,
            },
        },
    }
}

pub(super) fn write_timeout(settings: &Settings) -> Duration {
    Duration::from_millis(settings.write_timeout_ms)
}

fn identity(settings: &Settings, addresses: &Addresses) -> Identity {
    let http_address = addresses.http.first().or(addresses.https.first());
    Identity {
        mqtt_address: advertised(settings.mqtt_advertise.as_ref(), &addresses.mqtt, settings),
        mqtts_address: advertised(settings.mqtts_advertise.as_ref(), &addresses.mqtts, settings),
        http_origin: http_origin(settings, addresses),
        http_address: http_address.map(ToString::to_string).unwrap_or_default(),
    }
}

/// The address to which other nodes redirect clients: the one of the settings, or the first listener. For a listener on
/// all interfaces it has the host of `peer_advertise`. Empty without a listener.
fn advertised(given: Option<&Address>, listeners: &[SocketAddr], settings: &Settings) -> String {
    match (given, listeners.first()) {
        (Some(given), _) => given.to_string(),
        (None, None) => String::new(),
        (None, Some(listener)) if listener.ip().is_unspecified() => settings.peer_advertise.with_port(listener.port()),
        (None, Some(listener)) => listener.to_string(),
    }
}

/// The origin at which browsers reach this node: the one of the settings, or the first listener.
fn http_origin(settings: &Settings, addresses: &Addresses) -> Option<String> {
    if let Some(given) = &settings.http_advertise {
        return Some(given.to_string());
    }
    let (scheme, listeners) = match addresses.https.is_empty() {
        true => ("http", &addresses.http),
        false => ("https", &addresses.https),
    };
    // Members on other machines must not trust a loopback origin: for their clients it is the browser's own machine.
    let is_ambiguous = listeners.first()?.ip().is_loopback() && !settings.peer_advertise.is_loopback();
    (!is_ambiguous).then(|| format!("{scheme}://{}", advertised(None, listeners, settings)))
}

pub(super) fn alarm_settings(settings: &Settings) -> AlarmSettings {
    // Two segments, one of them being preallocated, and two checkpoints, one of them being compacted.
    let working_bytes = 2 * settings.log_segment_bytes + 2 * settings.checkpoint_bytes as u64;
    let plain_names = Control::LISTABLE
        .into_iter()
        .filter(|control| settings.control_names.leaves(*control))
        .map(Control::name);
    AlarmSettings {
        data_dir: settings.data_dir.clone(),
        space: SpaceSettings {
            free_min_bytes: settings.disk_free_min_bytes,
            free_min_percent: settings.disk_free_min_percent,
            reserve_bytes: settings.disk_reserve_bytes,
            working_bytes,
        },
        disk_slow: Duration::from_millis(settings.disk_slow_ms),
        insecure_peer: (settings.peer_tls.is_none() && !settings.peer.is_loopback()).then(|| settings.peer.to_string()),
        common: CommonSettings {
            message_keep_bytes: settings.message_keep_bytes,
            message_keep_s: settings.message_keep_s,
            node_lost_s: settings.node_lost_s,
            plain_user_properties: plain_names.map(str::to_owned).collect(),
        },
    }
}

pub(super) fn telemetry_settings(settings: &Settings) -> TelemetrySettings {
    TelemetrySettings {
        slow: (settings.slow_operation_ms > 0).then(|| Duration::from_millis(settings.slow_operation_ms)),
        otlp_endpoint: settings.otlp_endpoint.clone(),
        trace_one_in: settings.trace_one_in,
        node_id: settings.node_id,
    }
}

/// How many purged segments the log keeps for reuse: all that a checkpoint frees. It needs as many until the next one, and would
/// otherwise fill new files with zeros, on the disk that every write waits for.
fn spare_segments(settings: &Settings) -> usize {
    /// The log grows on until the checkpoint begins, and a purge ends within a segment.
    const MARGIN: u64 = 2;
    let freed = checkpoint::log_bytes_between(settings.log_keep_bytes).div_ceil(settings.log_segment_bytes);
    let count = usize::try_from(freed + MARGIN).unwrap_or(usize::MAX);
    count.max(LogSettings::default().spare_count_max)
}

fn log_cache_bytes(settings: &Settings) -> usize {
    let share = settings
        .memory_bytes
        .and_then(|bytes| usize::try_from(bytes / LOG_CACHE_SHARE).ok());
    LogSettings::default().cache_bytes.min(share.unwrap_or(usize::MAX))
}

fn topic_cache_bytes(settings: &Settings) -> usize {
    let share = settings
        .memory_bytes
        .and_then(|bytes| usize::try_from(bytes / TOPIC_CACHE_SHARE).ok());
    settings
        .topic_cache_bytes
        .or(share)
        .unwrap_or(TOPIC_CACHE_BYTES_DEFAULT)
}

/// Also warns if the caches leave too little for the rest.
fn memory_settings(settings: &Settings) -> MemorySettings {
    let (limit_bytes, topic_cache_bytes) = (settings.memory_bytes.unwrap_or(u64::MAX), topic_cache_bytes(settings));
    let cache_bytes = settings.block_cache_bytes
        + (topic_cache_bytes + settings.change_ring_bytes + 2 * settings.checkpoint_bytes) as u64;
    if cache_bytes > limit_bytes / 4 * 3 {
        tracing::warn!(
            cache_bytes,
            memory_bytes = limit_bytes,
            "block_cache_bytes, topic_cache_bytes, change_ring_bytes and twice checkpoint_bytes take more than three quarters of \
             memory_bytes, so the node may exceed it: omit these settings, or raise memory_bytes"
        );
    }
    let at_start = (!simulation::is_active()).then(Resident::at_start).flatten();
    MemorySettings {
        limit_bytes,
        follows_group: !settings.memory_is_fixed,
        topic_cache_bytes,
        at_start,
        group: at_start.and_then(|_| ControlGroup::of_self()),
    }
}

pub(super) fn replica_settings(settings: &Settings, owner: Option<Owner>, random: u64) -> ReplicaSettings {
    ReplicaSettings {
        node_id: settings.node_id,
        log: LogSettings {
            segment_bytes: settings.log_segment_bytes,
            spare_count_max: spare_segments(settings),
            cache_bytes: log_cache_bytes(settings),
            salt: random as u32,
            ..LogSettings::default()
        },
        log_keep_bytes: settings.log_keep_bytes,
        checkpoint_bytes: settings.checkpoint_bytes,
        topic_cache_bytes: topic_cache_bytes(settings),
        change_ring_bytes: settings.change_ring_bytes,
        cache_bytes: settings.block_cache_bytes,
        timings: Timings {
            heartbeat: Duration::from_millis(settings.heartbeat_ms),
            election_min: Duration::from_millis(settings.election_timeout_min_ms),
            election_max: Duration::from_millis(settings.election_timeout_max_ms),
            are_fixed: settings.timings_are_fixed,
        },
        clock_jump_wait: Duration::from_secs(settings.clock_jump_wait_s),
        feature_level_max: settings.feature_level_max,
        owner,
    }
}
