//! `GET /v1/objects`: one subtree as a document, or those that meet a condition.

use std::sync::Arc;

use axum::Json;
use axum::http::HeaderMap;
use axum::response::IntoResponse;
use banyan_api::object::{DOUBTS_MAX, ObjectAt, ObjectEnd, ObjectItem, ObjectPage};
use banyan_api::problem::ProblemKind;
use banyan_api::{CSV, NDJSON};
use banyan_core::topic::TopicFilter;
use banyan_document::Condition;
use banyan_document::query::{self, Evaluation, TooLarge};
use banyan_service::objects::Roots;
use banyan_service::read::lists::List;
use banyan_service::read::past::{Coverage, Moment};

use super::ndjson::{self, Broken};
use super::object_cursor::{self, Carried};
use super::object_table::ObjectTable;
use super::{list, moment};
use crate::http::access::Caller;
use crate::http::extract::consistency::Read;
use crate::http::extract::target::RequestTarget;
use crate::http::feeds::results;
use crate::http::respond::problem::{Answer, Failure};
use crate::http::respond::stream::Writer;
use crate::http::respond::{gzip, render};
use crate::request::objects::{failed, mistake, question, roots};
use crate::request::query::Query;

/// A query, and the list that answers it.
struct Pages {
    list: List,
    roots: Roots,
    question: Arc<query::Query>,
    now_us: u64,
    coverage: Coverage,
    carried: Carried,
}

pub(crate) async fn get(http: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    let (query, topic) = (target.query()?, target.topic()?);
    let roots = roots(TopicFilter::parse(topic.as_str()).ok())?;
    let (mut pages, read) = Pages::begin(&http, roots, &query).await?;
    let mut page = pages.next(&http).await?;
    let Some(ObjectItem {
        topic, json, computed, ..
    }) = page.items.pop()
    else {
        if let Some(doubt) = page.doubts.pop() {
            return Err(Failure::of_query(&http.access, TooLarge::Object(doubt.topic).into()));
        }
        return Err(Failure::new(
            ProblemKind::TopicNotFound,
            "No topic at or beneath this one has a value. To find objects, use /v1/objects?filter=.",
        ));
    };
    let ObjectPage { revision, partial, .. } = page;
    let response = Json(ObjectAt {
        revision,
        topic,
        json,
        computed,
        partial,
    })
    .into_response();
    Ok(gzip::if_accepted(&headers, list::finish(response, read)))
}

pub(crate) async fn find(http: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    let mut query = target.query()?;
    if let Some(format) = results::format(&query)? {
        return results::respond(&http, &query, &headers, format).await;
    }
    let is_table = list::accepts(&headers, CSV);
    let is_stream = is_table || list::accepts(&headers, NDJSON);
    object_cursor::unpack(&mut query, is_stream);
    if query.get("cursor").is_some() && query.get("filter").is_none() {
        let advice =
            "write the `next` of a page of objects, or add the filter; the `after` of an answer belongs in after";
        return Err(mistake("cursor", advice));
    }
    // The limit of a stream by topic is that of all its pages.
    let mut remaining = usize::MAX;
    if is_stream
        && !query.flag("count", false)?
        && ["order_by", "after", "group_by", "total"]
            .iter()
            .all(|name| query.get(name).is_none())
        && let Some(limit) = query.limit(true)?
    {
        remaining = limit;
        query.remove("limit");
    }
    let (mut pages, read) = Pages::begin(&http, roots(query.filter()?)?, &query).await?;
    pages.shorten_to(remaining);
    let answer = pages.next_answer(&http).await?;
    let response = if is_table {
        let page = into_page(answer).await;
        check_whole(&page, query.get("limit").is_some())?;
        let (revision, is_partial) = (page.revision, page.partial);
        let mut response = ndjson::spawn(&http, |http, writer| pages.write_rows(http, page, remaining, writer))?;
        ndjson::mark_as_table(response.headers_mut(), revision, is_partial);
        response
    } else if is_stream {
        let page = into_page(answer).await;
        ndjson::spawn(&http, |http, writer| pages.write_lines(http, page, remaining, writer))?
    } else {
        let (count, bytes) = answer.size();
        render::respond_with(render::weight(count, bytes), move || {
            answer.to_json().map(String::into_bytes)
        })
        .await?
    };
    Ok(gzip::if_accepted(&headers, list::finish(response, read)))
}

/// A table has no place to say that it lacks objects.
fn check_whole(page: &ObjectPage, has_limit: bool) -> Result<(), Failure> {
    let detail = if page.too_large > 0 {
        "Some objects are too large for this query. Select fewer paths, or read the result as JSON, which names them."
    } else if page.after.is_some() && !has_limit {
        "More objects match than one ordered result holds. Give a limit, or omit order_by and after."
    } else {
        return Ok(());
    };
    Err(Failure::new(ProblemKind::QueryTooLarge, detail))
}

async fn into_page(answer: query::Answer) -> ObjectPage {
    let (count, bytes) = answer.size();
    render::run(render::weight(count, bytes), move || answer.into_page()).await
}

fn weight(page: &ObjectPage) -> usize {
    let bytes = page.items.iter().map(|item| item.json.get().len()).sum();
    render::weight(page.items.len() + page.groups.as_ref().map_or(0, Vec::len), bytes)
}

impl Pages {
    async fn begin(http: &Caller, roots: Roots, query: &Query) -> Result<(Self, Option<Read>), Failure> {
        let question = question(&http.service, &http.access, query).await?;
        let now_us = match moment::of(http, query)? {
            Some(Moment::Time(time_us)) => time_us,
            Some(_) if question.condition().is_some_and(Condition::has_age) => {
                return Err(mistake("as_of", "`age()` needs a time; use as_of_time"));
            }
            _ => http.service.log_time_us(),
        };
        let (list, coverage, read) = match query.get("cursor") {
            None => list::begin(http, roots.listing(), query).await?,
            Some(cursor) => {
                let cursor = http.service.lists().decode_cursor(cursor, &http.access).await??;
                if !roots.have(&cursor) {
                    let advice = "belongs to another query; repeat the parameters of the first page.";
                    return Err(Failure::parameter("cursor", advice));
                }
                let (list, coverage) = moment::resume(http, cursor, query).await?;
                (list, coverage, None)
            }
        };
        let pages = Self {
            list,
            roots,
            question: Arc::new(question),
            now_us,
            coverage,
            carried: Carried::of(query),
        };
        Ok((pages, read))
    }

    /// Lets the next page by topic have at most `remaining` objects.
    fn shorten_to(&mut self, remaining: usize) {
        if let Some(question) = Arc::get_mut(&mut self.question) {
            question.shorten_to(remaining);
        }
    }

    async fn next(&mut self, http: &Caller) -> Result<ObjectPage, Failure> {
        Ok(into_page(self.next_answer(http).await?).await)
    }

    async fn next_answer(&mut self, http: &Caller) -> Result<query::Answer, Failure> {
        let evaluation = Evaluation::new(Arc::clone(&self.question), self.now_us);
        let answer = http.service.objects().query(&mut self.list, &self.roots, evaluation);
        let mut answer = answer.await.map_err(|error| Failure::of_query(&http.access, error))?;
        if let Some(next) = &mut answer.page.next {
            *next = self.carried.cursor(next);
        }
        answer.page.horizon = self.coverage.horizon;
        answer.page.partial = self.coverage.partial;
        Ok(answer)
    }

    /// As [`write_lines`](Self::write_lines), as CSV. After a failure, the stream is aborted.
    async fn write_rows(
        mut self,
        http: Caller,
        mut page: ObjectPage,
        mut remaining: usize,
        writer: Writer,
    ) -> Result<(), Broken> {
        let (table, mut is_first) = (Arc::new(ObjectTable::of(&self.question)), true);
        loop {
            remaining -= page.items.len();
            let (is_last, table) = (page.next.is_none() || remaining == 0, Arc::clone(&table));
            let chunk = render::run(weight(&page), move || table.rows(&page, is_first)).await;
            writer.write(chunk.map_err(|_| Broken::Source)?).await?;
            if is_last {
                return Ok(());
            }
            self.list.rewind().map_err(Failure::from)?;
            self.shorten_to(remaining);
            page = self.next(&http).await?;
            check_whole(&page, true)?;
            is_first = false;
        }
    }

    /// Writes `page` and those that follow, at most `remaining` objects.
    async fn write_lines(
        mut self,
        http: Caller,
        mut page: ObjectPage,
        mut remaining: usize,
        writer: Writer,
    ) -> Result<(), Broken> {
        let (mut mismatched, mut too_large, mut doubts) = (0, 0, Vec::new());
        loop {
            (remaining, mismatched) = (remaining - page.items.len(), mismatched + page.mismatched);
            too_large += page.too_large;
            doubts.append(&mut page.doubts);
            doubts.truncate(DOUBTS_MAX);
            // A draining node ends a long stream, which the client continues with the cursor.
            let is_last = page.next.is_none() || remaining == 0 || http.service.drain().ends_lists();
            let end = is_last.then(|| ObjectEnd {
                revision: page.revision,
                end: true,
                count: page.count,
                mismatched,
                too_large,
                doubts: std::mem::take(&mut doubts),
                after: page.after.take(),
                next: page.next.take(),
                horizon: page.horizon,
                partial: page.partial,
            });
            let chunk = render::run(weight(&page), move || {
                let (mut chunk, mut groups) = (Vec::new(), page.groups.iter().flatten());
                page.items.iter().try_for_each(|item| ndjson::line(item, &mut chunk))?;
                groups.try_for_each(|group| ndjson::line(group, &mut chunk))?;
                end.iter().try_for_each(|end| ndjson::line(end, &mut chunk))?;
                Ok::<_, Broken>(chunk)
            });
            writer.write(chunk.await?).await?;
            if is_last {
                return Ok(());
            }
            self.list.rewind().map_err(Failure::from)?;
            self.shorten_to(remaining);
            page = match self.next(&http).await {
                Ok(page) => page,
                Err(failure) => {
                    writer.write([failed(failure), b"\n".into()].concat()).await?;
                    return Err(Broken::Source);
                }
            };
        }
    }
}
