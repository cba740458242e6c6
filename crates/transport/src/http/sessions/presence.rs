//! `/v1/presence`

use axum::Json;
use axum::response::IntoResponse;
use banyan_api::definition::Kind;
use banyan_api::presence::PresenceSettings;
use banyan_api::problem::ProblemKind;
use banyan_core::command::{Presence, SetPresence};
use banyan_core::limits::{CLIENT_ID_BYTES_MAX, TOPIC_BYTES_MAX};
use banyan_core::state::{Outcome, StateSnapshot};
use banyan_core::topic::TopicName;
use banyan_service::definitions::spelling;
use banyan_service::jobs::alerts::conflicts;

use crate::http::access::Caller;
use crate::http::extract::consistency;
use crate::http::extract::json::JsonBody;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::{Answer, Failure};
use crate::request::message::refuse_reserved;
use crate::request::refuse_misspelled;

/// Leaves room for the longest identifier, of which each byte may be encoded as three.
const TEMPLATE_BYTES_MAX: usize = TOPIC_BYTES_MAX - 3 * CLIENT_ID_BYTES_MAX;

pub(crate) async fn get(http: Caller, target: RequestTarget) -> Answer {
    consistency::respond(&http, &target, |snapshot| {
        let presence = snapshot.presence().ok_or_else(|| {
            Failure::new(
                ProblemKind::PresenceOff,
                "Switch it on with PUT /v1/presence, or with `banyanctl presence set`.",
            )
        })?;
        Ok(Json(PresenceSettings {
            topic: presence.topic.to_string(),
            keep_s: presence.keep_s,
        }))
    })
    .await
}

pub(crate) async fn put(http: Caller, target: RequestTarget, body: JsonBody<PresenceSettings>) -> Answer {
    let presence = plan(&http, body, &http.service.reader().local()).await?;
    target.query()?;
    set(&http, Some(presence)).await
}

/// The setting that a `PUT` requests.
pub(in crate::http) async fn plan(
    http: &Caller,
    body: JsonBody<PresenceSettings>,
    state: &StateSnapshot,
) -> Result<Presence, Failure> {
    let PresenceSettings { topic, keep_s } = body.read().await?;
    let topic = TopicName::parse(&topic)?;
    refuse_reserved(&http.service, &topic)?;
    if !Presence::is_template(&topic) || topic.len() > TEMPLATE_BYTES_MAX {
        return Err(Failure::body(format!(
            "topic: write at most {TEMPLATE_BYTES_MAX} bytes, with %c, %u or %{{ATTRIBUTE}} as whole levels and no other %, such as presence/%c or %{{tenant}}/%u/presence. No placeholder but %{{tenant}} can be the first level."
        )));
    }
    if keep_s == 0 {
        return Err(Failure::body("keep_s: write 1 or more."));
    }
    let presence = Presence { topic, keep_s };
    refuse_misspelled(spelling::of_presence(&presence))?;
    match (presence.filter()).and_then(|filter| conflicts::of_presence(state.definitions(), &filter)) {
        Some(detail) => Err(Failure::new(ProblemKind::UnsafeChange, detail)),
        None => Ok(presence),
    }
}

pub(crate) async fn delete(http: Caller) -> Answer {
    set(&http, None).await
}

async fn set(http: &Caller, presence: Option<Presence>) -> Answer {
    match http.write(SetPresence(presence)).await? {
        Outcome::Applied { revision, .. } => Ok(http.changed(revision, Kind::Presence, "").into_response()),
        other => Err(Failure::of_outcome(&other)),
    }
}
