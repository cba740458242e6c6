//! The routes of sources.

use banyan_api::problem::ProblemKind::*;
use banyan_api::source::{Source, SourceList, SourceSettings};
use banyan_service::jobs::sources::SourceKind;

use super::parameters::CONSISTENCY;
use super::{ADMIN, DELETE, GET, OPERATE, POST, PUT, Route, route};
use crate::http::openapi::Values::{Flag, Matching};
use crate::http::openapi::{call, path, query, schema};
use crate::http::{jobs, sources};

pub(super) fn routes() -> Vec<Route> {
    const SOURCE: &str = "/v1/sources/{name}";
    let named = |id, summary| {
        let name = path(
            "name",
            Matching("^[a-z0-9][a-z0-9_-]{0,63}$"),
            "The name of the source.",
        );
        call(id, summary)
            .with(&[name])
            .returns::<Source>()
            .fails(&[SourceNotFound])
    };
    let change = |id, summary| named(id, summary).fails(&[OutcomeUnknown]);
    let list = call("list_sources", "List the sources")
        .with(CONSISTENCY)
        .returns::<SourceList>();
    let put = change("put_source", "Subscribe at another MQTT broker")
        .explained("The node first tries the login and the filters. A source that is replaced keeps its session.")
        .with(&[query("try", Flag, "`false` sets the source without trying its broker.")])
        .body::<SourceSettings>(
            r#"{"filters": ["v3/#"], "from": "mqtts://broker.example", "mqtt": {"prefix": "ttn"}, "paused": true}"#,
        )
        .responds(201, "Created.", &[("application/json", schema::<Source>)])
        .fails(&[BrokerFailed, UnsafeChange, UpgradeIncomplete]);
    let run = change("run_source", "Continue a source now, and acknowledge its gap");
    vec![
        route(GET, "/v1/sources", OPERATE, jobs::list::<SourceKind>).is(list),
        route(GET, SOURCE, OPERATE, jobs::get::<SourceKind>).is(named("get_source", "Show a source").with(CONSISTENCY)),
        route(PUT, SOURCE, ADMIN, sources::put).is(put),
        route(DELETE, SOURCE, ADMIN, sources::delete)
            .is(change("delete_source", "Remove a source, and end its session")),
        route(POST, "/v1/sources/{name}/pause", ADMIN, sources::pause).is(change("pause_source", "Pause a source")),
        route(POST, "/v1/sources/{name}/run", ADMIN, sources::run).is(run),
    ]
}
