//! Turns the `connection` sections of a Mosquitto into sinks and sources.
//!
//! A link has one direction and one pair of prefixes, so a section becomes one link for each of these that its `topic` lines have.

use std::collections::BTreeMap;
use std::path::Path;

use banyan_api::link::LinkSettings;
use banyan_api::sink::{Sink, SinkSettings};
use banyan_api::source::{Source, SourceSettings};
use banyan_api::url::encode;
use banyan_core::limits::{JOB_NAME_BYTES_MAX, SINK_FILTERS_MAX};
use serde::Serialize;
use ureq::http::Method;

use super::config::{Config, Line, Options};
use super::differences::Differences;
use crate::client::{Call, Client};
use crate::commands::link::{read_authorities, read_key};
use crate::error::CliError;

/// The options of a section that a link stands for, or that describe how Mosquitto itself connects.
const TRANSLATED: [&str; 25] = [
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
    "bridge_cafile",
    "bridge_capath",
    "bridge_certfile",
    "bridge_keyfile",
    "bridge_outgoing_retain",
    "bridge_protocol_version",
    "bridge_tls_use_os_certs",
    "bridge_attempt_unsubscribe",
    "cleansession",
    "keepalive_interval",
    "restart_timeout",
    "round_robin",
    "start_type",
    "try_private",
    "notifications",
];
/// Beginnings of the other options of a section.
const OTHERS: [&str; 5] = ["bridge_", "local_", "notification", "idle_timeout", "threshold"];

/// A sink or a source.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Link {
    /// `sink` or `source`.
    pub(super) kind: &'static str,
    pub(super) name: String,
    pub(super) url: String,
    pub(super) filters: Vec<String>,
    /// Without the key.
    pub(super) mqtt: LinkSettings,
    pub(super) paused: bool,
    #[serde(skip)]
    ca: Option<String>,
    #[serde(skip)]
    key: Option<String>,
    #[serde(skip)]
    password: Option<String>,
}

/// The filters of a section, by the kind of their link and the levels that it strips and adds.
type Routes = BTreeMap<(&'static str, String, String), Vec<String>>;

/// Whether `option` belongs to the last `connection` before it.
pub(super) fn is_of_bridge(option: &str) -> bool {
    TRANSLATED.contains(&option) || OTHERS.iter().any(|begin| option.starts_with(begin))
}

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
    let missing = |option| CliError::Usage(format!("it has no line `{option}`"));
    let either = |name, former| options.value(name).or(options.value(former)).map(str::to_owned);
    let file = |name, read: fn(&Path) -> Result<String, CliError>| {
        options.get(name).map(|line| read(&config.locate(line)?)).transpose()
    };
    let name = options.value("connection").ok_or_else(|| missing("connection"))?;
    let address = options
        .get("address")
        .or(options.get("addresses"))
        .ok_or_else(|| missing("address"))?;
    let has_tls = ["bridge_cafile", "bridge_capath"]
        .iter()
        .any(|name| options.get(name).is_some())
        || options.is_true("bridge_tls_use_os_certs");
    let template = Link {
        kind: "",
        name: String::new(),
        url: url_of(address, has_tls, differences),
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
    };
    let mut routes = Routes::new();
    for line in &options.0 {
        let reason = match (line.name(), line.value()) {
            ("topic", _) => add_route(line, &mut routes).err(),
            ("bridge_capath", _) => {
                Some("the link trusts the authorities of the system; add it again with --ca-file for others")
            }
            ("bridge_protocol_version", "mqttv31") => Some("a link uses MQTT 5 or 3.1.1"),
            ("notifications", "true") => {
                Some("a link publishes no state; `banyanctl sink list` and `source list` show it")
            }
            (name, value) => (!TRANSLATED.contains(&name) && value != "false").then_some("a link has no such setting"),
        };
        reason.inspect(|reason| differences.add(line, reason, None));
    }
    let clears_retain = options.get("bridge_outgoing_retain").is_some() && !options.is_true("bridge_outgoing_retain");
    let mut links: Vec<Link> = Vec::new();
    for ((kind, strip, prefix), filters) in &routes {
        for filters in filters.chunks(SINK_FILTERS_MAX) {
            let mut link = Link {
                kind,
                name: name_of(name, kind, links.iter().filter(|link| link.kind == *kind).count()),
                filters: filters.to_vec(),
                ..template.clone()
            };
            [link.mqtt.strip, link.mqtt.prefix] =
                [strip, prefix].map(|levels| Some(levels.clone()).filter(|levels| !levels.is_empty()));
            link.mqtt.clear_retain = clears_retain && *kind == "sink";
            links.push(link);
        }
    }
    if let Some(line) = options.get("remote_clientid").or(options.get("clientid")) {
        let reason = match &mut links[..] {
            [link] => {
                (link.mqtt.client_id, link.paused) = (Some(line.value().to_owned()), true);
                format!(
                    "the link is paused, because it would displace the bridge; stop that, and run `banyanctl {} run {}`",
                    link.kind, link.name
                )
            }
            _ => "each link has a connection of its own, and so a random client identifier".to_owned(),
        };
        differences.add(line, reason, None);
    }
    Ok(links)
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

/// Reads `topic PATTERN [DIRECTION [QOS [LOCAL_PREFIX [REMOTE_PREFIX]]]]`, in which `""` is empty.
fn add_route(line: &Line, routes: &mut Routes) -> Result<(), &'static str> {
    let words = Vec::from_iter(
        line.value()
            .split_ascii_whitespace()
            .map(|word| if word == "\"\"" { "" } else { word }),
    );
    if words.len() > 5 || words.iter().any(|word| word.contains('"')) {
        return Err("left out: it has quotes or too many words; add a link for these topics");
    }
    let word = |index| words.get(index).copied().unwrap_or_default();
    let (pattern, local, remote) = (word(0), word(3), word(4));
    let [Some(local_levels), Some(remote_levels)] = [local, remote].map(|prefix| match prefix.strip_suffix('/') {
        _ if prefix.is_empty() || pattern.is_empty() => Some(prefix),
        levels => levels.filter(|levels| !levels.is_empty()),
    }) else {
        return Err("left out: a link replaces only whole levels, so a prefix must be a topic with a / at its end");
    };
    let (is_out, is_in) = match word(1).to_ascii_lowercase().as_str() {
        "" | "out" => (true, false),
        "in" => (false, true),
        "both" => (true, true),
        _ => return Err("left out: the direction must be out, in or both"),
    };
    for (is_wanted, kind, start, strip, prefix) in [
        (is_out, "sink", local, local_levels, remote_levels),
        (is_in, "source", remote, remote_levels, local_levels),
    ] {
        if is_wanted {
            routes
                .entry((kind, strip.to_owned(), prefix.to_owned()))
                .or_default()
                .push(format!("{start}{pattern}"));
        }
    }
    Ok(())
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

impl Link {
    /// Sets the link without trying its broker, which this machine's Mosquitto may reach although the cluster does not yet. A link that
    /// exists keeps running, or stays paused.
    pub(super) fn put(&self, client: &Client) -> Result<(), CliError> {
        let path = format!("/v1/{}s/{}", self.kind, encode(&self.name));
        let former = match self.kind {
            "sink" => client
                .fetch::<Sink>(&Call::get(&path))
                .map(|sink| (sink.settings.to, sink.settings.paused)),
            _ => client
                .fetch::<Source>(&Call::get(&path))
                .map(|source| (source.settings.from, source.settings.paused)),
        };
        let paused = match former {
            Ok((url, paused)) if url == self.url => paused,
            Ok(_) => return Err(CliError::Failed("the cluster has another one of this name".to_owned())),
            Err(CliError::NotFound(_)) => self.paused,
            Err(error) => return Err(error),
        };
        let Self {
            url,
            filters,
            ca,
            password,
            ..
        } = self.clone();
        let mqtt = LinkSettings {
            key: self.key.clone(),
            ..self.mqtt.clone()
        };
        let body = match self.kind {
            "sink" => serde_json::to_vec(&SinkSettings {
                filters,
                to: url,
                mqtt: Some(mqtt),
                ca,
                paused,
                password,
                ..SinkSettings::default()
            }),
            _ => serde_json::to_vec(&SourceSettings {
                filters,
                from: url,
                mqtt,
                ca,
                paused,
                password,
            }),
        };
        let call = Call {
            method: Method::PUT,
            path: &path,
            query: vec![("try", Some("false".to_owned()))],
            body: body?,
            ..Call::default()
        };
        client.fetch::<serde_json::Value>(&call).map(drop)
    }
}
