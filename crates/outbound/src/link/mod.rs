//! The client with which sinks and sources talk to another MQTT broker.
//!
//! | file | responsibility |
//! |---|---|
//! | this one | the settings of a link |
//! | `registry` | the connections of a node, which links with one client identifier share |
//! | `plan` | the connection that such links need together |
//! | `login` | the forms of CONNECT |
//! | `trial` | the short connections of requests |
//! | `retained` | the second connection that reads many retained messages |
//! | `session` | one link's handle on a connection, and the task of the connection |
//! | `exchange` | orders the packets of the links, and routes the answers |
//! | `inboxes` | the messages that wait for a source |
//! | `requests` | the packets that await an answer; pings and timeouts |
//! | `wire` | decodes the broker's bytes |
//! | `topics` | `strip` and `prefix` |
//! | `loop_detection` | keeps messages from returning to the broker that they came from |
//! | `marks` | the user property that names the clusters that a message has passed |
//!
//! No packet of another broker may cause a panic: the lints deny unwrapping and indexing here.
#![cfg_attr(
    not(test),
    deny(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)
)]

mod exchange;
mod inboxes;
mod login;
pub(crate) mod loop_detection;
pub(crate) mod marks;
mod plan;
mod registry;
mod requests;
mod retained;
mod session;
mod topics;
mod trial;
mod wire;

use std::sync::Arc;

use banyan_api::link::{LinkSettings, MqttVersion};
use banyan_api::url::BrokerUrl;
use banyan_core::topic::TopicName;
use banyan_runtime::files::pem;
use banyan_runtime::net::tls::remotes::Trust;
use banyan_service::jobs::links::{Link, Links};
use banyan_service::jobs::local_node::NodeHandle;
use banyan_service::jobs::sinks::Secrets;

pub(crate) use self::exchange::{RENEWED, window_of};
pub(crate) use self::login::SESSION_EXPIRY_S;
pub use self::registry::Connections;
use self::registry::Identifier;
pub(crate) use self::retained::{Part, Unread};
pub(crate) use self::session::Session;
pub(crate) use self::topics::Renaming;
pub(crate) use self::wire::{End, Incoming, explained};
use crate::connection::dial::Tls;
use crate::connection::{ConnectError, Permitted};

/// What the jobs of a node share with the trials of its requests.
#[derive(Debug, Clone, Default)]
pub struct Outlets {
    /// The servers to which they may connect.
    pub permitted: Permitted,
    /// Their connections to brokers.
    pub connections: Connections,
}

/// The other broker of a link, and the login there.
pub(crate) struct Endpoint {
    node: NodeHandle,
    permitted: Permitted,
    pub(crate) url: BrokerUrl,
    pub(crate) settings: LinkSettings,
    pub(crate) renaming: Renaming,
    link: Link,
    identifier: Arc<Identifier>,
    ca: Option<String>,
    pub(crate) secrets: Secrets,
}

impl Endpoint {
    /// # Errors
    /// A setting is invalid; the text says what to write.
    pub(crate) fn new(
        node: &NodeHandle,
        outlets: &Outlets,
        url: BrokerUrl,
        (settings, ca): (&LinkSettings, Option<&str>),
        link: Option<Link>,
        secrets: Secrets,
    ) -> Result<Self, String> {
        let link = link.ok_or("write the URL of a broker")?;
        let is_text = |text: &str| (1..=1_024).contains(&text.len()) && !text.contains(char::is_control);
        if !is_text(&link.client_id) || !settings.user.as_deref().is_none_or(is_text) {
            return Err(
                "mqtt: write user and client_id with 1 to 1,024 bytes, and without control characters".to_owned(),
            );
        }
        if secrets.credential.is_some() && settings.user.is_none() && settings.version != Some(MqttVersion::V5) {
            return Err("a password needs a user, unless the version is 5; add --user".to_owned());
        }
        if !url.has_tls && (ca.is_some() || settings.certificate.is_some()) {
            return Err("certificates have no effect without TLS; write mqtts:// in the URL".to_owned());
        }
        check_connection(settings, &url)?;
        Links::of(&node.definitions()).with(&link).refuse_conflicts(&link)?;
        let endpoint = Self {
            node: Arc::clone(node),
            permitted: outlets.permitted.clone(),
            url,
            renaming: Renaming::of(settings)?,
            settings: settings.clone(),
            identifier: outlets.connections.identifier_of(&link),
            link,
            ca: ca.map(str::to_owned),
            secrets,
        };
        if ca.is_some() || settings.certificate.is_some() {
            endpoint.tls().map_err(|error| error.to_string())?;
        }
        Ok(endpoint)
    }

    /// Reads the trusted authorities again.
    fn tls(&self) -> Result<Option<Tls>, ConnectError> {
        if !self.url.has_tls {
            return Ok(None);
        }
        let invalid = |name| move |error| ConnectError::Explained(format!("{name}: {error}"));
        let identity = match self.settings.certificate.as_ref().zip(self.secrets.key.as_ref()) {
            Some((certificate, key)) => Some((
                pem::certificates(certificate.as_bytes()).map_err(invalid("certificate"))?,
                pem::private_key(key.as_bytes()).map_err(invalid("key"))?,
            )),
            None => None,
        };
        let trust = self.permitted.authorities(self.ca.as_deref()).trust(Trust::Host)?;
        Tls::with_identity(trust, identity, &self.url.host).map(Some)
    }
}

fn check_connection(settings: &LinkSettings, url: &BrokerUrl) -> Result<(), String> {
    if settings.keep_alive_s == Some(0) {
        return Err("keep_alive_s: without pings, a dead line is not detected; write 1 to 65535".to_owned());
    }
    match &settings.alpn {
        Some(_) if !url.has_tls => return Err("alpn has no effect without TLS; write mqtts:// in the URL".to_owned()),
        Some(name) if !(1..=255).contains(&name.len()) => return Err("alpn: write 1 to 255 bytes".to_owned()),
        _ => {}
    }
    let topic = settings.will.as_ref().map(|will| TopicName::parse(&will.topic));
    topic.transpose().map(drop).map_err(|error| format!("will: {error}"))
}
