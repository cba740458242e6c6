//! The routes of databases: their administration, and the CouchDB protocol.

use banyan_api::job::{Job, JobList, JobSettings};
use banyan_api::problem::ProblemKind::*;
use banyan_api::sync::{ConflictPage, Database, DatabaseList, DatabaseSettings, Resolution, Resolved};
use banyan_service::jobs::sync_jobs::SyncKind;

use super::parameters::CONSISTENCY;
use super::{ADMIN, DELETE, GET, MONITOR, POST, PUT, Route, Verb, route};
use crate::http::access::Needs::{ByHandler, Nothing};
use crate::http::access::Streaming;
use crate::http::cluster::health;
use crate::http::couch::{self, session};
use crate::http::jobs;
use crate::http::openapi::Values::{Between, Flag, Like, Matching};
use crate::http::openapi::{Parameter, Values, call, path, query, schema};
use crate::http::sync::{self, conflicts, databases};

const DATABASE: &str = "/v1/sync/databases/{*name}";
const SESSION: &str = "/couch/_session";

const TOPIC_NAME: Values = Like(schema::<banyan_api::schema::TopicName>);
const NAME: Parameter = path("name", TOPIC_NAME, "The topic above the documents.");

pub(super) fn routes() -> Vec<Route> {
    let mut routes = databases();
    routes.extend(conflicts());
    routes.extend(jobs());
    // CouchDB's documentation describes these.
    for path in [couch::PATH, "/couch/", SESSION] {
        routes.push(couch_route(GET, path));
    }
    routes.extend([GET, PUT, POST, DELETE].map(|verb| couch_route(verb, "/couch/{*path}")));
    let open = [
        route(GET, "/couch/_up", Nothing, health::ready),
        route(POST, SESSION, Nothing, session::log_in),
        route(DELETE, SESSION, Nothing, session::log_out),
    ];
    routes.extend(open.map(Route::leaving_query_to_handler));
    routes
}

fn databases() -> Vec<Route> {
    let list = call("list_databases", "List the databases")
        .with(CONSISTENCY)
        .returns::<DatabaseList>();
    let get = call("get_database", "Show a database")
        .with(&[NAME])
        .with(CONSISTENCY)
        .returns::<Database>();
    let put = call("put_database", "Create a database, or change its settings")
        .explained("PouchDB and CouchDB then replicate with `/couch/NAME`, and with every subtree of it.")
        .with(&[NAME])
        .optional_body::<DatabaseSettings>(r#"{"pace": 120}"#)
        .returns::<Database>()
        .responds(201, "Created.", &[("application/json", schema::<Database>)])
        .fails(&[DatabasesOverlap, TooManyDatabases, UpgradeIncomplete]);
    let delete = call("drop_database", "Drop a database")
        .explained("Its topics stay. Revisions, conflicts and attachments are removed.")
        .with(&[NAME])
        .returns::<Database>();
    let by_name = [InvalidTopic, DatabaseNotFound];
    vec![
        route(GET, "/v1/sync/databases", ADMIN, databases::list).is(list),
        route(GET, DATABASE, ADMIN, databases::get).is(get.fails(&by_name)),
        route(PUT, DATABASE, ADMIN, databases::put).is(put.fails(&by_name)),
        route(DELETE, DATABASE, ADMIN, databases::delete).is(delete.fails(&by_name)),
    ]
}

fn conflicts() -> [Route; 2] {
    let list = call("list_conflicts", "List the documents in conflict")
        .with(&[
            query(
                "filter",
                Like(schema::<banyan_api::schema::TopicFilter>),
                "Only topics that match.",
            ),
            query("after", TOPIC_NAME, "`next` of the previous page."),
            query("limit", Between(1, 1_000), "Most topics of a page."),
            query("json", Flag, "`false` returns JSON payloads as text."),
        ])
        .with(CONSISTENCY)
        .returns::<ConflictPage>()
        .fails(&[InvalidFilter]);
    let resolve = call("resolve_conflict", "Resolve a conflict")
        .explained("Keeps one branch or lost edit, with a merged payload if one is given, and ends the others.")
        .with(&[path("topic", TOPIC_NAME, "The topic of the document.")])
        .body::<Resolution>(r#"{"keep": "9-4c1e07"}"#)
        .returns::<Resolved>()
        .fails(&[InvalidTopic, TopicNotFound, DatabaseNotFound, RevisionNotCurrent]);
    [
        route(GET, "/v1/sync/conflicts", ByHandler, conflicts::list).is(list),
        route(POST, "/v1/sync/conflicts/{*topic}", ByHandler, conflicts::resolve).is(resolve),
    ]
}

fn jobs() -> [Route; 5] {
    const JOB: &str = "/v1/sync/jobs/{name}";
    let of_job = |id, summary| {
        let name = path("name", Matching("^[a-z0-9][a-z0-9_-]{0,63}$"), "The name of the job.");
        call(id, summary).with(&[name]).returns::<Job>().fails(&[JobNotFound])
    };
    let list = call("list_jobs", "List the jobs")
        .with(CONSISTENCY)
        .returns::<JobList>();
    let put = of_job("put_job", "Link a database with another server")
        .body::<JobSettings>(r#"{"database": "home", "remote": "https://b.example/couch/home"}"#)
        .responds(201, "Created.", &[("application/json", schema::<Job>)])
        .fails(&[
            InvalidTopic,
            InvalidFilter,
            DatabaseNotFound,
            TooManyJobs,
            UpgradeIncomplete,
        ]);
    let run = of_job("run_job", "End the wait of a job, or run it once more")
        .with(&[query("from_start", Flag, "Compare all documents again.")])
        .fails(&[JobPaused]);
    [
        route(GET, "/v1/sync/jobs", MONITOR, jobs::list::<SyncKind>).is(list),
        route(GET, JOB, MONITOR, jobs::get::<SyncKind>).is(of_job("get_job", "Show a job").with(CONSISTENCY)),
        route(PUT, JOB, ADMIN, sync::jobs::put).is(put),
        route(DELETE, JOB, ADMIN, jobs::delete::<SyncKind>).is(of_job("delete_job", "Remove a job")),
        route(POST, "/v1/sync/jobs/{name}/run", ADMIN, sync::jobs::run).is(run),
    ]
}

fn couch_route(verb: Verb, path: &'static str) -> Route {
    route(verb, path, ByHandler, couch::serve)
        .leaving_query_to_handler()
        .with_entity_tags()
        .streams(Streaming::WithFirstRights)
}
