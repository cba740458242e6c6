//! `GET /v1/changes`: the latest change of each topic after a position, oldest first.
//!
//! A slow reader receives only the latest of several changes of a topic, but in the same order and with the same final
//! state as every other reader. `feed=normal` returns one page. `longpoll` does the same, but waits for a first change.
//! `continuous` and `eventsource` are streams (see `feed`). With `every`, all changes are read from histories instead.
//!
//! A browser's `EventSource` never reconnects after a status other than 200 (HTML standard, §9.2.3). So
//! `feed=eventsource` returns no temporary errors, and none about `Last-Event-ID`, which the browser sends without the
//! page.

use std::sync::Arc;
use std::time::Duration;

use axum::http::{HeaderMap, HeaderValue};
use axum::response::Response;
use banyan_api::changes::ChangesPage;
use banyan_api::list::{LIMIT_DEFAULT, LIMIT_MAX};
use banyan_api::problem::ProblemKind;
use banyan_budget::PoolPermit;
use banyan_core::state::StateSnapshot;
use banyan_service::read::changes::{Bounds, ChangeReader, FeedCursor};
use banyan_service::read::lists::PAGE_BYTES_MAX;
use banyan_service::read::past::Coverage;
use tokio::time::Instant;

use super::feed::{self, Feed, Format, Reset};
use crate::http::access::Caller;
use crate::http::extract::consistency;
use crate::http::extract::consistency::{Freshness, Read};
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::{Answer, Failure};
use crate::http::respond::{gzip, render};
use crate::request::query::Query;

/// The longest `interval_ms`. Shorter than the interval of heartbeats, so that it does not delay them.
const INTERVAL_MS_MAX: usize = 10_000;

/// Default `timeout` of `feed=longpoll`, seconds.
const LONGPOLL_S_DEFAULT: u64 = 30;

/// The longest `timeout`, seconds.
const LONGPOLL_S_MAX: u64 = 300;

/// Number of examined changes at which a page ends, also if few or none match.
const PAGE_EXAMINED_MAX: usize = 100_000;

/// The path of the feeds.
pub(crate) const PATH: &str = "/v1/changes";

pub(crate) fn invalid_since() -> Failure {
    Failure::parameter(
        "since",
        "write an unchanged cursor, a revision, 0 for everything, or now.",
    )
}

/// The requested kind of feed.
pub(crate) enum Kind {
    Normal,
    LongPoll(Duration),
    Stream(Format),
}

/// Returns changes as a page or as a stream.
pub(crate) async fn get(http: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    let query = target.query()?;
    serve(&query, |kind, limit| respond(&http, &query, &headers, kind, limit)).await
}

/// Calls `respond` with the requested kind of feed and its limit.
pub(crate) async fn serve<F: Future<Output = Answer>>(
    query: &Query,
    respond: impl FnOnce(Kind, Option<usize>) -> F,
) -> Answer {
    let kind = kind(query)?;
    let limit = query.number::<usize>("limit")?;
    if limit == Some(0) || limit.is_some_and(|limit| limit > LIMIT_MAX && !matches!(kind, Kind::Stream(_))) {
        return Err(Failure::parameter("limit", format_args!("write 1 to {LIMIT_MAX}.")));
    }
    let is_event_stream = matches!(kind, Kind::Stream(Format::EventStream));
    match respond(kind, limit).await {
        Err(failure) if is_event_stream && failure.is_caused_by_node() => {
            tracing::debug!(?failure, "temporary error, EventSource client will reconnect");
            Ok(feed::connect_again())
        }
        answer => answer,
    }
}

async fn respond(http: &Caller, query: &Query, headers: &HeaderMap, kind: Kind, limit: Option<usize>) -> Answer {
    let interval_ms = interval_ms(query)?;
    if interval_ms.is_some() && !matches!(kind, Kind::Stream(_)) {
        return Err(Failure::parameter(
            "interval_ms",
            "can only be used with feed=continuous or feed=eventsource.",
        ));
    }
    let filters = query.filters()?;
    http.require_some_of_each(&filters)?;
    let condition = query
        .condition(&http.service.budgets().conditions, &http.access)
        .await?;
    let read = consistency::read(http, query).await?;
    let last_event_id = match kind {
        Kind::Stream(Format::EventStream) => headers.get("last-event-id").filter(|id| !id.is_empty()),
        _ => None,
    };
    let readable = http.access.readable_of_any(&filters);
    let rules = readable.mark();
    let past = query
        .flag("every", false)?
        .then(|| read.snapshot.past(readable.filters()))
        .transpose()?;
    let check = |position: &FeedCursor| match &past {
        Some(past) => position.in_history(past).map(drop).map_err(Failure::from),
        None if can_resume(position, &read) => Ok(()),
        None => Err(cannot_resume(position, &read.snapshot)),
    };
    let (mut position, reset) = match last_event_id {
        Some(id) => resume(id, query, &read.snapshot, |position| {
            check(position).is_ok() && position.is_of(rules)
        }),
        None => {
            let since = query.get("since").unwrap_or("0");
            let position = FeedCursor::parse(since, &read.snapshot).ok_or_else(invalid_since)?;
            check(&position)?;
            // A plain revision, such as that of a list, does not contain the rights with which it was read.
            let is_plain = since.parse::<u64>().is_ok();
            match position.is_of(rules)
                && !(is_plain && http.access.has_other_rights_than_at(position.after.revision, &filters))
            {
                true => (position, None),
                false => (FeedCursor::start(&read.snapshot), None),
            }
        }
    };
    position.rules = rules;
    let shown = query.shown(query.flag("values", true)?)?;
    let mut reader = ChangeReader::new(Arc::clone(&http.access), filters, readable, shown, position);
    reader.condition = condition;
    reader.every = past.map(|past| Coverage::of(&past));
    let mut response = match kind {
        Kind::Normal => normal(http, &read, reader, limit).await?,
        Kind::LongPoll(timeout) => {
            let _stream_permit = stream_permit(http, read.freshness)?;
            long_poll(http, reader, limit, timeout, read.freshness, read.snapshot.clone()).await?
        }
        Kind::Stream(format) => {
            let feed = Feed {
                reader,
                format,
                freshness: read.freshness,
                remaining: limit.unwrap_or(usize::MAX),
                interval: interval_ms.map(|interval_ms| Duration::from_millis(interval_ms as u64)),
            };
            feed::respond(http, feed, reset, stream_permit(http, read.freshness)?)
        }
    };
    read.annotate(response.headers_mut());
    Ok(gzip::if_accepted(headers, response))
}

/// The parameter `interval_ms`: a number of milliseconds, or a duration with a unit.
fn interval_ms(query: &Query) -> Result<Option<usize>, Failure> {
    let duration = query
        .get("interval_ms")
        .filter(|text| text.ends_with(char::is_alphabetic));
    let interval = duration.and_then(|text| banyan_api::duration::parse(text).ok());
    match interval.and_then(|interval| usize::try_from(interval.as_millis()).ok()) {
        Some(interval_ms @ 1..=INTERVAL_MS_MAX) => Ok(Some(interval_ms)),
        _ => query.number_up_to("interval_ms", INTERVAL_MS_MAX),
    }
}

fn kind(query: &Query) -> Result<Kind, Failure> {
    let timeout = query.seconds::<u64>("timeout")?;
    let kind = match query.get("feed") {
        None | Some("normal") => Kind::Normal,
        Some("longpoll") => {
            let timeout_s = timeout.unwrap_or(LONGPOLL_S_DEFAULT);
            if timeout_s > LONGPOLL_S_MAX {
                return Err(Failure::parameter(
                    "timeout",
                    format_args!("write at most {LONGPOLL_S_MAX} seconds."),
                ));
            }
            return Ok(Kind::LongPoll(Duration::from_secs(timeout_s)));
        }
        Some("continuous") => Kind::Stream(Format::Lines),
        Some("eventsource") => Kind::Stream(Format::EventStream),
        Some(_) => {
            return Err(Failure::parameter(
                "feed",
                "write normal, longpoll, continuous or eventsource.",
            ));
        }
    };
    match timeout {
        Some(_) => Err(Failure::parameter("timeout", "can only be used with feed=longpoll.")),
        None => Ok(kind),
    }
}

/// The position after the event `id`, the last one that a browser has received. If `id` is too old or invalid: the
/// start, announced by a `reset` with an empty id. After an empty id the browser repeats its original request. If that
/// contains `since`, the id of the `reset` is that of the start instead.
fn resume(
    id: &HeaderValue,
    query: &Query,
    snapshot: &StateSnapshot,
    is_usable: impl Fn(&FeedCursor) -> bool,
) -> (FeedCursor, Option<Reset>) {
    let known = id.to_str().ok().and_then(|id| FeedCursor::parse(id, snapshot));
    if let Some(position) = known.filter(is_usable) {
        return (position, None);
    }
    let start = FeedCursor::start(snapshot);
    let id = query.get("since").map(|_| start.to_string()).unwrap_or_default();
    (start, Some(Reset { id }))
}

/// Reserves one of the feeds that this node may serve at a time.
pub(crate) fn stream_permit(http: &Caller, freshness: Freshness) -> Result<PoolPermit, Failure> {
    freshness.check(http)?;
    if http.service.drain().is_draining() {
        let reason = "This node is shutting down and accepts no new feeds. Use another node.";
        return Err(Failure::unavailable(reason));
    }
    http.take_stream(&http.feeds).ok_or_else(|| {
        Failure::new(
            ProblemKind::TooManyRequests,
            "Too many feeds are open on this node. Use another node, or feed=normal.",
        )
    })
}

/// Whether a reader can continue from `position`: all later deletions are still stored, and this state has reached the
/// position. After a restore to an earlier state, positions of the old cluster are ahead of it.
fn can_resume(position: &FeedCursor, read: &Read) -> bool {
    position.is_complete_in(&read.snapshot) && !(read.is_linearizable && position.is_ahead_of(&read.snapshot))
}

/// The error for a `position` at which a feed cannot begin.
fn cannot_resume(position: &FeedCursor, snapshot: &StateSnapshot) -> Failure {
    if !position.is_ahead_of(snapshot) {
        return too_old(snapshot);
    }
    let oldest = FeedCursor::behind(snapshot.compacted_revision).to_string();
    Failure::since_in_future(position.after.revision.max(position.base), snapshot.revision, oldest)
}

/// The error after which the reader must start again.
fn too_old(snapshot: &StateSnapshot) -> Failure {
    Failure::since_too_old(FeedCursor::behind(snapshot.compacted_revision).to_string())
}

/// Returns one page of the existing changes.
async fn normal(
    http: &Caller,
    read: &Read,
    mut reader: ChangeReader,
    limit: Option<usize>,
) -> Result<Response, Failure> {
    let _permit = http.service.budgets().pages.take_soon(&http.access).await?;
    let (page, weight) = page_of(&read.snapshot, &mut reader, limit).await?;
    render::respond(weight, move || page).await
}

/// Also returns the [weight](render::weight) of the page.
async fn page_of(
    snapshot: &StateSnapshot,
    reader: &mut ChangeReader,
    limit: Option<usize>,
) -> Result<(ChangesPage, usize), Failure> {
    let mut items = Vec::new();
    let bounds = Bounds {
        rows: limit.unwrap_or(LIMIT_DEFAULT),
        bytes: PAGE_BYTES_MAX,
        examined: PAGE_EXAMINED_MAX,
    };
    let (bytes, more) = reader.read(snapshot, bounds, &mut items).await?;
    let weight = render::weight(items.len(), bytes);
    let Coverage { horizon, partial } = reader.every.unwrap_or_default();
    let page = ChangesPage {
        revision: snapshot.revision,
        items,
        next: reader.cursor.to_string(),
        more,
        horizon,
        partial,
    };
    Ok((page, weight))
}

/// Returns one page as soon as there is a change, or an empty one after `timeout`.
async fn long_poll(
    http: &Caller,
    mut reader: ChangeReader,
    limit: Option<usize>,
    timeout: Duration,
    freshness: Freshness,
    mut snapshot: StateSnapshot,
) -> Result<Response, Failure> {
    let deadline = Instant::now() + timeout;
    let mut is_last = false;
    loop {
        let permit = http.service.budgets().feeds.take(&http.access).await;
        let (page, weight) = page_of(&snapshot, &mut reader, limit).await?;
        if is_last || !page.items.is_empty() || reader.has_ended() {
            return render::respond(weight, move || page).await;
        }
        drop(permit);
        if page.more {
            is_last = Instant::now() >= deadline;
            continue;
        }
        drop(snapshot);
        // An empty page is read again too, so that its cursor is current.
        is_last = tokio::select! {
            biased;
            () = http.shutdown.cancelled() => true,
            () = http.service.drain().begins() => true,
            failure = freshness.lost(http) => return Err(failure),
            () = tokio::time::sleep_until(deadline) => true,
            () = reader.expired() => true,
            () = reader.wait(http.service.feeds()) => false,
        };
        http.service.feeds().wait_for_turn().await;
        snapshot = http.service.reader().local();
        if !reader.can_continue_in(&snapshot) {
            return Err(too_old(&snapshot));
        }
    }
}
