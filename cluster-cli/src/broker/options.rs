//! The address of a broker, and the credentials for it.

use std::fmt::Display;
use std::path::PathBuf;
use std::sync::Arc;

use banyan_mqtt::ProtocolVersion;
use bytes::Bytes;
use clap::Args;
use percent_encoding::percent_decode_str;
use ureq::http::uri::Authority;

use crate::ask;
use crate::error::CliError;

const HEADING: &str = "Import from a broker (password: BANYAN_BROKER_PASSWORD, or a prompt)";

/// Options for a broker as the source.
#[derive(Debug, Default, PartialEq, Args)]
pub(crate) struct BrokerOptions {
    /// Fail if fewer retained messages arrive; replaces the count that the broker reports
    #[arg(long, value_name = "COUNT", help_heading = HEADING)]
    pub(super) expect: Option<u64>,
    /// End a subscription after this time without a retained message [default: 2s]
    #[arg(long, value_name = "DURATION", value_parser = crate::times::seconds::<u64>, help_heading = HEADING)]
    pub(super) idle: Option<u64>,
    /// 5 or 3.1.1 [default: 5 if the broker supports it]
    #[arg(long, value_name = "VERSION", value_parser = parse_version, help_heading = HEADING)]
    pub(super) mqtt_version: Option<ProtocolVersion>,
    /// Client identifier; the broker discards an existing session of this name [default: a random one]
    #[arg(long, value_name = "ID", help_heading = HEADING)]
    pub(super) broker_client_id: Option<String>,
    /// Certificates of the authority of the broker, in PEM; by default those of the system
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    pub(super) broker_ca: Option<PathBuf>,
    /// Certificate to show to the broker, in PEM
    #[arg(long, value_name = "FILE", requires = "broker_key", help_heading = HEADING)]
    pub(super) broker_cert: Option<PathBuf>,
    /// Its private key, in PEM
    #[arg(long, value_name = "FILE", requires = "broker_cert", help_heading = HEADING)]
    pub(super) broker_key: Option<PathBuf>,
}

fn parse_version(text: &str) -> Result<ProtocolVersion, &'static str> {
    match text {
        "5" | "5.0" => Ok(ProtocolVersion::V5),
        "3.1.1" | "311" => Ok(ProtocolVersion::V3),
        _ => Err("write 5 or 3.1.1"),
    }
}

/// A broker to connect to.
pub(crate) struct Broker<'a> {
    pub(super) options: &'a BrokerOptions,
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) tls: Option<Arc<rustls::ClientConfig>>,
    pub(super) user: Option<Bytes>,
    pub(super) password: Option<Bytes>,
}

impl<'a> Broker<'a> {
    /// Parses `url`, and prompts for a missing password. Errors never contain the URL, which may contain one.
    pub(crate) fn new(url: &str, options: &'a BrokerOptions) -> Result<Self, CliError> {
        let invalid = || {
            let text = "invalid broker address: write mqtt://[USER@]HOST[:PORT] or mqtts://…, and topics as --filter";
            CliError::Usage(text.to_owned())
        };
        let (tls, default_port, rest) = match url.split_once("://") {
            Some(("mqtts", rest)) => (Some(super::tls::config(options)?), 8883, rest),
            Some(("mqtt", _)) if options.broker_ca.is_some() || options.broker_cert.is_some() => {
                return Err(CliError::Usage(
                    "mqtt:// does not use certificates: write mqtts://".to_owned(),
                ));
            }
            Some(("mqtt", rest)) => (None, 1883, rest),
            _ => return Err(invalid()),
        };
        let (login, address) = rest.rsplit_once('@').unwrap_or(("", rest));
        let address: Authority = address.trim_end_matches('/').parse().map_err(|_| invalid())?;
        let port = match address.as_str() == address.host() {
            true => default_port,
            false => address.port_u16().ok_or_else(invalid)?,
        };
        let decode = |text| percent_decode_str(text).collect::<Bytes>();
        let (user, password) = match login.split_once(':') {
            Some((user, password)) => (Some(decode(user)), Some(decode(password))),
            None if login.is_empty() => (None, None),
            None => {
                let prompt = |_| ask::password(&format!("Password of {login} at the broker"));
                let password = std::env::var("BANYAN_BROKER_PASSWORD").or_else(prompt)?;
                (Some(decode(login)), Some(password.into()))
            }
        };
        Ok(Self {
            options,
            host: address.host().trim_matches(['[', ']']).to_owned(),
            port,
            tls,
            user,
            password: password.filter(|password| !password.is_empty()),
        })
    }

    /// The text of an error that concerns this broker.
    pub(super) fn error_text(&self, reason: &dyn Display) -> String {
        format!("broker {} port {}: {reason}", self.host, self.port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_parsed() {
        let options = BrokerOptions::default();
        let broker = Broker::new("mqtt://a%40b:p@ss@[::1]/", &options).unwrap();
        assert_eq!((broker.host.as_str(), broker.port), ("::1", 1883));
        assert_eq!(
            (broker.user, broker.password),
            (Some("a@b".into()), Some("p@ss".into()))
        );
        for wrong in ["http://h", "mqtt://", "mqtt://h:70000", "mqtt://u:secret@h/a/#"] {
            let error = Broker::new(wrong, &options).err().expect(wrong);
            assert!(!error.to_string().contains("secret"));
        }
    }
}
