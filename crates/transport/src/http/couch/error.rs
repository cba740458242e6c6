//! Errors in CouchDB's form: `{"error": NAME, "reason": TEXT}`.

use std::io;

use axum::body::Body;
use axum::http::HeaderValue;
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use banyan_api::problem::{Problem, ProblemKind};
use banyan_core::state::{Outcome, SyncRefusal};
use banyan_core::store::StoreError;
use banyan_core::sync::InvalidRev;
use banyan_couch::Invalid;
use banyan_outbound::spool::SpoolError;
use banyan_service::ReadError;
use banyan_service::read::documents::ReviseError;
use serde_json::json;

use crate::http::respond::problem::Failure;

pub(super) type Result<T> = std::result::Result<T, CouchError>;

/// What handlers return.
pub(super) type Answer = Result<Response>;

/// Why a request, or one of its documents, was not served.
#[derive(Debug, Clone)]
pub(super) struct CouchError {
    /// The name that clients compare.
    pub(super) name: &'static str,
    /// Determines status, headers and reason.
    problem: Box<Problem>,
}

/// Gives CouchDB's form to the problems of the layers around the handlers, such as wrong credentials.
pub(in crate::http) fn translate(mut response: Response) -> Response {
    match response.extensions_mut().remove::<Box<Problem>>() {
        Some(problem) => CouchError::from(Failure(problem)).replace_body(response),
        None => response,
    }
}

/// What to use instead of the part `name` of CouchDB; `None` if there is no such part.
pub(super) fn advice(name: &str) -> Option<&'static str> {
    Some(match name {
        "_view" | "_temp_view" | "_info" => "run `banyanctl view import`, and query the view at /v1/views",
        "_index" | "_explain" => "_find needs no index, it scans; for a large database, define a view at /v1/views",
        "_search" | "_search_analyze" | "_search_cleanup" | "_search_info" | "_nouveau" | "_list" | "_show" => {
            "use _find, define a view at /v1/views, or query the local copy"
        }
        "_partition" => "limit the range of ids in _all_docs or _find, or open a subtree as a database",
        "_update" | "_rewrite" => "use PATCH /v1/topics or POST /v1/transactions",
        "_purge" | "_purged_infos" | "_purged_infos_limit" => {
            "delete the document; the setting keep_deletions limits how long its deletion is stored"
        }
        "_security" | "_users" => "rights are those of the topics; set them at /v1/security",
        "_replicate" | "_replicator" | "_scheduler" => "add a job at /v1/sync/jobs",
        "_active_tasks" => "/v1/sync/jobs and /v1/views show their progress",
        "_db_updates" | "_global_changes" => "follow /v1/changes, or _changes of each database",
        "_membership" | "_cluster_setup" | "_reshard" | "_shards" | "_sync_shards" => {
            "every node has all data; /v1/cluster lists the nodes"
        }
        "_node" | "_config" | "_stats" => {
            "a node reads its settings, such as cors_origins, when it starts; its figures are at /metrics"
        }
        "_utils" => "open /console/",
        "_revs_limit" => "each branch keeps 1000 revisions",
        "_design_docs" | "_local_docs" | "_missing_revs" => "use _all_docs, _local/ID or _revs_diff",
        "_filter" => "use filter=_doc_ids, _selector, _design or banyan/topic; the server runs no filter functions",
        _ => return None,
    })
}

impl CouchError {
    pub(super) fn new(kind: ProblemKind, name: &'static str, reason: impl Into<String>) -> Self {
        let problem = Failure::new(kind, reason).0;
        Self { name, problem }
    }

    pub(super) fn bad_request(reason: impl Into<String>) -> Self {
        Failure::body(reason).into()
    }

    pub(super) fn too_large(reason: impl Into<String>) -> Self {
        Failure::new(ProblemKind::PayloadTooLarge, reason).into()
    }

    pub(super) fn not_found(reason: &str) -> Self {
        Failure::new(ProblemKind::TopicNotFound, reason).into()
    }

    pub(super) fn missing() -> Self {
        Self::not_found("missing")
    }

    pub(super) fn stopping() -> Self {
        Failure::unavailable("This node is stopping. Use another node.").into()
    }

    pub(super) fn method_not_allowed(method: &str) -> Self {
        Failure::new(
            ProblemKind::MethodNotAllowed,
            format!("this path does not support {method}"),
        )
        .into()
    }

    /// The answer for the part `name` of CouchDB.
    pub(super) fn not_implemented(name: &str) -> Self {
        Self::unsupported(advice(name).unwrap_or("/couch serves databases and documents; /docs lists all other routes"))
    }

    pub(super) fn unsupported(advice: &str) -> Self {
        Failure::new(ProblemKind::NotImplemented, format!("not supported: {advice}")).into()
    }

    pub(super) fn not_atomic() -> Self {
        let advice = "all_or_nothing is not supported: use POST /v1/transactions";
        let mut error = Self::new(ProblemKind::NotImplemented, "not_implemented", advice);
        error.problem.status = 417;
        error
    }

    pub(super) fn illegal_name(reason: impl Into<String>) -> Self {
        Self::new(ProblemKind::InvalidTopic, "illegal_database_name", reason)
    }

    /// The error for an outcome other than success.
    pub(super) fn of_outcome(outcome: &Outcome) -> Self {
        match outcome {
            Outcome::SyncRefused(refusal) => (*refusal).into(),
            Outcome::TimestampAhead { ahead_us } => {
                let reason = format!(
                    "the value is {} s ahead of this clock; correct the clock of one side",
                    ahead_us.div_ceil(1_000_000)
                );
                Failure::new(ProblemKind::TimestampAhead, reason).into()
            }
            Outcome::NotFound => Self::missing(),
            other => Failure::of_outcome(other).into(),
        }
    }

    pub(super) fn reason(&self) -> &str {
        &self.problem.detail
    }

    /// Whether it is about one document, so that a request continues with the others. A replicator skips such a document for good.
    pub(super) fn is_about_document(&self) -> bool {
        use ProblemKind::{DatabaseNotFound, InvalidCredentials, TooManyRequests};
        let is_about_request = matches!(
            self.problem.kind(),
            Some(DatabaseNotFound | InvalidCredentials | TooManyRequests)
        );
        self.problem.status < 500 && !is_about_request
    }

    /// Whether it refuses a value from the future, which a job sends again later.
    pub(super) fn is_too_early(&self) -> bool {
        self.problem.kind() == Some(ProblemKind::TimestampAhead)
    }

    fn replace_body(&self, mut response: Response) -> Response {
        let headers = response.headers_mut();
        headers.remove(CONTENT_LENGTH);
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        response.extensions_mut().remove::<Box<Problem>>();
        response.map(|_| Body::from(json!({"error": self.name, "reason": self.reason()}).to_string()))
    }
}

impl IntoResponse for CouchError {
    fn into_response(self) -> Response {
        self.replace_body(Failure(self.problem.clone()).into_response())
    }
}

impl From<Failure> for CouchError {
    fn from(Failure(mut problem): Failure) -> Self {
        let (status, name) = match problem.status {
            401 => (401, "unauthorized"),
            403 | 422 => (403, "forbidden"),
            404 => (404, "not_found"),
            405 => (405, "method_not_allowed"),
            409 => (409, "conflict"),
            410 => (410, "gone"),
            413 => (413, "document_too_large"),
            429 => (429, "too_many_requests"),
            501 => (501, "not_implemented"),
            // An unknown outcome too: a repeated write of a revision changes nothing.
            503 | 504 => (503, "service_unavailable"),
            507 => (507, "insufficient_storage"),
            status @ 500.. => (status, "internal_server_error"),
            status => (status, "bad_request"),
        };
        problem.status = status;
        Self { name, problem }
    }
}

impl From<SyncRefusal> for CouchError {
    fn from(refusal: SyncRefusal) -> Self {
        let precondition = |name| Self::new(ProblemKind::ConditionFailed, name, refusal.to_string());
        match refusal {
            // Clients compare these two texts.
            SyncRefusal::Conflict => {
                Self::new(ProblemKind::RevisionNotCurrent, "conflict", "Document update conflict.")
            }
            SyncRefusal::NoDatabase => {
                Self::new(ProblemKind::DatabaseNotFound, "not_found", "Database does not exist.")
            }
            SyncRefusal::Overlaps => precondition("file_exists"),
            SyncRefusal::MissingAttachment => precondition("missing_stub"),
            SyncRefusal::Skipped | SyncRefusal::TooManyDatabases => {
                Failure::new(ProblemKind::Forbidden, refusal.to_string()).into()
            }
        }
    }
}

impl From<Invalid> for CouchError {
    fn from(invalid: Invalid) -> Self {
        match invalid {
            Invalid::Id(reason) => Self::new(ProblemKind::InvalidTopic, "illegal_docid", reason),
            Invalid::Reserved(reason) => Self::new(ProblemKind::InvalidBody, "doc_validation", reason),
            Invalid::TooLarge(reason) => Self::too_large(reason),
            Invalid::Form(reason) => Self::bad_request(reason),
        }
    }
}

impl From<InvalidRev> for CouchError {
    fn from(error: InvalidRev) -> Self {
        Self::bad_request(error.to_string())
    }
}

impl From<io::Error> for CouchError {
    fn from(error: io::Error) -> Self {
        SpoolError::from(error).into()
    }
}

impl From<SpoolError> for CouchError {
    fn from(error: SpoolError) -> Self {
        Failure::from(error).into()
    }
}

impl From<StoreError> for CouchError {
    fn from(error: StoreError) -> Self {
        Failure::from(error).into()
    }
}

impl From<ReviseError> for CouchError {
    fn from(error: ReviseError) -> Self {
        Failure::from(error).into()
    }
}

impl From<ReadError> for CouchError {
    fn from(ReadError::Unavailable(reason): ReadError) -> Self {
        Failure::unavailable(&format!("{reason}. Try again.")).into()
    }
}
