//! `GET /v1/messages`: a sample of the messages that a subscriber receives from now on, as NDJSON.

use std::time::Duration;

use axum::http::HeaderMap;
use banyan_api::messages::{MessageCounts, RATE_DEFAULT, RATE_MAX};
use banyan_api::problem::ProblemKind;
use banyan_budget::SMALL_BYTES_MAX;
use banyan_core::topic::TopicFilter;
use banyan_runtime::{blocking, tasks};
use banyan_security::{Permissions, Readable};
use banyan_service::read::feeds::Tap;
use banyan_service::read::record;
use tokio::time::Instant;

use super::feed::{self, Format};
use crate::http::access::Caller;
use crate::http::extract::consistency::Freshness;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::{Answer, Failure};
use crate::http::respond::render::Shown;
use crate::http::respond::stream::Writer;
use crate::http::respond::{gzip, render, stream};

/// The period of `rate` and of the counts.
const PERIOD: Duration = Duration::from_secs(1);

/// Streams messages until the client disconnects, its rights change, or the node drains, stops or is outdated.
pub(crate) async fn get(http: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    let query = target.query()?;
    let mut filters = query.filters()?;
    if filters.is_empty() {
        filters.push(TopicFilter::parse("#")?);
    }
    http.require_some_of_each(&filters)?;
    let rate = query.number_up_to("rate", RATE_MAX)?.unwrap_or(RATE_DEFAULT);
    let shown = query.shown(query.flag("values", true)?)?;
    if http.service.drain().is_draining() {
        return Err(Failure::unavailable(
            "This node is shutting down and accepts no new streams. Use another node.",
        ));
    }
    Freshness::Current.check(&http)?;
    let Some(stream_permit) = http.take_stream(&http.message_streams) else {
        let detail = "Too many message streams are open on this node. Use another node, or subscribe over MQTT.";
        return Err(Failure::new(ProblemKind::TooManyRequests, detail));
    };
    let readable = http.access.readable_of_any(&filters);
    let messages = MessageStream {
        tap: http.service.feeds().tap_messages(&readable, rate as u64),
        filters,
        readable,
        shown,
    };
    let (writer, body) = stream::body(&http);
    let streaming = http.service.drain().streaming();
    tasks::spawn(async move {
        tokio::select! {
            biased;
            () = http.shutdown.cancelled() => {}
            () = http.service.drain().begins() => {}
            _ = Freshness::Current.lost(&http) => {}
            () = writer.closed() => {}
            () = messages.run(&http, &writer) => {}
        }
        drop((stream_permit, streaming));
    });
    Ok(gzip::if_accepted(&headers, feed::stream_of(body, Format::Lines)))
}

struct MessageStream {
    tap: Tap,
    filters: Vec<TopicFilter>,
    /// The topics of the tap.
    readable: Readable,
    shown: Shown,
}

impl MessageStream {
    async fn run(&self, http: &Caller, writer: &Writer) {
        let mut period_end = Instant::now() + PERIOD;
        loop {
            let _ = tokio::time::timeout_at(period_end, self.tap.filled()).await;
            http.service.feeds().wait_for_turn().await;
            let permit = http.service.budgets().feeds.take(&http.access).await;
            let ends_period = Instant::now() >= period_end;
            if ends_period {
                period_end = Instant::now() + PERIOD;
            }
            let Ok(chunk) = self.take_lines(ends_period) else {
                return;
            };
            drop(permit);
            // After the lines are taken, so that neither a message nor a count is newer than the checked rules.
            let has_same_rights = !matches!(http.access.permissions(), Permissions::Ended(_))
                && http.access.readable_of_any(&self.filters) == self.readable;
            if !has_same_rights || writer.write(chunk).await.is_err() {
                return;
            }
        }
    }

    fn take_lines(&self, ends_period: bool) -> Result<Vec<u8>, serde_json::Error> {
        let (messages, counts) = self.tap.take(ends_period);
        let mut chunk = Vec::new();
        for message in &messages {
            let is_large = message.payload().len() > SMALL_BYTES_MAX;
            blocking::read(is_large, || {
                render::json_line(&record::message(message, self.shown), &mut chunk)
            })?;
        }
        if let Some(counts) = counts {
            let counts = MessageCounts {
                seen: counts.seen,
                sent: counts.kept,
                seen_is_partial: counts.is_partial,
            };
            render::json_line(&counts, &mut chunk)?;
        }
        Ok(chunk)
    }
}
