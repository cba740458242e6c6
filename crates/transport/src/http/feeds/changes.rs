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

use axum::http::{HeaderMap, HeaderValue, Uri};
use axum::response::Response;
use banyan_api::changes::ChangesPage;
use banyan_api::list::{LIMIT_DEFAULT, LIMIT_MAX};
use banyan_api::problem::ProblemKind;
use banyan_core::position::MessagePosition;
use banyan_core::state::{HistoryError, Past, StateSnapshot};
use banyan_service::lists::PAGE_BYTES_MAX;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use super::change_reader::{Bounds, ChangeReader};
use super::feed::{self, Feed, Format, Reset};
use crate::http::Http;
use crate::http::access::Caller;
use crate::http::extract::consistency;
use crate::http::extract::consistency::Read;
use crate::http::extract::query::Query;
use crate::http::history::Coverage;
use crate::http::respond::problem::{Answer, Failure};
use crate::http::respond::render::Shown;
use crate::http::respond::{gzip, render};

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
/// Their parameters.
pub(crate) const PARAMETERS: &[&str] = &[
    "access_token",
    "filter",
    "where",
    "since",
    "every",
    "feed",
    "limit",
    "values",
    "preview",
    "details",
    "qos",
    "json",
    "timeout",
    "interval_ms",
    "consistency",
    "at_least",
];

/// A position in the order of changes, as text `SHARD.REVISION[.ORDINAL[.BASE]][~RULES]`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Position {
    /// Everything before this revision was read.
    pub(crate) revision: u64,
    /// In this revision, everything up to this ordinal was read.
    pub(crate) ordinal: u32,
    /// The reader started without data, so it does not need deletions up to this revision, even if they are no longer
    /// stored.
    pub(crate) base: u64,
    /// [`banyan_security::Readable::mark`] of what the reader could read; 0: everything.
    pub(crate) rules: u32,
}

impl Position {
    /// Before everything in `snapshot`: the position of a reader without data.
    pub(crate) const fn start(snapshot: &StateSnapshot) -> Self {
        Self {
            revision: 0,
            ordinal: u32::MAX,
            base: snapshot.compacted_revision,
            rules: 0,
        }
    }

    /// After everything in `revision`.
    pub(crate) const fn behind(revision: u64) -> Self {
        Self {
            revision,
            ordinal: u32::MAX,
            base: 0,
            rules: 0,
        }
    }

    /// Parses `since`: a cursor, a plain revision, `0` for everything, or `now`.
    pub(crate) fn parse(text: &str, snapshot: &StateSnapshot) -> Result<Self, Failure> {
        if text == "now" {
            return Ok(Self::behind(snapshot.revision));
        }
        let (text, rules) = match text.split_once('~') {
            Some((text, rules)) => (text, u32::from_str_radix(rules, 16).map_err(|_| invalid_since())?),
            None => (text, 0),
        };
        let mut numbers = text.split('.').map(|part| {
            let plain = !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
            if plain { part.parse::<u64>().ok() } else { None }
        });
        let mut fields = [None; 4];
        for field in &mut fields {
            match numbers.next() {
                Some(number) => *field = Some(number.ok_or_else(invalid_since)?),
                None => break,
            }
        }
        if numbers.next().is_some() {
            return Err(invalid_since());
        }
        match fields {
            [Some(0), None, ..] => Ok(Self::start(snapshot)),
            [Some(revision), None, ..] => Ok(Self::behind(revision)),
            [Some(0), Some(revision), ordinal, base] => {
                let ordinal = u32::try_from(ordinal.unwrap_or(u64::from(u32::MAX))).map_err(|_| invalid_since())?;
                Ok(Self {
                    revision,
                    ordinal,
                    base: base.unwrap_or(0),
                    rules,
                })
            }
            _ => Err(invalid_since()),
        }
    }

    /// Whether `snapshot` still contains all changes after this position, including deletions.
    pub(crate) fn is_complete_in(&self, snapshot: &StateSnapshot) -> bool {
        let Self { revision, ordinal, .. } = *self;
        self.base >= snapshot.compacted_revision || snapshot.has_deletions_after(MessagePosition { revision, ordinal })
    }

    /// The position after which `past` is read: for a reader without data, the horizon.
    pub(crate) fn in_history(&self, past: &Past) -> Result<MessagePosition, HistoryError> {
        let position = match *self {
            Self { revision: 0, .. } => MessagePosition::end_of(past.horizon().revision),
            Self { revision, ordinal, .. } => MessagePosition { revision, ordinal },
        };
        past.check(position).map(|()| position)
    }

    /// Whether a reader who now has the mark `rules` could read as much before this position. Otherwise it begins again.
    const fn is_of(&self, rules: u32) -> bool {
        self.rules == 0 || self.rules == rules
    }

    /// Whether the position is after the latest revision of `snapshot`.
    fn is_ahead_of(&self, snapshot: &StateSnapshot) -> bool {
        self.revision.max(self.base) > snapshot.revision
    }
}

impl std::fmt::Display for Position {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self {
            revision,
            ordinal,
            base,
            rules,
        } = *self;
        match (ordinal, base > revision) {
            (u32::MAX, false) => write!(f, "0.{revision}")?,
            (_, false) => write!(f, "0.{revision}.{ordinal}")?,
            (_, true) => write!(f, "0.{revision}.{ordinal}.{base}")?,
        }
        match rules {
            0 => Ok(()),
            rules => write!(f, "~{rules:x}"),
        }
    }
}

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
pub(crate) async fn get(http: Caller, uri: Uri, headers: HeaderMap) -> Answer {
    let query = Query::parse_with_filters(uri.query(), PARAMETERS)?;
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
    let interval_ms = query.number_up_to("interval_ms", INTERVAL_MS_MAX)?;
    if interval_ms.is_some() && !matches!(kind, Kind::Stream(_)) {
        return Err(Failure::parameter(
            "interval_ms",
            "can only be used with feed=continuous or feed=eventsource.",
        ));
    }
    let filters = query.filters()?;
    http.require_some_of_each(&filters)?;
    let condition = query.condition(&http.service.budgets().conditions).await?;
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
    let check = |position: &Position| match &past {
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
            let position = Position::parse(since, &read.snapshot)?;
            check(&position)?;
            // A plain revision, such as that of a list, does not contain the rights with which it was read.
            let is_plain = since.parse::<u64>().is_ok();
            match position.is_of(rules)
                && !(is_plain && http.access.has_other_rights_than_at(position.revision, &filters))
            {
                true => (position, None),
                false => (Position::start(&read.snapshot), None),
            }
        }
    };
    position.rules = rules;
    let shown = Shown::of(&http.service, query, query.flag("values", true)?)?;
    let mut reader = ChangeReader::new(Arc::clone(&http.access), filters, readable, shown, position);
    reader.condition = condition;
    reader.every = past.map(|past| Coverage::of(&past));
    let mut response = match kind {
        Kind::Normal => normal(http, &read, reader, limit).await?,
        Kind::LongPoll(timeout) => {
            let _slot = slot(http)?;
            long_poll(http, reader, limit, timeout, read.snapshot.clone()).await?
        }
        Kind::Stream(format) => {
            let feed = Feed {
                reader,
                format,
                remaining: limit.unwrap_or(usize::MAX),
                interval: interval_ms.map(|interval_ms| Duration::from_millis(interval_ms as u64)),
            };
            feed::respond(http, feed, reset, slot(http)?)
        }
    };
    read.annotate(response.headers_mut());
    Ok(gzip::if_accepted(headers, response))
}

fn kind(query: &Query) -> Result<Kind, Failure> {
    let timeout = query.number::<u64>("timeout")?;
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
    is_usable: impl Fn(&Position) -> bool,
) -> (Position, Option<Reset>) {
    let known = id.to_str().ok().and_then(|id| Position::parse(id, snapshot).ok());
    if let Some(position) = known.filter(is_usable) {
        return (position, None);
    }
    let start = Position::start(snapshot);
    let id = query.get("since").map(|_| start.to_string()).unwrap_or_default();
    (start, Some(Reset { id }))
}

/// Reserves one of the feeds that this node may serve at a time.
pub(crate) fn slot(http: &Http) -> Result<OwnedSemaphorePermit, Failure> {
    if http.service.drain().is_draining() {
        let reason = "This node is shutting down and accepts no new feeds. Use another node.";
        return Err(Failure::unavailable(reason));
    }
    http.feeds.clone().try_acquire_owned().map_err(|_| {
        Failure::new(
            ProblemKind::TooManyRequests,
            "Too many feeds are open on this node. Use another node, or feed=normal.",
        )
    })
}

/// Whether a reader can continue from `position`: all later deletions are still stored, and this state has reached the
/// position. After a restore to an earlier state, positions of the old cluster are ahead of it.
fn can_resume(position: &Position, read: &Read) -> bool {
    position.is_complete_in(&read.snapshot) && !(read.is_linearizable && position.is_ahead_of(&read.snapshot))
}

/// The error for a `position` at which a feed cannot begin.
fn cannot_resume(position: &Position, snapshot: &StateSnapshot) -> Failure {
    if !position.is_ahead_of(snapshot) {
        return too_old(snapshot);
    }
    let oldest = Position::behind(snapshot.compacted_revision).to_string();
    Failure::since_in_future(position.revision.max(position.base), snapshot.revision, oldest)
}

/// The error after which the reader must start again.
fn too_old(snapshot: &StateSnapshot) -> Failure {
    Failure::since_too_old(Position::behind(snapshot.compacted_revision).to_string())
}

/// Returns one page of the existing changes.
async fn normal(http: &Http, read: &Read, mut reader: ChangeReader, limit: Option<usize>) -> Result<Response, Failure> {
    let _turn = http.service.budgets().pages.take_soon().await?;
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
        next: reader.position.to_string(),
        more,
        horizon,
        partial,
    };
    Ok((page, weight))
}

/// Returns one page as soon as there is a change, or an empty one after `timeout`.
async fn long_poll(
    http: &Http,
    mut reader: ChangeReader,
    limit: Option<usize>,
    timeout: Duration,
    mut snapshot: StateSnapshot,
) -> Result<Response, Failure> {
    let deadline = Instant::now() + timeout;
    let mut is_last = false;
    loop {
        let turn = http.service.budgets().feeds.take().await;
        let (page, weight) = page_of(&snapshot, &mut reader, limit).await?;
        if is_last || !page.items.is_empty() || reader.has_ended() {
            return render::respond(weight, move || page).await;
        }
        drop(turn);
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
            () = tokio::time::sleep_until(deadline) => true,
            () = reader.expired() => true,
            () = reader.wait(&http.service) => false,
        };
        http.service.feeds().wait_for_turn().await;
        snapshot = http.service.reader().local();
        if !reader.can_continue_in(&snapshot) {
            return Err(too_old(&snapshot));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_read_back() {
        for text in [
            "0.42",
            "0.42.7",
            "0.42.7.99",
            "0.42.4294967295.99",
            "0.42~1f",
            "0.42.7.99~1",
        ] {
            assert_eq!(parse(text).unwrap().to_string(), text);
        }
        assert_eq!(parse("42").unwrap(), Position::behind(42));
        assert_eq!(
            parse("0").unwrap().to_string(),
            "0.0.4294967295.5",
            "a new reader does not need old deletions"
        );
    }

    #[test]
    fn other_texts_are_refused() {
        for text in [
            "",
            ".",
            "1.2",
            "0.1.2.3.4",
            "-1",
            "0.x",
            "0.1.4294967296",
            "99999999999999999999",
            "later",
            "0.42~",
            "0.42~x",
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn position_within_the_compacted_revision_has_missed_deletions() {
        let is_complete = |text| parse(text).unwrap().is_complete_in(&snapshot());
        assert_eq!(
            ["0.5.2", "0.5", "0.6.0", "0.5.2.5"].map(is_complete),
            [false, true, true, true]
        );
    }

    fn parse(text: &str) -> Result<Position, Failure> {
        Position::parse(text, &snapshot())
    }

    fn snapshot() -> StateSnapshot {
        let store = std::sync::Arc::new(banyan_core::store::MemoryStore::new());
        let mut snapshot = banyan_core::state::State::open(store).unwrap().snapshot();
        snapshot.compacted_revision = 5;
        snapshot
    }
}
