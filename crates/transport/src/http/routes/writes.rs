//! The routes that change topics.

use banyan_api::defaults::{Defaults, DefaultsChanged, DefaultsList, SubtreeDefaults};
use banyan_api::past::SettingChanged;
use banyan_api::problem::ProblemKind::*;
use banyan_api::publish::{Publish, PublishAnswer, PublishResult};
use banyan_api::quota::{Quota, Quotas, SubtreeQuota};
use banyan_api::transaction::{Transaction, TransactionAnswer};
use banyan_api::write::{BlindAnswer, DeleteAnswer, DeleteFilterAnswer, PutAnswer};
use banyan_core::limits::DELETE_FILTER_TOPICS_MAX;

use super::parameters::*;
use super::{ADMIN, DELETE, GET, PATCH, POST, PUT, Route, route};
use crate::http::access::Needs::ByHandler;
use crate::http::openapi::Values::{Between, Flag, Number, Text};
use crate::http::openapi::{Description, Parameter, anything, bytes, call, either, header, query, schema};
use crate::http::topics::{defaults, delete_filter, patch, publish, quotas, single, transactions};

const JSON: &str = "application/json";

const IN_QUERY: Parameter = query("topic", TOPIC_NAME, "The topic name.").required();
const EXPIRY: Parameter = header(
    "Banyan-Expiry",
    Between(0, u32::MAX as u64),
    "Seconds until the value is deleted.",
);
/// The schema stays a number, which generated clients pass.
const EXPIRY_OR_NEVER: Parameter = header(
    "Banyan-Expiry",
    Between(0, u32::MAX as u64),
    "Seconds until the value is deleted. The word `never` refuses the default expiry of the subtree.",
);
const TIMESTAMP: Parameter = header(
    "Banyan-Timestamp",
    Text,
    "When it was true: Unix time in s, ms, µs or ns, such as `1490347944.893743`; or `2026-12-01T08:00Z`, or `-10m`. The newest timestamp wins.",
);
const EXPIRES: Parameter = header(
    "Banyan-Expires",
    Text,
    "Instead of `Banyan-Expiry`: the time at which the value is deleted, in any form of `Banyan-Timestamp`.",
);
const VERBATIM: Parameter = header(
    banyan_api::VERBATIM_HEADER,
    Flag,
    "Stores user properties such as `timestamp` and `banyan-if-absent` as data, without their meaning.",
);
const IGNORED: Parameter = header(
    "Banyan-Ignored",
    Text,
    "A part of the request that had no effect; may be repeated.",
);

pub(super) fn topics() -> Vec<Route> {
    let put = put_topic(call("put_topic", "Write a topic").with(&[TOPIC]));
    let put_by_query = put_topic(call("put_topic_by_query", "Write a topic, by query").with(&[IN_QUERY]));
    let patch = patch_topic(call("patch_topic", "Patch a topic").with(&[TOPIC]));
    let patch_by_query = patch_topic(call("patch_topic_by_query", "Patch a topic, by query").with(&[IN_QUERY]));
    vec![
        route(PUT, "/v1/topics/{*topic}", ByHandler, single::put_by_path)
            .with_entity_tags()
            .is(put),
        route(DELETE, "/v1/topics/{*topic}", ByHandler, single::delete_by_path)
            .with_entity_tags()
            .is(delete_topic()),
        route(PATCH, "/v1/topics/{*topic}", ByHandler, patch::by_path)
            .with_entity_tags()
            .is(patch),
        route(POST, "/v1/publish", ByHandler, publish::post).is(publish_messages()),
        route(POST, "/v1/transactions", ByHandler, transactions::post).is(transact()),
        route(PUT, "/v1/topics", ByHandler, single::put_by_query)
            .with_entity_tags()
            .is(put_by_query),
        route(PATCH, "/v1/topics", ByHandler, patch::by_query)
            .with_entity_tags()
            .is(patch_by_query),
        route(DELETE, "/v1/topics", ByHandler, delete_filter::delete_root)
            .with_entity_tags()
            .is(delete_topics()),
        route(PUT, "/v1/topics/", ByHandler, single::put_by_path).with_entity_tags(),
        route(DELETE, "/v1/topics/", ByHandler, single::delete_by_path).with_entity_tags(),
        route(PATCH, "/v1/topics/", ByHandler, patch::by_path).with_entity_tags(),
    ]
}

pub(super) fn quotas() -> Vec<Route> {
    const QUOTA: &str = "/v1/quotas/{*topic}";
    let list = call("list_quotas", "List quotas and their use")
        .with(CONSISTENCY)
        .returns::<Quotas>();
    let get = call("get_quota", "Read the quota of a subtree")
        .with(&[TOPIC])
        .with(CONSISTENCY)
        .returns::<SubtreeQuota>()
        .fails(&[InvalidTopic, QuotaNotFound]);
    let change = |id, summary| {
        let change = call(id, summary).with(&[TOPIC]).returns::<SettingChanged>();
        change.fails(&[InvalidTopic, UpgradeIncomplete, OutcomeUnknown])
    };
    let put = change("put_quota", "Replace the quota of a subtree")
        .explained("Values that exceed it stay. Each quota above a topic applies to it.")
        .body::<Quota>(r#"{"bytes":1073741824,"topics":100000}"#)
        .fails(&[UnsafeChange]);
    let delete = change("delete_quota", "Delete a quota").fails(&[QuotaNotFound]);
    vec![
        route(GET, "/v1/quotas", ADMIN, quotas::list).is(list),
        route(GET, QUOTA, ADMIN, quotas::get).is(get),
        route(PUT, QUOTA, ADMIN, quotas::put).leaving_query_to_handler().is(put),
        route(DELETE, QUOTA, ADMIN, quotas::delete).is(delete),
    ]
}

pub(super) fn defaults() -> Vec<Route> {
    let list = call("list_defaults", "List defaults")
        .with(CONSISTENCY)
        .returns::<DefaultsList>();
    let get = call("get_defaults", "Read the defaults of a subtree")
        .with(&[TOPIC])
        .with(CONSISTENCY)
        .returns::<SubtreeDefaults>()
        .fails(&[InvalidTopic, DefaultsNotFound]);
    let change = |id, summary| write(call(id, summary).with(&[TOPIC])).returns::<DefaultsChanged>();
    let put = change("put_defaults", "Set the expiry of a subtree")
        .explained("Applies to later writes without an expiry. The deepest subtree wins.")
        .body::<Defaults>(r#"{"expiry_s":3600}"#)
        .fails(&[UnsafeChange]);
    let delete = change("delete_defaults", "Delete defaults").fails(&[DefaultsNotFound]);
    vec![
        route(GET, "/v1/defaults", ADMIN, defaults::list).is(list),
        route(GET, "/v1/defaults/{*topic}", ADMIN, defaults::get).is(get),
        route(PUT, "/v1/defaults/{*topic}", ADMIN, defaults::put)
            .leaving_query_to_handler()
            .is(put),
        route(DELETE, "/v1/defaults/{*topic}", ADMIN, defaults::delete).is(delete),
    ]
}

/// Adds the parameters and problems of all writes.
fn write(description: Description) -> Description {
    description.with(&[IDEMPOTENCY_KEY]).sets(&[IGNORED]).fails(&[
        InvalidTopic,
        ReservedTopic,
        KeyReused,
        UpgradeIncomplete,
    ])
}

fn put_topic(description: Description) -> Description {
    write(description)
        .explained("The body is the value: at least one byte. It may have any `Content-Type`, which is stored.")
        .with(CONDITIONS)
        .with(&[TIMESTAMP, EXPIRY_OR_NEVER, USER_PROPERTY, EXPIRES, VERBATIM])
        .body_as("application/octet-stream", bytes, "21.5 C")
        .responds(
            200,
            "The value was replaced, or a newer one stays.",
            &[(JSON, either::<PutAnswer, BlindAnswer>)],
        )
        .responds(201, "The topic was created.", &[(JSON, schema::<PutAnswer>)])
        .sets(&[ETAG, REVISION])
        .fails(&[
            EmptyPayload,
            ConditionFailed,
            TimestampAhead,
            InsufficientStorage,
            QuotaExceeded,
        ])
}

fn patch_topic(description: Description) -> Description {
    write(description)
        .explained("Applies a merge patch (RFC 7396) to the JSON value at commit. Other members keep every digit. A JSON Patch is refused.")
        .with(&[IF_MATCH, EXPIRY, EXPIRES])
        .with(&[query("create", Flag, "A topic without a value counts as `{}`, instead of getting 404.")])
        .body_as("application/merge-patch+json", anything, r#"{"water":3,"note":null}"#)
        .returns::<PutAnswer>()
        .sets(&[ETAG, REVISION])
        .fails(&[TopicNotFound, NotJson, ConditionFailed, InsufficientStorage, QuotaExceeded])
}

fn delete_topic() -> Description {
    write(call("delete_topic", "Delete a topic").with(&[TOPIC, IF_MATCH, TIMESTAMP]))
        .explained("Topics beneath it stay. `/v1/topics?topic=TOPIC` does the same.")
        .with(&[USER_PROPERTY])
        .responds(
            200,
            "The value was deleted, or a newer one stays.",
            &[(JSON, either::<DeleteAnswer, BlindAnswer>)],
        )
        .fails(&[TopicNotFound, ConditionFailed, TimestampAhead])
}

fn delete_topics() -> Description {
    let description = call("delete_topics", "Delete topics by filter").with(&[
        FILTER,
        query(
            "limit",
            Between(1, DELETE_FILTER_TOPICS_MAX.into()),
            "At most this many; 10,000 by default.",
        ),
        query("unchanged_since", Number, "Keeps topics written after this revision."),
        DRY_RUN,
    ]);
    write(description)
        .with(&[query(
            "topic",
            TOPIC_NAME,
            "Instead of `filter`: deletes this topic, with the headers and answers of `DELETE /v1/topics/{topic}`.",
        )])
        .explained("At one revision; repeat it while `more` is true. Needs the rights `read` and `delete` for the whole filter.")
        .returns::<DeleteFilterAnswer>()
        .fails(&[InvalidFilter, PayloadTooLarge, TopicNotFound])
}

fn publish_messages() -> Description {
    write(call("publish", "Publish messages"))
        .explained(
            "One message as in MQTT, or an array of up to 256, of which each succeeds or fails by itself. Headers apply to \
             each. An unknown member is refused, except in an item that a node has returned.",
        )
        .with(&[
            header("If-Match", Text, "`*`: only if the topic holds a value."),
            header("If-None-Match", Text, "`*`: only if it holds none."),
        ])
        .with(&[TIMESTAMP, EXPIRY_OR_NEVER, USER_PROPERTY, EXPIRES, VERBATIM])
        .body_as(
            JSON,
            either::<Publish, Vec<Publish>>,
            r#"{"topic":"plants/bell","payload":"ring"}"#,
        )
        .responds(
            200,
            "For an array, the results in order.",
            &[(JSON, either::<PublishAnswer, Vec<PublishResult>>)],
        )
        .fails(&[ConditionFailed, TimestampAhead, InsufficientStorage, QuotaExceeded])
}

fn transact() -> Description {
    const EXAMPLE: &str = r#"{"if": [{"topic":"locks/pump","absent":true}],
        "then": [{"put":{"topic":"locks/pump","payload":"ana"}}],
        "else": [{"get":{"topic":"locks/pump"}}]}"#;
    write(call("transact", "Run a transaction"))
        .explained("Up to 256 operations, all or nothing at one revision. Needs the rights for both branches.")
        .body::<Transaction>(EXAMPLE)
        .returns::<TransactionAnswer>()
        .fails(&[
            InvalidFilter,
            EmptyPayload,
            TopicNotFound,
            NotJson,
            InsufficientStorage,
            QuotaExceeded,
        ])
}
