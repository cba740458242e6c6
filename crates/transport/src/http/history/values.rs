//! `GET /v1/history`: earlier values, or their numbers by steps of time.

use axum::http::HeaderMap;
use banyan_api::list::{LIMIT_DEFAULT, ListEnd};
use banyan_api::past::PastPage;
use banyan_runtime::blocking;
use banyan_service::read::lists::PAGE_BYTES_MAX;

use crate::http::access::Caller;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::Answer;
use crate::http::respond::stream::{CHUNK_BYTES, Writer};
use crate::http::respond::{gzip, render};
use crate::http::topics::list;
use crate::http::topics::ndjson::{self, Broken};
use crate::request::history::{Pages, row_count};

pub(in crate::http) async fn get(http: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    let query = target.query()?;
    let is_stream = list::accepts_ndjson(&headers);
    let limit = query.limit(is_stream)?;
    let pages = Pages::begin(http.requester(), &query).await?;
    let response = if is_stream {
        ndjson::spawn(&http, |http, writer| {
            stream(pages, http, limit.unwrap_or(usize::MAX), writer)
        })?
    } else {
        let _permit = http.service.budgets().pages.take_soon(&http.access).await?;
        let (page, _) = pages.read(limit.unwrap_or(LIMIT_DEFAULT), PAGE_BYTES_MAX).await?;
        render::respond(usize::MAX, move || page).await?
    };
    Ok(gzip::if_accepted(&headers, list::finish(response, None)))
}

async fn stream(mut pages: Pages, http: Caller, mut remaining: usize, writer: Writer) -> Result<(), Broken> {
    let (service, mut room) = (&http.service, None);
    loop {
        let permit = service.budgets().pages.take(&http.access).await;
        let (page, next) = pages.read(remaining.min(LIMIT_DEFAULT), CHUNK_BYTES).await?;
        let count = row_count(&page);
        let is_last = next.is_none() || count == remaining || service.drain().ends_lists();
        let chunk = blocking::run_in_background(move || lines(page, is_last)).await?;
        drop(permit);
        match writer.offer(chunk, &mut room).await? {
            true if is_last => return Ok(()),
            true => (pages.place, remaining) = (next, remaining - count),
            false => {}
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
