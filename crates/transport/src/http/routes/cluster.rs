//! The routes for operators: sessions, members, and the node itself.

use crate::http::console;
use banyan_api::backlog::Backlogs;
use banyan_api::cluster::{ClusterStatus, Health, Members, MembershipChange, TimeReset};
use banyan_api::disconnect::Disconnects;
use banyan_api::drain::Drain;
use banyan_api::history::ClusterHistory;
use banyan_api::problem::ProblemKind::*;
use banyan_api::session::{EndedSessions, Kicked, Session, Sessions};
use banyan_core::cause::Cause;

use super::parameters::{CONSISTENCY, CURSOR, DRY_RUN, REVISION, limit};
use super::{ADMIN, DELETE, GET, MONITOR, OPERATE, OPTIONS, POST, Route, route};
use crate::http::access::Needs::{Metrics, Nothing};
use crate::http::cluster::{drain, health, members, metrics, snapshot, status, time};
use crate::http::connection::websocket;
use crate::http::openapi::Values::{Between, Flag, Number, OneOf, Text};
use crate::http::openapi::{self, Description, Parameter, anything, bytes, call, path, query, schema};
use crate::http::sessions::{backlogs, clients, disconnects};

const CLIENT_ID: Parameter = path("client_id", Text, "The MQTT client identifier.");
const ID: Parameter = path("id", Number, "The id of the member.");
pub(super) const CONTAINS: Parameter = query("contains", Text, "Only names with this text, ignoring case.");
pub(super) const OF_TENANT: Parameter = query("tenant", Text, "The tenant that has this name, if it belongs to one.");
pub(super) const ONLY_TENANT: Parameter = query("tenant", Text, "Only those of this tenant; empty: of none.");
const CONNECTED: Parameter = query(
    "connected",
    Flag,
    "Only sessions with a connection; `false`: without one.",
);
const CLIENTS: &[Parameter] = &[
    query("prefix", Text, "Only client identifiers with this beginning."),
    ONLY_TENANT,
    query("user", Text, "Only clients of this user."),
    query(
        "address",
        Text,
        "Only clients with this address, or in a network such as `10.0.4.0/24`.",
    ),
];

pub(super) fn sessions() -> Vec<Route> {
    let paged = |id, summary, limit_max| {
        call(id, summary)
            .with(&[CONTAINS, limit(limit_max), CURSOR])
            .with(CONSISTENCY)
            .fails(&[InvalidCursor])
    };
    let one = |id, summary| {
        call(id, summary)
            .with(&[CLIENT_ID, OF_TENANT])
            .fails(&[SessionNotFound])
    };
    let list = paged("list_sessions", "List MQTT sessions", 1_000)
        .with(CLIENTS)
        .with(&[CONNECTED, query(
            "order",
            OneOf(&["client_id", "lag", "rate"]),
            "`lag`: furthest behind first. `rate`: connected clients, those that send most first. Both have one page only.",
        )])
        .returns::<Sessions>();
    let show = one("get_session", "Read a session")
        .with(CONSISTENCY)
        .returns::<Session>();
    let kick = one("end_session", "End a session").returns::<Kicked>();
    let kick_selected = call("end_sessions", "End the selected sessions")
        .explained("Needs at least one condition. Repeat the request with `cursor` until `next` is `null`.")
        .with(CLIENTS)
        .with(&[CONTAINS, CONNECTED, limit(1_000), CURSOR, DRY_RUN])
        .returns::<EndedSessions>()
        .fails(&[InvalidCursor]);
    let ends = call("list_disconnects", "List ended connections and failed attempts")
        .with(CLIENTS)
        .with(&[
            CONTAINS,
            query("client_id", Text, "Only this client identifier."),
            query("cause", OneOf(&Cause::NAMES), "Only this cause."),
            query("limit", Between(1, 1_000), "Number of items; 100 by default."),
        ])
        .returns::<Disconnects>();
    let backlogs = call("list_backlogs", "List the filters with the most stored messages")
        .with(&[query(
            "limit",
            Number,
            "Number of filters: 20 by default, at most 1,000.",
        )])
        .with(CONSISTENCY)
        .returns::<Backlogs>();
    let mut routes = vec![
        route(GET, "/v1/sessions", OPERATE, clients::list).is(list),
        route(DELETE, "/v1/sessions", OPERATE, clients::kick_selected).is(kick_selected),
        route(GET, "/v1/sessions/{*client_id}", OPERATE, clients::show).is(show),
        route(DELETE, "/v1/sessions/{*client_id}", OPERATE, clients::kick).is(kick),
        route(GET, "/v1/disconnects", OPERATE, disconnects::list).is(ends),
        route(GET, "/v1/backlogs", OPERATE, backlogs::list).is(backlogs),
    ];
    routes.extend(super::groups::routes());
    routes
}

pub(super) fn members() -> Vec<Route> {
    let status = call("get_cluster", "Read members and alarms").returns::<ClusterStatus>();
    let history = call("get_history", "Read the recent load").returns::<ClusterHistory>();
    let list = call("list_members", "List members").returns::<Members>();
    let backup = call("get_snapshot", "Download a backup")
        .with(&[
            query("rate", Number, "Bytes per second: 32 MiB by default, 0 for no limit."),
            query("history", Flag, "`false` leaves the histories out."),
        ])
        .with(CONSISTENCY)
        .responds(
            200,
            "The whole state at one revision.",
            &[(banyan_backup::MEDIA_TYPE, bytes)],
        )
        .sets(&[REVISION]);
    let add = change("add_member", "Create a join token").with(&[
        query("learner", Flag, "The new member gets no vote."),
        query("replaces", Number, "This member leaves once the new one votes."),
        query(
            "expires_s",
            Between(1, 604_800),
            "Lifetime of the token; 3,600 by default.",
        ),
    ]);
    let remove = change("remove_member", "Remove a member").with(&[ID]);
    let act = change("change_member", "Promote, demote or replace").with(&[
        ID,
        path("action", OneOf(&["promote", "demote", "replace"]), "The change."),
        query("with", Number, "For `replace`: the member that takes over."),
    ]);
    let lead = change("transfer_leader", "Transfer the leadership").with(&[query("to", Number, "The next leader.")]);
    let reset = call("reset_time", "Set the time back to the clocks of the voters")
        .with(&[DRY_RUN])
        .returns::<TimeReset>()
        .fails(&[UnsafeChange]);
    let mut routes = vec![
        route(GET, "/v1/cluster", MONITOR, status::get_status)
            .leaving_query_to_handler()
            .is(status),
        route(GET, "/v1/cluster/history", MONITOR, status::get_history).is(history),
        route(GET, "/v1/cluster/snapshot", ADMIN, snapshot::get).is(backup),
        route(GET, "/v1/cluster/members", MONITOR, status::get_members)
            .leaving_query_to_handler()
            .is(list),
        route(POST, "/v1/cluster/members", ADMIN, members::add).is(add),
        route(DELETE, "/v1/cluster/members/{id}", OPERATE, members::remove).is(remove),
        route(POST, "/v1/cluster/members/{id}/{action}", OPERATE, members::act).is(act),
        route(POST, "/v1/cluster/leader", OPERATE, members::lead).is(lead),
        route(POST, "/v1/cluster/time/reset", ADMIN, time::reset).is(reset),
    ];
    routes.extend(drains());
    routes
}

fn change(id: &'static str, summary: &'static str) -> Description {
    call(id, summary)
        .with(&[DRY_RUN])
        .returns::<MembershipChange>()
        .fails(&[MemberNotFound, UnsafeChange])
}

fn drains() -> [Route; 3] {
    const PATH: &str = "/v1/cluster/members/{id}/drain";
    let drain = |id, summary| {
        call(id, summary)
            .with(&[path("id", Text, "The id of the member, or `self`.")])
            .returns::<Drain>()
            .fails(&[MemberNotFound])
    };
    let begin = drain("begin_drain", "Drain a member").fails(&[UnsafeChange]).with(&[
        query("rate", Number, "Clients to disconnect per second; 0: all at once."),
        query("for_good", Flag, "Redirects the clients permanently."),
        query("force", Flag, "Drains even if the quorum needs the member."),
        DRY_RUN,
    ]);
    [
        route(GET, PATH, MONITOR, drain::progress)
            .leaving_query_to_handler()
            .is(drain("get_drain", "Read the progress of a drain")),
        route(POST, PATH, OPERATE, drain::begin).is(begin),
        route(DELETE, PATH, OPERATE, drain::undo)
            .leaving_query_to_handler()
            .is(drain("end_drain", "End a drain")),
    ]
}

pub(super) fn node() -> Vec<Route> {
    let metrics = call("get_metrics", "Read the metrics").responds(
        200,
        "For Prometheus.",
        &[
            ("text/plain", schema::<String>),
            ("application/openmetrics-text", schema::<String>),
        ],
    );
    let live = call("is_live", "Check that the node runs").returns::<Health>();
    let ready = call("is_ready", "Check that the node can serve")
        .returns::<Health>()
        .fails(&[Unavailable]);
    let mqtt = call("connect_mqtt", "MQTT over WebSocket")
        .responds(101, "A WebSocket with the subprotocol `mqtt`.", &[])
        .fails(&[InvalidHeader]);
    let json = call("get_openapi", "This description as JSON").responds(
        200,
        "OpenAPI 3.1.",
        &[("application/json", anything)],
    );
    let html = call("get_docs", "This description as a page").responds(
        200,
        "Works offline.",
        &[("text/html", schema::<String>)],
    );
    let routes = [
        route(GET, "/metrics", Metrics, metrics::get).is(metrics),
        route(GET, "/health/live", Nothing, health::live).is(live),
        route(GET, "/health/ready", Nothing, health::ready).is(ready),
        route(OPTIONS, "/health/ready", Nothing, health::ready),
        route(GET, "/mqtt", Nothing, websocket::upgrade).is(mqtt),
        route(GET, "/openapi.json", Nothing, openapi::json).is(json),
        route(GET, "/docs", Nothing, openapi::html).is(html),
        route(GET, "/console/", Nothing, console::page),
        route(GET, "/console/{*file}", Nothing, console::file),
    ];
    routes.map(Route::leaving_query_to_handler).into()
}
