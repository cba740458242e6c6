//! The options of a section, and what a link lacks of them. An option that is not known here is named as dropped.

use super::super::config::Line;

/// The options that a link stands for.
const TRANSLATED: [&str; 22] = [
    "connection",
    "address",
    "addresses",
    "topic",
    "remote_username",
    "remote_password",
    "remote_clientid",
    "username",
    "password",
    "clientid",
    "bridge_alpn",
    "bridge_cafile",
    "bridge_capath",
    "bridge_certfile",
    "bridge_keyfile",
    "bridge_outgoing_retain",
    "bridge_protocol_version",
    "bridge_tls_use_os_certs",
    "keepalive_interval",
    "notifications",
    "notifications_local_only",
    "notification_topic",
];
/// Beginnings of the other options of a section.
const OTHERS: [&str; 9] = [
    "bridge_",
    "local_",
    "cleansession",
    "idle_timeout",
    "restart_timeout",
    "round_robin",
    "start_type",
    "threshold",
    "try_private",
];

/// How a link differs from a line of its section.
pub(super) enum Loss {
    /// The link behaves in another way.
    Behaviour(&'static str),
    /// The link lacks a protection, so an operator must decide whether it runs.
    Protection(&'static str),
}

/// Whether `option` belongs to the last `connection` before it.
pub(in super::super) fn is_of_bridge(option: &str) -> bool {
    TRANSLATED.contains(&option) || OTHERS.iter().any(|begin| option.starts_with(begin))
}

pub(super) fn loss_of(line: &Line) -> Option<Loss> {
    let reason = match (line.name(), line.value()) {
        ("bridge_protocol_version", "mqttv31") => "a link uses MQTT 5 or 3.1.1",
        (name, _) if TRANSLATED.contains(&name) => return None,
        ("start_type", "automatic")
        | ("bridge_tls_version", "tlsv1.2")
        | ("try_private", "true" | "1")
        | (
            "cleansession"
            | "local_cleansession"
            | "round_robin"
            | "bridge_attempt_unsubscribe"
            | "bridge_insecure"
            | "bridge_require_ocsp",
            "false" | "0",
        ) => return None,
        ("bridge_require_ocsp", _) => {
            return Some(Loss::Protection(
                "a link does not check whether a certificate is revoked",
            ));
        }
        ("bridge_bind_address", _) => return Some(Loss::Protection("a link may leave by any interface")),
        ("bridge_tls_version", "tlsv1.3") => "a link prefers TLS 1.3, but also accepts a broker that has only 1.2",
        ("bridge_tls_version", _) => "a link uses TLS 1.2 or 1.3",
        ("bridge_insecure", _) => "a link always checks the name in the broker's certificate",
        ("cleansession" | "local_cleansession", _) => "a link always delivers the messages from an outage afterwards",
        ("start_type", "manual") => "a new link is paused until you run it",
        ("start_type", _) => "a link is always connected, unless it is paused",
        ("restart_timeout", _) => "a link tries again at least every 30 s",
        ("try_private", _) => "with 3.1.1, a link first calls itself a bridge, and then tries without that",
        _ => "a link has no such setting",
    };
    Some(Loss::Behaviour(reason))
}
