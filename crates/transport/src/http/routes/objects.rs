//! The routes that read subtrees as documents.

use banyan_api::list::LIMIT_MAX;
use banyan_api::object::{ObjectAt, ObjectLine, ObjectPage};
use banyan_api::problem::ProblemKind::*;
use banyan_api::schema::TopicFilter;
use banyan_api::{CSV, EVENT_STREAM, NDJSON};

use super::parameters::*;
use super::reads::AS_OF;
use super::{GET, Route, route};
use crate::http::access::Needs::ByHandler;
use crate::http::access::Streaming;
use crate::http::openapi::Values::{Between, Flag, Like, OneOf, Text};
use crate::http::openapi::{Description, Parameter, call, query, schema};
use crate::http::topics::objects;

const SELECT: Parameter = query(
    "select",
    Like(schema::<Vec<String>>),
    "Up to 32 paths such as `$.state.battery`. Only these are returned, in the shape of the object. Functions such as \
     `time($.state)` are returned in `computed`.",
)
.repeatable();

#[rustfmt::skip] // one line a row
const QUESTION: &[Parameter] = &[
    query("filter", Like(schema::<TopicFilter>), "The roots of the objects: an MQTT topic filter without `#`. Required without a cursor."),
    query("where", Text, "A condition such as `$.state.battery < :limit && age($.state) > 3600`."),
    query("params", Text, "A JSON object with the value of each `:name` in the condition."),
    query("order_by", Text, "A path or a function, up to four times. Objects that lack it come last. By default, objects are ordered by topic.").repeatable(),
    query("order", OneOf(&["asc", "desc"]), "Once, or once for each `order_by`; ascending by default.").repeatable(),
    query("after", Text, "The `after` of an answer in the same order. Returns the objects behind that position, at the current revision."),
    query("limit", Between(1, LIMIT_MAX as u64), "The most objects; 1,000 by default."),
    query("count", Flag, "Only counts the objects."),
    query("group_by", Text, "A path or a function. Counts the objects for each of its values."),
    query("total", Text, "A path or a function. Adds the sum, minimum and maximum of its numbers to each group."),
    query("cursor", Text, "The `next` of the previous page. Omitted parameters come from it."),
    query("feed", OneOf(&["normal", "continuous", "eventsource"]), "One answer (default), or a live result as NDJSON or server-sent events."),
    query("access_token", Text, "For `eventsource`: a token that may only read."),
];

pub(super) fn routes() -> Vec<Route> {
    let reading = |description: Description| {
        description
            .with(&[SELECT])
            .with(CONSISTENCY)
            .with(AS_OF)
            .sets(&[STALENESS])
            .fails(&[QueryTooLarge, NoHistory, HistoryTooOld])
    };
    let find = call("query_objects", "Find, order or count subtrees by their values")
        .explained("The result is that of one revision, and has only the topics that the caller may read.")
        .with(QUESTION)
        .responds(
            200,
            "A page. With `Accept: application/x-ndjson`, all objects or groups, one in each line, and then an `ObjectEnd`. With `feed`, \
             each line or event is an `ObjectUpdate`. A stream that fails ends with a `QueryFailed`.",
            &[
                ("application/json", schema::<ObjectPage>),
                (NDJSON, schema::<ObjectLine>),
                (EVENT_STREAM, schema::<String>),
                (CSV, schema::<String>),
            ],
        )
        .fails(&[InvalidFilter, InvalidCursor, CursorExpired]);
    let get = call("get_object", "Read a subtree as one JSON document")
        .with(&[TOPIC])
        .returns::<ObjectAt>()
        .fails(&[InvalidTopic, TopicNotFound]);
    vec![
        route(GET, "/v1/objects", ByHandler, objects::find)
            .streams(Streaming::EventSource)
            .is(reading(find)),
        route(GET, "/v1/objects/{*topic}", ByHandler, objects::get).is(reading(get)),
    ]
}
