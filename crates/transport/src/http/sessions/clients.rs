//! `/v1/sessions`: MQTT sessions and their waiting messages.

use std::cmp::Reverse;
use std::sync::Arc;

use axum::Json;
use axum::http::{HeaderMap, Uri};
use axum::response::IntoResponse;
use banyan_api::problem::ProblemKind;
use banyan_api::record::{decode_base64url, encode_base64url};
use banyan_api::session::{Kicked, Session, Sessions, Subscription};
use banyan_core::command::Kick;
use banyan_core::state::{self, Outcome, StateSnapshot};
use banyan_core::topic::ViewFilter;
use banyan_service::sessions::{Lag, lags};
use bytes::Bytes;

use crate::http::access::Caller;
use crate::http::extract::consistency;
use crate::http::respond::problem::{Answer, Failure};
use crate::http::respond::{gzip, problem};
use crate::request::query;
use crate::request::query::Query;

/// Path before the client identifier.
const PATH_PREFIX: &str = "/v1/sessions/";
/// Default and maximum number of sessions per page.
const LIMIT: usize = 1_000;

/// A page of sessions: by client identifier, or those that are furthest behind.
pub(crate) async fn list(http: Caller, uri: Uri, headers: HeaderMap) -> Answer {
    let query = Query::parse(
        uri.query(),
        &["contains", "order", "limit", "cursor", "consistency", "at_least"],
    )?;
    let limit = query.number_up_to("limit", LIMIT)?.unwrap_or(LIMIT);
    let needle = query.needle("contains")?;
    let after = query.get("cursor").map(cursor).transpose()?;
    let is_by_lag = match query.get("order") {
        None | Some("client_id") => false,
        Some("lag") if after.is_none() => true,
        Some("lag") => return Err(Failure::parameter("cursor", "cannot be combined with order=lag.")),
        Some(_) => return Err(Failure::parameter("order", "write client_id or lag.")),
    };
    let read = consistency::read(&http, &query).await?;
    let page = http.service.inspector().run(&read.snapshot, move |snapshot| {
        let sessions = sessions_after(snapshot, after.as_deref()).filter(|session| needle.is_in(&session.client_id));
        page(snapshot, sessions, limit, is_by_lag).map(|page| Json(page).into_response())
    });
    let mut answer = page.await?;
    read.annotate(answer.headers_mut());
    Ok(gzip::if_accepted(&headers, answer))
}

fn sessions_after(snapshot: &StateSnapshot, after: Option<&[u8]>) -> impl Iterator<Item = Arc<state::Session>> {
    let first = snapshot.sessions_after(after, LIMIT);
    std::iter::successors(Some(first), |chunk| {
        Some(snapshot.sessions_after(Some(&chunk.last()?.client_id), LIMIT))
    })
    .flatten()
}

/// The first `limit` of `sessions`. Lags change all the time, so their order has no further pages.
fn page(
    snapshot: &StateSnapshot,
    mut sessions: impl Iterator<Item = Arc<state::Session>>,
    limit: usize,
    is_by_lag: bool,
) -> Result<Sessions, Failure> {
    let count = if is_by_lag { usize::MAX } else { limit };
    let examined: Vec<_> = sessions.by_ref().take(count).collect();
    let last = examined.last().filter(|_| sessions.next().is_some());
    let mut rows: Vec<_> = examined.iter().zip(lags(snapshot, &examined)?).collect();
    if is_by_lag {
        rows.sort_by_key(|(_, lag)| Reverse((lag.messages, lag.oldest_us)));
        rows.truncate(limit);
    }
    Ok(Sessions {
        revision: snapshot.revision,
        items: rows.into_iter().map(|(session, lag)| render(session, lag)).collect(),
        next: last.map(|last| encode_base64url(&last.client_id)),
    })
}

/// The key after which a list of sessions or groups continues.
pub(crate) fn cursor(text: &str) -> Result<Vec<u8>, Failure> {
    decode_base64url(text).ok_or_else(|| Failure::new(ProblemKind::InvalidCursor, "Start again without a cursor."))
}

/// One session with its subscriptions.
pub(crate) async fn show(http: Caller, uri: Uri) -> Answer {
    let query = Query::parse(uri.query(), &["consistency", "at_least"])?;
    let client_id = client_id_of_path(&uri)?;
    let read = consistency::read(&http, &query).await?;
    let session = read
        .snapshot
        .session(&client_id)
        .ok_or_else(problem::session_not_found)?;
    let sessions = [Arc::clone(&session)];
    let lags = http
        .service
        .inspector()
        .run(&read.snapshot, move |snapshot| lags(snapshot, &sessions));
    let lag = lags.await?.pop();
    let mut rendered = render(&session, lag.unwrap_or_default());
    rendered.subscriptions = subscriptions(&session);
    let mut answer = Json(rendered).into_response();
    read.annotate(answer.headers_mut());
    Ok(answer)
}

/// Ends a session and its connection.
pub(crate) async fn kick(http: Caller, uri: Uri) -> Answer {
    Query::parse(uri.query(), &[])?;
    let client_id = client_id_of_path(&uri)?;
    match http.write(Kick { client_id }).await? {
        Outcome::SessionChanged => Ok(Json(Kicked { kicked: true }).into_response()),
        Outcome::NotFound => Err(problem::session_not_found()),
        other => Err(Failure::of_outcome(&other)),
    }
}

/// The rest of the path, percent-decoded once. An invalid client identifier has no session.
fn client_id_of_path(uri: &Uri) -> Result<Bytes, Failure> {
    let raw = uri.path().strip_prefix(PATH_PREFIX).unwrap_or_default();
    let decoded = query::percent_decode(raw).ok_or_else(problem::session_not_found)?;
    let is_legal = (1..=banyan_core::limits::CLIENT_ID_BYTES_MAX).contains(&decoded.len())
        && std::str::from_utf8(&decoded).is_ok_and(|text| !text.contains('\0'));
    if is_legal {
        Ok(Bytes::from(decoded))
    } else {
        Err(problem::session_not_found())
    }
}

fn render(session: &state::Session, lag: Lag) -> Session {
    let never_expires = session.expiry_s == u32::MAX;
    let expires_at = session
        .disconnected_at_us
        .filter(|_| !never_expires)
        .map(|at| at.saturating_add(u64::from(session.expiry_s) * 1_000_000));
    Session {
        client_id: String::from_utf8_lossy(&session.client_id).into_owned(),
        connected: session.connection.is_some(),
        node: session.connection.map(|connection| connection.node_id),
        since: session
            .connection
            .map(|connection| connection.since_us)
            .or(session.disconnected_at_us),
        expiry_s: (!never_expires).then_some(session.expiry_s),
        expires_at,
        has_will: session.has_will,
        subscription_count: session.subscriptions.len(),
        lag_messages: lag.messages,
        lag_is_partial: lag.is_partial,
        lag_s: lag.oldest_us / 1_000_000,
        in_flight: session.in_flight.len(),
        subscriptions: Vec::new(),
    }
}

fn subscriptions(session: &state::Session) -> Vec<Subscription> {
    let rows = session.subscriptions.values().map(|row| &row.subscription);
    rows.map(|subscription| Subscription {
        filter: subscription.filter.as_str().to_owned(),
        qos: subscription.options.qos,
        no_local: subscription.options.no_local,
        retain_as_published: subscription.options.retain_as_published,
        latest: subscription.latest,
        subscription_id: subscription.subscription_id,
        replaying: subscription.replay.is_some() && ViewFilter::of(subscription.filter.filter()).is_none(),
    })
    .collect()
}
