//! The routes of views.

use banyan_api::changes::Progress;
use banyan_api::list::ListEnd;
use banyan_api::problem::ProblemKind::*;
use banyan_api::rows::{TopicRows, ViewChanges, ViewGroup, ViewPage, ViewRow};
use banyan_api::view::{RecordError, ViewDefined, ViewDefinition, ViewList, ViewStatus, ViewTrial};
use banyan_api::write::DeleteAnswer;
use banyan_api::{EVENT_STREAM, NDJSON};

use super::parameters::{CONDITIONS, CONSISTENCY, CURSOR, DRY_RUN, ETAG, IF_MATCH, STALENESS};
use super::reads::{FEED, LIMIT};
use super::{ADMIN, DELETE, GET, PUT, Route, route};
use crate::http::access::Needs::ByHandler;
use crate::http::access::Streaming;
use crate::http::openapi::Values::{Flag, Like, Matching, OneOf, Text};
use crate::http::openapi::{Description, Parameter, any_of, call, either, path, query, schema};
use crate::http::views::{changes, definitions, rows};

const VIEW: &str = "/v1/views/{name}";

const NAME: Parameter = path(
    "name",
    Like(schema::<banyan_api::schema::ViewName>),
    "The name of the view.",
);

const SELECTION: &[Parameter] = &[
    query("key", Text, "JSON: the rows with this key."),
    query(
        "keys",
        Text,
        "A JSON array: the rows with these keys, in this order; at most 1,000.",
    ),
    query("startkey", Text, "JSON: from this key on."),
    query("endkey", Text, "JSON: up to this key."),
    query("inclusive_end", Flag, "`false` excludes `endkey`."),
    query("prefix", Text, "A JSON array or string with which the keys begin."),
    query(
        "group_level",
        Matching("^([0-9]+|all)$"),
        "One group for all keys that agree in this many elements; `all`: for equal keys.",
    ),
];

pub(super) fn routes() -> Vec<Route> {
    let list = call("list_views", "List the views")
        .with(CONSISTENCY)
        .returns::<ViewList>();
    let get = call("get_view", "Show a view and its indexes")
        .with(&[NAME, IF_MATCH])
        .with(CONSISTENCY)
        .returns::<ViewStatus>()
        .sets(&[ETAG]);
    let delete = call("delete_view", "Delete a view")
        .with(&[NAME, IF_MATCH])
        .returns::<DeleteAnswer>();
    vec![
        route(GET, "/v1/views", ADMIN, definitions::list).is(list),
        route(GET, VIEW, ADMIN, definitions::get)
            .with_entity_tags()
            .is(get.fails(&[InvalidView, ViewNotFound, ConditionFailed])),
        route(PUT, VIEW, ADMIN, definitions::put)
            .with_entity_tags()
            .is(put_view()),
        route(DELETE, VIEW, ADMIN, definitions::delete)
            .with_entity_tags()
            .is(delete.fails(&[InvalidView, ViewNotFound, ConditionFailed, UpgradeIncomplete])),
        route(GET, "/v1/views/{name}/rows", ByHandler, rows::get).is(query_view()),
        route(GET, "/v1/views/{name}/changes", ByHandler, changes::get)
            .streams(Streaming::EventSource)
            .is(follow_view()),
        route(GET, "/v1/views/{name}/errors", ADMIN, rows::get_errors).is(list_errors()),
    ]
}

fn put_view() -> Description {
    call("put_view", "Define or replace a view")
        .explained("Every node builds the index in the background. A former definition answers until then.")
        .with(&[NAME, DRY_RUN])
        .with(CONDITIONS)
        .body::<ViewDefinition>(r#"{"filter": "plants/#", "key": ["$.room", "topic[1]"], "value": "$.moisture"}"#)
        .responds(
            200,
            "Replaced or unchanged; or the result of a dry run.",
            &[("application/json", either::<ViewDefined, ViewTrial>)],
        )
        .responds(201, "Created.", &[("application/json", schema::<ViewDefined>)])
        .sets(&[ETAG])
        .fails(&[InvalidView, ConditionFailed, TooManyViews, UpgradeIncomplete])
}

/// Adds the parameters and problems of all reads of an index.
fn of_index(description: Description) -> Description {
    description
        .with(&[NAME, LIMIT])
        .with(CONSISTENCY)
        .sets(&[STALENESS])
        .fails(&[InvalidView, ViewNotFound, ViewFailed, ViewBuilding, ViewBehind])
}

fn query_view() -> Description {
    of_index(call("query_view", "Read rows or groups"))
        .explained("Exact at one revision. Groups and counts need the right to read all topics of the view.")
        .with(SELECTION)
        .with(&[
            query(
                "order",
                OneOf(&["asc", "desc"]),
                "By key. The range is written from low to high either way.",
            ),
            query("records", Flag, "Adds the record to each row."),
            query("count", Flag, "Only counts the rows or groups."),
            CURSOR,
        ])
        .responds(
            200,
            "A page. With `Accept: application/x-ndjson`, all items, one per line.",
            &[
                ("application/json", either::<ViewPage<ViewRow>, ViewPage<ViewGroup>>),
                (NDJSON, any_of::<ViewRow, ViewGroup, ListEnd>),
            ],
        )
        .fails(&[InvalidCursor, CursorExpired])
}

fn follow_view() -> Description {
    of_index(call("follow_view", "Follow rows or groups"))
        .explained("The present rows or groups, then their changes. `limit` does not split the groups of one revision.")
        .with(SELECTION)
        .with(FEED)
        .responds(
            200,
            "After the event `reset`, the feed begins again.",
            &[
                (
                    "application/json",
                    either::<ViewChanges<TopicRows>, ViewChanges<ViewGroup>>,
                ),
                (NDJSON, any_of::<TopicRows, ViewGroup, Progress>),
                (EVENT_STREAM, schema::<String>),
            ],
        )
        .fails(&[SinceTooOld])
}

fn list_errors() -> Description {
    of_index(call("list_view_errors", "List the records that a view cannot index"))
        .with(&[CURSOR])
        .responds(
            200,
            "A page, or all errors as NDJSON.",
            &[
                ("application/json", schema::<ViewPage<RecordError>>),
                (NDJSON, either::<RecordError, ListEnd>),
            ],
        )
        .fails(&[InvalidCursor, CursorExpired])
}
