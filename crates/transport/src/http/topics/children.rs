//! `GET /v1/children/{topic}`: the next level below a topic, with the number of topics beneath each.

use axum::http::HeaderMap;
use banyan_api::children::{self, BENEATH_MAX, ChildrenPage};
use banyan_api::list::LIMIT_DEFAULT;
use banyan_core::keyspace::Selection;
use banyan_core::store::Direction;
use banyan_core::topic::TopicName;
use banyan_service::read::lists::{Child, List, Listing};
use banyan_service::read::past::Coverage;

use super::list;
use super::moment;
use crate::http::access::Caller;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::{Answer, Failure};
use crate::http::respond::render::Shown;
use crate::http::respond::{gzip, render};
use crate::request::query::Query;

pub(crate) async fn get_root(http: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    let query = target.query()?;
    answer(&http, query.get("topic"), &query, &headers).await
}

pub(crate) async fn get_by_path(http: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    let query = target.query()?;
    let parent = target.topic()?;
    answer(&http, Some(parent.as_str()), &query, &headers).await
}

async fn answer(http: &Caller, parent: Option<&str>, query: &Query, headers: &HeaderMap) -> Answer {
    let limit = query.limit(false)?.unwrap_or(LIMIT_DEFAULT);
    let keeps_snapshot = query.flag("snapshot", true)?;
    let beneath_max = query.number("beneath_max")?.unwrap_or(BENEATH_MAX);
    if !(1..=BENEATH_MAX).contains(&beneath_max) {
        return Err(Failure::parameter(
            "beneath_max",
            format_args!("write a number from 1 to {BENEATH_MAX}."),
        ));
    }
    let (mut list, coverage, read) = match query.get("cursor") {
        Some(cursor) => {
            let (list, coverage) = resume(http, cursor, parent, query).await?;
            (list, coverage, None)
        }
        None => list::begin(http, listing(parent, query)?, query).await?,
    };
    let shown = query.shown(list.listing().values)?;
    let mut permit = http.service.budgets().pages.take_soon(&http.access).await?;
    let found = list.next_children(parent, limit, beneath_max, &mut permit).await?;
    let last = found.items.last().filter(|_| found.more && keeps_snapshot);
    let revision = list.revision();
    let next = last.map(|last| list.cursor_after_child(last, parent));
    let records = found.items.iter().filter_map(|child| child.record.as_ref());
    let weight = render::weight(found.items.len(), records.map(|record| record.as_bytes().len()).sum());
    let mut response = render::respond(weight, move || ChildrenPage {
        revision,
        items: found.items.iter().map(|child| item(child, shown)).collect(),
        next,
        more: (!keeps_snapshot).then_some(found.more),
        horizon: coverage.horizon,
        partial: coverage.partial,
    })
    .await?;
    if let Some(read) = read {
        read.annotate(response.headers_mut());
    }
    Ok(gzip::if_accepted(headers, response))
}

/// `prefix` and `end` of the range of topics beneath `parent`.
fn bounds(parent: Option<&str>) -> Result<(Option<TopicName>, Option<TopicName>), Failure> {
    Ok(match parent {
        None => (None, None),
        // The empty first level is not a topic name. Its topics come first in key order, and a blank is the lowest name after them.
        Some("") => (None, Some(TopicName::parse(" ")?)),
        Some(parent) => (Some(TopicName::parse(parent)?), None),
    })
}

/// Everything beneath `parent`, from the child `start` on.
fn listing(parent: Option<&str>, query: &Query) -> Result<Listing, Failure> {
    let (prefix, end) = bounds(parent)?;
    let start = match (query.get("start"), parent) {
        (Some(name), _) if name.contains('/') => {
            return Err(Failure::parameter("start", "write the name of a child, without `/`."));
        }
        (Some(""), None) | (None, _) => None,
        (Some(name), None) => Some(name.to_owned()),
        (Some(name), Some(parent)) => Some(format!("{parent}/{name}")),
    };
    let start = start.map(|start| TopicName::parse(&start)).transpose();
    Ok(Listing {
        selection: Selection::Range {
            prefix,
            start: start.map_err(|error| Failure::parameter("start", error))?,
            end,
        },
        direction: Direction::Ascending,
        values: query.flag("values", true)?,
    })
}

/// Continues from a cursor, which must be one of the same topic.
async fn resume(http: &Caller, cursor: &str, parent: Option<&str>, query: &Query) -> Result<(List, Coverage), Failure> {
    let (own_prefix, own_end) = bounds(parent)?;
    let cursor = http.service.lists().decode_cursor(cursor, &http.access).await??;
    let Listing {
        selection, direction, ..
    } = cursor.listing();
    let is_same = matches!(selection, Selection::Range { prefix, end, .. } if *prefix == own_prefix && *end == own_end);
    if !is_same || *direction != Direction::Ascending || !cursor.search.is_empty() {
        return Err(Failure::parameter("cursor", "belongs to another list."));
    }
    if query.get("start").is_some() || query.get("values").is_some() {
        return Err(Failure::parameter("cursor", "contains start and values; omit them."));
    }
    moment::resume(http, cursor, query).await
}

fn item(child: &Child, shown: Shown) -> children::Child {
    children::Child {
        name: child.topic.rsplit('/').next().unwrap_or_default().to_owned(),
        topic: child.topic.clone(),
        record: child
            .record
            .as_ref()
            .map(|record| render::item(&child.first, record, shown)),
        beneath: child.beneath as u64,
        beneath_is_partial: child.is_partial,
    }
}
