//! `GET /v1/objects`: one subtree as a document, or those that meet a condition.

use axum::Json;
use axum::http::HeaderMap;
use axum::response::IntoResponse;
use banyan_api::list::{LIMIT_DEFAULT, LIMIT_MAX};
use banyan_api::object::{ObjectAt, ObjectItem, ObjectPage};
use banyan_api::problem::ProblemKind;
use banyan_core::store::Direction;
use banyan_core::topic::TopicFilter;
use banyan_document::query::{self, Field, Goal, Selection};
use banyan_document::{Condition, Parameters};
use banyan_service::lists::Roots;
use banyan_service::past::Moment;

use super::{list, moment};
use crate::http::access::Caller;
use crate::http::extract::consistency::Read;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::{Answer, Failure};
use crate::http::respond::{gzip, render};
use crate::request::query::Query;

pub(crate) async fn get(http: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    let (query, topic) = (target.query()?, target.topic()?);
    let roots = roots(TopicFilter::parse(topic.as_str()).ok())?;
    let (mut page, read) = evaluate(&http, &roots, &query).await?;
    let Some(ObjectItem { topic, json }) = page.items.pop() else {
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
        partial,
    })
    .into_response();
    Ok(gzip::if_accepted(&headers, list::finish(response, read)))
}

pub(crate) async fn find(http: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    let query = target.query()?;
    let (page, read) = evaluate(&http, &roots(query.filter()?)?, &query).await?;
    let count = page.items.len() + page.groups.as_ref().map_or(0, Vec::len);
    let response = render::respond(count, move || page).await?;
    Ok(gzip::if_accepted(&headers, list::finish(response, read)))
}

fn roots(filter: Option<TopicFilter>) -> Result<Roots, Failure> {
    let advice = "write the roots of the objects without `#`, such as fleet/+/+; also beside a cursor.";
    filter
        .and_then(Roots::of)
        .ok_or_else(|| Failure::parameter("filter", advice))
}

async fn evaluate(http: &Caller, roots: &Roots, query: &Query) -> Result<(ObjectPage, Option<Read>), Failure> {
    let question = question(http, query).await?;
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
    let page = ObjectPage {
        horizon: coverage.horizon,
        partial: coverage.partial,
        ..list.query(roots, question).await?
    };
    Ok((page, read))
}

async fn question(http: &Caller, query: &Query) -> Result<query::Query, Failure> {
    let (goal, mut selection) = (goal(query)?, Selection::default());
    for path in query.all("select") {
        selection.add(path).map_err(|advice| mistake("select", &advice))?;
    }
    let parameters = query.get("params").map(Parameters::parse).transpose();
    let parameters = parameters
        .map_err(|advice| mistake("params", &advice))?
        .unwrap_or_default();
    let condition = match query.get("where") {
        Some(text) => Some(
            http.service
                .budgets()
                .conditions
                .parse_of_query(text, &http.access)
                .await?,
        ),
        None => None,
    };
    if let Some(name) = condition
        .as_ref()
        .and_then(|condition| condition.missing_in(&parameters))
    {
        return Err(mistake(
            "params",
            &format!("add a value for `{name}`, which the condition uses"),
        ));
    }
    let now_us = match moment::of(query)? {
        Some(Moment::Time(time_us)) => time_us,
        Some(_) if condition.as_ref().is_some_and(Condition::has_age) => {
            return Err(mistake("as_of", "`age()` needs a time; use as_of_time"));
        }
        _ => http.service.log_time_us(),
    };
    Ok(query::Query {
        condition,
        parameters,
        now_us,
        selection,
        goal,
    })
}

fn goal(query: &Query) -> Result<Goal, Failure> {
    let field = |name| {
        query
            .get(name)
            .map(Field::parse)
            .transpose()
            .map_err(|advice| mistake(name, &advice))
    };
    let (by, total, is_count) = (field("group_by")?, field("total")?, query.flag("count", false)?);
    if is_count || by.is_some() || total.is_some() {
        let of_items = ["order_by", "order", "limit", "select", "cursor"];
        list::refuse(
            query,
            &of_items,
            &[],
            "cannot be combined with count, group_by or total.",
        )?;
        let is_grouped = by.is_some() || total.is_some();
        return Ok(if is_grouped {
            Goal::Groups { by, total }
        } else {
            Goal::Count
        });
    }
    let limit = query.number_up_to("limit", LIMIT_MAX)?.unwrap_or(LIMIT_DEFAULT);
    let is_descending = query.direction()? == Direction::Descending;
    match field("order_by")? {
        Some(by) => {
            list::refuse(
                query,
                &["cursor"],
                &[],
                "cannot be combined with order_by; raise limit.",
            )?;
            Ok(Goal::Ordered {
                by,
                is_descending,
                limit,
            })
        }
        None if is_descending => Err(mistake("order", "add order_by, such as order_by=topic")),
        None => Ok(Goal::Page { limit }),
    }
}

fn mistake(parameter: &str, advice: &str) -> Failure {
    Failure::parameter(parameter, format_args!("{advice}."))
}
