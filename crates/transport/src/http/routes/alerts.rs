//! The routes of alerts.

use banyan_api::alert::{Alert, AlertList, AlertSettings, RaisedAlerts};
use banyan_api::list::LIMIT_MAX;
use banyan_api::problem::ProblemKind::*;
use banyan_service::jobs::alerts::AlertKind;

use super::parameters::CONSISTENCY;
use super::{ADMIN, DELETE, GET, OPERATE, PUT, Route, route};
use crate::http::access::Needs::ByHandler;
use crate::http::alerts::{definitions, raised};
use crate::http::jobs;
use crate::http::openapi::Values::{Between, Matching, Text};
use crate::http::openapi::{call, path, query, schema};

pub(super) fn routes() -> Vec<Route> {
    const ALERT: &str = "/v1/alerts/{name}";
    let named = |id, summary| {
        let name = path("name", Matching("^[a-z0-9][a-z0-9_-]{0,63}$"), "The name of the alert.");
        call(id, summary)
            .with(&[name])
            .returns::<Alert>()
            .fails(&[AlertNotFound])
    };
    let list = call("list_alerts", "List the definitions of alerts")
        .with(CONSISTENCY)
        .returns::<AlertList>();
    let put = named("put_alert", "Define an alert")
        .explained("The cluster writes a topic below each object for which the condition holds. A changed alert keeps those that still hold.")
        .body::<AlertSettings>(r#"{"filter": "cold/+/+", "where": "$.state.celsius > 8", "for_s": 600, "select": ["$.state.celsius"]}"#)
        .responds(201, "Created.", &[("application/json", schema::<Alert>)])
        .fails(&[UnsafeChange, UpgradeIncomplete, OutcomeUnknown]);
    let delete = named("delete_alert", "Delete an alert with its topics").fails(&[OutcomeUnknown]);
    let raised = call(
        "list_raised_alerts",
        "List the raised alerts that the caller may read, the oldest first",
    )
    .with(&[
        query("alert", Text, "Only those of the alert with this name."),
        query(
            "limit",
            Between(1, LIMIT_MAX as u64),
            "The most items; 1,000 by default.",
        ),
    ])
    .with(CONSISTENCY)
    .returns::<RaisedAlerts>()
    .fails(&[AlertNotFound]);
    vec![
        route(GET, "/v1/alerts", OPERATE, jobs::list::<AlertKind>).is(list),
        route(GET, ALERT, OPERATE, jobs::get::<AlertKind>).is(named("get_alert", "Show an alert").with(CONSISTENCY)),
        route(PUT, ALERT, ADMIN, definitions::put).is(put),
        route(DELETE, ALERT, ADMIN, definitions::delete).is(delete),
        route(GET, "/v1/raised-alerts", ByHandler, raised::list).is(raised),
    ]
}
