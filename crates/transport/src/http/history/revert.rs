//! `POST /v1/history/revert`: proposes the differences between an earlier state and the present one.

use axum::Json;
use axum::response::IntoResponse;
use banyan_api::past::RevertRequest;
use banyan_api::timestamp::parse_time;
use banyan_core::command::Revert;
use banyan_core::state::Outcome;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_runtime::blocking;
use banyan_service::Consistency;
use banyan_service::read::past::{Comparison, Moment, Target};

use crate::http::access::Caller;
use crate::http::extract::json::JsonBody;
use crate::http::respond::problem::{Answer, Failure};

pub(crate) async fn post(http: Caller, body: JsonBody<RevertRequest>) -> Answer {
    let request = body.read().await?;
    let mut empty = Revert {
        filter: TopicFilter::parse(&request.filter)?,
        unchanged_since: 0,
        publisher: http.publisher(),
        topics: Vec::new(),
    };
    http.authorize(&empty.clone().into())?;
    // It holds up to a packet of values for a long time, as a stream does.
    let _stream_permit = http.list_streams.try_take(&http.access).ok_or(banyan_budget::Busy)?;
    let target = Target {
        filter: empty.filter.clone(),
        moment: moment_of(&request, http.service.now_us())?,
        unchanged_since: request.unchanged_since,
        after: request.after.as_deref().map(TopicName::parse).transpose()?,
        is_dry_run: request.dry_run,
    };
    let now = http.service.reader().read(Consistency::Linearizable).await?;
    let mut comparison = Box::new(Comparison::begin(
        &now,
        target,
        http.service.log_time_us(),
        http.service.control_names(),
    )?);
    empty.unchanged_since = comparison.unchanged_since();
    while !comparison.is_complete() {
        let permit = http.service.budgets().pages.take(&http.access).await;
        comparison = blocking::run_in_background(move || comparison.compare_chunk().map(|()| comparison)).await?;
        drop(permit);
        while let Some(topics) = comparison.next_step(http.settings.packet_bytes_max as usize) {
            let outcome = http
                .write(Revert {
                    topics,
                    ..empty.clone()
                })
                .await?;
            let Outcome::Reverted(counts) = outcome else {
                return Err(Failure::of_outcome(&outcome));
            };
            comparison.count(&counts);
        }
    }
    let mut answer = comparison.into_answer();
    match request.dry_run {
        // The answer has values, and the rules may have changed meanwhile.
        true => http.authorize(&empty.into())?,
        false => answer.topics.clear(),
    }
    Ok(Json(answer).into_response())
}

fn moment_of(request: &RevertRequest, now_us: u64) -> Result<Moment, Failure> {
    match (request.to, &request.to_time) {
        _ if request.unchanged_since.is_none() && !request.dry_run => Err(Failure::body(
            r#"unchanged_since is missing. Send the request with "dry_run":true first, and use the revision of its answer."#,
        )),
        (Some(revision), None) => Ok(Moment::Revision(revision)),
        (None, Some(time)) => parse_time(time.to_string().trim_matches('"'), now_us)
            .map(Moment::Time)
            .map_err(|advice| Failure::body(format!("to_time: {advice}."))),
        _ => Err(Failure::body("Give either to or to_time.")),
    }
}
