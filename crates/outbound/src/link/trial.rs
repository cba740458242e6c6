//! The short connections of requests: the trial of a new link, and the end of a removed source's session. They acknowledge no message,
//! and are left out where they would displace another link that works.

use banyan_api::link::MqttVersion;
use banyan_core::state::Definitions;
use banyan_mqtt::packet::Unsubscribe;
use banyan_mqtt::{Packet, ProtocolVersion};
use banyan_runtime::blocking;
use banyan_service::jobs::JobKind;
use banyan_service::jobs::links::{Link, LinkName, Links};
use banyan_service::jobs::sinks::{Secrets, SinkKind};
use banyan_service::jobs::sources::SourceKind;

use super::exchange::Exchange;
use super::plan::{Plan, Terms};
use super::session::{Connection, Session, Shared};
use super::{Endpoint, Incoming};

impl Endpoint {
    /// The links and the plan as they will be once this link is set.
    fn intended(&self, definitions: &Definitions) -> (Links, Plan) {
        let links = Links::of(definitions).with(&self.link);
        let plan = Plan::of(definitions, &links, &self.link);
        (links, plan)
    }

    /// Whether another link works with the connection that this one will use, and with the same password.
    pub(crate) fn is_proven(&self) -> bool {
        let definitions = self.node.definitions();
        let (links, (_, plan)) = (Links::of(&definitions), self.intended(&definitions));
        let others = plan.members.iter().filter(|name| **name != self.link.name);
        others.filter_map(|name| links.get(name)).any(|other| {
            let mut terms = Plan::of(&definitions, &links, other).terms;
            terms.is_persistent = plan.terms.is_persistent;
            let secrets = self.secrets_if_working(&definitions, other);
            terms == plan.terms && secrets.is_some_and(|secrets| secrets.credential == self.secrets.credential)
        })
    }

    fn secrets_if_working(&self, definitions: &Definitions, link: &Link) -> Option<Secrets> {
        let state = (!link.is_paused).then(|| self.node.snapshot())?;
        match &link.name {
            LinkName::Source(name) => {
                let (_, report) = SourceKind::shown(definitions.sources.get(name)?);
                report.progress.connected?;
                let secret = blocking::read(true, || state.source_secret(name)).ok()?;
                Some(serde_json::from_slice(&secret.unwrap_or_default()).unwrap_or_default())
            }
            LinkName::Sink(name) => {
                let (definition, report) = SinkKind::shown(definitions.sinks.get(name)?);
                let secret = blocking::read(true, || state.sink_secret(name)).ok()?;
                let is_working = report.progress.error.is_none();
                is_working.then(|| Secrets::decode(secret.as_deref(), &definition))
            }
        }
    }

    /// Opens a connection that no runner joins.
    async fn connect_alone(&self, plan: Plan) -> Result<Session, String> {
        let wire = self.log_in(&plan.terms).await?;
        let shared = Shared::new(Exchange::new(plan, wire.version(), &wire.ack, self.node.job_memory()));
        Ok(Connection::start(wire, shared, &self.link.name, std::future::pending()).1)
    }

    /// Logs in for a trial, which [`Self::end_trial`] ends.
    pub(crate) async fn begin_trial(&self) -> Result<Session, String> {
        self.connect_alone(self.intended(&self.node.definitions()).1).await
    }

    /// Leaves the session as it was before the trial, so that a runner finds a loss of it.
    pub(crate) async fn end_trial(&self, session: Session) {
        let (_, mut plan) = self.intended(&self.node.definitions());
        let (is_new, version) = (
            plan.terms.is_persistent && !session.ack.session_present,
            session.version,
        );
        session.close(is_new).await;
        if is_new && version == ProtocolVersion::V3 {
            plan.terms.version = Some(MqttVersion::V3);
            // A session that is left has only the subscriptions of the link.
            self.erase_session(plan.terms).await;
        }
        // The runner may start on another node.
        self.identifier.await_turn().await;
    }

    /// Tries twice, because another node may have sent a CONNECT within the last second.
    async fn erase_session(&self, mut terms: Terms) -> bool {
        (terms.is_persistent, terms.will) = (false, None);
        for _ in 0..2 {
            if let Ok(wire) = self.log_in(&terms).await {
                wire.close().await;
                return true;
            }
        }
        false
    }

    /// Ends the session of a source that is removed, or only its `filters` if other sources use it. Returns whether that has worked.
    pub(crate) async fn leave_session(&self, filters: &[String]) -> bool {
        let (links, mut plan) = self.intended(&self.node.definitions());
        let is_running = |link: &&Link| link.name != self.link.name && !link.is_paused;
        // Their connection does it.
        if links.sharing(&self.link).iter().any(is_running) {
            return true;
        }
        plan.sources.remove(&self.link.name);
        if plan.sources.is_empty() {
            return self.erase_session(plan.terms).await;
        }
        let is_unused = |filter: &&String| !plan.sources.values().any(|others| others.contains(filter));
        let unused = Vec::from_iter(filters.iter().filter(is_unused).cloned());
        plan.terms.will = None;
        let Ok(mut session) = self.connect_alone(plan).await else {
            return false;
        };
        let has_worked = unsubscribe(&mut session, unused).await.is_ok();
        self.end_trial(session).await;
        has_worked
    }
}

async fn unsubscribe(session: &mut Session, filters: Vec<String>) -> Result<(), String> {
    for filter in filters {
        session.queue(&Packet::Unsubscribe(Unsubscribe {
            packet_id: 1,
            user_properties: Vec::new(),
            filters: vec![filter.into()],
        }));
        while !matches!(session.take()?, Some(Incoming::Packet(Packet::UnsubAck(_)))) {
            session.fill().await?;
        }
    }
    Ok(())
}
