//! The routes of histories and of presence.

use banyan_api::past::{
    HistoryList, HistorySettings, HistoryStatus, PastPage, RevertAnswer, RevertRequest, SettingChanged,
};
use banyan_api::presence::PresenceSettings;
use banyan_api::problem::ProblemKind::*;
use banyan_api::{CSV, NDJSON};

use super::parameters::*;
use super::reads::{WHERE, of_records};
use super::{ADMIN, DELETE, GET, POST, PUT, Route, route};
use crate::http::access::Needs::ByHandler;
use crate::http::history::{definitions, erase, revert, values};
use crate::http::openapi::Values::{Flag, Number, OneOf, Text};
use crate::http::openapi::{Description, Parameter, anything, call, header, path, query, schema};
use crate::http::sessions::presence;

const NAME: Parameter = path("name", Text, "Up to 64 lowercase letters, digits, `_` and `-`.");

pub(super) fn routes() -> Vec<Route> {
    const ONE: &str = "/v1/histories/{name}";
    let revert = call("revert", "Revert topics")
        .explained("Needs `read`, `put` and `delete` for the whole filter. To undo the revision N, send `to` N-1 and `unchanged_since` N.")
        .body::<RevertRequest>(r#"{"filter":"plants/#","to":12,"dry_run":true}"#)
        .returns::<RevertAnswer>()
        .fails(&[InvalidFilter, InvalidTopic, NoHistory, HistoryTooOld, InsufficientStorage, QuotaExceeded, OutcomeUnknown]);
    let list = call("list_histories", "List histories")
        .with(CONSISTENCY)
        .returns::<HistoryList>();
    let get = call("get_history_status", "Read the settings and extent of a history")
        .with(&[NAME])
        .with(CONSISTENCY)
        .returns::<HistoryStatus>()
        .sets(&[ETAG])
        .fails(&[HistoryNotFound]);
    let named = |id, summary| {
        change(id, summary)
            .with(&[NAME])
            .with(CONDITIONS)
            .fails(&[ConditionFailed])
    };
    let put = named("put_history", "Create or change a history")
        .with(&[query(
            "force",
            Flag,
            "Accepts bounds that exceed half of the free disk space.",
        )])
        .body::<HistorySettings>(r#"{"filter":"plants/#","keep_s":86400}"#)
        .fails(&[InvalidFilter, HistoryRefused, InsufficientStorage]);
    let delete = named("delete_history", "Delete a history and its values").fails(&[HistoryNotFound]);
    let erase = change("erase_earlier_values", "Erase earlier values")
        .explained("In all histories. Current values stay, and later changes are kept.")
        .with(&[FILTER])
        .fails(&[InvalidFilter, NoHistory]);
    let get_presence = call("get_presence", "Read the setting of presence")
        .with(CONSISTENCY)
        .returns::<PresenceSettings>()
        .fails(&[PresenceOff]);
    let put_presence = change("put_presence", "Switch presence on")
        .body::<PresenceSettings>(r#"{"topic":"presence/%c"}"#)
        .fails(&[InvalidTopic]);
    vec![
        route(GET, "/v1/history", ByHandler, values::get).is(list_values()),
        route(DELETE, "/v1/history", ADMIN, erase::delete).is(erase),
        route(POST, "/v1/history/revert", ByHandler, revert::post).is(revert),
        route(GET, "/v1/histories", ADMIN, definitions::list).is(list),
        route(GET, ONE, ADMIN, definitions::get).with_entity_tags().is(get),
        route(PUT, ONE, ADMIN, definitions::put).with_entity_tags().is(put),
        route(DELETE, ONE, ADMIN, definitions::delete)
            .with_entity_tags()
            .is(delete),
        route(GET, "/v1/presence", ADMIN, presence::get).is(get_presence),
        route(PUT, "/v1/presence", ADMIN, presence::put)
            .leaving_query_to_handler()
            .is(put_presence),
        route(DELETE, "/v1/presence", ADMIN, presence::delete).is(change("delete_presence", "Switch presence off")),
    ]
}

fn change(id: &'static str, summary: &'static str) -> Description {
    call(id, summary)
        .returns::<SettingChanged>()
        .fails(&[UpgradeIncomplete, OutcomeUnknown])
}

fn list_values() -> Description {
    let description = call("list_earlier_values", "List earlier values")
        .explained("Times are Unix time in any unit, ISO 8601 with an offset, or such as `-10m`. A cursor contains the selection.")
        .with(&[
            FILTER,
            query("topic", TOPIC_NAME, "Instead of `filter`: one topic."),
            query(
                "from",
                Text,
                "From this timestamp on. Each topic begins with the value that held then.",
            ),
            query("to", Text, "Before this timestamp."),
            query("since", Number, "Only writes after this revision."),
            query("until", Number, "Only writes up to this revision."),
            query(
                "step_s",
                Text,
                "Returns `steps` instead of values: of so many seconds, of a length such as `15m`, `1d`, `1w`, `1mo` or `1y`, or with `all` one from `from` to `to`.",
            ),
            query(
                "step_offset_s",
                Text,
                "Shifts the steps by this many seconds: with `-7200`, days begin at midnight in UTC+2.",
            ),
            query(
                "zone",
                Text,
                "The IANA time zone of steps and of dates without an offset. By default, steps have the offset of `from`, or else UTC.",
            ),
            query(
                "group_by",
                Text,
                "With `step_s`: one row for all topics that agree in these levels, such as `topic[1]` or `topic[1],topic[2]`.",
            ),
            query(
                "path",
                Text,
                "With `step_s`: the path of the numbers, such as `$.celsius`, or a function as in a query; by default `$`.",
            ),
            WHERE,
            query(
                "order",
                OneOf(&["asc", "desc"]),
                "By topic and then by timestamp; ascending by default.",
            ),
            CURSOR,
        ]);
    of_records(description)
        .responds(
            200,
            "A page. With `Accept: application/x-ndjson`, all items or steps, one per line, and then a `ListEnd`. With `Accept: text/csv`, all as a table.",
            &[("application/json", schema::<PastPage>), (NDJSON, anything), (CSV, schema::<String>)],
        )
        .sets(&[
            header("Banyan-Partial", Flag, "Of a table: the filter also matches topics without a history."),
            header("Banyan-Truncated", Text, "Of a table: values may be missing, because the history is complete only from this time on."),
        ])
        .fails(&[InvalidFilter, InvalidTopic, InvalidCursor, NoHistory])
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::request::history::parameter_names;

    #[test]
    fn earlier_values_have_the_same_parameters_over_http_and_mqtt() {
        let over_http = BTreeSet::from_iter(list_values().names_in("query"));
        assert_eq!(over_http, BTreeSet::from_iter(parameter_names()));
    }
}
