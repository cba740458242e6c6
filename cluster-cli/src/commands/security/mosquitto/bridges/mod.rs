//! Turns the `connection` sections of a Mosquitto into sinks and sources.
//!
//! A link has one direction and one pair of prefixes, so a section becomes one link for each of these that its `topic` lines have.
//! No link starts with less protection than its bridge had.
//!
//! | file | responsibility |
//! |---|---|
//! | this one | from a section to its links |
//! | `options` | what a link lacks of each option |
//! | `topics` | the `topic` lines |
//! | `link` | a link, and its creation |

mod link;
mod options;
mod topics;

use std::collections::BTreeSet;
use std::path::Path;

use banyan_api::link::{LinkSettings, LinkWill, MqttVersion};
use banyan_core::limits::{JOB_NAME_BYTES_MAX, SINK_FILTERS_MAX};

pub(super) use self::link::Link;
pub(super) use self::options::is_of_bridge;
use self::options::{Loss, loss_of};
use self::topics::{Routes, add_route, go_both_ways};
use super::config::{Config, Line, Options};
use super::differences::Differences;
use crate::commands::link::{CA_BYTES_MAX, read_authorities, read_key};
use crate::error::CliError;

/// The folders in which systems keep the authorities that they trust.
const SYSTEM_AUTHORITIES: [&str; 2] = ["/etc/ssl/certs", "/etc/pki/tls/certs"];

pub(super) fn translate(config: &Config, differences: &mut Differences) -> Vec<Link> {
    let mut lines = config.all().0;
    lines.retain(|line| is_of_bridge(line.name()));
    let mut links = Vec::new();
    for section in lines.chunk_by(|_, next| next.name() != "connection") {
        match of_section(config, &Options(section.to_vec()), differences) {
            Ok(own)
                if own
                    .iter()
                    .any(|link| links.iter().any(|other: &Link| other.name == link.name)) =>
            {
                differences.add(
                    section[0],
                    "left out: its name is too similar to that of another one",
                    None,
                );
            }
            Ok(own) => links.extend(own),
            Err(error) => differences.add(section[0], format_args!("left out: {error}"), None),
        }
    }
    links
}

fn of_section(config: &Config, options: &Options<'_>, differences: &mut Differences) -> Result<Vec<Link>, CliError> {
    let connection = options.get("connection").ok_or_else(|| missing("connection"))?;
    let mut template = template_of(config, options, differences)?;
    let mut routes = Routes::new();
    for line in &options.0 {
        match (line.name(), loss_of(line)) {
            ("topic", _) => match add_route(line, &mut routes) {
                Ok(false) => {}
                Ok(true) => differences.add(
                    line,
                    "a link uses QoS 1, so a message may arrive twice after a failure",
                    None,
                ),
                Err(reason) => differences.add(line, reason, None),
            },
            (_, Some(Loss::Behaviour(reason))) => differences.add(line, reason, None),
            (_, Some(Loss::Protection(reason))) => hold(&mut template, line, reason, differences),
            (_, None) => {}
        }
    }
    template.mqtt.version = version_of(options, &routes, differences);
    let will = will_of(options, connection, differences);
    let mut links = links_of(connection.value(), &template, &routes);
    let clears_retain = options.get("bridge_outgoing_retain").is_some() && !options.is_true("bridge_outgoing_retain");
    let client_id = options.get("remote_clientid").or(options.get("clientid"));
    let shares_connection = client_id.is_some() && links.len() > 1;
    for (index, link) in links.iter_mut().enumerate() {
        if link.kind == "sink" {
            (link.mqtt.clear_retain, link.mqtt.resend_values) = (clears_retain, !clears_retain);
        }
        // Separate connections would overwrite each other's state.
        link.mqtt.will = will.clone().filter(|_| shares_connection || index == 0);
        link.mqtt.client_id = client_id.map(|line| line.value().to_owned());
        link.shares_connection = shares_connection;
        link.paused |= client_id.is_some();
    }
    if let Some(line) = client_id.filter(|_| !links.is_empty()) {
        let commands = Vec::from_iter(
            links
                .iter()
                .rev()
                .map(|link| format!("`banyanctl {} run {}`", link.kind, link.name)),
        );
        let subject = if shares_connection {
            "new links are paused, because they"
        } else {
            "a new link is paused, because it"
        };
        let reason = format!(
            "{subject} would displace the bridge; stop that, and run {}",
            commands.join(", ")
        );
        differences.add(line, reason, None);
    }
    Ok(links)
}

fn missing(option: &str) -> CliError {
    CliError::Usage(format!("it has no line `{option}`"))
}

/// Pauses the links of a section, which lack the protection of `line`.
fn hold(template: &mut Link, line: &Line, reason: &str, differences: &mut Differences) {
    template.paused = true;
    differences.add(line, format_args!("{reason}; so it is paused until you run it"), None);
}

/// The connection and the login of a section.
fn template_of(config: &Config, options: &Options<'_>, differences: &mut Differences) -> Result<Link, CliError> {
    if options.get("bridge_psk").or(options.get("bridge_identity")).is_some() {
        return Err(CliError::Usage(
            "a link cannot encrypt with a pre-shared key; give the other broker a certificate, and add a link with mqtts://".to_owned(),
        ));
    }
    let either = |name, former| options.value(name).or(options.value(former)).map(str::to_owned);
    let file = |name, read: fn(&Path) -> Result<String, CliError>| {
        options.get(name).map(|line| read(&config.locate(line)?)).transpose()
    };
    let address = options.get("address").or(options.get("addresses"));
    let has_tls = options.get("bridge_cafile").or(options.get("bridge_capath")).is_some()
        || options.is_true("bridge_tls_use_os_certs");
    let mut template = Link {
        kind: "",
        name: String::new(),
        url: url_of(address.ok_or_else(|| missing("address"))?, has_tls, differences),
        filters: Vec::new(),
        mqtt: LinkSettings {
            user: either("remote_username", "username"),
            certificate: file("bridge_certfile", read_authorities)?,
            ..LinkSettings::default()
        },
        paused: options.value("start_type") == Some("manual"),
        ca: file("bridge_cafile", read_authorities)?,
        key: file("bridge_keyfile", read_key)?,
        password: either("remote_password", "password"),
        shares_connection: false,
    };
    if let Some(line) = options.get("keepalive_interval") {
        // Mosquitto raises a shorter one.
        template.mqtt.keep_alive_s = line.value().parse().ok().map(|seconds: u16| seconds.max(5));
        if template.mqtt.keep_alive_s.is_none() {
            differences.add(line, "a link can have up to 65,535 s; it has the default", None);
        }
    }
    match options.get("bridge_alpn") {
        Some(line) if has_tls => template.mqtt.alpn = Some(line.value().to_owned()),
        Some(line) => differences.add(line, "it has no effect without TLS", None),
        None => {}
    }
    trust_folder(config, options, &mut template, differences);
    Ok(template)
}

/// Adds the authorities of `bridge_capath`. A link trusts either named authorities, or those of the system.
fn trust_folder(config: &Config, options: &Options<'_>, template: &mut Link, differences: &mut Differences) {
    let is_of_system = |line: &&Line| {
        SYSTEM_AUTHORITIES
            .iter()
            .any(|folder| Path::new(line.value()) == Path::new(folder))
    };
    let folder = options.get("bridge_capath");
    let use_os_certs = options.get("bridge_tls_use_os_certs");
    let of_system = folder
        .filter(is_of_system)
        .or(use_os_certs.filter(|line| options.is_true(line.name())));
    if let Some(line) = folder.filter(|line| !is_of_system(line)) {
        let files = config.locate(line).ok().and_then(|folder| folder.read_dir().ok());
        let files = files.into_iter().flatten().flatten().map(|entry| entry.path());
        let authorities = BTreeSet::from_iter(files.filter_map(|file| read_authorities(&file).ok()));
        let all = String::from_iter(template.ca.iter().chain(&authorities).map(String::as_str));
        match !authorities.is_empty() && all.len() <= CA_BYTES_MAX {
            true => template.ca = Some(all),
            false if template.ca.is_some() || of_system.is_some() => {
                differences.add(
                    line,
                    "it has no readable certificate, or too many; the link does not trust these",
                    None,
                );
            }
            false => {
                let reason = "it has no readable certificate, or too many, and the link would trust the authorities of the system";
                hold(template, line, reason, differences);
            }
        }
    }
    if let Some(line) = of_system.filter(|_| template.ca.is_some()) {
        differences.add(
            line,
            "the link trusts only the other authorities that the section names",
            None,
        );
    }
}

fn version_of(options: &Options<'_>, routes: &Routes, differences: &mut Differences) -> Option<MqttVersion> {
    let line = options.get("bridge_protocol_version")?;
    match line.value() {
        "mqttv50" => Some(MqttVersion::V5),
        _ if go_both_ways(routes) => {
            differences.add(line, "topics go both ways, for which a link needs MQTT 5", None);
            None
        }
        _ => Some(MqttVersion::V3),
    }
}

/// Mosquitto publishes the state of a bridge at both brokers, by default beneath `$SYS`, which many brokers refuse.
fn will_of(options: &Options<'_>, connection: &Line, differences: &mut Differences) -> Option<LinkWill> {
    let switch = options.get("notifications");
    if switch.is_some() && !options.is_true("notifications") {
        return None;
    }
    let topic = options.get("notification_topic");
    let remote = topic.filter(|_| !options.is_true("notifications_local_only"));
    let reason = match remote {
        Some(_) => {
            "a link publishes its state only at the other broker; here, `banyanctl sink list` and `source list` show it"
        }
        None => "a link publishes its state only with --will-topic; `banyanctl sink list` and `source list` show it",
    };
    differences.add(topic.or(switch).unwrap_or(connection), reason, None);
    remote.map(|line| LinkWill {
        topic: line.value().to_owned(),
        payload: "0".to_owned(),
        birth_payload: "1".to_owned(),
    })
}

fn links_of(connection: &str, template: &Link, routes: &Routes) -> Vec<Link> {
    let mut links: Vec<Link> = Vec::new();
    for ((kind, strip, prefix), filters) in routes {
        for filters in filters.chunks(SINK_FILTERS_MAX) {
            let mut link = Link {
                kind,
                name: name_of(connection, kind, links.iter().filter(|link| link.kind == *kind).count()),
                filters: filters.to_vec(),
                ..template.clone()
            };
            [link.mqtt.strip, link.mqtt.prefix] =
                [strip, prefix].map(|levels| Some(levels.clone()).filter(|levels| !levels.is_empty()));
            links.push(link);
        }
    }
    links
}

/// Mosquitto's default port is 1883, also with TLS.
fn url_of(line: &Line, has_tls: bool, differences: &mut Differences) -> String {
    let mut addresses = line.value().split_ascii_whitespace();
    let first = addresses.next().unwrap_or_default();
    if addresses.next().is_some() {
        differences.add(
            line,
            "a link has one address, the first; a name may stand for several machines",
            None,
        );
    }
    let (host, port) = first.rsplit_once(':').unwrap_or((first, "1883"));
    let scheme = if has_tls { "mqtts" } else { "mqtt" };
    match host.contains(':') && !host.starts_with('[') {
        true => format!("{scheme}://[{host}]:{port}"),
        false => format!("{scheme}://{host}:{port}"),
    }
}

/// `NAME-out` or `NAME-in`, and a number unless there are no `earlier` ones.
fn name_of(connection: &str, kind: &str, earlier: usize) -> String {
    let plain = |one: char| {
        if one.is_ascii_alphanumeric() {
            one.to_ascii_lowercase()
        } else {
            '-'
        }
    };
    let name = String::from_iter(connection.chars().map(plain).take(JOB_NAME_BYTES_MAX - 10));
    let name = Some(name.trim_matches('-'))
        .filter(|name| !name.is_empty())
        .unwrap_or("bridge");
    let direction = if kind == "sink" { "out" } else { "in" };
    match earlier {
        0 => format!("{name}-{direction}"),
        _ => format!("{name}-{direction}-{}", earlier + 1),
    }
}
