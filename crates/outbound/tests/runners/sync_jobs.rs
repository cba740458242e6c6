//! The attempts and checkpoints of a sync job that pushes from one fake database to another.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use banyan_api::job::{JobSettings, JobState};
use banyan_core::command::{ChangeSync, Condition, JobChange, SyncChange};
use banyan_core::sync::DatabaseSettings;
use banyan_core::topic::TopicName;
use banyan_service::jobs::sync_jobs::SyncKind;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::cluster::{Cluster, NAME};
use crate::http::{self, json_of, response, retry_after};
use crate::{A_WHILE, gaps_s, until};

const REV: &str = "1-a";

/// Replaces the answer to a request, whose arguments are the path after the database and the body.
type Fault = Box<dyn Fn(&str, &Value) -> Option<Response> + Send>;

/// A database of the CouchDB protocol. Each document has one revision, and its sequence number is its index plus 1.
#[derive(Default)]
struct Documents {
    ids: Vec<String>,
    locals: BTreeMap<String, Value>,
    fault: Option<Fault>,
    /// The times of the requests that `fault` has answered.
    failures: Vec<Instant>,
    /// The number of documents in each `_revs_diff`.
    offers: Vec<usize>,
}

#[derive(Clone, Default)]
pub struct Database(Arc<Mutex<Documents>>);

impl Documents {
    fn answer(&mut self, path: &str, query: &str, body: Value) -> Option<Value> {
        let number = |name| {
            query
                .split('&')
                .find_map(|pair| pair.strip_prefix(name)?.parse::<usize>().ok())
        };
        let documents = || body["docs"].as_array().unwrap().iter();
        Some(match path {
            "" => json!({"db_name": "home"}),
            "/_changes" => {
                let since = number("since=")?;
                let ids = self.ids.iter().skip(since).take(number("limit=")?);
                let results = Vec::from_iter(ids.map(|id| json!({"id": id, "changes": [{"rev": REV}]})));
                let last = since + results.len();
                json!({"results": results, "last_seq": last, "pending": self.ids.len() - last})
            }
            "/_revs_diff" => {
                self.offers.push(body.as_object()?.len());
                let missing = body.as_object()?.keys().filter(|id| !self.ids.contains(id));
                missing.map(|id| (id.clone(), json!({"missing": [REV]}))).collect()
            }
            "/_bulk_get" => {
                let result = |id: &Value| json!({"id": id, "docs": [{"ok": {"_id": id, "_rev": REV}}]});
                json!({"results": Vec::from_iter(documents().map(|wanted| result(&wanted["id"])))})
            }
            "/_bulk_docs" => {
                self.ids
                    .extend(documents().map(|document| document["_id"].as_str().unwrap().to_owned()));
                json!([])
            }
            _ if body.is_null() => self.locals.get(path)?.clone(),
            _ => {
                let local = self.locals.entry(path.to_owned()).insert_entry(body).into_mut();
                local["_rev"] = "0-1".into();
                json!({"rev": "0-1"})
            }
        })
    }
}

impl Database {
    pub async fn answer(self, request: Request) -> Response {
        let (head, body) = request.into_parts();
        let (path, body) = (
            head.uri.path().strip_prefix("/couch/home").unwrap(),
            json_of(body).await,
        );
        let documents = &mut *self.0.lock();
        if let Some(failure) = documents.fault.as_ref().and_then(|fault| fault(path, &body)) {
            documents.failures.push(Instant::now());
            return failure;
        }
        let answer = documents.answer(path, head.uri.query().unwrap_or_default(), body);
        answer.map_or_else(|| response(404, ""), |answer| response(200, &answer.to_string()))
    }

    fn fail(&self, fault: impl Fn(&str, &Value) -> Option<Response> + Send + 'static) {
        self.0.lock().fault = Some(Box::new(fault));
    }

    fn repair(&self) {
        self.0.lock().fault = None;
    }

    fn add(&self, range: std::ops::Range<usize>) {
        self.0.lock().ids.extend(range.map(|number| format!("{number:04}")));
    }

    async fn await_count(&self, count: usize) {
        until("the documents", || self.0.lock().ids.len() == count).await;
    }

    /// Waits for `count` failures, and returns the seconds between them.
    async fn failure_gaps_s(&self, count: usize) -> Vec<f64> {
        until("the failures", || self.0.lock().failures.len() >= count).await;
        gaps_s(&std::mem::take(&mut self.0.lock().failures))
    }
}

/// Adds a database, and a job that pushes it, with further `settings`.
pub fn add(cluster: &Cluster, mut settings: Value) {
    let topic = TopicName::parse("home").unwrap();
    cluster.write(ChangeSync {
        topic: topic.clone(),
        change: SyncChange::PutDatabase {
            condition: Condition::None,
            settings: DatabaseSettings::default(),
        },
    });
    settings["database"] = "home".into();
    settings["remote"] = "http://other.test/couch/home".into();
    settings["direction"] = "push".into();
    cluster.add::<SyncKind>(NAME, &topic, &serde_json::from_value::<JobSettings>(settings).unwrap());
}

/// Returns the cluster, and the other side.
fn job_with(settings: Value) -> (Arc<Cluster>, Database) {
    let (cluster, other) = (Cluster::new(), Database::default());
    let served = other.clone();
    http::serve(&cluster, move |request| served.clone().answer(request));
    add(&cluster, settings);
    cluster.start(1);
    (cluster, other)
}

#[tokio::test(start_paused = true)]
async fn batches_grow_and_the_report_counts_the_revisions() {
    let (cluster, other) = job_with(json!({}));
    cluster.database.add(0..200);
    let progress = cluster
        .await_report::<SyncKind>(|report| report.progress.push.revisions == 200)
        .await
        .progress;
    assert_eq!(other.0.lock().offers, [16, 32, 64, 88]);
    assert_eq!((progress.push.pending, progress.push.behind_since), (Some(0), None));
}

#[tokio::test(start_paused = true)]
async fn a_single_run_ends_until_it_is_started_again() {
    let (cluster, other) = job_with(json!({"continuous": false}));
    cluster.database.add(0..3);
    cluster
        .await_report::<SyncKind>(|report| report.progress.state == JobState::Done)
        .await;
    cluster.database.add(3..4);
    let successor = cluster.start(2);
    cluster.change::<SyncKind>(JobChange::Assign(2));
    sleep(A_WHILE).await;
    assert_eq!((other.0.lock().ids.len(), successor.dial_count()), (3, 0));
    cluster.set_paused::<SyncKind>(false);
    other.await_count(4).await;
}

#[tokio::test(start_paused = true)]
async fn a_successor_continues_at_the_checkpoint() {
    let (cluster, other) = job_with(json!({}));
    cluster.database.add(0..10);
    sleep(A_WHILE).await;
    cluster.start(2);
    cluster.change::<SyncKind>(JobChange::Assign(2));
    sleep(A_WHILE).await;
    cluster.database.add(10..12);
    cluster
        .await_report::<SyncKind>(|report| report.progress.push.revisions == 12)
        .await;
    assert_eq!(other.0.lock().offers, [10, 2]);
}

#[tokio::test(start_paused = true)]
async fn a_target_that_has_lost_its_documents_gets_all_again() {
    let (cluster, other) = job_with(json!({}));
    cluster.database.add(0..3);
    sleep(A_WHILE).await;
    assert_eq!(std::mem::take(&mut *other.0.lock()).ids.len(), 3);
    other.await_count(3).await;
}

#[tokio::test(start_paused = true)]
async fn a_busy_server_is_asked_again_for_a_while_before_that_is_an_error() {
    let (cluster, other) = job_with(json!({}));
    other.fail(|_, _| Some(response(503, "")));
    assert_eq!(other.failure_gaps_s(6).await, [0.3, 0.5, 1.0, 2.0, 4.0]);
    assert_eq!(cluster.report::<SyncKind>().progress.error, None);
    let report = cluster
        .await_report::<SyncKind>(|report| report.progress.error.is_some())
        .await;
    assert_eq!(report.progress.error.unwrap(), "other.test: 503 Service Unavailable");
    assert_eq!(other.0.lock().failures.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn retry_after_lengthens_the_wait() {
    let (_, other) = job_with(json!({}));
    other.fail(|_, _| Some(retry_after(429, 900)));
    assert_eq!(other.failure_gaps_s(2).await, [900.0]);
}

#[tokio::test(start_paused = true)]
async fn the_error_stays_until_a_batch_works_and_progress_lets_the_waits_begin_again() {
    let (cluster, other) = job_with(json!({}));
    let fail_writes = || other.fail(|path, _| (path == "/_bulk_docs").then(|| response(500, "")));
    fail_writes();
    cluster.database.add(0..2);
    assert_eq!(other.failure_gaps_s(4).await, [1.0, 2.0, 4.0]);
    let progress = cluster.report::<SyncKind>().progress;
    assert_eq!((progress.state, progress.push.pending), (JobState::Waiting, Some(2)));
    other.repair();
    let progress = cluster
        .await_report::<SyncKind>(|report| report.progress.error.is_none())
        .await
        .progress;
    assert_eq!((progress.state, progress.next_try_at), (JobState::Running, None));
    assert_eq!(other.0.lock().ids.len(), 2);
    fail_writes();
    cluster.database.add(2..3);
    assert_eq!(other.failure_gaps_s(3).await, [1.0, 2.0]);
}

#[tokio::test(start_paused = true)]
async fn a_document_for_which_a_whole_request_is_refused_is_found_and_listed() {
    let (cluster, other) = job_with(json!({}));
    other.fail(|path, body| {
        let has_it = path == "/_bulk_docs" && body.to_string().contains("0005");
        has_it.then(|| response(413, r#"{"reason": "too large"}"#))
    });
    cluster.database.add(0..10);
    let progress = cluster
        .await_report::<SyncKind>(|report| report.progress.push.revisions == 9)
        .await
        .progress;
    let refused = Vec::from_iter(progress.push.refused.iter().map(|one| (&*one.id, &*one.reason)));
    assert_eq!(refused, [("0005", "other.test: 413 too large")]);
    assert_eq!(progress.state, JobState::Running);
}

#[tokio::test(start_paused = true)]
async fn a_revision_that_the_source_does_not_find_is_not_passed() {
    let (cluster, other) = job_with(json!({}));
    let missing = r#"{"results": [{"id": "0000", "docs": [{"error": {"error": "not_found"}}]}]}"#;
    cluster
        .database
        .fail(move |path, _| (path == "/_bulk_get").then(|| response(200, missing)));
    cluster.database.add(0..1);
    let report = cluster
        .await_report::<SyncKind>(|report| report.progress.error.is_some())
        .await;
    assert!(report.progress.error.unwrap().contains("_bulk_get does not find"));
    assert_eq!(cluster.database.failure_gaps_s(2).await, [2.0]);
    cluster.database.repair();
    other.await_count(1).await;
}
