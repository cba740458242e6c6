//! `GET /v1/views/{name}/changes`: the kinds of feeds of `/v1/changes`, with rows or groups as items.

use std::time::Duration;

use axum::http::HeaderMap;
use banyan_api::list::LIMIT_DEFAULT;
use banyan_api::rows::{TopicRows, ViewChanges, ViewGroup};
use banyan_budget::Reservation;
use banyan_core::store::StoreError;
use banyan_index::{Change, Emitted, FeedItem, Followed};
use banyan_views::{Since, ViewError, ViewFeed};
use serde::Serialize;
use tokio::time::Instant;

use super::{VIEW_NAME, selection};
use crate::http::access::Caller;
use crate::http::extract::consistency;
use crate::http::extract::consistency::Freshness;
use crate::http::extract::target::RequestTarget;
use crate::http::feeds::changes::Kind;
use crate::http::feeds::feed::{Ended, Format, RETRY, Reset};
use crate::http::feeds::{changes, feed};
use crate::http::respond::problem::{Answer, Failure};
use crate::http::respond::stream::{CHUNK_ROWS, Writer};
use crate::http::respond::{gzip, render};
use crate::request::query::Query;

#[derive(Serialize)]
#[serde(untagged)]
enum Rendered {
    Rows(TopicRows),
    Group(ViewGroup),
}

type Page = ViewChanges<Rendered>;

pub(in crate::http) async fn get(http: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    let (name, query) = (target.name(&VIEW_NAME)?, target.query()?);
    http.require_some(None)?;
    changes::serve(&query, |kind, limit| {
        respond(&http, name, &query, &headers, kind, limit)
    })
    .await
}

async fn respond(
    http: &Caller,
    name: String,
    query: &Query,
    headers: &HeaderMap,
    kind: Kind,
    limit: Option<usize>,
) -> Answer {
    let refuse = |error| Failure::of_view(&http.access, error);
    let followed = Followed {
        ranges: selection::ranges(query)?,
        group_level: selection::group_level(query)?,
    };
    let last_event_id = headers
        .get("last-event-id")
        .filter(|id| !id.is_empty() && matches!(kind, Kind::Stream(Format::EventStream)));
    let since = match last_event_id {
        Some(id) => id
            .to_str()
            .ok()
            .and_then(|id| Since::parse(&name, id))
            .unwrap_or(Since::Unknown),
        None => Since::parse(&name, query.get("since").unwrap_or("0")).ok_or_else(changes::invalid_since)?,
    };
    let read = consistency::read(http, query).await?;
    let is_of_another_cluster = read.is_linearizable && since.revision() > read.snapshot.revision;
    let since = if is_of_another_cluster { Since::Unknown } else { since };
    let mut feed = http
        .service
        .views()
        .follow(&http.access, name, read.revision_min, followed, since)
        .map_err(refuse)?;
    let mut annotations = HeaderMap::new();
    read.annotate(&mut annotations);
    let freshness = read.freshness;
    drop(read);
    let mut response = match kind {
        Kind::Normal => poll(http, feed, limit, Duration::ZERO, freshness).await?,
        Kind::LongPoll(timeout) => {
            let _stream_permit = changes::stream_permit(http, freshness)?;
            poll(http, feed, limit, timeout, freshness).await?
        }
        Kind::Stream(format) => {
            let (stream_permit, remaining) = (changes::stream_permit(http, freshness)?, limit.unwrap_or(usize::MAX));
            let position = feed.position();
            let first = match next_page(&mut feed, remaining.min(CHUNK_ROWS)).await {
                Err(ViewError::TooOld) if last_event_id.is_some() => Err(ViewError::TooOld),
                Err(error) if !error.is_temporary() => return Err(refuse(error)),
                first => first,
            };
            feed::spawn(http, format, freshness, stream_permit, |http, writer| {
                Stream {
                    feed,
                    format,
                    freshness,
                    remaining,
                    writer,
                    position,
                    room: None,
                }
                .run(first, http)
            })
        }
    };
    response.headers_mut().extend(annotations);
    Ok(gzip::if_accepted(headers, response))
}

/// Returns one page as soon as there is a change, or an empty one after `timeout`.
async fn poll(
    http: &Caller,
    mut feed: ViewFeed,
    limit: Option<usize>,
    timeout: Duration,
    freshness: Freshness,
) -> Answer {
    let deadline = Instant::now() + timeout;
    loop {
        let page = next_page(&mut feed, limit.unwrap_or(LIMIT_DEFAULT)).await;
        let waits = Instant::now() < deadline
            && page
                .as_ref()
                .map_or_else(ViewError::is_temporary, |page| page.items.is_empty());
        let reads_again = waits
            && tokio::select! {
                biased;
                () = http.shutdown.cancelled() => false,
                () = http.service.drain().begins() => false,
                failure = freshness.lost(http) => return Err(failure),
                () = tokio::time::sleep_until(deadline) => false,
                () = feed.changed() => true,
            };
        if !reads_again {
            let page = page.map_err(|error| Failure::of_view(&http.access, error))?;
            return render::respond(page.items.len(), move || page).await;
        }
    }
}

struct Stream {
    feed: ViewFeed,
    format: Format,
    freshness: Freshness,
    /// Number of items after which it ends.
    remaining: usize,
    writer: Writer,
    /// The position before the page that is being written.
    position: Since,
    /// Room for that page, after waiting for it.
    room: Option<Reservation>,
}

impl Stream {
    /// Writes `page` and all that follow. Reports its progress when a copy is complete, and as a heartbeat.
    async fn run(mut self, mut page: Result<Page, ViewError>, http: Caller) -> Result<!, Ended> {
        if self.format == Format::EventStream {
            self.writer.write(RETRY.to_vec()).await?;
        }
        let mut progress_at = Instant::now();
        loop {
            if page.is_err() {
                self.room = None;
            }
            match page {
                Ok(page) => {
                    if self.write(page.items).await? && !page.more {
                        let is_due = Instant::now() >= progress_at;
                        if is_due && !self.freshness.is_met(&http) {
                            progress_at = Instant::now() + feed::PROGRESS_RETRY;
                        } else if is_due {
                            feed::write_progress(page.revision, page.next, self.format, &self.writer).await?;
                            progress_at = Instant::now() + http.settings.heartbeat;
                        }
                        let _ = tokio::time::timeout_at(progress_at, self.feed.changed()).await;
                    }
                }
                Err(ViewError::TooOld) if self.format == Format::EventStream => {
                    self.writer.write(Reset { id: "0".to_owned() }.event()).await?;
                    self.feed.restart();
                    progress_at = Instant::now();
                }
                // The next request is refused, after which an `EventSource` stays closed.
                Err(ViewError::NotFound | ViewError::Failed) if self.format == Format::EventStream => {
                    self.writer.write(Reset { id: "0".to_owned() }.event()).await?;
                    return Err(Ended::Done);
                }
                Err(error) if error.is_temporary() => self.feed.changed().await,
                // A new request with the last cursor returns the reason.
                Err(_) => return Err(Ended::Done),
            }
            self.position = self.feed.position();
            page = next_page(&mut self.feed, self.remaining.min(CHUNK_ROWS)).await;
        }
    }

    /// Returns false if there was no room for `items`: the next page contains them again.
    async fn write(&mut self, items: Vec<Rendered>) -> Result<bool, Ended> {
        let (count, mut chunk) = (items.len(), Vec::new());
        for item in items {
            let cursor = match &item {
                Rendered::Rows(rows) => &rows.cursor,
                Rendered::Group(group) => group.cursor.as_deref().unwrap_or_default(),
            };
            self.format
                .write(cursor, None, &item, &mut chunk)
                .map_err(|_| Ended::Broken("a change cannot be written as JSON"))?;
        }
        if !self.writer.offer(chunk, &mut self.room).await? {
            self.feed.return_to(self.position.clone());
            return Ok(false);
        }
        self.remaining = self.remaining.saturating_sub(count);
        if self.remaining == 0 {
            Err(Ended::Done)
        } else {
            Ok(true)
        }
    }
}

async fn next_page(feed: &mut ViewFeed, limit: usize) -> Result<Page, ViewError> {
    let batch = feed.next(limit).await?;
    render::run(batch.items.len(), move || {
        let items = batch
            .items
            .iter()
            .map(|item| render_item(item, batch.text_of(&item.cursor)));
        Ok(Page {
            revision: batch.cursor.revision,
            items: items.collect::<Result<_, _>>()?,
            next: batch.text_of(&batch.cursor),
            more: batch.more,
        })
    })
    .await
}

fn render_item(item: &FeedItem, cursor: String) -> Result<Rendered, StoreError> {
    Ok(match &item.change {
        Change::Rows(topic, rows) => Rendered::Rows(TopicRows {
            cursor,
            revision: item.revision,
            topic: topic.as_str().to_owned(),
            rows: rows.iter().map(Emitted::render).collect::<Result<_, _>>()?,
        }),
        Change::Group(prefix, totals) => Rendered::Group(ViewGroup {
            cursor: Some(cursor),
            ..totals.render(prefix)?
        }),
    })
}
