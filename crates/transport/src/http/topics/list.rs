//! `GET /v1/topics`: lists topics by filter, by prefix, or from a start to an end; also searches and counts them.

use axum::Json;
use axum::http::header::{ACCEPT, VARY};
use axum::http::{HeaderMap, HeaderValue};
use axum::response::{IntoResponse, Response};
use banyan_api::NDJSON;
use banyan_api::list::{LIMIT_DEFAULT, ListEnd, ListPage};
use banyan_core::keyspace::Selection;
use banyan_service::read::lists::{List, Listing, Search, row_bytes};
use banyan_service::read::past::Coverage;

use super::moment;
use super::{ndjson, single};
use crate::http::access::Caller;
use crate::http::extract::consistency::Read;
use crate::http::extract::target::RequestTarget;
use crate::http::extract::{conditions, consistency};
use crate::http::respond::problem::{Answer, Failure};
use crate::http::respond::render::Shown;
use crate::http::respond::{gzip, render};
use crate::request::query::Query;

/// The parameters that select the contents of a list. A cursor contains their values.
const LISTING_PARAMETERS: &[&str] = &[
    "filter",
    "prefix",
    "start",
    "end",
    "order",
    "values",
    "contains",
    "value_contains",
    "where",
];

/// Returns one topic if `topic` is given, otherwise a list.
pub(crate) async fn get_root(http: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    let query = target.query()?;
    if let Some(topic) = query.topic("topic")? {
        refuse(
            &query,
            target.parameters(),
            &[
                "topic",
                "view",
                "json",
                "qos",
                "as_of",
                "as_of_time",
                "consistency",
                "at_least",
            ],
            "cannot be combined with topic=.",
        )?;
        return single::read(&http, &topic, &query, &headers).await;
    }
    refuse(&query, &["view"], &[], "can only be used with topic=.")?;
    conditions::refuse_tags(&headers)?;
    let stream = accepts(&headers, NDJSON);
    let limit = query.limit(stream)?;
    let shown = query.shown(true)?;
    if query.flag("count", false)? {
        refuse(
            &query,
            &["cursor", "limit", "contains", "value_contains", "where"],
            &[],
            "cannot be combined with count=true.",
        )?;
        let (list, coverage, read) = begin(&http, listing(&query)?, &query).await?;
        let revision = list.revision();
        let (count, _) = list.count(u64::MAX).await?;
        let (Coverage { horizon, partial }, count) = (coverage, Some(count));
        let response = if stream {
            ndjson::end_only(&ListEnd {
                revision,
                end: true,
                count,
                horizon,
                partial,
                ..ListEnd::default()
            })
        } else {
            Json(ListPage {
                revision,
                count,
                horizon,
                partial,
                ..ListPage::default()
            })
            .into_response()
        };
        return Ok(finish(response, read));
    }
    let search = Search {
        name: query.needle("contains")?,
        value: query.needle("value_contains")?,
        condition: query
            .condition(&http.service.budgets().conditions, &http.access)
            .await?,
    };
    let ((list, coverage), read) = match query.get("cursor") {
        Some(cursor) => (resume(&http, cursor, &search, &query).await?, None),
        None => {
            let (list, coverage, read) = begin(&http, listing(&query)?, &query).await?;
            ((list.with_search(search), coverage), read)
        }
    };
    let shown = Shown {
        values: list.listing().values,
        ..shown
    };
    let response = match stream {
        true => ndjson::respond(&http, list, limit, shown, coverage)?,
        false => page(&http, list, limit.unwrap_or(LIMIT_DEFAULT), shown, coverage).await?,
    };
    Ok(gzip::if_accepted(&headers, finish(response, read)))
}

/// Starts a list with the consistency that the query requests. Also returns the read that provided its snapshot; `None` for
/// topics that exist only on this node.
pub(crate) async fn begin(
    http: &Caller,
    listing: Listing,
    query: &Query,
) -> Result<(List, Coverage, Option<Read>), Failure> {
    http.require_some(listing.filter().as_ref())?;
    let (moment, mut coverage) = (moment::of(http, query)?, Coverage::default());
    if listing.selects_node_topics() && moment.is_none() {
        query.consistency()?;
        return Ok((
            http.service.lists().start_node_topics(&http.access, listing)?,
            coverage,
            None,
        ));
    }
    let mut read = consistency::read(http, query).await?;
    if let Some(moment) = moment {
        coverage = moment::rewind(http, moment, &mut read.snapshot, listing.filter().as_ref())?;
    }
    Ok((
        http.service.lists().start(&http.access, read.snapshot.clone(), listing),
        coverage,
        Some(read),
    ))
}

/// Continues a list from a cursor. Parameters that the query repeats must match the cursor.
async fn resume(http: &Caller, cursor: &str, search: &Search, query: &Query) -> Result<(List, Coverage), Failure> {
    let cursor = http.service.lists().decode_cursor(cursor, &http.access).await??;
    if LISTING_PARAMETERS.iter().any(|name| query.get(name).is_some()) {
        let (repeated, continued) = (listing(query)?, cursor.listing());
        let agrees = |name: &str, equal: bool| query.get(name).is_none() || equal;
        let selects = ["filter", "prefix", "start", "end"]
            .iter()
            .any(|name| query.get(name).is_some());
        if (selects && repeated.selection != continued.selection)
            || !agrees("order", repeated.direction == continued.direction)
            || !agrees("contains", search.name == cursor.search.name)
            || !agrees("value_contains", search.value == cursor.search.value)
            || !agrees("where", search.condition == cursor.search.condition)
            || !agrees("values", repeated.values == continued.values)
        {
            return Err(Failure::parameter(
                "cursor",
                "belongs to another list; omit the parameters that select the list.",
            ));
        }
    }
    moment::resume(http, cursor, query).await
}

/// Returns the next page of a list.
async fn page(http: &Caller, mut list: List, limit: usize, shown: Shown, coverage: Coverage) -> Answer {
    let mut permit = http.service.budgets().pages.take_soon(&http.access).await?;
    let page = list.find_page(limit, &mut permit).await?;
    let next = page.continues_after.as_ref().map(|last| list.cursor_after(last));
    let scanned = list.is_search().then_some(page.scanned as u64);
    let revision = list.revision();
    let weight = render::weight(page.rows.len(), page.rows.iter().map(row_bytes).sum());
    render::respond(weight, move || ListPage {
        revision,
        count: None,
        scanned,
        items: page
            .rows
            .iter()
            .map(|(topic, record)| render::item(topic, record, shown))
            .collect(),
        next,
        horizon: coverage.horizon,
        partial: coverage.partial,
    })
    .await
}

/// Parses the selection of a list.
fn listing(query: &Query) -> Result<Listing, Failure> {
    let (prefix, start, end) = (query.topic("prefix")?, query.topic("start")?, query.topic("end")?);
    let selection = match query.filter()? {
        Some(_) if prefix.is_some() || start.is_some() || end.is_some() => {
            return Err(Failure::parameter(
                "filter",
                "cannot be combined with prefix, start or end; use either.",
            ));
        }
        Some(filter) => Selection::Filter(filter),
        None => Selection::Range { prefix, start, end },
    };
    Ok(Listing {
        selection,
        direction: query.direction()?,
        values: query.flag("values", true)?,
    })
}

/// Returns an error if the query contains a parameter of `names` that is not in `except`.
pub(crate) fn refuse(query: &Query, names: &[&str], except: &[&str], why: &str) -> Result<(), Failure> {
    match names
        .iter()
        .find(|name| !except.contains(name) && query.get(name).is_some())
    {
        Some(name) => Err(Failure::parameter(name, why)),
        None => Ok(()),
    }
}

/// Whether the client requests one item per line.
pub(crate) fn accepts(headers: &HeaderMap, media_type: &str) -> bool {
    let mut types = headers
        .get_all(ACCEPT)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|text| text.split(','));
    types.any(|accepted| {
        accepted
            .split(';')
            .next()
            .unwrap_or_default()
            .trim()
            .eq_ignore_ascii_case(media_type)
    })
}

/// Adds the headers that describe the read, and `Vary`, because the response depends on `Accept`.
pub(crate) fn finish(mut response: Response, read: Option<Read>) -> Response {
    let headers = response.headers_mut();
    if let Some(read) = read {
        read.annotate(headers);
    }
    headers.insert(VARY, HeaderValue::from_static("Accept"));
    response
}
