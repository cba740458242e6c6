//! The options and files that `sink set` and `source set` share.

use std::io;
use std::path::{Path, PathBuf};

use banyan_api::link::{Displacement, LinkSettings, LinkWill, MqttVersion};
use banyan_api::record::encode_base64;
use banyan_api::url::BrokerUrl;
use banyan_runtime::files::pem;
use clap::Args;
use rustls::pki_types::PrivateKeyDer;

use crate::complain;
use crate::error::CliError;

const HEADING: &str = "For an MQTT broker";
/// Leaves room for the other settings in the largest body that a node accepts.
pub(super) const CA_BYTES_MAX: usize = 48 * 1024;

/// How to connect to another broker, and how to rename topics.
#[derive(Debug, Args)]
pub(crate) struct LinkOptions {
    /// The user name at the broker
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    user: Option<String>,
    /// The client identifier there [default: a random one that stays]
    #[arg(long, value_name = "ID", help_heading = HEADING)]
    client_id: Option<String>,
    /// 5 or 3.1.1 [default: 5 if the broker supports it]
    #[arg(long, value_name = "VERSION", value_parser = version, help_heading = HEADING)]
    mqtt_version: Option<MqttVersion>,
    /// Remove these first levels from each topic
    #[arg(long, value_name = "LEVELS", help_heading = HEADING)]
    strip: Option<String>,
    /// Then put these levels before each topic
    #[arg(long, value_name = "LEVELS", help_heading = HEADING)]
    prefix: Option<String>,
    /// Pass values on as events, without the retain flag
    #[arg(long, help_heading = HEADING)]
    clear_retain: bool,
    /// Ping the broker after this time without traffic [default: 60s]
    #[arg(long, value_name = "DURATION", value_parser = crate::times::seconds::<u16>, help_heading = HEADING)]
    keep_alive: Option<u16>,
    /// The protocol to name in the TLS handshake, such as x-amzn-mqtt-ca
    #[arg(long, value_name = "PROTOCOL", help_heading = HEADING)]
    alpn: Option<String>,
    /// A topic at the broker whose retained value shows whether the link is connected
    #[arg(long, value_name = "TOPIC", help_heading = HEADING)]
    will_topic: Option<String>,
    /// Its value while the link is not connected [default: offline]
    #[arg(long, value_name = "TEXT", requires = "will_topic", help_heading = HEADING)]
    will_payload: Option<String>,
    /// Its value while the link is connected [default: online]
    #[arg(long, value_name = "TEXT", requires = "will_topic", help_heading = HEADING)]
    birth_payload: Option<String>,
    /// File with the client certificate for the broker, in PEM
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    cert_file: Option<PathBuf>,
    /// File with its private key, in PEM; it is never shown again
    #[arg(long, value_name = "FILE", requires = "cert_file", help_heading = HEADING)]
    key_file: Option<PathBuf>,
}

fn version(text: &str) -> Result<MqttVersion, &'static str> {
    match text {
        "5" | "5.0" => Ok(MqttVersion::V5),
        "3.1.1" | "311" => Ok(MqttVersion::V3),
        _ => Err("write 5 or 3.1.1"),
    }
}

impl LinkOptions {
    pub(super) fn settings(&self) -> Result<LinkSettings, CliError> {
        Ok(LinkSettings {
            user: self.user.clone(),
            client_id: self.client_id.clone(),
            version: self.mqtt_version,
            strip: self.strip.clone(),
            prefix: self.prefix.clone(),
            clear_retain: self.clear_retain,
            rate: None,
            keep_alive_s: self.keep_alive,
            alpn: self.alpn.clone(),
            will: self.will_topic.clone().map(|topic| LinkWill {
                topic,
                payload: self.will_payload.clone().unwrap_or_else(LinkWill::default_payload),
                birth_payload: self
                    .birth_payload
                    .clone()
                    .unwrap_or_else(LinkWill::default_birth_payload),
            }),
            resend_values: false,
            certificate: self.cert_file.as_deref().map(read_authorities).transpose()?,
            key: self.key_file.as_deref().map(read_key).transpose()?,
        })
    }
}

/// The settings of a link as one line; `None` if all have their defaults.
pub(super) fn summary(link: &LinkSettings) -> Option<String> {
    let parts = [
        link.user.as_ref().map(|user| format!("user {user}")),
        link.certificate.as_ref().map(|_| "a client certificate".to_owned()),
        link.version.map(|version| format!("MQTT {version}")),
        link.keep_alive_s.map(|seconds| format!("keep-alive {seconds} s")),
        link.alpn.as_ref().map(|protocol| format!("ALPN {protocol}")),
        link.will.as_ref().map(|will| format!("a will on {}", will.topic)),
        link.strip.as_ref().map(|strip| format!("strip {strip}")),
        link.prefix.as_ref().map(|prefix| format!("prefix {prefix}")),
        link.clear_retain.then(|| "without retain".to_owned()),
        link.rate.map(|rate| format!("{rate} messages per second")),
        link.resend_values.then(|| "resends values".to_owned()),
    ];
    Some(Vec::from_iter(parts.into_iter().flatten()).join(", ")).filter(|text| !text.is_empty())
}

/// Warns if the network can read the `password` for the broker at `url`.
pub(super) fn warn_if_exposed(url: &str, password: Option<&str>) {
    let is_exposed = |url: BrokerUrl| !url.has_tls && !url.is_local();
    if password.is_some_and(|password| !password.is_empty()) && BrokerUrl::parse(url).is_ok_and(is_exposed) {
        complain(&"warning: the link sends its password unencrypted; use mqtts://");
    }
}

/// The private key in `file` as PEM.
pub(super) fn read_key(file: &Path) -> Result<String, CliError> {
    let key = pem::read(file).and_then(|bytes| pem::private_key(&bytes));
    let key = key.map_err(|error| CliError::Usage(format!("{}: {error}", file.display())))?;
    let label = match key {
        PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
        PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
        _ => "PRIVATE KEY",
    };
    Ok(format!(
        "-----BEGIN {label}-----\n{}\n-----END {label}-----\n",
        encode_base64(key.secret_der())
    ))
}

/// The certificates in `file` as PEM, without a key that it may contain.
pub(super) fn read_authorities(file: &Path) -> Result<String, CliError> {
    let certificates = pem::read(file).and_then(|bytes| pem::certificates(&bytes));
    let certificates = certificates.map_err(|error| CliError::Usage(format!("{}: {error}", file.display())))?;
    let blocks = certificates.iter().map(|der| {
        format!(
            "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
            encode_base64(der)
        )
    });
    match blocks.collect::<String>() {
        text if text.len() <= CA_BYTES_MAX => Ok(text),
        _ => Err(CliError::Usage(format!(
            "{}: it has {} certificates, more than {CA_BYTES_MAX} bytes; give only the CA of this server",
            file.display(),
            certificates.len()
        ))),
    }
}

/// An empty file is refused, because an empty credential stands for none.
pub(super) fn read(file: Option<&Path>, parse: fn(&Path) -> io::Result<String>) -> Result<Option<String>, CliError> {
    let Some(file) = file else { return Ok(None) };
    match parse(file) {
        Ok(text) if text.is_empty() => Err(CliError::Usage(format!("{}: the file is empty", file.display()))),
        Ok(text) => Ok(Some(text)),
        Err(error) => Err(CliError::Usage(format!("{}: {error}", file.display()))),
    }
}

/// The line of `show` for a link that shares its connection with `others`.
pub(super) fn shared(others: &[String]) -> Option<String> {
    (!others.is_empty()).then(|| format!("shared with the {}", others.join(", the ")))
}

/// The line of `show` for a link that another client displaces.
pub(super) fn displaced(series: Option<Displacement>, now: u64) -> Option<String> {
    Some(series?.explain(now)? + "; stop that client, or set another --client-id")
}

/// The line of `show` for a sink or source that a restore has paused.
pub(super) fn restored(is_restored: bool, kind: &str) -> Option<String> {
    is_restored.then(|| format!("a restore or recovery has paused it; `{kind} run` continues it"))
}
