//! Who sends a request, and whether the rules permit it.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::Deref;
use std::sync::Arc;

use axum::Json;
use axum::body::{Body, HttpBody};
use axum::extract::{ConnectInfo, FromRequestParts, Request};
use axum::http::header::AUTHORIZATION;
use axum::http::request::Parts;
use axum::http::{Extensions, HeaderMap};
use axum::response::Response;
use banyan_api::definition::Kind;
use banyan_api::past::SettingChanged;
use banyan_api::problem::ProblemKind;
use banyan_budget::{PermitPool, PoolPermit};
use banyan_core::command::{ChangeSync, Command, Operation, RequestKey, Transaction};
use banyan_core::publisher;
use banyan_core::security::{ANONYMOUS, Action, ClusterRight};
use banyan_core::state::Outcome;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_runtime::net::Peer;
use banyan_security::{Access, Credentials, Login, LoginError, Permissions};
use banyan_service::Consistency;
use banyan_service::definitions::warnings;
use futures_util::StreamExt;

use super::Http;
use super::extract::target::TargetSyntax;
use super::respond::problem::{Answer, Failure};
use super::routes::RouteState;
use crate::request::audit::{Audit, CLUSTER_CHANGED, End, Route};
pub(super) use crate::request::failure::sentence;
use crate::request::{Requester, require_level, transaction};

/// The way in, for a node that requires credentials while nobody can create any.
const FIRST_ADMINISTRATOR: &str = "This node has allow_anonymous = false, and the cluster has no administrator yet. Create one on \
    the machine of a node, as root or the node's user: `banyanctl user recover admin --data-dir DIR` prints its password. DIR \
    is the setting data_dir.";

/// What a route needs before its handler runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Needs {
    /// No credentials are looked at.
    Nothing,
    /// The handler checks the rights: they depend on a topic or an account.
    ByHandler,
    /// A right over the cluster.
    Cluster(ClusterRight),
    /// The right `monitor`, except in the mode `observe`.
    Metrics,
}

/// The HTTP interface, for the client of one request.
#[derive(Clone)]
pub(super) struct Caller {
    http: Http,
    /// What the client may do.
    pub(super) access: Arc<Access>,
    /// The address of the client.
    pub(super) address: IpAddr,
    /// The `Idempotency-Key` of the request, on routes that support it.
    pub(super) key: Option<RequestKey>,
    /// The audit line of a request that may have one.
    pub(super) audit: Option<Arc<Audit>>,
    /// The name of a part of this node that acts as a client.
    internal_name: Option<Arc<str>>,
}

impl Deref for Caller {
    type Target = Http;

    fn deref(&self) -> &Http {
        &self.http
    }
}

impl FromRequestParts<RouteState> for Caller {
    type Rejection = !;

    async fn from_request_parts(parts: &mut Parts, state: &RouteState) -> Result<Self, Self::Rejection> {
        Ok(Self::of(&state.http, &parts.extensions))
    }
}

impl Caller {
    /// Takes a permit of `pool` for a response without an end, if the node also has the memory for it.
    pub(super) fn take_stream(&self, pool: &PermitPool) -> Option<PoolPermit> {
        /// Its task and its buffers.
        const STREAM_BYTES: usize = 16 * 1024;
        let permit = pool.try_take(&self.access)?;
        self.service.budgets().memory.admits(STREAM_BYTES).then_some(permit)
    }

    /// The client of the request with `extensions`, after [`authorize`].
    pub(super) fn of(http: &Http, extensions: &Extensions) -> Self {
        let access = extensions.get::<Arc<Access>>().cloned();
        Self {
            http: http.clone(),
            access: access.unwrap_or_else(Access::nobody),
            address: address_of(extensions),
            key: extensions.get().copied(),
            audit: extensions.get().cloned(),
            internal_name: None,
        }
    }

    /// A part of this node, with all rights.
    pub(super) fn internal(http: &Http, name: &str) -> Self {
        Self {
            http: http.clone(),
            access: Access::free(),
            address: Ipv4Addr::LOCALHOST.into(),
            key: None,
            audit: None,
            internal_name: Some(name.into()),
        }
    }

    /// The name of the user.
    pub(super) fn user(&self) -> Option<Arc<str>> {
        self.internal_name.clone().or_else(|| self.access.user())
    }

    /// A copy for a stream, which outlives the audit line of its request.
    pub(super) fn for_stream(&self) -> Self {
        Self {
            audit: None,
            ..self.clone()
        }
    }

    /// The name under which writes are stored.
    pub(super) fn publisher(&self) -> bytes::Bytes {
        match self.user() {
            Some(user) => publisher::sign(user.as_bytes(), Some(&user)),
            None => bytes::Bytes::from_static(ANONYMOUS.as_bytes()),
        }
    }

    /// Checks that the client may do `action` with `topic`, before the state is read: the answer must not tell whether the
    /// topic exists.
    pub(super) fn require(&self, action: Action, topic: &TopicName) -> Result<(), Failure> {
        let required = self.access.require_topic(action, topic);
        required.map_err(|refused| Failure::refused(&self.access, &refused))
    }

    /// Checks `right` by the latest rules of the cluster, which this node may not have yet. For actions that are no writes, so that apply
    /// does not check them again.
    pub(super) async fn require_latest(&self, right: ClusterRight) -> Result<(), Failure> {
        let caught_up = self.service.reader().read(Consistency::Linearizable).await;
        caught_up.map_err(|error| Failure::unavailable(&format!("{error}. Nothing was changed; try again.")))?;
        let required = self.access.require(right);
        required.map_err(|refused| Failure::refused(&self.access, &refused))
    }

    /// Refuses a client without credentials that may read nothing of `filter`.
    pub(super) fn require_some(&self, filter: Option<&TopicFilter>) -> Result<(), Failure> {
        let required = self.access.require_some(filter);
        required.map_err(|refused| Failure::refused(&self.access, &refused))
    }

    /// As [`require_some`](Self::require_some), for each of `filters`.
    pub(super) fn require_some_of_each(&self, filters: &[TopicFilter]) -> Result<(), Failure> {
        match filters {
            [] => self.require_some(None),
            _ => filters.iter().try_for_each(|filter| self.require_some(Some(filter))),
        }
    }

    /// Authorizes `operation` without carrying it out.
    pub(super) fn authorize(&self, operation: &Operation) -> Result<(), Failure> {
        let authorized = self.access.authorize(operation).map(drop);
        authorized.map_err(|refused| Failure::refused(&self.access, &refused))
    }

    /// Carries out `operation` and waits for its outcome.
    pub(super) async fn write(&self, operation: impl Into<Operation>) -> Result<Outcome, Failure> {
        self.write_with_key(operation.into(), self.key).await
    }

    /// Carries out an `operation` that sets or deletes a definition. The answer is the same for all kinds of definitions.
    pub(super) async fn define(
        &self,
        operation: impl Into<Operation>,
        kind: Kind,
        name: &str,
        not_found: fn() -> Failure,
    ) -> Result<Json<SettingChanged>, Failure> {
        match self.write(operation).await? {
            Outcome::Applied { revision, .. }
            | Outcome::Deleted { revision }
            | Outcome::Unchanged { revision }
            | Outcome::DefaultsChanged { revision } => Ok(self.changed(revision, kind, name)),
            Outcome::NotFound => Err(not_found()),
            other => Err(Failure::of_outcome(&other)),
        }
    }

    /// The answer to a change of the definition `name` at `revision`.
    pub(super) fn changed(&self, revision: u64, kind: Kind, name: &str) -> Json<SettingChanged> {
        let warnings = self.warnings(kind, name);
        Json(SettingChanged { revision, warnings })
    }

    /// The warnings about the definition `name`, as this node has applied it.
    pub(super) fn warnings(&self, kind: Kind, name: &str) -> Vec<String> {
        warnings::of(&self.service.reader().local(), kind, name)
    }

    /// As [`write`](Self::write), for one of several operations of a request.
    pub(super) async fn write_with_key(
        &self,
        operation: Operation,
        key: Option<RequestKey>,
    ) -> Result<Outcome, Failure> {
        let command = Command::from(operation).with_key(key);
        require_level(&self.service, command.operation.need()).await?;
        let pending = self.audit.as_ref().map(|audit| audit.begin(&command.operation));
        let written = self.service.writer().write(&self.access, command).await;
        pending.into_iter().for_each(|pending| pending.reply(&written));
        written.map_err(|error| Failure::not_written(&self.access, error))
    }

    /// Carries out `transaction` and waits for its outcome.
    pub(super) async fn transact(&self, transaction: Transaction) -> Result<Outcome, Failure> {
        let committed = transaction::commit(&self.requester(), transaction, None, self.key).await;
        committed.map_err(|error| Failure::not_written(&self.access, error))
    }

    /// Carries out `change` and waits for its outcome.
    pub(super) async fn change_sync(&self, change: ChangeSync) -> Result<Outcome, Failure> {
        let pending = self.audit.as_ref().map(|audit| audit.begin(&change.clone().into()));
        let changed = self.service.writer().change_sync(&self.access, change).await;
        pending.into_iter().for_each(|pending| pending.reply(&changed));
        changed.map_err(|error| Failure::not_written(&self.access, error))
    }

    /// Awaits `change` of members, leader, drains or time. `text` describes it in the audit line; `None` for a dry run.
    pub(super) async fn change_cluster<T, E: Into<Failure>>(
        &self,
        text: Option<String>,
        change: impl Future<Output = Result<T, E>>,
    ) -> Result<T, Failure> {
        let audited = self.audit.as_ref().zip(text);
        let pending = audited.map(|(audit, text)| audit.begin_change(CLUSTER_CHANGED, text));
        let changed = change.await.map_err(Into::into);
        let end = match &changed {
            Ok(_) => End::done(None),
            Err(failure) if failure.0.kind() == Some(ProblemKind::OutcomeUnknown) => End::Unknown,
            Err(_) => End::Failed,
        };
        if let Some(pending) = pending {
            pending.end(end);
        }
        changed
    }

    /// The client, for requests that MQTT has too.
    pub(super) fn requester(&self) -> Requester {
        Requester {
            service: self.service.clone(),
            access: Arc::clone(&self.access),
            publisher: self.publisher(),
            audit: self.audit.clone(),
            packet_bytes_max: self.settings.packet_bytes_max,
        }
    }
}

/// The kinds of long responses whose access is checked in a way of their own.
#[derive(Clone, Copy)]
pub(super) enum Streaming {
    /// The handler follows changes of the rules itself, if it streams at all.
    Plain,
    /// Likewise, and `feed=eventsource` may come with the parameter `access_token`.
    EventSource,
    /// The response is read with the rights of its beginning, and aborted when the access ends.
    WithFirstRights,
}

/// Checks that `request` may pass to the handler of its route, and adds the access and the audit line to it. `None` if the route needs nothing.
pub(super) async fn authorize(
    http: &Http,
    needs: Needs,
    streaming: Streaming,
    url_token: Option<String>,
    request: &mut Request,
) -> Result<Option<Authorized>, Failure> {
    if needs == Needs::Nothing {
        return Ok(None);
    }
    let peer = request.extensions().get::<Peer>();
    let login = Login {
        credentials: match &url_token {
            Some(token) => Credentials {
                user: None,
                password: Some(token.clone().into_bytes()),
            },
            None => presented(request.headers()),
        },
        client_id: None,
        address: address_of(request.extensions()),
        certificate: peer.and_then(|peer| peer.certificate.clone()),
        is_exposed: peer.is_some_and(|peer| peer.is_exposed),
        page: request.extensions().get().cloned(),
    };
    let access = admit(http, needs, &login).await?;
    if url_token.is_some() && !access.only_reads() {
        return Err(Failure::parameter(
            "access_token",
            "its rules allow more than read. URLs end up in logs and histories: make a token that only reads.",
        ));
    }
    let is_read = request.method().is_safe();
    // A backup is a read.
    let audit = (!is_read || needs == Needs::Cluster(ClusterRight::Admin))
        .then(|| Audit::new(&access, Route::Http(request.method().clone(), request.uri().clone())));
    if let Some(audit) = &audit {
        request.extensions_mut().insert(Arc::clone(audit));
    }
    let authorized = Authorized {
        access,
        audit,
        needs,
        is_read,
        streaming,
    };
    authorized.authorize()?;
    request.extensions_mut().insert(Arc::clone(&authorized.access));
    Ok(Some(authorized))
}

/// A request that has passed [`authorize`].
pub(super) struct Authorized {
    access: Arc<Access>,
    audit: Option<Arc<Audit>>,
    needs: Needs,
    is_read: bool,
    streaming: Streaming,
}

impl Authorized {
    fn authorize(&self) -> Result<(), Failure> {
        let authorized = match self.needs {
            Needs::Nothing | Needs::ByHandler => Ok(()),
            Needs::Cluster(right) => self.access.require(right),
            Needs::Metrics => self.access.require_metrics(),
        };
        authorized.map_err(|refused| Failure::refused(&self.access, &refused))
    }

    /// Checks that the client may still receive `response`.
    pub(super) fn confirm(self, response: Response) -> Answer {
        if let Some(audit) = &self.audit {
            audit.set_status(response.status().as_u16());
        }
        if self.is_read {
            // The answer may have waited for a later state, and its rules. If they end this access, topics are missing in it.
            if let Permissions::Ended(ended) = self.access.permissions() {
                return Err(Failure::refused(&self.access, &ended.into()));
            }
            self.authorize()?;
        }
        Ok(
            match matches!(self.streaming, Streaming::WithFirstRights) && response.body().size_hint().exact().is_none()
            {
                true => response.map(|body| until_ended(body, self.access)),
                false => response,
            },
        )
    }
}

/// Aborts `body` when `access` has ended.
fn until_ended(body: Body, access: Arc<Access>) -> Body {
    Body::from_stream(body.into_data_stream().map(move |chunk| match access.permissions() {
        Permissions::Ended(ended) => Err(axum::Error::new(ended)),
        Permissions::Unrestricted | Permissions::Limited(_) => chunk,
    }))
}

/// `access_token` of a feed for `EventSource`, which cannot send headers. No other request may have its credentials in the URL.
pub(super) fn token_in_url(request: &Request, syntax: &TargetSyntax) -> Result<Option<String>, Failure> {
    let has_token = |query: &str| query.split('&').any(|pair| pair.starts_with("access_token="));
    let uri = request.uri();
    if request.headers().contains_key(AUTHORIZATION) || !uri.query().is_some_and(has_token) {
        return Ok(None);
    }
    let query = syntax.query(uri)?;
    match query.get("feed") {
        Some("eventsource") => Ok(query.get("access_token").map(str::to_owned)),
        _ => Err(Failure::parameter(
            "access_token",
            "works only with feed=eventsource. Send the header Authorization instead.",
        )),
    }
}

fn address_of(extensions: &Extensions) -> IpAddr {
    let peer = extensions.get::<ConnectInfo<SocketAddr>>();
    peer.map_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED), |ConnectInfo(peer)| peer.ip())
}

fn presented(headers: &HeaderMap) -> Credentials {
    let header = headers.get(AUTHORIZATION);
    // Other bytes prove nothing either.
    let credentials = header.map(|header| Credentials::from_authorization(header.to_str().unwrap_or("?")));
    credentials.unwrap_or_default()
}

async fn admit(http: &Http, needs: Needs, login: &Login) -> Result<Arc<Access>, Failure> {
    let is_monitoring = matches!(needs, Needs::Cluster(ClusterRight::Monitor) | Needs::Metrics);
    let unavailable = |reason: String| Failure::unavailable(&reason);
    http.service
        .readiness()
        .check_state(is_monitoring)
        .map_err(unavailable)?;
    if !is_monitoring {
        http.service.readiness().wait_for_floor().await.map_err(unavailable)?;
    }
    let authenticator = http.service.authenticator();
    let admitted = match authenticator.admit_now(login) {
        Some(admitted) => admitted,
        None => Box::pin(authenticator.admit_later(login)).await,
    };
    admitted.map_err(|diagnosis| {
        let error = diagnosis.error;
        let kind = match error {
            LoginError::Invalid | LoginError::ClientId | LoginError::Suspended => ProblemKind::InvalidCredentials,
            LoginError::Required => ProblemKind::CredentialsRequired,
            LoginError::Page => return Failure::new(ProblemKind::OriginNotAllowed, sentence(&diagnosis.for_client())),
            LoginError::TooManyAttempts => ProblemKind::TooManyRequests,
            LoginError::Unavailable => return Failure::unavailable(&error.to_string()),
        };
        let needs_first =
            authenticator.requires_credentials() && authenticator.rules().directory().administrators().is_empty();
        let detail = match (authenticator.is_waiting(), needs_first) {
            (true, _) => {
                "The first administrator of this new cluster is being created; try again when the node is ready."
                    .to_owned()
            }
            (false, true) => format!("{} {FIRST_ADMINISTRATOR}", sentence(&error)),
            (false, false) => sentence(&error),
        };
        Failure::new(kind, detail)
    })
}
