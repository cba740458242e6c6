//! The change feed as a stream: one JSON object per line (`feed=continuous`) or server-sent events
//! (`feed=eventsource`).
//!
//! The stream holds no snapshot: it reads a chunk from a fresh one, writes it, and continues from the position it reached.
//! When it has caught up, and periodically after that, it writes [`Progress`], so that a reader gets a current cursor
//! even if its filter matches nothing. It does not while the node is behind its cluster.
//!
//! With an interval, the chunks of a batch are read from one snapshot, so that the batch contains each topic once.

use std::time::Duration;

use axum::body::Body;
use axum::http::HeaderValue;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::Response;
use banyan_api::changes::Progress;
use banyan_api::{EVENT_STREAM, NDJSON};
use banyan_budget::PoolPermit;
use banyan_core::state::StateSnapshot;
use banyan_runtime::tasks;
use banyan_service::read::changes::{Bounds, ChangeReader};
use tokio::time::Instant;

use crate::http::access::Caller;
use crate::http::extract::consistency::Freshness;
use crate::http::respond::stream::{CHUNK_BYTES, CHUNK_ROWS, Closed, Writer};
use crate::http::respond::{render, stream};

/// Longest time for which a batch keeps its snapshot. A slower client gets the remainder from fresh snapshots.
const BATCH_SNAPSHOT_TIME_MAX: Duration = Duration::from_secs(2);

/// Number of examined changes after which other feeds have their turn.
const TURN_EXAMINED_MAX: usize = 4_096;

/// A progress that is due while the node is not current is tried again after this time.
pub(crate) const PROGRESS_RETRY: Duration = Duration::from_millis(500);

/// A stream of changes.
pub(crate) struct Feed {
    pub(crate) reader: ChangeReader,
    pub(crate) format: Format,
    pub(crate) freshness: Freshness,
    /// Number of changes after which the stream ends.
    pub(crate) remaining: usize,
    /// Shortest time from the start of one batch of changes to the next.
    pub(crate) interval: Option<Duration>,
}

/// The format of the stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    /// NDJSON.
    Lines,
    /// Server-sent events.
    EventStream,
}

/// An event that makes a page discard its copy: the feed starts again from the beginning.
#[derive(Debug)]
pub(crate) struct Reset {
    /// The `Last-Event-ID` that the browser sends if the connection breaks before the first change; empty for none.
    pub(crate) id: String,
}

impl Reset {
    pub(crate) fn event(&self) -> Vec<u8> {
        // An event without data is not dispatched (HTML standard, §9.2.6).
        format!("id:{}\nevent: reset\ndata: {{\"reset\":true}}\n\n", self.id).into()
    }
}

/// Why a feed ended.
pub(crate) enum Ended {
    /// The limit was reached, or the client disconnected.
    Done,
    /// An error; a new request with the last cursor returns the reason.
    Broken(&'static str),
}

impl From<Closed> for Ended {
    fn from(_: Closed) -> Self {
        Self::Done
    }
}

/// Delay before a browser reconnects. Ends with an empty line, since the next bytes are a separate event.
pub(crate) const RETRY: &[u8] = b"retry: 1000\n\n";

/// An event stream that ends at once: the browser reconnects, possibly to another node.
pub(crate) fn connect_again() -> Response {
    stream_of(Body::from(RETRY), Format::EventStream)
}

/// The response with a stream in `format`.
pub(crate) fn stream_of(body: Body, format: Format) -> Response {
    let content_type = if format == Format::Lines { NDJSON } else { EVENT_STREAM };
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// Streams changes until the limit is reached.
pub(crate) fn respond(http: &Caller, feed: Feed, reset: Option<Reset>, stream_permit: PoolPermit) -> Response {
    spawn(
        http,
        feed.format,
        feed.freshness,
        stream_permit,
        |http, writer| async move { feed.run(&http, reset, &writer).await },
    )
}

/// Streams the output of `run` until it ends, the client disconnects, or the node drains, stops or is outdated. Holds `stream_permit` until then.
pub(crate) fn spawn<F>(
    http: &Caller,
    format: Format,
    freshness: Freshness,
    stream_permit: PoolPermit,
    run: impl FnOnce(Caller, Writer) -> F,
) -> Response
where
    F: Future<Output = Result<!, Ended>> + Send + 'static,
{
    let (writer, body) = stream::body(http);
    let expired = http.access.clone().expired();
    let http = http.for_stream();
    let running = run(http.clone(), writer.clone());
    let streaming = http.service.drain().streaming();
    tasks::spawn(async move {
        let ended = tokio::select! {
            biased;
            () = http.shutdown.cancelled() => Ended::Done,
            () = http.service.drain().begins() => Ended::Done,
            _ = freshness.lost(&http) => Ended::Done,
            () = writer.closed() => Ended::Done,
            () = expired => Ended::Done,
            Err(ended) = running => ended,
        };
        if let Ended::Broken(reason) = ended {
            writer.abort(reason).await;
        }
        drop((stream_permit, streaming));
    });
    stream_of(body, format)
}

impl Feed {
    /// Writes changes as they are applied.
    async fn run(mut self, http: &Caller, reset: Option<Reset>, writer: &Writer) -> Result<!, Ended> {
        if self.format == Format::EventStream {
            let mut head = RETRY.to_vec();
            head.extend(reset.iter().flat_map(Reset::event));
            writer.write(head).await?;
        }
        let mut heartbeat_at = Instant::now();
        loop {
            let begun = Instant::now();
            let has_written = self.catch_up(http, writer).await?;
            let is_heartbeat_due = begun >= heartbeat_at;
            let is_progress_due =
                is_heartbeat_due && self.freshness.is_met(http) || has_written && self.interval.is_some();
            if is_progress_due {
                write_progress(
                    self.reader.cursor.after.revision,
                    self.reader.cursor.to_string(),
                    self.format,
                    writer,
                )
                .await?;
            }
            let is_withheld = is_heartbeat_due && !is_progress_due;
            if !is_withheld && (is_progress_due || has_written) {
                heartbeat_at = Instant::now() + http.settings.heartbeat;
            }
            let wake_at = if is_withheld {
                Instant::now() + PROGRESS_RETRY
            } else {
                heartbeat_at
            };
            if let Some(interval) = self.interval.filter(|_| has_written) {
                tokio::time::sleep_until(begun + interval).await;
            }
            let _ = tokio::time::timeout_at(wake_at, self.reader.wait(http.service.feeds())).await;
            http.service.feeds().wait_for_turn().await;
        }
    }

    /// Writes the changes that this node has applied. Returns whether there were any.
    async fn catch_up(&mut self, http: &Caller, writer: &Writer) -> Result<bool, Ended> {
        let remaining_before = self.remaining;
        let keep_until = Instant::now() + BATCH_SNAPSHOT_TIME_MAX;
        let (mut kept, mut room) = (None, None);
        loop {
            let permit = http.service.budgets().feeds.take(&http.access).await;
            let before = (self.reader.cursor, self.remaining);
            let snapshot = kept.take().unwrap_or_else(|| http.service.reader().local());
            let (chunk, more) = self.next_chunk(&snapshot).await?;
            kept = (more && self.interval.is_some() && Instant::now() < keep_until).then_some(snapshot);
            drop(permit);
            let mut writing = std::pin::pin!(writer.offer(chunk, &mut room));
            let is_written = match tokio::time::timeout_at(keep_until, &mut writing).await {
                Ok(is_written) => is_written?,
                Err(_) => {
                    kept = None;
                    writing.await?
                }
            };
            if !is_written {
                let rules = self.reader.cursor.rules;
                (self.reader.cursor, self.remaining) = before;
                self.reader.cursor.rules = rules;
                continue;
            }
            if self.remaining == 0 {
                return Err(Ended::Done);
            }
            if !more {
                return Ok(self.remaining < remaining_before);
            }
        }
    }

    /// Reads and encodes the next changes in `snapshot`. Also returns whether more follow.
    async fn next_chunk(&mut self, snapshot: &StateSnapshot) -> Result<(Vec<u8>, bool), Ended> {
        if self.reader.has_ended() {
            return Err(Ended::Done);
        }
        if !self.reader.can_continue_in(snapshot) {
            return Err(Ended::Broken(
                "the reader fell behind: deletions after its cursor are no longer kept",
            ));
        }
        let mut items = Vec::new();
        let bounds = Bounds {
            rows: self.remaining.min(CHUNK_ROWS),
            bytes: CHUNK_BYTES,
            examined: TURN_EXAMINED_MAX,
        };
        let read = self.reader.read(snapshot, bounds, &mut items).await;
        let (bytes, more) = read.map_err(|_| {
            Ended::Broken("the node cannot read its storage, or the history no longer has the next changes")
        })?;
        self.remaining -= items.len();
        let format = self.format;
        let encoding = render::run(render::weight(0, bytes / 2), move || {
            let mut chunk = Vec::new();
            let written = items
                .iter()
                .try_for_each(|item| format.write(&item.cursor, None, item, &mut chunk));
            written.map(|()| chunk)
        });
        let chunk = encoding
            .await
            .map_err(|_| Ended::Broken("a change cannot be written as JSON"))?;
        Ok((chunk, more))
    }
}

/// Writes the current cursor of the reader.
pub(crate) async fn write_progress(
    revision: u64,
    cursor: String,
    format: Format,
    writer: &Writer,
) -> Result<(), Ended> {
    let progress = Progress {
        revision,
        cursor: cursor.clone(),
        progress: true,
    };
    let mut chunk = Vec::new();
    format
        .write(&cursor, Some("progress"), &progress, &mut chunk)
        .map_err(|_| Ended::Broken("progress cannot be written as JSON"))?;
    Ok(writer.write(chunk).await?)
}

impl Format {
    /// Appends one line or event. Changes have no event name, so that `onmessage` sees them.
    pub(crate) fn write<T: serde::Serialize>(
        self,
        cursor: &str,
        event: Option<&str>,
        value: &T,
        out: &mut Vec<u8>,
    ) -> Result<(), serde_json::Error> {
        if self == Self::EventStream {
            out.extend_from_slice(format!("id: {cursor}\n").as_bytes());
            if let Some(event) = event {
                out.extend_from_slice(format!("event: {event}\n").as_bytes());
            }
            out.extend_from_slice(b"data: ");
        }
        // This JSON contains no line breaks.
        render::json_line(value, out)?;
        if self == Self::EventStream {
            out.push(b'\n');
        }
        Ok(())
    }
}
