//! Commands that a connection proposes to the cluster, and how it handles the results.

use std::io;
use std::time::Duration;

use banyan_budget::Permit;
use banyan_core::cause::Cause;
use banyan_core::command::{Command, Connect, Event, Operation, Redirect, Sender};
use banyan_core::state::Outcome;
use banyan_core::topic::{Reserved, SubscriptionFilter};
use banyan_mqtt::codec;
use banyan_mqtt::connection::effect::{
    Authenticated, Effect, ProposeResult, RegisterResult, Registered, SubscribeResult, Token,
};
use banyan_mqtt::reason::ReasonCode;
use banyan_security::{Admitted, Credentials, Ended, Login, LoginError, Refused};
use banyan_service::clients::{ClientInfo, Driver, Outbox};
use banyan_service::jobs::local_node::LocalNode;
use banyan_service::write::events::Route;
use banyan_service::{Completion, Connecting, ProposeError, Reply, RequestId};
use bytes::Bytes;

use super::held::Decided;
use super::session_requests::SessionRequest;
use super::task::Task;

impl Task {
    pub(super) fn carry_out(&mut self) {
        self.write.prepare();
        let mut effects = std::mem::take(&mut self.effects);
        for effect in effects.drain(..) {
            if !matches!(
                effect,
                Effect::Send(_) | Effect::Propose { .. } | Effect::PublishEvent(_)
            ) {
                self.driver.rouse();
            }
            match effect {
                Effect::Send(_) | Effect::Unreported(_) if self.is_cut() => {}
                Effect::Unreported(detail) => self.on_unreported(&detail),
                Effect::Send(packet) => codec::encode(&packet, self.connection.version(), &mut self.write.bytes),
                Effect::Authenticated(authenticated) => self.connect(authenticated),
                Effect::Renew(token) => self.renew(token),
                Effect::Propose { token, command } => self.propose(token, command),
                Effect::Transact { token, sender, request } => self.begin_transaction(token, sender, *request),
                Effect::PublishEvent(event) => self.publish_event(event),
                Effect::Subscribe(request) => {
                    let filters = request.subscriptions.iter().map(|new| &new.filter);
                    filters.for_each(|filter| self.observe_filter(filter));
                    self.access.charge_subscribe(request.subscriptions.len());
                    self.keep_rate();
                    self.request_subscribe(request);
                }
                Effect::Unsubscribe { token, filters } => self.request_unsubscribe(token, filters),
                Effect::Acknowledged { packet_id, kind } => {
                    if let Some(driver) = self.driver.get_mut() {
                        driver.acknowledge(packet_id, kind);
                    }
                }
                Effect::Refused { packet_id, reason } => {
                    if let Some(driver) = self.driver.get_mut() {
                        driver.refuse(packet_id, &reason, &self.connection);
                    }
                }
                Effect::Close(disconnect) => {
                    self.leave(disconnect, None);
                    self.close();
                }
            }
        }
        // Handling an effect may have added new ones. Reuse the allocation of the old list if the new one is empty.
        if self.effects.is_empty() {
            self.effects = effects;
        } else {
            self.carry_out();
        }
    }

    fn observe_filter(&self, filter: &SubscriptionFilter) {
        self.access.observe_filter(filter);
        let text = filter.filter().as_str();
        if let Err(Reserved::Unlisted(_)) = self.service.ordinary_roots().check(text) {
            self.settings.refusals.idle_filter(self.connection.client_id(), text);
        }
    }

    fn propose(&mut self, token: Token, command: Command) {
        match self.keyed(command) {
            Ok(command) => {
                let completion = Completion::connection(&self.answers, RequestId::Packet(token));
                self.service.writer().propose(&self.access, command, completion);
                self.keep_rate();
            }
            Err(error) => {
                let result = ProposeResult::Invalid(error.to_string());
                self.connection.on_outcome(token, result, &mut self.effects);
            }
        }
    }

    /// Publishes an event of QoS 0, whose publisher gets no answer.
    fn publish_event(&mut self, mut event: Event) {
        banyan_core::control::take_write_id(&mut event.metadata);
        let events = self.service.events();
        let route = events.route(&event.topic);
        if route == Route::Log {
            let (token, command) = self.connection.log_event(event.clone());
            self.logged_events.push_back((token, event));
            return self.propose(token, command);
        }
        if route == Route::Direct && self.connection.has_pending_writes() && events.can_log() {
            let (token, command) = self.connection.queue_event(event);
            return self.propose(token, command);
        }
        let after = *self.events_after.get_or_insert_with(|| events.applied_revision());
        // One that the rules do not permit is dropped, and recorded.
        if events.publish_by(route, &self.access, event, after).is_err()
            && let Some(driver) = self.driver.get()
        {
            driver.outbox().activity().refusals += 1;
        }
        self.keep_rate();
    }

    /// Delivers the event of `token` if it has certainly not entered the log. Not once the log works again: the event would follow
    /// later ones.
    fn deliver_unless_logged(&mut self, token: Token, reply: &Reply) {
        let at = self.logged_events.iter().position(|(other, _)| *other == token);
        let Some((_, event)) = at.and_then(|at| self.logged_events.remove(at)) else {
            return;
        };
        if self.logged_events.is_empty() {
            // An idle connection holds no memory for them.
            self.logged_events.shrink_to_fit();
        }
        let events = self.service.events();
        if matches!(reply, Err(ProposeError::Unavailable(_) | ProposeError::Full(_))) && events.is_log_down() {
            let _ = events.publish_by(Route::Log, &self.access, event, events.applied_revision());
        }
    }

    /// Handles the outcome of a message that the client has published.
    pub(super) fn on_outcome(&mut self, token: Token, reply: Reply) {
        self.events_after = None;
        self.deliver_unless_logged(token, &reply);
        if matches!(reply, Ok(Outcome::Superseded { .. })) {
            let client_id = self.connection.qualified_client_id();
            self.service.disconnects().recorder().record_late(&client_id);
        }
        let result = match reply {
            Err(ProposeError::Refused(Refused::Ended(ended))) => return self.end_access(ended),
            Err(ProposeError::Refused(refused)) => ProposeResult::Denied(refused.to_string()),
            Ok(outcome) => ProposeResult::Outcome(outcome),
            Err(ProposeError::Unavailable(reason)) => ProposeResult::Unavailable(reason),
            Err(ProposeError::Full(reason)) => ProposeResult::Full(reason.to_string()),
            Err(ProposeError::Unknown(reason)) => ProposeResult::Unknown(reason),
        };
        self.connection.on_outcome(token, result, &mut self.effects);
    }

    /// Proposes `operation` on behalf of this connection.
    pub(super) fn request(&mut self, operation: Operation, request: SessionRequest) {
        self.release_progress(None);
        if matches!(operation, Operation::Subscribe(_) | Operation::Unsubscribe(_))
            && let Some(driver) = self.driver.get_mut()
            && let Some(progress) = driver.progress_before_change(&mut self.connection)
        {
            self.request(progress.into(), SessionRequest::Progress(None));
        }
        let fence = self.driver.outbox().map(Outbox::id);
        let command = Command {
            sender: fence.map(|fence| Sender { fence, packet_id: None }),
            operation,
            key: None,
        };
        let number = self.session_requests.insert(request);
        self.service.writer().propose(
            &self.access,
            command,
            Completion::connection(&self.answers, RequestId::Session(number)),
        );
    }

    /// Gives a client that is about to be redirected time to reconnect before its will is published, if the settings allow that.
    pub(super) fn delay_will(&mut self) {
        let will_grace_s = self.settings.will_grace_s;
        if will_grace_s > 0 && self.driver.is_attached() {
            self.request(Redirect { will_grace_s }.into(), SessionRequest::Redirect);
        }
    }

    /// Handles the result of a proposed operation.
    ///
    /// # Errors
    /// The state could not be read.
    pub(super) fn on_answer(&mut self, number: u64, reply: Reply) -> io::Result<()> {
        let Some(request) = self.session_requests.remove(number) else {
            return Ok(());
        };
        match (request, reply) {
            (SessionRequest::Connect(connecting, authenticated, _permit), reply) => {
                return self.connected(connecting, &authenticated, reply);
            }
            (_, Ok(Outcome::Fenced)) => self.end(ReasonCode::SessionTakenOver, ""),
            (_, Ok(Outcome::TooLate)) => self.end(ReasonCode::ServerBusy, "not committed in time; connect again"),
            (SessionRequest::Progress(_permit), Ok(_)) => {
                if let Some(driver) = self.driver.get_mut() {
                    driver.committed(&mut self.connection, &mut self.effects, &mut self.write.bytes);
                }
                self.carry_out();
            }
            (SessionRequest::Subscribe(request, received), Ok(_)) => self.subscribed(request, received),
            (SessionRequest::Subscribe(request, _), Err(ProposeError::Unavailable(reason))) => {
                let result = SubscribeResult::Unavailable(reason);
                self.connection.on_subscribed(request.token, result, &mut self.effects);
            }
            (SessionRequest::SubscribeAnew(request), Ok(_)) => self.subscribed_anew(request),
            (SessionRequest::Unsubscribe(token), Ok(_)) => {
                let unsubscribed = self.unsubscribed(token);
                unsubscribed.map_err(|error| io::Error::other(error.to_string()))?;
            }
            (SessionRequest::Redirect, Ok(_)) => {}
            (SessionRequest::Lost, Ok(_)) => {
                let read = self.driver.get().map_or(Ok(()), Driver::read_assigned);
                read.map_err(|error| io::Error::other(error.to_string()))?;
            }
            (_, Err(ProposeError::Refused(Refused::Ended(ended)))) => self.end_access(ended),
            // It is unknown whether the state has changed, and it may lack acknowledgements.
            (_, Err(error)) => self.end(ReasonCode::ServerBusy, &error.to_string()),
        }
        Ok(())
    }

    fn end(&mut self, reason: ReasonCode, text: &str) {
        self.connection.on_shutdown(reason, text, &mut self.effects);
        self.carry_out();
    }

    fn end_access(&mut self, ended: Ended) {
        self.insight().cause.get_or_insert(Cause::AccessEnded);
        self.end(code_of(ended), &ended.to_string());
    }

    /// Checks the credentials and registers the client identifier.
    fn connect(&mut self, mut authenticated: Box<Authenticated>) {
        let login = self.login(&mut authenticated);
        let ready = self.service.readiness().check();
        if ready.is_ok()
            && let Some(permit) = self.settings.connect_permits.try_take()
            && let Some(admitted) = self.service.authenticator().admit_now(&login)
            && admitted
                .as_ref()
                .ok()
                .is_none_or(|access| access.charge_connect(Duration::ZERO).is_some())
        {
            return self.decided(match admitted {
                Ok(access) => Decided::Admitted(authenticated, access, permit),
                Err(diagnosis) => Decided::Refused(diagnosis),
            });
        }
        self.held = self
            .settings
            .held
            .hold(&self.service, &self.settings.connect_permits, authenticated, login);
        if self.held.is_none() {
            let reason = ready.err().unwrap_or_else(|| "too many clients wait".to_owned());
            self.close_without_connack(&reason);
        }
    }

    /// Takes the credentials out of a CONNECT.
    fn login(&self, authenticated: &mut Authenticated) -> Login {
        let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
        Login {
            credentials: Credentials {
                user: authenticated.user_name.take().as_ref().map(text),
                password: authenticated.password.take().map(Into::into),
            },
            client_id: Some(text(&authenticated.client_id)),
            address: self.peer.address.ip(),
            certificate: self.peer.certificate.clone(),
            is_exposed: self.peer.is_exposed,
            page: self.settings.page.clone(),
        }
    }

    /// Continues a held CONNECT, or AUTH: the node is ready and has checked the credentials, or the time has passed.
    pub(super) fn decided(&mut self, decided: Decided) {
        self.held = None;
        match decided {
            Decided::Admitted(authenticated, access, permit) => {
                self.access = access;
                self.register(authenticated, permit);
            }
            Decided::Unavailable(reason) => self.close_without_connack(&reason),
            Decided::Renewed(admitted) => self.renewed(admitted),
            Decided::TooFast(access) => {
                self.access = access;
                self.insight().cause = Some(Cause::Limit);
                self.close_without_connack("the user is far over the rate that its roles permit");
            }
            Decided::Refused(diagnosis) => {
                let detail = diagnosis.for_client();
                let (error, insight) = (diagnosis.error, self.insight());
                (insight.user, insight.detail) = (diagnosis.user, Some(diagnosis.reason));
                let reason = match error {
                    LoginError::Invalid => ReasonCode::BadUserNameOrPassword,
                    LoginError::Required | LoginError::Page | LoginError::Suspended => ReasonCode::NotAuthorized,
                    LoginError::ClientId => ReasonCode::ClientIdentifierNotValid,
                    LoginError::TooManyAttempts => ReasonCode::ConnectionRateExceeded,
                    LoginError::Unavailable => ReasonCode::ServerUnavailable,
                };
                self.refuse(reason, detail);
            }
        }
    }

    /// Checks a newer token of this client.
    fn renew(&mut self, token: Bytes) {
        let login = Login {
            credentials: Credentials {
                user: None,
                password: Some(token.into()),
            },
            client_id: Some(String::from_utf8_lossy(self.connection.client_id()).into_owned()),
            address: self.peer.address.ip(),
            certificate: None,
            is_exposed: self.peer.is_exposed,
            page: self.settings.page.clone(),
        };
        let service = self.service.clone();
        self.held = Some(Box::pin(async move {
            Decided::Renewed(service.authenticator().admit_later(&login).await)
        }));
    }

    fn renewed(&mut self, admitted: Admitted) {
        let renewed = admitted
            .map_err(|diagnosis| diagnosis.error)
            .and_then(|access| self.access.renew(&access));
        if renewed.is_ok() {
            self.forget_rules();
        }
        let error = renewed.err().map(|error| error.to_string());
        let result = error.as_deref().map_or(Ok(self.access.expires_at_us()), Err);
        self.connection.on_renewed(result, &mut self.effects);
        self.carry_out();
    }

    fn refuse(&mut self, reason: ReasonCode, detail: String) {
        let (result, now_ms) = (RegisterResult::Refused(reason, detail), self.now_ms());
        self.connection.on_registered(result, now_ms, &mut self.effects);
    }

    fn register(&mut self, mut authenticated: Box<Authenticated>, permit: Permit) {
        let credential = self.access.credential();
        if let Some(tenant) = credential.as_ref().and_then(|credential| credential.tenant.clone()) {
            self.connection.set_tenant(tenant);
            authenticated.client_id = self.connection.qualified_client_id().into();
        }
        let connect = Connect {
            client_id: authenticated.client_id.clone(),
            clean_start: authenticated.clean_start,
            expiry_s: authenticated.session_expiry_s,
            will: authenticated.will.clone(),
            credential,
            reads: self.access.readable(None).mark(),
        };
        let mut operation = Operation::from(connect);
        match (self.access.authorize(&operation), &mut operation) {
            (Ok(_), _) => {}
            (Err(Refused::Denied(_)), Operation::Connect(connect)) if self.settings.ignores_forbidden_wills => {
                connect.will = None;
            }
            (Err(refused), _) => return self.refuse(ReasonCode::NotAuthorized, format!("the will: {refused}")),
        }
        let connecting = self.service.clients().connecting(authenticated.client_id.clone());
        self.request(operation, SessionRequest::Connect(connecting, authenticated, permit));
    }

    /// Closes without a CONNACK, so that the client reconnects.
    fn close_without_connack(&mut self, reason: &str) {
        self.settings.held.log_closed(reason);
        let insight = self.insight();
        insight.cause.get_or_insert(Cause::Unavailable);
        insight.detail = Some(reason.to_owned());
        let now_ms = self.now_ms();
        self.connection
            .on_registered(RegisterResult::Unavailable, now_ms, &mut self.effects);
    }

    fn connected(&mut self, connecting: Connecting, authenticated: &Authenticated, reply: Reply) -> io::Result<()> {
        let registered = match reply {
            Ok(Outcome::Connected { fence, session_present }) => {
                if !session_present {
                    let reader = self.service.reader();
                    self.access
                        .observe_sessions(|credential| reader.local().session_count_of(credential));
                }
                self.attach(fence, session_present, authenticated)?.ok_or_else(|| {
                    self.insight().cause = Some(Cause::TakenOver);
                    "the client has connected again".to_owned()
                })
            }
            Ok(Outcome::NotOwner) => {
                connecting.resolve();
                let detail = "the session of this client identifier belongs to another user";
                self.refuse(ReasonCode::ClientIdentifierNotValid, detail.to_owned());
                return Ok(());
            }
            Ok(Outcome::TooManySessions { limit }) => {
                connecting.resolve();
                self.refuse(ReasonCode::QuotaExceeded, self.access.record_sessions(limit));
                return Ok(());
            }
            Ok(other) => Err(format!("unexpected outcome for CONNECT: {other:?}")),
            Err(ProposeError::Unknown(reason)) => {
                // Dropping `connecting` ends the connection if the state has registered it.
                self.close_without_connack(&reason);
                return Ok(());
            }
            Err(error) => Err(error.to_string()),
        };
        connecting.resolve();
        match registered {
            Ok(registered) => {
                let (result, now_ms) = (RegisterResult::Registered(registered), self.now_ms());
                self.connection.on_registered(result, now_ms, &mut self.effects);
                if let Some(driver) = self.driver.get() {
                    driver.outbox().activity().client = Some(ClientInfo {
                        address: self.peer.canonical_address(),
                        version: self.connection.version(),
                        keep_alive_s: self.connection.keep_alive_s(),
                    });
                }
            }
            Err(reason) => self.close_without_connack(&reason),
        }
        Ok(())
    }

    /// Attaches this connection, which the state has registered as `fence`. `None` if the client has connected again
    /// since.
    fn attach(
        &mut self,
        fence: u64,
        session_present: bool,
        authenticated: &Authenticated,
    ) -> io::Result<Option<Registered>> {
        let settings = &self.settings.delivery;
        let attached = self
            .service
            .clients()
            .attach(fence, session_present, authenticated, &self.access, settings);
        let attached = attached.map_err(|error| io::Error::other(error.to_string()))?;
        Ok(attached.map(|(driver, registered)| {
            driver.outbox().wake_with(self.news_waker.clone());
            self.driver.attach(driver);
            Registered {
                cluster_id: self.service.cluster_id(),
                time_us: self.service.log_time_us(),
                start_id: LocalNode::snapshot(&self.service).start_id(self.service.node_id()),
                expires_at_us: self.access.expires_at_us(),
                reply_topic: match self.connection.wants_reply_topic() {
                    true => self.access.reply_topic(),
                    false => None,
                },
                ..registered
            }
        }))
    }
}

/// The DISCONNECT reason for a client that may not do anything any more.
fn code_of(ended: Ended) -> ReasonCode {
    match ended {
        Ended::Revoked => ReasonCode::NotAuthorized,
        Ended::Expired => ReasonCode::MaximumConnectTime,
        Ended::Unproven => ReasonCode::AdministrativeAction,
    }
}
