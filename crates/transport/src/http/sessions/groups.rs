//! `GET /v1/groups`: shared subscriptions with their members and waiting messages.

use axum::Json;
use axum::http::{HeaderMap, Uri};
use axum::response::IntoResponse;
use banyan_api::group::{Group, GroupMember, Groups, MEMBERS_LISTED_MAX};
use banyan_api::record::encode_base64url;
use banyan_core::state::{self, StateSnapshot};
use banyan_service::sessions::{Lag, group_lags};

use super::selection;
use crate::http::access::Caller;
use crate::http::extract::consistency;
use crate::http::respond::gzip;
use crate::http::respond::problem::Answer;
use crate::request::query::Query;

/// Default and maximum number of groups per page.
const LIMIT: usize = 200;

/// A page of groups.
pub(crate) async fn list(http: Caller, uri: Uri, headers: HeaderMap) -> Answer {
    let query = Query::parse(uri.query(), &["contains", "limit", "cursor", "consistency", "at_least"])?;
    let limit = query.number_up_to("limit", LIMIT)?.unwrap_or(LIMIT);
    let needle = query.needle("contains")?;
    let after = query.get("cursor").map(selection::cursor).transpose()?;
    let read = consistency::read(&http, &query).await?;
    let page = http.service.inspector().run(&read.snapshot, move |snapshot| -> Answer {
        let mut groups = snapshot.groups_after(after.as_deref()).filter(|group| {
            let shared = group.filter();
            needle.is_in(shared.group().as_bytes()) || needle.is_in(shared.filter().as_str().as_bytes())
        });
        let listed: Vec<_> = groups.by_ref().take(limit).collect();
        let last = listed.last().filter(|_| groups.next().is_some());
        let rows = listed.iter().zip(group_lags(snapshot, &listed)?);
        let page = Groups {
            revision: snapshot.revision,
            items: rows.map(|(group, lag)| render(snapshot, group, lag)).collect(),
            next: last.map(|last| encode_base64url(last.filter().as_bytes())),
        };
        Ok(Json(page).into_response())
    });
    let mut answer = page.await?;
    read.annotate(answer.headers_mut());
    Ok(gzip::if_accepted(&headers, answer))
}

fn render(snapshot: &StateSnapshot, group: &state::Group, lag: Lag) -> Group {
    let members = group.client_ids().map(|client_id| GroupMember {
        client_id: String::from_utf8_lossy(client_id).into_owned(),
        node: snapshot
            .session(client_id)
            .and_then(|session| Some(session.connection?.node_id)),
        qos: group.qos_of(client_id).unwrap_or(0),
        unacknowledged: group.unacknowledged(client_id),
    });
    Group {
        group: group.filter().group().to_owned(),
        filter: group.filter().filter().as_str().to_owned(),
        member_count: group.len(),
        members: members.take(MEMBERS_LISTED_MAX).collect(),
        waiting_messages: lag.messages,
        waiting_is_partial: lag.is_partial,
    }
}
