//! The CONNECT of a link, in the forms that brokers accept.

use std::time::Duration;

use banyan_api::link::MqttVersion;
use banyan_core::metadata::Metadata;
use banyan_mqtt::packet::{ConnAck, Connect, Will};
use banyan_mqtt::{ProtocolVersion, QoS, ReasonCode};
use banyan_runtime::net::BoxStream;
use bytes::Bytes;
use tokio::time::Instant;

use super::Endpoint;
use super::loop_detection::start_of;
use super::plan::Terms;
use super::wire::{Greeting, Wire, explained};
use crate::connection::{ConnectError, dial, excerpt};

/// The Session Expiry Interval that a source requests, seconds.
pub(crate) const SESSION_EXPIRY_S: u32 = 30 * 86_400;
/// The messages that a broker of MQTT 5 may send before their acknowledgements: one batch is committed while the next arrives.
const RECEIVE_MAXIMUM: u16 = 1_000;
/// By these user properties, another Banyan names the time and position of each message.
const CONTROLS: [&str; 3] = ["banyan-annotate", "banyan-cursors", "banyan-own-properties"];
/// The time for which a broker that has refused them gets none.
const REFUSAL_TIME: Duration = Duration::from_secs(600);

/// A form of CONNECT.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    /// MQTT 5 with [`CONTROLS`].
    Controls,
    /// MQTT 5. Azure Event Grid fails a CONNECT with user properties.
    V5,
    /// Only a client that calls itself a bridge gets the retain flag of new messages with 3.1.1.
    Bridge,
    V3,
}

impl Endpoint {
    /// Connects, and tries the forms of CONNECT in turn, a second apart.
    pub(super) async fn log_in(&self, terms: &Terms) -> Result<Wire, String> {
        let refused_at = self.identifier.memory.lock().refused_properties_at;
        let refuses_properties = refused_at.is_some_and(|at| at.elapsed() < REFUSAL_TIME);
        // Some brokers refuse a bridge by closing the connection, as a restarting one does, so it is tried twice.
        let forms = [Form::Controls, Form::V5, Form::Bridge, Form::Bridge, Form::V3];
        let mut lacks_v5 = terms.version == Some(MqttVersion::V3);
        for form in forms {
            let is_skipped = match form {
                Form::Controls => lacks_v5 || refuses_properties,
                Form::V5 => lacks_v5,
                Form::Bridge => terms.version == Some(MqttVersion::V5) || !terms.is_persistent,
                Form::V3 => terms.version == Some(MqttVersion::V5),
            };
            if is_skipped {
                continue;
            }
            match self.greet(terms, form).await? {
                Greeting::Accepted(wire) if form == Form::V5 && !refuses_properties => {
                    return self.retry_controls(terms, *wire).await;
                }
                Greeting::Accepted(wire) => return Ok(*wire),
                Greeting::Refused(ack) if ack.reason == ReasonCode::UnsupportedProtocolVersion => lacks_v5 = true,
                greeting if form == Form::Controls && may_refuse_properties(&greeting) => {}
                Greeting::Refused(ack) => return Err(refusal(&ack)),
                Greeting::Failed(_) if form == Form::Bridge => {}
                // A broker that is restarting does the same, so this is no reason to give up the features of 5.
                Greeting::Failed(error) | Greeting::Silent(error) => return Err(failure(&error)),
            }
        }
        Err("the broker does not support this version of MQTT; omit --mqtt-version".to_owned())
    }

    /// Gives the properties a second try, after the broker has accepted `plain` without them. The first may have failed because of the
    /// line, and a Banyan names itself only in answer to them.
    async fn retry_controls(&self, terms: &Terms, plain: Wire) -> Result<Wire, String> {
        let was_present = plain.ack.session_present;
        plain.close().await;
        let mut greeting = self.greet(terms, Form::Controls).await?;
        if may_refuse_properties(&greeting) {
            greeting = self.greet(terms, Form::V5).await?;
            let is_accepted = matches!(greeting, Greeting::Accepted(_));
            self.identifier.memory.lock().refused_properties_at = is_accepted.then(Instant::now);
        }
        match greeting {
            Greeting::Accepted(mut wire) => {
                wire.ack.session_present &= was_present;
                Ok(*wire)
            }
            Greeting::Refused(ack) => Err(refusal(&ack)),
            Greeting::Failed(error) | Greeting::Silent(error) => Err(failure(&error)),
        }
    }

    async fn greet(&self, terms: &Terms, form: Form) -> Result<Greeting, String> {
        self.identifier.await_turn().await;
        let stream = self.open(terms.alpn.as_deref()).await.map_err(explain)?;
        let connect = self.connect_packet(terms, form);
        let former = self.own_connection(connect.version).await;
        self.identifier.await_turn().await;
        self.identifier.note_connect();
        let greeting = Wire::greet(stream, connect, &self.node.job_memory()).await;
        self.identifier.note_connect();
        match greeting {
            Greeting::Accepted(wire) => self.refuse_own_cluster(wire, former).await.map(Greeting::Accepted),
            other => Ok(other),
        }
    }

    pub(super) async fn open(&self, alpn: Option<&str>) -> Result<BoxStream, ConnectError> {
        let tls = self.tls()?.map(|tls| tls.offering(alpn));
        let secure = async |stream| match &tls {
            Some(tls) => tls.secure(stream).await.map(BoxStream::new),
            None => Ok(stream),
        };
        let permitted = Some(&self.permitted.remotes);
        dial::dial(&self.node, &self.url.host, self.url.port, permitted, secure).await
    }

    fn connect_packet(&self, terms: &Terms, form: Form) -> Connect {
        let controls = CONTROLS.into_iter().filter(|_| form == Form::Controls);
        let will = terms.will.as_ref().map(|will| Will {
            topic: will.topic.clone().into(),
            payload: will.payload.clone().into(),
            qos: QoS::AtLeastOnce,
            retain: true,
            delay_s: 0,
            message_expiry_s: None,
            metadata: Metadata::empty(),
        });
        let version = match form {
            Form::Controls | Form::V5 => ProtocolVersion::V5,
            Form::Bridge | Form::V3 => ProtocolVersion::V3,
        };
        Connect {
            is_bridge: form == Form::Bridge,
            clean_start: !terms.is_persistent,
            keep_alive_s: terms.keep_alive_s,
            session_expiry_s: terms.is_persistent.then_some(SESSION_EXPIRY_S),
            receive_maximum: Some(RECEIVE_MAXIMUM),
            user_properties: controls.map(|name| (Bytes::from(name), Bytes::from("on"))).collect(),
            will,
            user_name: self.settings.user.clone().map(Bytes::from),
            password: self.secrets.credential.clone().map(Bytes::from),
            ..Connect::new(version, self.link.client_id.clone().into())
        }
    }

    /// With 3.1.1: the fence of the connection that has the link's identifier in this cluster. Without a quorum there is no new one.
    async fn own_connection(&self, version: ProtocolVersion) -> Option<u64> {
        if version == ProtocolVersion::V5 {
            return None;
        }
        let state = self.node.read().await.ok()?;
        Some(
            state
                .session(self.link.client_id.as_bytes())?
                .connection
                .as_ref()?
                .fence,
        )
    }

    /// With 3.1.1 the broker does not name itself, but this cluster would have another connection than the `former` one.
    async fn refuse_own_cluster(&self, wire: Box<Wire>, former: Option<u64>) -> Result<Box<Wire>, String> {
        let is_own = match wire.peer {
            // A copy of this cluster has the same id, and other starts.
            Some(peer) if peer == self.node.cluster_id() => match (start_of(&wire.ack), self.node.read().await) {
                (Some(start), Ok(state)) => state.start_ids().any(|own| own == start),
                _ => true,
            },
            Some(_) => false,
            None => self.own_connection(wire.version()).await > former,
        };
        if is_own {
            wire.close().await;
            return Err("the broker is this cluster; to copy messages within it, set a keep rule with --to".to_owned());
        }
        Ok(wire)
    }
}

/// Whether the user properties of its CONNECT can be the cause of `greeting`.
fn may_refuse_properties(greeting: &Greeting) -> bool {
    match greeting {
        Greeting::Refused(ack) => advice(ack).is_none(),
        Greeting::Failed(_) => true,
        Greeting::Accepted(_) | Greeting::Silent(_) => false,
    }
}

/// The remedy for a refusal whose code names its cause.
fn advice(ack: &ConnAck) -> Option<String> {
    use ReasonCode as R;
    let advice = match ack.reason {
        R::ServerMoved | R::UseAnotherServer => {
            return Some(ack.server_reference.as_deref().map_or_else(
                || "set the link again with the new address of the broker".to_owned(),
                |reference| {
                    format!(
                        "it refers to `{}`; if you trust that, set it as the URL",
                        excerpt(reference)
                    )
                },
            ));
        }
        R::ServerBusy | R::ServerUnavailable | R::QuotaExceeded | R::ConnectionRateExceeded => {
            "check its load and its quotas, and try again later"
        }
        R::RetainNotSupported | R::QoSNotSupported => "a will needs retain and QoS 1; omit --will-topic",
        R::BadUserNameOrPassword | R::NotAuthorized | R::Banned => LOGIN_ADVICE,
        _ => return None,
    };
    Some(advice.to_owned())
}

const LOGIN_ADVICE: &str = "check user, password and client identifier";

fn refusal(ack: &ConnAck) -> String {
    let reason = explained(ack.reason, ack.reason_string.as_deref());
    let advice = advice(ack).unwrap_or_else(|| LOGIN_ADVICE.to_owned());
    format!("the broker refuses the connection: {reason}; {advice}")
}

fn failure(error: &str) -> String {
    format!(
        "no CONNACK: {error}; check the port, mqtt:// or mqtts://, and the client certificate. A broker without MQTT 5 may need \
         --mqtt-version 3.1.1"
    )
}

fn explain(error: ConnectError) -> String {
    match error {
        ConnectError::Other(error) => format!("cannot connect: {error}; check host and port, and that the broker runs"),
        ConnectError::Tls(_) => format!("{error}; --ca-file names the trusted authorities of this link"),
        other => other.to_string(),
    }
}
