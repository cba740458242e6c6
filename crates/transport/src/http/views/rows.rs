//! The rows, groups and errors of a view, as pages or as NDJSON.

use std::sync::Arc;

use axum::http::HeaderMap;
use banyan_api::list::{LIMIT_DEFAULT, ListEnd};
use banyan_api::rows::{KeyValue, ViewGroup, ViewPage, ViewRow};
use banyan_api::view::RecordError;
use banyan_budget::Reservation;
use banyan_core::keyspace::TopicRecord;
use banyan_core::store::StoreError;
use banyan_core::topic::TopicName;
use banyan_index::{Content, Item, Subject};
use banyan_security::Access;
use banyan_views::Reading;
use serde::Serialize;

use super::{VIEW_NAME, selection};
use crate::http::access::Caller;
use crate::http::extract::consistency;
use crate::http::extract::consistency::Read;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::{Answer, Failure};
use crate::http::respond::render::Shown;
use crate::http::respond::stream::Writer;
use crate::http::respond::{gzip, render};
use crate::http::topics::ndjson::Broken;
use crate::http::topics::{list, ndjson};
use crate::request::query::Query;

/// The parameters that a cursor contains.
const SELECTING: &[&str] = &[
    "key",
    "keys",
    "startkey",
    "endkey",
    "inclusive_end",
    "prefix",
    "group_level",
    "order",
    "records",
];

#[derive(Serialize)]
#[serde(untagged)]
enum Rendered {
    Row(Box<ViewRow>),
    Group(ViewGroup),
    Error(RecordError),
}

pub(in crate::http) async fn get(http: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    let query = target.query()?;
    let subject = match (selection::group_level(&query)?, query.flag("records", false)?) {
        (None, false) => Subject::Rows,
        (None, true) => Subject::Records,
        (Some(level), false) => Subject::Groups(level),
        (Some(_), true) => return Err(Failure::parameter("records", "cannot be combined with group_level.")),
    };
    http.require_some(None)?;
    respond(&http, target.name(&VIEW_NAME)?, subject, &query, &headers).await
}

pub(in crate::http) async fn get_errors(http: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    let (name, query) = (target.name(&VIEW_NAME)?, target.query()?);
    respond(&http, name, Subject::Errors, &query, &headers).await
}

async fn respond(http: &Caller, name: String, subject: Subject, query: &Query, headers: &HeaderMap) -> Answer {
    let is_stream = list::accepts(headers, banyan_api::NDJSON);
    let (limit, counts) = (query.limit(is_stream)?, query.flag("count", false)?);
    if counts {
        list::refuse(query, &["cursor", "limit"], &[], "cannot be combined with count=true.")?;
    }
    let (mut reading, read) = begin(http, name, subject, query).await?;
    let refuse = |error| Failure::of_view(&http.access, error);
    // The first items of a stream too are read before the status is sent.
    let first_max = limit
        .filter(|limit| !is_stream || *limit < LIMIT_DEFAULT)
        .unwrap_or(LIMIT_DEFAULT);
    let permit = match !counts && reading.wait_for_snapshot().await.map_err(refuse)? {
        true => Some(http.service.budgets().pages.take_soon(&http.access).await?),
        false => None,
    };
    let start = reading.position();
    let (count, items) = match counts {
        true => (Some(reading.count().await.map_err(refuse)?), Vec::new()),
        false => (None, reading.next(first_max).await.map_err(refuse)?),
    };
    let (revision, definition) = (reading.revision(), reading.definition());
    let response = match (is_stream, count) {
        (true, Some(count)) => ndjson::end_only(&ListEnd {
            revision,
            definition: Some(definition),
            end: true,
            count: Some(count),
            ..ListEnd::default()
        }),
        (true, None) => {
            let lines = Lines {
                reading,
                access: Arc::clone(&http.access),
                remaining: limit.unwrap_or(usize::MAX),
            };
            ndjson::spawn(http, |http, writer| lines.write((start, items, permit), http, writer))?
        }
        (false, _) => {
            let weight = weight_of(&items);
            let (items, next) = (render_all(items).await?, reading.cursor());
            render::respond(weight, move || ViewPage {
                revision,
                definition,
                count,
                items,
                next,
            })
            .await?
        }
    };
    Ok(gzip::if_accepted(headers, list::finish(response, read)))
}

async fn begin(
    http: &Caller,
    name: String,
    subject: Subject,
    query: &Query,
) -> Result<(Reading, Option<Read>), Failure> {
    let views = http.service.views();
    let selected = banyan_index::Query::new(subject, selection::ranges(query)?, query.direction()?);
    let Some(cursor) = query.get("cursor") else {
        let read = consistency::read(http, query).await?;
        return Ok((views.query(&http.access, name, read.revision_min, selected), Some(read)));
    };
    let reading = views
        .resume(&http.access, name, cursor)
        .map_err(|error| Failure::of_view(&http.access, error))?;
    let is_repeated = subject == Subject::Errors || SELECTING.iter().any(|name| query.get(name).is_some());
    if is_repeated && !reading.continues(&selected) {
        return Err(Failure::parameter(
            "cursor",
            "belongs to another query; repeat all parameters that select the rows, or none.",
        ));
    }
    Ok((reading, None))
}

struct Lines {
    reading: Reading,
    access: Arc<Access>,
    remaining: usize,
}

/// Items, with the position before them and the permit with which they were read.
type Chunk = (banyan_index::Query, Vec<Item>, Option<Reservation>);

impl Lines {
    /// Writes the `next` items, those that follow them, and the last line.
    async fn write(mut self, mut next: Chunk, http: Caller, writer: Writer) -> Result<(), Broken> {
        let mut room = None;
        loop {
            let (start, items, permit) = next;
            let count = items.len();
            let mut chunk = render::run(weight_of(&items), || {
                let mut chunk = Vec::new();
                let written = items
                    .into_iter()
                    .try_for_each(|item| ndjson::line(&render_item(item)?, &mut chunk));
                written.map(|()| chunk)
            })
            .await?;
            let is_last = !self.reading.has_more() || self.remaining == count || http.service.drain().ends_lists();
            if is_last {
                let end = ListEnd {
                    revision: self.reading.revision(),
                    definition: Some(self.reading.definition()),
                    end: true,
                    next: self.reading.cursor(),
                    ..ListEnd::default()
                };
                ndjson::line(&end, &mut chunk)?;
            }
            drop(permit);
            match writer.offer(chunk, &mut room).await? {
                true if is_last => return Ok(()),
                true => self.remaining -= count,
                false => self.reading.return_to(start),
            }
            let (permit, start) = (
                http.service.budgets().pages.take(&http.access).await,
                self.reading.position(),
            );
            let items = self.reading.next(self.remaining.min(LIMIT_DEFAULT)).await;
            next = (
                start,
                items.map_err(|error| Failure::of_view(&self.access, error))?,
                Some(permit),
            );
        }
    }
}

fn weight_of(items: &[Item]) -> usize {
    render::weight(items.len(), items.iter().map(Item::bytes).sum())
}

async fn render_all(items: Vec<Item>) -> Result<Vec<Rendered>, Failure> {
    render::run(weight_of(&items), || items.into_iter().map(render_item).collect()).await
}

fn render_item(item: Item) -> Result<Rendered, Failure> {
    Ok(match item.content {
        Content::Row { topic, row, record } => {
            let KeyValue { key, value } = row.render()?;
            let record = match record
                .map(TopicRecord::parse)
                .transpose()
                .map_err(|error| StoreError(error.to_string()))?
            {
                Some(record) => Some(render::item(&TopicName::parse(&topic)?, &record, Shown::brief())),
                None => None,
            };
            Rendered::Row(Box::new(ViewRow {
                key,
                value,
                topic,
                record,
            }))
        }
        Content::Group(totals) => Rendered::Group(totals.render(&item.place)?),
        Content::Error(error) => Rendered::Error(error),
    })
}
