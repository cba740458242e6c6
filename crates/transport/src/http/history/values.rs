//! `GET /v1/history`: earlier values, or their numbers by steps of time.

use axum::http::HeaderMap;
use axum::response::Response;
use banyan_api::list::{LIMIT_DEFAULT, ListEnd};
use banyan_api::past::{PastPage, TRUNCATED_HEADER};
use banyan_api::timestamp::format_utc;
use banyan_api::{CSV, NDJSON};
use banyan_runtime::blocking;
use banyan_service::read::lists::PAGE_BYTES_MAX;

use super::table::Table;
use crate::http::access::Caller;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::{Answer, Failure};
use crate::http::respond::stream::{CHUNK_BYTES, Writer};
use crate::http::respond::{gzip, render};
use crate::http::topics::list;
use crate::http::topics::ndjson::{self, Broken};
use crate::request::history::{Pages, row_count};

pub(in crate::http) async fn get(http: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    let query = target.query()?;
    let is_csv = list::accepts(&headers, CSV);
    let is_stream = is_csv || list::accepts(&headers, NDJSON);
    let limit = query.limit(is_stream)?;
    let pages = Pages::begin(http.requester(), &query).await?;
    let response = if is_csv {
        respond_with_table(&http, pages, limit.unwrap_or(usize::MAX))?
    } else if is_stream {
        ndjson::spawn(&http, |http, writer| {
            stream(pages, None, http, limit.unwrap_or(usize::MAX), writer)
        })?
    } else {
        let permit = http.service.budgets().pages.take_soon(&http.access).await?;
        let (page, _, _permit) = pages
            .read(permit, limit.unwrap_or(LIMIT_DEFAULT), PAGE_BYTES_MAX)
            .await?;
        render::respond(usize::MAX, move || page).await?
    };
    Ok(gzip::if_accepted(&headers, list::finish(response, None)))
}

/// All pages of a table read one snapshot, so the first one shows whether it lacks something.
fn respond_with_table(http: &Caller, pages: Pages, limit: usize) -> Result<Response, Failure> {
    let table = match &pages.values().selection.steps {
        None => Table::Values,
        Some(steps) if steps.group_by.is_empty() => Table::Steps,
        Some(_) => Table::Groups,
    };
    let coverage = pages.values().empty_page();
    let mut response = ndjson::spawn(http, |http, writer| stream(pages, Some(table), http, limit, writer))?;
    let headers = response.headers_mut();
    ndjson::mark_as_table(headers, coverage.revision, coverage.partial);
    if coverage.truncated
        && let Ok(complete_from) = format_utc(coverage.horizon.time).try_into()
    {
        headers.insert(TRUNCATED_HEADER, complete_from);
    }
    Ok(response)
}

/// Writes lines of JSON, or the rows of `table`.
async fn stream(
    mut pages: Pages,
    table: Option<Table>,
    http: Caller,
    mut remaining: usize,
    writer: Writer,
) -> Result<(), Broken> {
    let (service, mut room, mut is_first) = (&http.service, None, true);
    loop {
        let permit = service.budgets().pages.take(&http.access).await;
        let (page, next, permit) = pages.read(permit, remaining.min(LIMIT_DEFAULT), CHUNK_BYTES).await?;
        let count = row_count(&page);
        // Only lines of JSON can pass a cursor to the client of a draining node.
        let is_last = next.is_none() || count == remaining || table.is_none() && service.drain().ends_lists();
        let chunk = blocking::run_in_background(move || match table {
            Some(table) => table.rows(&page, is_first).map_err(|_| Broken::Source),
            None => lines(page, is_last),
        })
        .await?;
        drop(permit);
        if writer.offer(chunk, &mut room).await? {
            if is_last {
                return Ok(());
            }
            pages.place = next;
            remaining -= count;
            is_first = false;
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
            truncated: page.truncated,
            ..ListEnd::default()
        };
        ndjson::line(&end, &mut chunk)?;
    }
    Ok(chunk)
}
