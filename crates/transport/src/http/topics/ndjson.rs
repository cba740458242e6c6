//! Lists as a stream: one record per line, read and written in chunks at the client's speed, so that a list of any
//! length takes constant memory. The last line is [`ListEnd`]; a stream without it is incomplete.

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderValue};
use axum::response::Response;
use banyan_api::NDJSON;
use banyan_api::list::ListEnd;
use banyan_api::past::PARTIAL_HEADER;
use banyan_api::problem::ProblemKind;
use banyan_runtime::tasks;
use banyan_service::read::lists::{List, row_bytes};
use banyan_service::read::past::Coverage;

use crate::http::access::Caller;
use crate::http::respond::problem::Failure;
use crate::http::respond::render::Shown;
use crate::http::respond::stream::{Closed, Writer};
use crate::http::respond::{render, stream};

/// The reason why a stream ended before its last line.
pub(crate) enum Broken {
    /// The client has disconnected.
    Closed,
    /// The rows cannot be read any more.
    Source,
}

impl From<Closed> for Broken {
    fn from(_: Closed) -> Self {
        Self::Closed
    }
}

impl From<Failure> for Broken {
    fn from(_: Failure) -> Self {
        Self::Source
    }
}

/// Streams `list`, at most `limit` items of it, with what is `shown` of each.
pub(crate) fn respond(
    http: &Caller,
    list: List,
    limit: Option<usize>,
    shown: Shown,
    coverage: Coverage,
) -> Result<Response, Failure> {
    spawn(http, |http, writer| async move {
        write_lines(&http, list, limit, shown, coverage, &writer).await
    })
}

/// Streams the lines of `write` until it ends, the client disconnects, or the node stops.
pub(crate) fn spawn<F>(http: &Caller, write: impl FnOnce(Caller, Writer) -> F) -> Result<Response, Failure>
where
    F: Future<Output = Result<(), Broken>> + Send + 'static,
{
    let Some(stream_permit) = http.list_streams.try_take(&http.access) else {
        http.service.budgets().output.note_refusal();
        return Err(Failure::new(
            ProblemKind::TooManyRequests,
            "Too many lists are being streamed by this node. Try again soon, use another node, or read pages.",
        ));
    };
    let (writer, body) = stream::body(http);
    let http = http.for_stream();
    let writing = write(http.clone(), writer.clone());
    let streaming = http.service.drain().streaming();
    tasks::spawn(async move {
        let written = tokio::select! {
            biased;
            () = http.shutdown.cancelled() => Err(Broken::Source),
            // A search may write nothing for a long time.
            () = writer.closed() => Err(Broken::Closed),
            written = writing => written,
        };
        if let Err(Broken::Source) = written {
            writer.abort("the node cannot continue this list").await;
        }
        drop((stream_permit, streaming));
    });
    Ok(response(body))
}

/// Writes every line.
async fn write_lines(
    http: &Caller,
    mut list: List,
    limit: Option<usize>,
    shown: Shown,
    coverage: Coverage,
    writer: &Writer,
) -> Result<(), Broken> {
    let mut remaining = limit.unwrap_or(usize::MAX);
    let (mut scanned, mut room) = (0, None);
    loop {
        let mut permit = http.service.budgets().pages.take(&http.access).await;
        // A failure logs an error of the storage.
        let page = list.find_chunk(remaining, &mut permit).await.map_err(Failure::from)?;
        let (count, scanned_after) = (page.rows.len(), scanned + page.scanned as u64);
        let (rows, continues_after) = (page.rows, page.continues_after);
        let weight = render::weight(count, rows.iter().map(row_bytes).sum());
        let mut chunk = render::run(weight, move || {
            let mut chunk = Vec::new();
            rows.iter()
                .try_for_each(|(topic, record)| line(&render::item(topic, record, shown), &mut chunk))
                .map(|()| chunk)
        })
        .await?;
        // A draining node ends a long list, which the client continues with the cursor.
        let is_last = continues_after.is_none() || count == remaining || http.service.drain().ends_lists();
        if is_last {
            let end = ListEnd {
                revision: list.revision(),
                end: true,
                scanned: list.is_search().then_some(scanned_after),
                next: continues_after.as_ref().map(|row| list.cursor_after(row)),
                horizon: coverage.horizon,
                partial: coverage.partial,
                ..ListEnd::default()
            };
            line(&end, &mut chunk)?;
        }
        let last_topic = continues_after.map(|(topic, _)| topic.detach());
        let must_rewind = list.holds_large_row();
        if must_rewind {
            list.rewind().map_err(Failure::from)?;
        }
        drop(permit);
        let is_written = writer.offer(chunk, &mut room).await?;
        if is_written {
            let Some(last_topic) = last_topic.filter(|_| !is_last) else {
                return Ok(());
            };
            list.confirm(last_topic);
            (remaining, scanned) = (remaining - count, scanned_after);
        }
        if must_rewind || !is_written {
            list.rewind().map_err(Failure::from)?;
        }
        tokio::task::yield_now().await;
    }
}

pub(crate) fn line<T: serde::Serialize>(value: &T, out: &mut Vec<u8>) -> Result<(), Broken> {
    render::json_line(value, out).map_err(|_| Broken::Source)
}

/// Makes `headers` those of a stream of CSV. It has no last line, so they have what that would say.
pub(crate) fn mark_as_table(headers: &mut HeaderMap, revision: u64, is_partial: bool) {
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/csv; charset=utf-8"));
    headers.insert("banyan-revision", revision.into());
    if is_partial {
        headers.insert(PARTIAL_HEADER, HeaderValue::from_static("true"));
    }
}

/// A stream with only the last line, which contains a count.
pub(crate) fn end_only(end: &ListEnd) -> Response {
    let mut bytes = Vec::new();
    // The values are numbers: this cannot fail.
    let _ = render::json_line(end, &mut bytes);
    response(Body::from(bytes))
}

fn response(body: Body) -> Response {
    let mut response = Response::new(body);
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(NDJSON));
    response
}
