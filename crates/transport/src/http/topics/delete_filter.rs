//! `DELETE /v1/topics`: one topic with `topic=`, or all matching topics with `filter=`.

use axum::Json;
use axum::http::HeaderMap;
use axum::response::IntoResponse;
use banyan_api::list::LIMIT_DEFAULT;
use banyan_api::write::{DELETE_FILTER_LIMIT_DEFAULT, DeleteFilterAnswer};
use banyan_core::command::{DeleteFilter, Operation};
use banyan_core::keyspace::Selection;
use banyan_core::limits::DELETE_FILTER_TOPICS_MAX;
use banyan_core::state::Outcome;
use banyan_core::store::Direction;
use banyan_core::topic::TopicFilter;
use banyan_service::read::lists::{Listing, PAGE_BYTES_MAX};
use banyan_service::write::deletes::PreparedDelete;

use super::single;
use crate::http::access::Caller;
use crate::http::extract::consistency;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::{Answer, Failure};
use crate::request::cost;
use crate::request::query::Query;

/// Deletes one topic or many. Without either parameter the request is refused.
pub(crate) async fn delete_root(http: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    let query = target.query()?;
    match (query.topic("topic")?, query.filter()?) {
        (Some(topic), None) => match ["limit", "dry_run", "unchanged_since"]
            .iter()
            .find(|name| query.get(name).is_some())
        {
            Some(name) => Err(Failure::parameter(name, "can only be used with filter=.")),
            None => single::delete(&http, topic, &headers).await,
        },
        (None, Some(filter)) => delete(&http, filter, &query, &headers).await,
        (Some(_), Some(_)) => Err(Failure::parameter(
            "topic",
            "cannot be combined with filter=; use one of them.",
        )),
        (None, None) => Err(Failure::parameter(
            "filter",
            "missing. To delete everything, write filter=%23 (#).",
        )),
    }
}

async fn delete(http: &Caller, filter: TopicFilter, query: &Query, headers: &HeaderMap) -> Answer {
    for name in ["if-match", "if-none-match", "banyan-timestamp", "banyan-user-property"] {
        if headers.contains_key(name) {
            return Err(Failure::header(
                name,
                "cannot be used with filter=: a delete by filter has no condition, timestamp or properties.",
            ));
        }
    }
    let limit = query.number::<u32>("limit")?.unwrap_or(DELETE_FILTER_LIMIT_DEFAULT);
    if limit == 0 || limit > DELETE_FILTER_TOPICS_MAX {
        return Err(Failure::parameter(
            "limit",
            format_args!("write a number from 1 to {DELETE_FILTER_TOPICS_MAX}."),
        ));
    }
    let unchanged_since = query.number("unchanged_since")?;
    let delete = DeleteFilter {
        filter: filter.clone(),
        limit,
        unchanged_since,
        publisher: http.publisher(),
        found: None,
    };
    let operation = Operation::DeleteFilter(delete.clone());
    if query.flag("dry_run", false)? {
        http.authorize(&operation)?;
        return dry_run(http, filter, limit, unchanged_since, query).await;
    }
    http.authorize(&operation)?;
    let prepared = http
        .service
        .writer()
        .deletes()
        .prepare(delete, cost::EXAMINED_TOPICS_MAX, &http.access)
        .await?;
    let PreparedDelete {
        delete,
        permit: _permit,
    } = prepared.ok_or_else(|| cost::too_many_kept(unchanged_since.unwrap_or(0)))?;
    match http.write(delete).await? {
        Outcome::DeletedMany {
            revision,
            count,
            kept,
            more,
        } => Ok(Json(DeleteFilterAnswer {
            revision,
            deleted: u64::from(count),
            kept: unchanged_since.and(Some(kept)),
            more,
        })
        .into_response()),
        other => Err(Failure::of_outcome(&other)),
    }
}

/// Counts the topics that would be deleted.
async fn dry_run(
    http: &Caller,
    filter: TopicFilter,
    limit: u32,
    unchanged_since: Option<u64>,
    query: &Query,
) -> Answer {
    let read = consistency::read(http, query).await?;
    let listing = Listing {
        selection: Selection::Filter(filter),
        direction: Direction::Ascending,
        values: false,
    };
    let mut matching = http.service.lists().start(&http.access, read.snapshot.clone(), listing);
    let (mut deleted, mut kept) = (0, 0);
    let more = 'count: loop {
        let permit = &mut http.service.budgets().pages.take(&http.access).await;
        let page = matching.next(LIMIT_DEFAULT, PAGE_BYTES_MAX, Some(permit)).await?;
        for (_, record) in &page.rows {
            if unchanged_since.is_some_and(|since| record.revision() > since) {
                kept += 1;
            } else if deleted == u64::from(limit) {
                break 'count true;
            } else {
                deleted += 1;
            }
        }
        if !page.more {
            break false;
        }
    };
    Ok(Json(DeleteFilterAnswer {
        revision: read.snapshot.revision,
        deleted,
        kept: unchanged_since.and(Some(kept)),
        more,
    })
    .into_response())
}
