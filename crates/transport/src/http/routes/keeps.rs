//! The routes of keep rules.

use banyan_api::keep::{CleanRequest, Cleaned, Keep, KeepChanged, KeepList, KeepSettings, UnkeptFilters};
use banyan_api::problem::ProblemKind::*;

use super::parameters::CONSISTENCY;
use super::{ADMIN, DELETE, GET, POST, PUT, Route, route};
use crate::http::access::Needs::ByHandler;
use crate::http::openapi::Values::{Flag, Matching};
use crate::http::openapi::{call, path, query};
use crate::http::topics::keeps;

pub(super) fn routes() -> Vec<Route> {
    const KEEP: &str = "/v1/keeps/{name}";
    let named = |id, summary| {
        let name = path("name", Matching("^[a-z0-9][a-z0-9_-]{0,63}$"), "The name of the rule.");
        call(id, summary).with(&[name])
    };
    let change = |id, summary| {
        named(id, summary)
            .returns::<KeepChanged>()
            .fails(&[UpgradeIncomplete, OutcomeUnknown])
    };
    let list = call("list_keeps", "List the keep rules and their counts")
        .with(CONSISTENCY)
        .returns::<KeepList>();
    let get = named("get_keep", "Show a keep rule")
        .with(CONSISTENCY)
        .returns::<Keep>()
        .fails(&[KeepNotFound]);
    let put = change("put_keep", "Store messages that have no retain flag")
        .explained("A changed rule counts from 0 again.")
        .with(&[query(
            "confirm",
            Flag,
            "Sets the rule although devices seem to subscribe to its topics.",
        )])
        .body::<KeepSettings>(r#"{"filter":"tele/#","skip":["tele/+/RESULT"]}"#)
        .fails(&[InvalidFilter, KeepUnconfirmed, UnsafeChange]);
    let delete = change("delete_keep", "Delete a keep rule; its values stay").fails(&[KeepNotFound]);
    let unkept = call("list_unkept", "List subtrees whose messages are not stored").returns::<UnkeptFilters>();
    let clean = call("clean_leftovers", "Delete the values that a former keep rule has left")
        .explained(
            "Values that a client has retained, or that a current rule would write, stay. Devices get no message.",
        )
        .body::<CleanRequest>(r#"{"filter":"tele/#"}"#)
        .returns::<Cleaned>()
        .fails(&[InvalidFilter, UpgradeIncomplete, OutcomeUnknown]);
    vec![
        route(GET, "/v1/keeps", ADMIN, keeps::list).is(list),
        route(GET, KEEP, ADMIN, keeps::get).is(get),
        route(PUT, KEEP, ADMIN, keeps::put).is(put),
        route(DELETE, KEEP, ADMIN, keeps::delete).is(delete),
        route(POST, "/v1/leftovers", ADMIN, keeps::clean).is(clean),
        route(GET, "/v1/unkept", ByHandler, keeps::unkept).is(unkept),
    ]
}
