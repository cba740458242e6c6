//! `/v1/sessions`: MQTT sessions and their waiting messages.

use std::cmp::Reverse;
use std::sync::Arc;

use axum::Json;
use axum::http::HeaderMap;
use axum::response::IntoResponse;
use banyan_api::session::{EndedSessions, Kicked, Session, Sessions, Subscription};
use banyan_core::command::Kick;
use banyan_core::limits::CLIENT_ID_BYTES_MAX;
use banyan_core::state::{self, Outcome};
use banyan_core::tenant::Qualified;
use banyan_core::topic::ViewFilter;
use banyan_service::clients::connections::{Found, Order};
use banyan_service::clients::selector::Selector;
use banyan_service::clients::sessions::{Lag, lags};
use bytes::Bytes;
use futures_util::future::try_join_all;

use super::selection::{Page, SELECTOR, Selection, qualified};
use crate::http::access::Caller;
use crate::http::extract::consistency;
use crate::http::extract::target::{NameRule, RequestTarget};
use crate::http::respond::problem::{Answer, Failure};
use crate::http::respond::{gzip, problem};

/// Number of sessions that are ended at a time, so that the writes of other clients get their turns.
const KICKS_MAX: usize = 100;

/// An invalid client identifier has no session.
const CLIENT_ID: NameRule = NameRule {
    is_encoded: true,
    is_valid: |id| (1..=CLIENT_ID_BYTES_MAX).contains(&id.len()) && !id.contains(char::is_control),
    refusal: problem::session_not_found,
};

/// A page of sessions: by client identifier, or those that are furthest behind, or those that send most.
pub(crate) async fn list(http: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    let query = target.query()?;
    let selection = Selection::of(&query)?;
    let order = query.get("order").unwrap_or("client_id");
    // Lags and rates change all the time, so their orders have no further pages.
    let conflict = match order {
        "client_id" => None,
        "lag" | "rate" if selection.after.is_some() => Some("cursor"),
        "lag" => selection.selector.network.map(|_| "address"),
        "rate" => (selection.is_connected == Some(false)).then_some("connected"),
        _ => return Err(Failure::parameter("order", "write client_id, lag or rate.")),
    };
    if let Some(name) = conflict {
        return Err(Failure::parameter(
            name,
            format_args!("cannot be combined with order={order}."),
        ));
    }
    let (service, read) = (&http.service, consistency::read(&http, &query).await?);
    let page = match order {
        "lag" => Page::default(),
        "rate" => selection.of_members(service, &read.snapshot, Order::Rate).await,
        _ => selection.page(service, &read.snapshot).await,
    };
    let (is_by_lag, sessions, ages) = (order == "lag", page.sessions, service.groups().ages());
    let rows = service.inspector().run(&read.snapshot, move |snapshot| {
        let sessions = if is_by_lag {
            selection.in_state(snapshot).collect()
        } else {
            sessions
        };
        let lags = lags(snapshot, &sessions, &ages)?;
        let mut rows: Vec<_> = sessions.into_iter().zip(lags).collect();
        if is_by_lag {
            rows.sort_by_key(|(_, lag)| Reverse((lag.messages, lag.oldest_us)));
            rows.truncate(selection.limit);
        }
        Ok::<_, Failure>(rows)
    });
    let rows = rows.await?;
    let (mut found, silent) = match page.connections {
        Some(connections) => connections,
        None => {
            let connections: Vec<_> = rows.iter().filter_map(|(session, _)| session.connection).collect();
            service.connections().some(&connections).await
        }
    };
    let items = rows.into_iter().map(|(session, lag)| {
        let found = session
            .connection
            .and_then(|connection| found.remove(&connection.fence));
        render(&read.snapshot, &session, lag, found)
    });
    let sessions = Sessions {
        revision: read.snapshot.revision,
        items: items.collect(),
        next: page.next,
        silent,
    };
    let mut answer = Json(sessions).into_response();
    read.annotate(answer.headers_mut());
    Ok(gzip::if_accepted(&headers, answer))
}

/// Ends a page of the selected sessions.
pub(crate) async fn kick_selected(http: Caller, target: RequestTarget) -> Answer {
    let query = target.query()?;
    // A script whose variable is not set must not end all sessions.
    if let Some(name) = SELECTOR.iter().find(|name| query.get(name) == Some("")) {
        return Err(Failure::parameter(name, "is empty; write a text, or leave it out."));
    }
    let selection = Selection::of(&query)?;
    if selection.selector == Selector::default() && selection.is_connected.is_none() {
        let advice = "missing. Select the sessions with prefix, contains, tenant, user, address or connected.";
        return Err(Failure::parameter("prefix", advice));
    }
    let is_dry_run = query.flag("dry_run", false)?;
    // A client may connect or leave between the selection and the end of its session.
    let is_about_connections = selection.is_connected.is_some() || selection.selector.network.is_some();
    let read = consistency::read(&http, &query).await?;
    let mut page = selection.page(&http.service, &read.snapshot).await;
    if !is_dry_run {
        let mut ended = Vec::new();
        for sessions in page.sessions.chunks(KICKS_MAX) {
            let kick = |session: &Arc<state::Session>| Kick {
                client_id: session.client_id.clone(),
                fence: is_about_connections.then(|| session.connection.map_or(0, |connection| connection.fence)),
            };
            let kicks: Vec<_> = sessions.iter().map(kick).collect();
            let outcomes = try_join_all(kicks.into_iter().map(|kick| http.write(kick))).await?;
            for (session, outcome) in sessions.iter().zip(outcomes) {
                match outcome {
                    Outcome::SessionChanged => ended.push(Arc::clone(session)),
                    Outcome::NotFound => {}
                    other => return Err(Failure::of_outcome(&other)),
                }
            }
        }
        page.sessions = ended;
    }
    let text = |session: &Arc<state::Session>| Qualified::of_bytes(&session.client_id).name.to_owned();
    let ended = EndedSessions {
        client_ids: page.sessions.iter().map(text).collect(),
        next: page.next,
        silent: page.connections.map(|(_, silent)| silent).unwrap_or_default(),
    };
    Ok(Json(ended).into_response())
}

/// One session with its subscriptions.
pub(crate) async fn show(http: Caller, target: RequestTarget) -> Answer {
    let query = target.query()?;
    let client_id = Bytes::from(qualified(&query, &target.name(&CLIENT_ID)?)?);
    let read = consistency::read(&http, &query).await?;
    let session = read
        .snapshot
        .session(&client_id)
        .ok_or_else(problem::session_not_found)?;
    let (sessions, ages) = ([Arc::clone(&session)], http.service.groups().ages());
    let lags = http
        .service
        .inspector()
        .run(&read.snapshot, move |snapshot| lags(snapshot, &sessions, &ages));
    let lag = lags.await?.pop();
    let found = match session.connection {
        Some(connection) => http.service.connections().one(connection).await,
        None => None,
    };
    let mut rendered = render(&read.snapshot, &session, lag.unwrap_or_default(), found);
    rendered.subscriptions.extend(subscriptions(&session));
    rendered
        .subscriptions
        .sort_by(|one, other| one.filter.cmp(&other.filter));
    let mut answer = Json(rendered).into_response();
    read.annotate(answer.headers_mut());
    Ok(answer)
}

/// Ends a session and its connection.
pub(crate) async fn kick(http: Caller, target: RequestTarget) -> Answer {
    let client_id = Bytes::from(qualified(&target.query()?, &target.name(&CLIENT_ID)?)?);
    match http.write(Kick::of(client_id)).await? {
        Outcome::SessionChanged => Ok(Json(Kicked { kicked: true }).into_response()),
        Outcome::NotFound => Err(problem::session_not_found()),
        other => Err(Failure::of_outcome(&other)),
    }
}

fn render(snapshot: &state::StateSnapshot, session: &state::Session, lag: Lag, found: Option<Found>) -> Session {
    // The state takes a message that was sent unrecorded for one that waits.
    let in_flight = found
        .as_ref()
        .filter(|_| session.expiry_s > 0)
        .map(|found| found.in_flight);
    let in_flight = in_flight.map_or(session.in_flight.len(), usize::from);
    let lag_messages = (lag.messages).saturating_sub(in_flight.saturating_sub(session.in_flight.len()) as u64);
    let (connection, unstored_count, unstored) = found.map_or_else(Default::default, |found| {
        (Some(found.connection), found.unstored_count, found.unstored)
    });
    let never_expires = session.expiry_s == u32::MAX;
    let expires_at = session
        .disconnected_at_us
        .filter(|_| !never_expires)
        .map(|at| at.saturating_add(u64::from(session.expiry_s) * 1_000_000));
    let client = Qualified::of_bytes(&session.client_id);
    Session {
        client_id: client.name.to_owned(),
        tenant: client.tenant.map(str::to_owned),
        user: session
            .credential
            .as_ref()
            .map(|credential| credential.user.to_string()),
        connection,
        connected: session.connection.is_some(),
        node: session.connection.map(|connection| connection.node_id),
        since: session
            .connection
            .map(|connection| connection.since_us)
            .or(session.disconnected_at_us),
        expiry_s: (!never_expires).then_some(session.expiry_s),
        expires_at,
        has_will: session.has_will,
        subscription_count: session.subscriptions.len() + unstored_count,
        lag_messages,
        lag_is_partial: lag.is_partial,
        lag_s: lag.oldest_us / 1_000_000,
        in_flight,
        counts: (session.expiry_s > 0).then(|| banyan_service::counts::counts(&snapshot.counters_of(session))),
        subscriptions: unstored,
    }
}

fn subscriptions(session: &state::Session) -> Vec<Subscription> {
    let rows = session.subscriptions.values().map(|row| &row.subscription);
    rows.map(|subscription| Subscription {
        filter: subscription.filter.unqualified(),
        qos: subscription.options.qos,
        no_local: subscription.options.no_local,
        retain_as_published: subscription.options.retain_as_published,
        latest: subscription.latest,
        subscription_id: subscription.subscription_id,
        replaying: subscription.replay.is_some() && ViewFilter::of(subscription.filter.filter()).is_none(),
    })
    .collect()
}
