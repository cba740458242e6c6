//! Sources: the cluster has a persistent session at another broker, and writes the messages of its subscriptions.
//!
//! | file | responsibility |
//! |---|---|
//! | this one | the settings of a source, and trying them |
//! | `runner` | one source: its session, its commits and its retries |
//! | `subscribe` | its subscriptions, and what the broker grants |
//! | `refresh` | the retained messages after an interruption |
//! | `fetch` | those that a second connection reads, if they are many |
//! | `old_values` | those that a source from an earlier version has had |
//! | `convert` | from a PUBLISH of the other broker to a write |
//! | `echoes` | the messages that came from this cluster |
//!
//! No packet of another broker may cause a panic: the lints deny unwrapping and indexing here.
#![cfg_attr(
    not(test),
    deny(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)
)]

mod convert;
mod echoes;
mod fetch;
mod old_values;
mod refresh;
mod runner;
mod subscribe;

use std::sync::Arc;
use std::time::Duration;

use banyan_api::link::MqttVersion;
use banyan_api::url::BrokerUrl;
use banyan_mqtt::packet::RetainHandling;
use banyan_mqtt::{Packet, ProtocolVersion};
use banyan_service::jobs::links::{Link, client_id_of};
use banyan_service::jobs::local_node::{LocalNode, NodeHandle};
use banyan_service::jobs::sinks::Secrets;
use banyan_service::jobs::sources::SourceDefinition;
use tokio::time::timeout;

pub(crate) use self::runner::run;
use self::subscribe::Subscribing;
use crate::link::loop_detection::{self, LinkTopics};
use crate::link::{Endpoint, Incoming, Outlets, Session};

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
        outlets: &Outlets,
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
        if settings.mqtt.resend_values {
            return Err("resend_values: only a sink has it; omit it".to_owned());
        }
        let url = BrokerUrl::parse(&settings.from).map_err(|advice| format!("from: {advice}"))?;
        let link = (&settings.mqtt, settings.ca.as_deref());
        let endpoint = Endpoint::new(
            node,
            outlets,
            url.clone(),
            link,
            Link::of_source(name, definition),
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
                account: loop_detection::account_of(&settings.mqtt),
                heard_sinks: Vec::new(),
            },
            filters: settings.filters.clone(),
        };
        upstream.refuse_loops().map(|()| upstream)
    }

    /// The filters that get retained messages.
    fn unshared_filters(&self) -> Vec<String> {
        Vec::from_iter(self.filters.iter().filter(|text| !text.starts_with("$share/")).cloned())
    }

    fn refuse_loops(&self) -> Result<(), String> {
        loop_detection::publishers(&self.node).try_for_each(|sink| loop_detection::refuse_loops(&sink, &self.own))
    }

    async fn connect(&mut self) -> Result<Session, String> {
        let session = self.endpoint.connect().await?;
        self.own.is_v3 = session.version == ProtocolVersion::V3;
        Ok(session)
    }

    /// Whether another link works with the connection and the password that this source will use. A trial would displace that link.
    #[must_use]
    pub fn is_proven(&self) -> bool {
        self.endpoint.is_proven()
    }

    /// Logs in, and subscribes unless the session exists. It leaves the session as it was, so that the runner finds a loss of it.
    ///
    /// # Errors
    /// The broker has refused; the text says what to do.
    pub async fn try_once(mut self) -> Result<(), String> {
        let trial = async {
            let mut session = self.endpoint.begin_trial().await?;
            self.own.is_v3 = session.version == ProtocolVersion::V3;
            let is_new = !session.ack.session_present;
            let mut result = self.refuse_loops();
            if is_new && result.is_ok() {
                result = self.try_subscribing(&mut session).await;
            }
            Ok((session, result))
        };
        let late = |_| {
            Err(format!(
                "no answer within {} s; check the address and the firewall",
                TRIAL_TIME.as_secs()
            ))
        };
        let tried = timeout(TRIAL_TIME, Box::pin(trial)).await.unwrap_or_else(late);
        let tried = match tried {
            Ok((session, result)) => {
                // A failed clean-up is no failure.
                let _ = timeout(TRIAL_TIME, Box::pin(self.endpoint.end_trial(session))).await;
                result
            }
            Err(error) => Err(error),
        };
        tried.map_err(|error| self.endpoint.secrets.hide_in(error))
    }

    async fn try_subscribing(&self, session: &mut Session) -> Result<(), String> {
        let mut subscribing = Subscribing::default();
        subscribing.subscribe(session, &self.filters, RetainHandling::SendIfNew);
        session.flush().await?;
        loop {
            match session.take()? {
                Some(Incoming::Packet(Packet::SubAck(ack))) if subscribing.note_suback(&ack)?.is_some() => {
                    return Ok(());
                }
                Some(_) => {}
                None => session.fill().await?,
            }
        }
    }

    /// Ends the session or, if other sources use it, the subscriptions, so that the broker stops collecting messages for it. Returns whether that has worked.
    pub async fn end_session(self) -> bool {
        timeout(TRIAL_TIME, Box::pin(self.endpoint.leave_session(&self.filters))).await == Ok(true)
    }
}
