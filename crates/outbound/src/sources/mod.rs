//! Sources: the cluster has a persistent session at another broker, and writes the messages of its subscriptions.
//!
//! | file | responsibility |
//! |---|---|
//! | this one | the settings of a source, and trying them |
//! | `runner` | one source: its session, its commits and its retries |
//! | `convert` | from a PUBLISH of the other broker to a write |
//!
//! No packet of another broker may cause a panic: the lints deny unwrapping and indexing here.
#![cfg_attr(
    not(test),
    deny(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)
)]

mod convert;
mod runner;

use std::sync::Arc;
use std::time::Duration;

use banyan_api::link::MqttVersion;
use banyan_api::url::BrokerUrl;
use banyan_mqtt::packet::{RetainHandling, SubAck, Subscribe, SubscribeFilter};
use banyan_mqtt::{Packet, ProtocolVersion, QoS};
use banyan_service::local_node::{LocalNode, NodeHandle};
use banyan_service::sinks::Secrets;
use banyan_service::sources::SourceDefinition;
use tokio::time::timeout;

pub(crate) use self::runner::run;
use crate::connection::Permitted;
use crate::link::loop_detection::{self, LinkTopics};
use crate::link::{Endpoint, Incoming, Session, SessionKind, client_id_of, explained};

/// Time for a trial, for which a client waits.
const TRIAL_TIME: Duration = Duration::from_secs(8);

/// A client identifier for a new source.
#[must_use]
pub fn random_client_id(node: &dyn LocalNode) -> String {
    client_id_of(&format!("{:016x}", node.random()))
}

/// The broker of a source. It connects when it is used.
pub struct Upstream {
    node: NodeHandle,
    endpoint: Endpoint,
    own: LinkTopics,
    filters: Vec<String>,
}

impl Upstream {
    /// # Errors
    /// A setting is invalid; the text says what to write.
    pub fn new(
        node: &NodeHandle,
        permitted: &Permitted,
        name: &str,
        definition: &SourceDefinition,
        secrets: Secrets,
    ) -> Result<Self, String> {
        let settings = &definition.settings;
        if (definition.has_password, settings.mqtt.certificate.is_some())
            != (secrets.credential.is_some(), secrets.key.is_some())
        {
            return Err("its password and key are not in backups; add the source again, with these".to_owned());
        }
        if settings.mqtt.rate.is_some() {
            return Err("rate: only a sink has one; omit it".to_owned());
        }
        let url = BrokerUrl::parse(&settings.from).map_err(|advice| format!("from: {advice}"))?;
        let link = (&settings.mqtt, settings.ca.as_deref());
        let endpoint = Endpoint::new(
            node,
            permitted,
            url.clone(),
            link,
            definition.client_id.clone(),
            secrets,
        )?;
        for filter in endpoint.renaming.filters(&settings.filters)? {
            let checked = node.ordinary_roots().check(filter.as_str());
            checked.map_err(|reserved| format!("`{filter}`: {reserved}; add a prefix"))?;
        }
        let upstream = Self {
            node: Arc::clone(node),
            endpoint,
            own: LinkTopics {
                name: name.to_owned(),
                broker: url,
                filters: loop_detection::plain_filters(&settings.filters),
                is_v3: settings.mqtt.version == Some(MqttVersion::V3),
            },
            filters: settings.filters.clone(),
        };
        upstream.refuse_loops().map(|()| upstream)
    }

    fn refuse_loops(&self) -> Result<(), String> {
        loop_detection::publishers(&self.node).try_for_each(|sink| loop_detection::refuse_loops(&sink, &self.own))
    }

    async fn connect(&mut self) -> Result<Session, String> {
        let session = self.endpoint.connect(SessionKind::Persistent).await?;
        self.own.is_v3 = session.version == ProtocolVersion::V3;
        Ok(session)
    }

    /// Retained messages are sent only for a new subscription, unless the version is 3.1.1.
    fn subscribe_packet(&self) -> Packet {
        let filter = |text: &String| SubscribeFilter {
            filter: text.clone().into(),
            qos: QoS::AtLeastOnce,
            no_local: false,
            retain_as_published: true,
            retain_handling: RetainHandling::SendIfNew,
        };
        Packet::Subscribe(Box::new(Subscribe {
            packet_id: 1,
            subscription_id: None,
            user_properties: Vec::new(),
            filters: self.filters.iter().map(filter).collect(),
        }))
    }

    fn check_suback(&self, ack: &SubAck) -> Result<(), String> {
        match self
            .filters
            .iter()
            .zip(&ack.reasons)
            .find(|(_, reason)| reason.is_failure())
        {
            Some((filter, reason)) => Err(format!(
                "the broker refuses the subscription to `{filter}`: {}; check the rights of the user there",
                explained(*reason, ack.reason_string.as_deref())
            )),
            None => Ok(()),
        }
    }

    /// Logs in, and subscribes unless the session exists. It leaves the session as it was, so that the runner finds a loss of it.
    ///
    /// # Errors
    /// The broker has refused; the text says what to do.
    pub async fn try_once(mut self) -> Result<(), String> {
        let trial = async {
            let mut session = self.connect().await?;
            let is_new = !session.ack.session_present;
            let mut result = self.refuse_loops();
            if is_new && result.is_ok() {
                result = self.try_subscribing(&mut session).await;
            }
            session.close().await;
            if is_new {
                self.endpoint.connect(SessionKind::Clean).await?.close().await;
            }
            result
        };
        let late = |_| {
            Err(format!(
                "no answer within {} s; check the address and the firewall",
                TRIAL_TIME.as_secs()
            ))
        };
        let tried = timeout(TRIAL_TIME, Box::pin(trial)).await.unwrap_or_else(late);
        tried.map_err(|error| self.endpoint.secrets.hide_in(error))
    }

    async fn try_subscribing(&self, session: &mut Session) -> Result<(), String> {
        session.queue(&self.subscribe_packet());
        session.flush().await?;
        loop {
            match session.take()? {
                Some(Incoming::Packet(Packet::SubAck(ack))) => return self.check_suback(&ack),
                Some(_) => {}
                None => session.fill().await?,
            }
        }
    }

    /// Ends the session, so that the broker stops collecting messages for it. Returns whether that has worked.
    pub async fn end_session(self) -> bool {
        let Ok(Ok(session)) = timeout(TRIAL_TIME, Box::pin(self.endpoint.connect(SessionKind::Clean))).await else {
            return false;
        };
        session.close().await;
        true
    }
}
