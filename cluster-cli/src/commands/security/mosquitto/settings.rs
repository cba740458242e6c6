//! The settings of a node that match the options of a Mosquitto.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::bridges::is_of_bridge;
use super::config::{Config, Line, Options, SOURCES, first_word};
use super::differences::Differences;

/// Options that the listeners or the accounts stand for.
const TRANSLATED: [&str; 12] = [
    "listener",
    "port",
    "bind_address",
    "protocol",
    "certfile",
    "keyfile",
    "cafile",
    "require_certificate",
    "allow_anonymous",
    "per_listener_settings",
    "clientid_prefixes",
    "use_identity_as_username",
];
/// Beginnings of the options about Mosquitto's own process, log and storage. Clients do not notice them.
const LOCAL: [&str; 5] = ["log_", "persistence", "autosave_", "pid_file", "connection_messages"];
/// Options with a number: name, setting, and the least and greatest value of the setting.
const NUMBERS: [(&str, &str, u64, u64); 7] = [
    ("max_connections", "connections_max", 1, 10_000_000),
    ("max_packet_size", "packet_bytes_max", 32 << 10, 7 << 20),
    ("message_size_limit", "packet_bytes_max", 32 << 10, 7 << 20),
    ("max_keepalive", "keep_alive_max_s", 5, 65_535),
    ("max_topic_alias", "topic_alias_maximum", 0, 65_535),
    ("sys_interval", "sys_interval_s", 0, 86_400),
    (
        "persistent_client_expiration",
        "session_expiry_max_s",
        1,
        u32::MAX as u64,
    ),
];

/// Mosquitto waits longer still for a TLS handshake, which takes seconds on a small microcontroller.
const SLOW_HANDSHAKE_MS: u64 = 30_000;
const OLD_DEVICES: &str = "need a proxy in front; see docs/move/old-devices.md";

/// Values by the names of settings. As JSON they are valid TOML too.
pub(super) type Settings = BTreeMap<&'static str, Value>;

pub(super) fn translate(config: &Config, admits_anonymous: bool, differences: &mut Differences) -> Settings {
    // Mosquitto's clients may use any root with `$` that it does not use itself. By default, its sessions never expire.
    let mut settings = Settings::from([
        ("allow_anonymous", json!(admits_anonymous)),
        ("ordinary_roots", json!(["*"])),
        ("session_expiry_max_s", json!(u32::MAX)),
    ]);
    for listener in config.listeners() {
        add_listener(&listener, &mut settings, differences);
    }
    for line in config.all().0 {
        let name = line.name();
        if let Some((_, setting, least, most)) = NUMBERS.iter().find(|(option, ..)| *option == name) {
            match number(line).filter(|number| (least..=most).contains(&number)) {
                Some(number) => drop(settings.insert(setting, json!(number))),
                None => differences.add(
                    line,
                    format_args!("{setting} keeps its default; it can be {least} to {most}"),
                    None,
                ),
            }
        } else if !SOURCES.contains(&name)
            && !TRANSLATED.contains(&name)
            && !is_of_bridge(name)
            && !LOCAL.iter().any(|begin| name.starts_with(begin))
        {
            differences.add(line, advice(name), None);
        }
    }
    settings
}

fn add_listener(options: &Options<'_>, settings: &mut Settings, differences: &mut Differences) {
    let (port, has_tls) = (options.port(), options.get("certfile").is_some());
    let source = format!("listener {port}");
    if options.is_http_api() {
        return differences.add(source, "left out: it serves Mosquitto's own HTTP API", None);
    }
    if port == "0" || !has_tls && options.get("psk_hint").is_some() {
        return differences.add(
            source,
            "left out: there are no Unix sockets and no pre-shared keys",
            None,
        );
    }
    let address = match options
        .value("listener")
        .map(|value| first_word(first_word(value).1).0)
        .or(options.value("bind_address"))
    {
        _ if !options.is_listener() => format!("127.0.0.1:{port}"),
        None | Some("") => format!("0.0.0.0:{port}"),
        Some(host) if host.contains(':') => format!("[{host}]:{port}"),
        Some(host) => format!("{host}:{port}"),
    };
    let kind = match (options.value("protocol") == Some("websockets"), has_tls) {
        (false, false) => "mqtt",
        (false, true) => "mqtts",
        (true, false) => "http",
        (true, true) => "https",
    };
    if kind.starts_with("http") {
        differences.add(
            &source,
            "this port also serves the HTTP API, whose paths MQTT over WebSocket cannot use",
            None,
        );
    }
    if let Value::Array(addresses) = settings.entry(kind).or_insert_with(|| json!([])) {
        addresses.push(json!(address));
    }
    let is_required = options.is_true("require_certificate");
    if has_tls {
        settings.insert("connect_timeout_ms", json!(SLOW_HANDSHAKE_MS));
        let ciphers = "devices that offer only ciphers with CBC, CCM or RSA key exchange, or only TLS 1.1 or older,";
        differences.add(&source, format_args!("{ciphers} {OLD_DEVICES}"), None);
    }
    if has_tls && is_required {
        let certificates = "devices with a certificate of X.509 version 1 (`openssl x509 -text` shows it), with one that is marked as a \
            CA, or with one that is signed with P-521 or SHA-1";
        differences.add(&source, format_args!("{certificates} {OLD_DEVICES}"), None);
    }
    for (setting, value) in [
        ("tls_certificate", options.value("certfile")),
        ("tls_key", options.value("keyfile")),
        ("tls_client_ca", options.value("cafile").filter(|_| is_required)),
        (
            "tls_client_certificates",
            has_tls.then_some(if is_required { "required" } else { "off" }),
        ),
    ] {
        let Some(value) = value else { continue };
        if *settings.entry(setting).or_insert_with(|| json!(value)) != value {
            differences.add(
                &source,
                format_args!("all listeners share {setting}, but this one has {value}"),
                None,
            );
        }
    }
}

/// A number, or a duration in seconds.
fn number(line: &Line) -> Option<u64> {
    const DAY: u64 = 86_400;
    let value = first_word(line.value()).0;
    let units = [
        ("s", 1),
        ("h", 3_600),
        ("d", DAY),
        ("w", 7 * DAY),
        ("m", 30 * DAY),
        ("y", 365 * DAY),
        ("", 1),
    ];
    units
        .iter()
        .find_map(|(unit, factor)| value.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(*factor))
}

fn advice(option: &str) -> &'static str {
    match option {
        "crlfile" => "revoked certificates are accepted; disable their users, or use `banyanctl issuer set --deny`",
        "capath" => "put these certificates into one file, and name it as tls_client_ca",
        "max_queued_messages" | "max_queued_bytes" => "sessions share message_keep_bytes instead",
        "use_subject_as_username" => "only the common name of a certificate names a user",
        "use_username_as_clientid" => {
            "clients keep their identifiers, which must differ, and may choose any; %c is imported as the user name"
        }
        "user" => "the service manager chooses the user of a node",
        _ => "there is no such setting",
    }
}
