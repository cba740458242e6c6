//! The routes that read topics and follow their changes.

use banyan_api::changes::{ChangesPage, FeedLine};
use banyan_api::children::{BENEATH_MAX, ChildrenPage};
use banyan_api::list::{ListEnd, ListPage};
use banyan_api::messages::{MessageLine, RATE_MAX};
use banyan_api::problem::ProblemKind::*;
use banyan_api::record::Record;
use banyan_api::schema::TopicFilter;
use banyan_api::{EVENT_STREAM, NDJSON};

use super::parameters::*;
use super::{GET, Route, route};
use crate::http::access::Needs::ByHandler;
use crate::http::access::Streaming;
use crate::http::feeds::{changes, messages};
use crate::http::openapi::Values::{Between, Flag, Like, Number, OneOf, Text};
use crate::http::openapi::{Description, Parameter, anything, bytes, call, either, header, query, schema};
use crate::http::topics::{children, list, single};

pub(super) const LIMIT: Parameter = query(
    "limit",
    Number,
    "Items per page: 1 to 10,000, by default 1,000. A stream has no default and no maximum.",
);
pub(super) const WHERE: Parameter = query(
    "where",
    Text,
    "Only values that meet this condition, such as `$.temp > 30 && $.unit == 'C'`.",
);
const DETAILS: Parameter = query("details", Flag, "Adds the publisher and all properties.");
const QOS: Parameter = query("qos", Flag, "Adds the QoS of the write to a record.");
const FILTERS: Parameter = query(
    "filter",
    Like(schema::<Vec<TopicFilter>>),
    "Up to 32 MQTT topic filters; by default all topics.",
)
.repeatable();
const JSON: Parameter = query("json", Flag, "`false` returns JSON payloads as text, byte for byte.");
const PAYLOADS: &[Parameter] = &[
    query("values", Flag, "`false` omits the payloads."),
    query("preview", Number, "Cuts payloads after this many bytes."),
    JSON,
];

pub(super) const AS_OF: &[Parameter] = &[
    query(
        "as_of",
        Number,
        "Reads the topics with a history as they were at this revision.",
    ),
    query(
        "as_of_time",
        Text,
        "The same at a time: Unix time in any unit, ISO 8601 with an offset, or such as `-10m`.",
    ),
];

pub(super) const FEED: &[Parameter] = &[
    query(
        "since",
        Text,
        "A `cursor` or `next`, a revision, or `now`; by default everything.",
    ),
    query(
        "feed",
        OneOf(&["normal", "longpoll", "continuous", "eventsource"]),
        "A page (default), a page after waiting for a change, NDJSON, or server-sent events.",
    ),
    query(
        "timeout",
        Between(0, 300),
        "Seconds that `longpoll` waits; 30 by default.",
    ),
    query("access_token", Text, "For `eventsource`: a token that may only read."),
    header("Last-Event-ID", Text, "For `eventsource`: replaces `since`."),
];

pub(super) fn topics() -> Vec<Route> {
    let of_root = call("list_root", "List the first level").with(&[query(
        "topic",
        Text,
        "Lists below this topic instead. Empty: below the empty first level of topics such as `/a`.",
    )]);
    let of_topic = call("list_children", "List the children of a topic").with(&[TOPIC]);
    vec![
        route(GET, "/v1/topics/", ByHandler, single::get_by_path)
            .with_entity_tags()
            .with_query_of(&get_topic()),
        route(GET, "/v1/topics/{*topic}", ByHandler, single::get_by_path)
            .with_entity_tags()
            .is(get_topic()),
        route(GET, "/v1/topics", ByHandler, list::get_root)
            .with_entity_tags()
            .is(list_topics()),
        route(GET, "/v1/children", ByHandler, children::get_root).is(list_children(of_root)),
        route(GET, "/v1/children/{*topic}", ByHandler, children::get_by_path).is(list_children(of_topic)),
    ]
}

pub(super) fn feeds() -> Vec<Route> {
    vec![
        route(GET, changes::PATH, ByHandler, changes::get)
            .streams(Streaming::EventSource)
            .is(get_changes()),
        route(GET, "/v1/messages", ByHandler, messages::get).is(sample_messages()),
    ]
}

fn get_topic() -> Description {
    call("get_topic", "Read a topic")
        .explained("`/v1/topics?topic=TOPIC` does the same, for names that clients would normalize in a path.")
        .with(&[
            TOPIC,
            query(
                "view",
                OneOf(&["payload", "record"]),
                "`record` returns all fields as a JSON `Record`.",
            ),
            IF_MATCH,
            header("If-None-Match", Text, "An `ETag` that the client has."),
        ])
        .with(CONSISTENCY)
        .with(&[JSON, QOS])
        .responds(
            200,
            "The payload with the content type that it was written with.",
            &[("application/octet-stream", bytes), ("*/*", anything)],
        )
        .responds(304, "The value is unchanged.", &[])
        .sets(&[ETAG, REVISION, USER_PROPERTY, STALENESS])
        .sets(&[
            header(
                "Banyan-Created-Revision",
                Number,
                "The revision that created the topic.",
            ),
            header("Banyan-Timestamp", Text, "When the value was true, Unix seconds."),
            header("Banyan-Expires", Text, "When it expires, Unix seconds."),
            header("Banyan-Publisher", Text, "The client or user that wrote it."),
            header(
                "Banyan-User",
                Text,
                "The user that wrote it. A client cannot choose this name.",
            ),
        ])
        .with(AS_OF)
        .sets(&[header(
            "Banyan-As-Of",
            Number,
            "With `as_of` or `as_of_time`: the revision that was read.",
        )])
        .fails(&[InvalidTopic, TopicNotFound, ConditionFailed, NoHistory, HistoryTooOld])
}

/// Adds the parameters of all lists of records.
pub(super) fn of_records(description: Description) -> Description {
    description
        .with(&[LIMIT, DETAILS])
        .with(PAYLOADS)
        .with(CONSISTENCY)
        .with(&[QOS])
        .sets(&[STALENESS])
}

fn list_topics() -> Description {
    let description = call("list_topics", "List topics")
        .explained("All pages are of one revision, at any node. A cursor contains the selection and lasts 60 s.")
        .with(&[
            FILTER,
            query(
                "prefix",
                TOPIC_NAME,
                "Instead of `filter`: this topic and all beneath it.",
            ),
            query("start", TOPIC_NAME, "Instead of `filter`: from this topic on."),
            query("end", TOPIC_NAME, "Instead of `filter`: before this topic."),
            query("contains", Text, "Only names with this text, ignoring case."),
            query("value_contains", Text, "Only payloads with this text, ignoring case."),
            WHERE,
            query("order", OneOf(&["asc", "desc"]), "By topic; ascending by default."),
            query("count", Flag, "Only counts. Not with `limit`, `cursor` or a search."),
            CURSOR,
        ]);
    of_records(description)
        .with(&[
            query(
                "topic",
                TOPIC_NAME,
                "Reads only this topic, with the parameters and answers of `GET /v1/topics/{topic}`.",
            ),
            query(
                "view",
                OneOf(&["payload", "record"]),
                "With `topic`: `record` returns all fields as a JSON `Record`.",
            ),
        ])
        .responds(
            200,
            "A page. With `Accept: application/x-ndjson`, the whole list with one item per line.",
            &[
                ("application/json", schema::<ListPage>),
                (NDJSON, either::<Record, ListEnd>),
            ],
        )
        .fails(&[InvalidFilter, InvalidCursor, CursorExpired])
        .with(AS_OF)
        .fails(&[InvalidTopic, TopicNotFound, NoHistory, HistoryTooOld])
}

fn list_children(description: Description) -> Description {
    of_records(description.with(&[query("start", Text, "From the child with this name on."), CURSOR]))
        .with(&[
            query(
                "beneath_max",
                Between(1, BENEATH_MAX as u64),
                "Stops counting beneath a child at this number; by default the maximum.",
            ),
            query(
                "snapshot",
                Flag,
                "`false` keeps no snapshot for further pages: `next` is `null`, and `start` continues.",
            ),
        ])
        .explained("Each child has its record, if it holds a value, and the number of topics beneath it.")
        .returns::<ChildrenPage>()
        .with(AS_OF)
        .fails(&[InvalidTopic, InvalidCursor, CursorExpired, NoHistory, HistoryTooOld])
}

fn get_changes() -> Description {
    let description = call("get_changes", "Follow changes")
        .explained("Each topic's latest change, oldest first. A slow reader skips values but ends with the last.")
        .with(&[
            FILTERS,
            WHERE,
            query(
                "interval_ms",
                Between(1, 10_000),
                "For streams: at most one batch per interval.",
            ),
        ])
        .with(FEED);
    of_records(description)
        .responds(
            200,
            "The data of an event is a `FeedLine`. After the event `reset`, the feed begins again.",
            &[
                ("application/json", schema::<ChangesPage>),
                (NDJSON, schema::<FeedLine>),
                (EVENT_STREAM, schema::<String>),
            ],
        )
        .with(&[query(
            "every",
            Flag,
            "Each change of the topics with a history, not only the latest; by default from the horizon on.",
        )])
        .fails(&[InvalidFilter, SinceTooOld, NoHistory, HistoryTooOld])
}

fn sample_messages() -> Description {
    call("sample_messages", "Watch messages")
        .explained("A sample of the messages that a subscriber receives from now on, events included.")
        .with(&[
            FILTERS,
            query(
                "rate",
                Between(1, RATE_MAX as u64),
                "Messages per second; 100 by default.",
            ),
        ])
        .with(PAYLOADS)
        .responds(200, "An endless stream.", &[(NDJSON, schema::<MessageLine>)])
        .fails(&[InvalidFilter])
}
