//! The client with which sinks and sources talk to another MQTT broker.
//!
//! | file | responsibility |
//! |---|---|
//! | this one | the settings of a link, and its CONNECT |
//! | `session` | packets on a connection |
//! | `topics` | `strip` and `prefix` |
//! | `loop_detection` | keeps messages from returning to the broker that they came from |
//!
//! No packet of another broker may cause a panic: the lints deny unwrapping and indexing here.
#![cfg_attr(
    not(test),
    deny(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)
)]

pub(crate) mod loop_detection;
mod session;
mod topics;

use std::sync::Arc;

use banyan_api::link::{LinkSettings, MqttVersion};
use banyan_api::url::BrokerUrl;
use banyan_mqtt::packet::Connect;
use banyan_mqtt::{ProtocolVersion, ReasonCode};
use banyan_runtime::files::pem;
use banyan_runtime::net::BoxStream;
use banyan_runtime::net::tls::remotes::Trust;
use banyan_service::local_node::NodeHandle;
use banyan_service::sinks::Secrets;
use bytes::Bytes;

use self::session::Greeting;
pub(crate) use self::session::{End, Incoming, Session, explained};
pub(crate) use self::topics::Renaming;
use crate::connection::dial::{self, Tls};
use crate::connection::{ConnectError, Permitted};

/// The Keep Alive that a link requests, seconds. AWS IoT accepts no less.
const KEEP_ALIVE_S: u16 = 30;
/// The Session Expiry Interval that a source requests, seconds.
const SESSION_EXPIRY_S: u32 = 30 * 86_400;
/// The messages that a broker of MQTT 5 may send before their acknowledgements: one batch is committed while the next arrives.
const RECEIVE_MAXIMUM: u16 = 1_000;
const CLIENT_ID_PREFIX: &str = "banyan";

/// A client identifier of 22 letters and digits, which every broker must accept [MQTT-3.1.3-5]. `hex` is random.
pub(crate) fn client_id_of(hex: &str) -> String {
    CLIENT_ID_PREFIX.chars().chain(hex.chars().take(16)).collect()
}

/// The session that a connection requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SessionKind {
    /// A new session that ends with the connection.
    Clean,
    /// The lasting session of a source.
    Persistent,
}

/// The other broker of a link, and the login there.
pub(crate) struct Endpoint {
    node: NodeHandle,
    permitted: Permitted,
    pub(crate) url: BrokerUrl,
    pub(crate) settings: LinkSettings,
    pub(crate) renaming: Renaming,
    client_id: String,
    ca: Option<String>,
    pub(crate) secrets: Secrets,
}

impl Endpoint {
    /// # Errors
    /// A setting is invalid; the text says what to write.
    pub(crate) fn new(
        node: &NodeHandle,
        permitted: &Permitted,
        url: BrokerUrl,
        (settings, ca): (&LinkSettings, Option<&str>),
        client_id: String,
        secrets: Secrets,
    ) -> Result<Self, String> {
        let is_text = |text: &str| (1..=1_024).contains(&text.len()) && !text.contains(char::is_control);
        if !is_text(&client_id) || !settings.user.as_deref().is_none_or(is_text) {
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
        let endpoint = Self {
            node: Arc::clone(node),
            permitted: permitted.clone(),
            url,
            renaming: Renaming::of(settings)?,
            settings: settings.clone(),
            client_id,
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

    /// Connects and logs in.
    ///
    /// # Errors
    /// The broker is unreachable or refuses the login; the text says what to do.
    pub(crate) async fn connect(&self, kind: SessionKind) -> Result<Session, String> {
        let (v5, v3) = ((ProtocolVersion::V5, false), (ProtocolVersion::V3, false));
        // Only a client that calls itself a bridge gets the retain flag of new messages with 3.1.1. Not all brokers accept that.
        // Some close the connection, as a restarting one does, so it is tried twice.
        let bridge = (kind == SessionKind::Persistent).then_some((ProtocolVersion::V3, true));
        let of_v3 = [bridge; 2]
            .into_iter()
            .flatten()
            .chain([v3])
            .filter(|_| self.settings.version != Some(MqttVersion::V5));
        let attempts = Some(v5)
            .filter(|_| self.settings.version != Some(MqttVersion::V3))
            .into_iter()
            .chain(of_v3);
        for (version, is_bridge) in attempts {
            let stream = self.open().await.map_err(explain)?;
            let former = self.own_connection(version).await;
            match Session::greet(stream, self.connect_packet(kind, version, is_bridge)).await {
                Greeting::Accepted(session) => return self.refuse_own_cluster(*session, former).await,
                Greeting::Refused(ack) if ack.reason == ReasonCode::UnsupportedProtocolVersion => {}
                Greeting::Failed(_) if is_bridge => {}
                Greeting::Refused(ack) => {
                    let reason = explained(ack.reason, ack.reason_string.as_deref());
                    return Err(format!(
                        "the broker refuses the connection: {reason}; check user, password and client identifier"
                    ));
                }
                // A broker that is restarting does the same, so this is no reason to give up the features of 5.
                Greeting::Failed(error) => {
                    return Err(format!(
                        "no CONNACK: {error}; check the port, mqtt:// or mqtts://, and the client certificate. A broker without \
                         MQTT 5 may need --mqtt-version 3.1.1"
                    ));
                }
            }
        }
        Err("the broker does not support this version of MQTT; omit --mqtt-version".to_owned())
    }

    async fn open(&self) -> Result<BoxStream, ConnectError> {
        let tls = self.tls()?;
        let secure = async |stream| match &tls {
            Some(tls) => tls.secure(stream).await.map(BoxStream::new),
            None => Ok(stream),
        };
        dial::dial(
            &self.node,
            &self.url.host,
            self.url.port,
            Some(&self.permitted.remotes),
            secure,
        )
        .await
    }

    fn connect_packet(&self, kind: SessionKind, version: ProtocolVersion, is_bridge: bool) -> Connect {
        let is_persistent = kind == SessionKind::Persistent;
        // By these, another Banyan names itself, and the time and position of each message. Other brokers ignore them.
        let controls = ["banyan-annotate", "banyan-cursors", "banyan-own-properties"];
        Connect {
            version,
            is_bridge,
            clean_start: !is_persistent,
            keep_alive_s: KEEP_ALIVE_S,
            client_id: self.client_id.clone().into(),
            session_expiry_s: is_persistent.then_some(SESSION_EXPIRY_S),
            receive_maximum: Some(RECEIVE_MAXIMUM),
            maximum_packet_size: None,
            topic_alias_maximum: None,
            request_response_information: false,
            request_problem_information: true,
            user_properties: controls.map(|name| (Bytes::from(name), Bytes::from("on"))).into(),
            authentication_method: None,
            authentication_data: None,
            will: None,
            user_name: self.settings.user.clone().map(Bytes::from),
            password: self.secrets.credential.clone().map(Bytes::from),
        }
    }

    /// With 3.1.1: the fence of the connection that has the link's identifier in this cluster. Without a quorum there is no new one.
    async fn own_connection(&self, version: ProtocolVersion) -> Option<u64> {
        if version == ProtocolVersion::V5 {
            return None;
        }
        let state = self.node.read().await.ok()?;
        Some(state.session(self.client_id.as_bytes())?.connection.as_ref()?.fence)
    }

    /// With 3.1.1 the broker does not name itself, but this cluster would have another connection than the `former` one.
    async fn refuse_own_cluster(&self, session: Session, former: Option<u64>) -> Result<Session, String> {
        let is_own = match session.peer {
            Some(peer) => peer == self.node.cluster_id(),
            None => self.own_connection(session.version).await > former,
        };
        match is_own {
            true => Err("the broker is this cluster; to copy messages within it, set a keep rule with --to".to_owned()),
            false => Ok(session),
        }
    }
}

fn explain(error: ConnectError) -> String {
    match error {
        ConnectError::Other(error) => format!("cannot connect: {error}; check host and port, and that the broker runs"),
        ConnectError::Tls(_) => format!("{error}; --ca-file names the trusted authorities of this link"),
        other => other.to_string(),
    }
}
