//! `GET /v1/history` and `$db/history`: earlier values, or their numbers by steps of time.

use std::sync::Arc;

use axum::http::{HeaderMap, Uri};
use banyan_api::list::{LIMIT_DEFAULT, ListEnd};
use banyan_api::past::PastPage;
use banyan_api::problem::ProblemKind;
use banyan_core::security::Action;
use banyan_runtime::blocking;
use banyan_service::Consistency;
use banyan_service::lists::{ListError, PAGE_BYTES_MAX};

use super::page::Values;
use super::selection::{Place, SELECTING, Selection};
use crate::http::access::Caller;
use crate::http::extract::consistency;
use crate::http::extract::query::Query;
use crate::http::respond::problem::{Answer, Failure};
use crate::http::respond::render::Shown;
use crate::http::respond::stream::{CHUNK_BYTES, Writer};
use crate::http::respond::{gzip, render};
use crate::http::topics::list;
use crate::http::topics::ndjson::{self, Broken};
use crate::request::Requester;
use crate::request::unmarked;

/// The parameters besides those that select values.
const PRESENTING: [&str; 8] = [
    "limit",
    "cursor",
    "preview",
    "details",
    "qos",
    "json",
    "consistency",
    "at_least",
];
/// Largest request over MQTT, bytes: as that of the headers of HTTP.
const REQUEST_BYTES_MAX: usize = 64 * 1024;

/// A list of earlier values that is being read.
struct Pages {
    requester: Requester,
    values: Arc<Values>,
    place: Option<Place>,
}

pub(in crate::http) async fn get(http: Caller, uri: Uri, headers: HeaderMap) -> Answer {
    let query = Query::parse(uri.query(), &[&SELECTING[..], &PRESENTING].concat())?;
    let is_stream = list::accepts_ndjson(&headers);
    let limit = list::limit(&query, is_stream)?;
    let pages = Pages::begin(http.requester(), &query).await?;
    let response = if is_stream {
        ndjson::spawn(&http, |_, writer| pages.stream(limit.unwrap_or(usize::MAX), writer))?
    } else {
        let _turn = http.service.budgets().pages.take_soon().await?;
        let (page, _) = pages.read(limit.unwrap_or(LIMIT_DEFAULT), PAGE_BYTES_MAX).await?;
        render::respond(usize::MAX, move || page).await?
    };
    Ok(gzip::if_accepted(&headers, list::finish(response, None)))
}

/// One page of at most `bytes_max` bytes, for the parameters in the JSON object `request`.
pub(crate) async fn answer_request(
    requester: &Requester,
    request: &[u8],
    bytes_max: usize,
) -> Result<Vec<u8>, Failure> {
    let members = (request.len() <= REQUEST_BYTES_MAX)
        .then(|| serde_json::from_slice(unmarked(request)).ok())
        .flatten();
    let members = members.ok_or_else(|| {
        Failure::body(r#"Write the parameters as a JSON object of at most 64 KiB, such as {"topic":"a/b"}."#)
    })?;
    let query = Query::of_json(&members, &[&SELECTING[..], &PRESENTING].concat())?;
    let mut limit = list::limit(&query, false)?.unwrap_or(LIMIT_DEFAULT);
    let pages = Pages::begin(requester.clone(), &query).await?;
    let _turn = requester.service.budgets().pages.take_soon().await?;
    while limit > 0 {
        let (page, _) = pages.read(limit, bytes_max / 2).await?;
        limit = row_count(&page) / 2;
        let answer = blocking::run_in_background(move || serde_json::to_vec(&page).unwrap_or_default()).await;
        if answer.len() <= bytes_max {
            return Ok(answer);
        }
    }
    Err(Failure::new(
        ProblemKind::PayloadTooLarge,
        "The next value does not fit into a packet. Cut it with `preview`, or use HTTP.",
    ))
}

fn row_count(page: &PastPage) -> usize {
    page.steps.as_ref().map_or(page.items.len(), Vec::len)
}

impl Pages {
    async fn begin(requester: Requester, query: &Query) -> Result<Self, Failure> {
        let Requester { service, access, .. } = &requester;
        let (mut selection, place) = Selection::parse(query, service).await?;
        let required = match query.topic("topic")? {
            Some(topic) => access.require_topic(Action::Read, &topic),
            None => access.require_part_of(&selection.filter),
        };
        required.map_err(|refused| Failure::refused(access, &refused))?;
        let consistency = place
            .as_ref()
            .map_or(consistency::parse(query)?, |_| Consistency::AtLeast(selection.until));
        let snapshot = service.reader().read(consistency).await?;
        service.budgets().space_out_read().await;
        selection.until = selection.until.min(snapshot.revision);
        let readable = access.readable(Some(&selection.filter));
        let values = Values {
            past: snapshot.past(readable.filters())?,
            shown: Shown::of(service, query, selection.values)?,
            readable,
            selection,
        };
        Ok(Self {
            requester,
            values: Arc::new(values),
            place,
        })
    }

    /// Reads the page at the present place.
    async fn read(&self, rows_max: usize, bytes_max: usize) -> Result<(PastPage, Option<Place>), Failure> {
        let (values, place) = (Arc::clone(&self.values), self.place.clone());
        let page = blocking::run_in_background(move || values.page(place, rows_max, bytes_max)).await?;
        match self.requester.access.readable(Some(&self.values.selection.filter)) == self.values.readable {
            true => Ok(page),
            false => Err(ListError::RulesChanged.into()),
        }
    }

    async fn stream(mut self, mut remaining: usize, writer: Writer) -> Result<(), Broken> {
        let (service, mut room) = (self.requester.service.clone(), None);
        loop {
            let turn = service.budgets().pages.take().await;
            let (page, next) = self.read(remaining.min(LIMIT_DEFAULT), CHUNK_BYTES).await?;
            let count = row_count(&page);
            let is_last = next.is_none() || count == remaining || service.drain().ends_lists();
            let chunk = blocking::run_in_background(move || lines(page, is_last)).await?;
            drop(turn);
            match writer.offer(chunk, &mut room).await? {
                true if is_last => return Ok(()),
                true => (self.place, remaining) = (next, remaining - count),
                false => {}
            }
        }
    }
}

fn lines(page: PastPage, is_last: bool) -> Result<Vec<u8>, Broken> {
    let mut chunk = Vec::new();
    page.items.iter().try_for_each(|item| ndjson::line(item, &mut chunk))?;
    page.steps
        .iter()
        .flatten()
        .try_for_each(|step| ndjson::line(step, &mut chunk))?;
    if is_last {
        let end = ListEnd {
            revision: page.revision,
            end: true,
            next: page.next,
            horizon: Some(page.horizon),
            partial: page.partial,
            ..ListEnd::default()
        };
        ndjson::line(&end, &mut chunk)?;
    }
    Ok(chunk)
}
