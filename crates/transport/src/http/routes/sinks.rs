//! The routes of sinks.

use banyan_api::counts::Retried;
use banyan_api::problem::ProblemKind::*;
use banyan_api::sink::{Sink, SinkList, SinkSettings};
use banyan_service::jobs::sinks::SinkKind;

use super::parameters::{CONSISTENCY, LETTERS_SINCE};
use super::{ADMIN, DELETE, GET, OPERATE, POST, PUT, Route, route};
use crate::http::openapi::Values::{Flag, Matching, Text};
use crate::http::openapi::{call, path, query, schema};
use crate::http::{jobs, sinks};

pub(super) fn routes() -> Vec<Route> {
    const SINK: &str = "/v1/sinks/{name}";
    let named = |id, summary| {
        let name = path("name", Matching("^[a-z0-9][a-z0-9_-]{0,63}$"), "The name of the sink.");
        call(id, summary).with(&[name]).fails(&[SinkNotFound])
    };
    let of_sink = |id, summary| named(id, summary).returns::<Sink>();
    let change = |id, summary| of_sink(id, summary).fails(&[SinkRefused, OutcomeUnknown]);
    let list = call("list_sinks", "List the sinks")
        .with(CONSISTENCY)
        .returns::<SinkList>();
    let put = change(
        "put_sink",
        "Send messages to a webhook, a PostgreSQL table or another broker",
    )
    .explained("The node first sends the target an empty batch. A sink that is replaced keeps its waiting messages.")
    .with(&[query("try", Flag, "`false` sets the sink without trying its target.")])
    .body::<SinkSettings>(r#"{"filters": ["plant/+/alarm"], "to": "https://app.example/hook", "paused": true}"#)
    .responds(201, "Created.", &[("application/json", schema::<Sink>)])
    .fails(&[InvalidFilter, TargetFailed, UpgradeIncomplete]);
    let run = change("run_sink", "Continue a sink now, and acknowledge its gap").with(&[query(
        "from_start",
        Flag,
        "In the mode `state`: send all values again.",
    )]);
    let skip = change("skip_sink_item", "Make a dead letter of the item at which a sink waits").with(&[query(
        "cursor",
        Text,
        "Required: the cursor of the failing item.",
    )]);
    let retry = named("retry_sink_letters", "Send the dead letters of a sink again")
        .explained("A sink of the mode `state` begins a new pass instead.")
        .with(&[LETTERS_SINCE])
        .returns::<Retried>()
        .fails(&[UpgradeIncomplete, OutcomeUnknown]);
    vec![
        route(GET, "/v1/sinks", OPERATE, jobs::list::<SinkKind>).is(list),
        route(GET, SINK, OPERATE, jobs::get::<SinkKind>).is(of_sink("get_sink", "Show a sink").with(CONSISTENCY)),
        route(PUT, SINK, ADMIN, sinks::put).is(put),
        route(DELETE, SINK, ADMIN, jobs::delete::<SinkKind>)
            .is(change("delete_sink", "Remove a sink with its waiting messages")),
        route(POST, "/v1/sinks/{name}/pause", ADMIN, sinks::pause).is(change("pause_sink", "Pause a sink")),
        route(POST, "/v1/sinks/{name}/run", ADMIN, sinks::run).is(run),
        route(POST, "/v1/sinks/{name}/skip", ADMIN, sinks::skip).is(skip),
        route(POST, "/v1/sinks/{name}/retry", ADMIN, sinks::retry).is(retry),
    ]
}
