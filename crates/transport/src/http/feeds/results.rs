//! `GET /v1/objects?feed=…`: the result of a query, and then its changes.

use std::time::Duration;

use axum::http::HeaderMap;
use banyan_budget::Busy;
use banyan_service::objects::QueryError;
use banyan_service::objects::live::LiveQuery;
use tokio::time::Instant;

use super::changes;
use super::feed::{self, Ended, Format, RETRY};
use crate::http::access::Caller;
use crate::http::extract::consistency::{self, Freshness};
use crate::http::respond::gzip;
use crate::http::respond::problem::{Answer, Failure};
use crate::http::respond::stream::Writer;
use crate::request::objects;
use crate::request::query::Query;

/// Longest time until the first result, with the wait behind other scans.
const START_MAX: Duration = Duration::from_secs(45);

/// The requested format of the stream; `None` for a single answer.
pub(crate) fn format(query: &Query) -> Result<Option<Format>, Failure> {
    match query.get("feed") {
        None | Some("normal") => Ok(None),
        Some("continuous") => Ok(Some(Format::Lines)),
        Some("eventsource") => Ok(Some(Format::EventStream)),
        Some(_) => Err(Failure::parameter("feed", "write normal, continuous or eventsource.")),
    }
}

pub(crate) async fn respond(http: &Caller, query: &Query, headers: &HeaderMap, format: Format) -> Answer {
    match begin(http, query, format).await {
        // An `EventSource` never reconnects after an error.
        Err(failure) if format == Format::EventStream && failure.is_caused_by_node() => Ok(feed::connect_again()),
        answer => Ok(gzip::if_accepted(headers, answer?)),
    }
}

/// Waits for the first result, so that its failure has a status.
async fn begin(http: &Caller, query: &Query, format: Format) -> Answer {
    let read = consistency::read(http, query).await?;
    let (revision, freshness, mut annotations) = (read.snapshot.revision, read.freshness, HeaderMap::new());
    read.annotate(&mut annotations);
    drop(read);
    let stream_permit = changes::stream_permit(http, freshness)?;
    let mut live = objects::follow(&http.service, &http.access, query, revision).await?;
    let first = tokio::time::timeout(START_MAX, objects::next_update(&mut live, &http.access, || false)).await;
    let first = first.map_err(|_| Failure::of_query(&http.access, QueryError::Busy(Busy)))??;
    let mut response = feed::spawn(http, format, freshness, stream_permit, |http, writer| async move {
        run(&http, live, first, (format, freshness), &writer).await
    });
    response.headers_mut().extend(annotations);
    Ok(response)
}

async fn run(
    http: &Caller,
    mut live: LiveQuery,
    mut update: Vec<u8>,
    (format, freshness): (Format, Freshness),
    writer: &Writer,
) -> Result<!, Ended> {
    let frame = |mut json: Vec<u8>| match format {
        Format::Lines => {
            json.push(b'\n');
            json
        }
        Format::EventStream => [b"data: ", &json[..], b"\n\n"].concat(),
    };
    if format == Format::EventStream {
        writer.write(RETRY.to_vec()).await?;
    }
    loop {
        // The memory of the query includes its update.
        live.while_sending(writer.write_patiently(frame(update))).await?;
        let heartbeat_at = Instant::now() + http.settings.heartbeat;
        let is_heartbeat_due = || Instant::now() >= heartbeat_at && freshness.is_met(http);
        update = match objects::next_update(&mut live, &http.access, is_heartbeat_due).await {
            Ok(update) => update,
            Err(failure) => {
                drop(live);
                writer.write(frame(objects::failed(failure))).await?;
                return Err(Ended::Done);
            }
        };
    }
}
