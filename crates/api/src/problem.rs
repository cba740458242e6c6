//! Errors as RFC 9457 problem details.
//!
//! `type` is stable: programs decide by it. `title` belongs to the type. `detail` is for people and contains what to
//! do.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Generates the enum with each kind's `type`, status and title side by side, so that none can be omitted.
macro_rules! problem_kinds {
    ($($(#[doc = $doc:literal])+ $kind:ident = $name:literal, $status:literal, $title:literal;)+) => {
        /// The kind of a problem, for programs. The name is the last part of the problem's `type`.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum ProblemKind {
            $($(#[doc = $doc])+ $kind,)+
        }

        impl ProblemKind {
            /// All kinds.
            pub const ALL: &'static [Self] = &[$(Self::$kind,)+];

            /// The `type` of the problem, a URI reference: `/problems/topic-not-found`.
            #[must_use]
            pub const fn uri(self) -> &'static str {
                match self { $(Self::$kind => concat!("/problems/", $name),)+ }
            }

            /// The HTTP status code of the kind.
            #[must_use]
            pub const fn status(self) -> u16 {
                match self { $(Self::$kind => $status,)+ }
            }

            /// The title of the kind.
            #[must_use]
            pub const fn title(self) -> &'static str {
                match self { $(Self::$kind => $title,)+ }
            }
        }
    };
}

problem_kinds! {
    /// The topic name breaks a rule of MQTT §4.7 or a limit.
    InvalidTopic = "invalid-topic", 400, "The topic name is not valid";
    /// The topic filter breaks a rule of MQTT §4.7 or a limit.
    InvalidFilter = "invalid-filter", 400, "The topic filter is not valid";
    /// A query parameter is unknown, repeated, contradictory or malformed.
    InvalidParameter = "invalid-parameter", 400, "A query parameter is not valid";
    /// A request header is malformed or contradicts another.
    InvalidHeader = "invalid-header", 400, "A request header is not valid";
    /// The route does not accept this body.
    InvalidBody = "invalid-body", 400, "The request body is not valid";
    /// The name or definition of a view cannot work.
    InvalidView = "invalid-view", 400, "The view is not valid";
    /// A record cannot hold zero bytes.
    EmptyPayload = "empty-payload", 400, "A record cannot be empty";
    /// The cursor was not made by a Banyan node, or was changed.
    InvalidCursor = "invalid-cursor", 400, "The cursor is not valid";
    /// The credentials are unknown, wrong or expired.
    InvalidCredentials = "invalid-credentials", 401, "The credentials are not valid";
    /// This requires credentials.
    CredentialsRequired = "credentials-required", 401, "Credentials are required";
    /// The rules do not permit it.
    Forbidden = "forbidden", 403, "The rules do not permit this";
    /// Topics that begin with `$` are reserved for the cluster.
    ReservedTopic = "reserved-topic", 403, "The topic is reserved";
    /// The request comes from a web page whose origin is not permitted.
    OriginNotAllowed = "origin-not-allowed", 403, "The origin may not connect";
    /// The path does not exist.
    RouteNotFound = "route-not-found", 404, "There is no such path";
    /// The topic holds no value.
    TopicNotFound = "topic-not-found", 404, "The topic holds no value";
    /// The subtree has no quota of its own.
    QuotaNotFound = "quota-not-found", 404, "The subtree has no quota";
    /// The subtree has no defaults of its own.
    DefaultsNotFound = "defaults-not-found", 404, "The subtree has no defaults";
    /// No history has this name.
    HistoryNotFound = "history-not-found", 404, "There is no such history";
    /// No group and no policy has this name.
    GroupNotFound = "group-not-found", 404, "There is no such group";
    /// The group has not assigned this message, or it is acknowledged.
    MessageNotFound = "message-not-found", 404, "The group has no such unacknowledged message";
    /// Presence is not switched on.
    PresenceOff = "presence-off", 404, "Presence is off";
    /// No view has this name.
    ViewNotFound = "view-not-found", 404, "There is no such view";
    /// No database has this name.
    DatabaseNotFound = "database-not-found", 404, "There is no such database";
    /// No job has this name.
    JobNotFound = "job-not-found", 404, "There is no such job";
    /// No keep rule has this name.
    KeepNotFound = "keep-not-found", 404, "There is no such keep rule";
    /// No source has this name.
    SourceNotFound = "source-not-found", 404, "There is no such source";
    /// No alert has this name.
    AlertNotFound = "alert-not-found", 404, "There is no such alert";
    /// No sink has this name.
    SinkNotFound = "sink-not-found", 404, "There is no such sink";
    /// The client has no session.
    SessionNotFound = "session-not-found", 404, "The client has no session";
    /// There is no such user, role or token.
    AccountNotFound = "account-not-found", 404, "There is no such user, role or token";
    /// The cluster has no member with this id.
    MemberNotFound = "member-not-found", 404, "The cluster has no such member";
    /// The path exists but does not support the method.
    MethodNotAllowed = "method-not-allowed", 405, "The path does not take this method";
    /// The request did not arrive in time.
    RequestTimeout = "request-timeout", 408, "The request took too long to arrive";
    /// The cluster has no administrator, so it stores no other user, role, issuer or token.
    AdministratorMissing = "administrator-missing", 409, "An administrator must be created first";
    /// No enabled administrator would be left.
    LastAdministrator = "last-administrator", 409, "An administrator must remain";
    /// Only JSON can be patched.
    NotJson = "not-json", 409, "The stored value is not JSON";
    /// A member runs an older version, or does not answer.
    UpgradeIncomplete = "upgrade-incomplete", 409, "Not all members support this";
    /// None of the selected topics has a history.
    NoHistory = "no-history", 409, "These topics have no history";
    /// The history would overlap with another, get other topics, or exceed a limit.
    HistoryRefused = "history-refused", 409, "The history cannot be defined like this";
    /// The cluster has as many views as it can have.
    TooManyViews = "too-many-views", 409, "No further view can be defined";
    /// The function of the view did not return. Define the view again.
    ViewFailed = "view-failed", 409, "The view was stopped";
    /// The cluster has as many databases as it can have.
    TooManyDatabases = "too-many-databases", 409, "No further database can be created";
    /// The cluster has as many jobs as it can have.
    TooManyJobs = "too-many-jobs", 409, "No further job can be added";
    /// The rule would store messages to which devices seem to subscribe, and the request lacks `confirm=true`.
    KeepUnconfirmed = "keep-unconfirmed", 409, "The rule may repeat commands";
    /// The cluster has 64 sinks, the mode of a sink would change, or its target has not refused the item to skip.
    SinkRefused = "sink-refused", 409, "The sink cannot be changed like this";
    /// A paused job cannot be started.
    JobPaused = "job-paused", 409, "The job is paused";
    /// The document has changed, or never had this revision.
    RevisionNotCurrent = "revision-not-current", 409, "The revision does not identify a current branch";
    /// The request would bring back a former password of the user.
    PasswordReplaced = "password-replaced", 409, "The password was replaced";
    /// Users have the role.
    RoleInUse = "role-in-use", 409, "The role is in use";
    /// A membership change would lose the quorum, or contradicts one in progress.
    UnsafeChange = "unsafe-change", 409, "The change is not safe";
    /// The pages of this cursor are no longer kept.
    CursorExpired = "cursor-expired", 410, "The cursor has expired";
    /// Deletions since this cursor are no longer stored.
    SinceTooOld = "since-too-old", 410, "The change feed cannot continue at this position";
    /// The history does not have all changes since this moment.
    HistoryTooOld = "history-too-old", 410, "The history does not reach this moment";
    /// `If-Match` or `If-None-Match` was false at commit.
    ConditionFailed = "condition-failed", 412, "The condition did not hold";
    /// Another database lies above or beneath the topic.
    DatabasesOverlap = "databases-overlap", 412, "Databases cannot overlap";
    /// The body is larger than a record may be.
    PayloadTooLarge = "payload-too-large", 413, "The request body is too large";
    /// The body's encoding is not supported.
    UnsupportedMediaType = "unsupported-media-type", 415, "The encoding of the body is not supported";
    /// The timestamp is too far in the future.
    TimestampAhead = "timestamp-ahead", 422, "The timestamp is too far ahead";
    /// The idempotency key was sent with another request in the last ten minutes.
    KeyReused = "key-reused", 422, "The idempotency key belongs to another request";
    /// An object, the result or the time of a query exceeds its limit.
    QueryTooLarge = "query-too-large", 422, "The query exceeds a limit";
    /// The node has tried the broker of a source without success. Nothing was changed.
    BrokerFailed = "broker-failed", 422, "The broker of the source does not work";
    /// The node has tried the target of a sink without success. Nothing was changed.
    TargetFailed = "target-failed", 422, "The target of the sink does not work";
    /// Too many requests of this kind are in progress.
    TooManyRequests = "too-many-requests", 429, "Too many requests of this kind";
    /// A bug, or damaged data.
    Internal = "internal", 500, "The node failed";
    /// A part of CouchDB that Banyan lacks.
    NotImplemented = "not-implemented", 501, "Not implemented yet";
    /// The request had no effect; it is safe to retry.
    Unavailable = "unavailable", 503, "The cluster cannot serve this at present";
    /// No member has built the index yet.
    ViewBuilding = "view-building", 503, "The view is being built";
    /// The index did not catch up with the writes in time.
    ViewBehind = "view-behind", 503, "The view is behind";
    /// It is unknown whether the write took effect.
    OutcomeUnknown = "outcome-unknown", 504, "The outcome is not known";
    /// Too few nodes have enough free disk space. The request had no effect.
    InsufficientStorage = "insufficient-storage", 507, "The cluster has no room for this";
    /// The write would exceed the quota of a subtree. The request had no effect.
    QuotaExceeded = "quota-exceeded", 507, "The subtree is full";
}

impl ProblemKind {
    /// The kind with this `type`; `None` if this version does not define it.
    #[must_use]
    pub fn from_uri(uri: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.uri() == uri)
    }
}

/// A problem, as sent in a response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Problem {
    /// The stable name of its kind, such as `/problems/topic-not-found`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The title of the kind.
    pub title: String,
    /// The HTTP status code.
    pub status: u16,
    /// The cause of this occurrence, and what to do.
    pub detail: String,
    /// With `condition-failed`: the topic's current revision, 0 if it holds no value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub current_revision: Option<u64>,
    /// With `since-too-old`: the oldest cursor that is still served.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oldest: Option<String>,
    /// With `history-too-old`: the moment after which all changes are kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub horizon: Option<crate::past::Horizon>,
    /// With `invalid-view`: the member of the definition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub field: Option<String>,
    /// With `invalid-view`: the line in that member, from 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<u32>,
    /// With `invalid-view`: the column in that line, from 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub column: Option<u32>,
    /// With `view-building`: records that are indexed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub done: Option<u64>,
    /// With `view-building`: records to index.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total: Option<u64>,
    /// With `view-building`: an estimate from the rate so far.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seconds_left: Option<u64>,
    /// With `too-many-requests`, if the user is over the rate of its roles: seconds until it may write again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_after_s: Option<u64>,
}

impl Problem {
    /// Creates a problem of `kind`; `detail` contains the cause and what to do.
    #[must_use]
    pub fn new(kind: ProblemKind, detail: impl Into<String>) -> Self {
        Self {
            kind: kind.uri().to_owned(),
            title: kind.title().to_owned(),
            status: kind.status(),
            detail: detail.into(),
            current_revision: None,
            oldest: None,
            horizon: None,
            field: None,
            line: None,
            column: None,
            done: None,
            total: None,
            seconds_left: None,
            retry_after_s: None,
        }
    }

    /// The kind; `None` if this version does not define it.
    #[must_use]
    pub fn kind(&self) -> Option<ProblemKind> {
        ProblemKind::from_uri(&self.kind)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_have_distinct_names_and_error_statuses() {
        let mut uris: Vec<_> = ProblemKind::ALL.iter().map(|kind| kind.uri()).collect();
        uris.sort_unstable();
        uris.dedup();
        assert_eq!(uris.len(), ProblemKind::ALL.len());
        for kind in ProblemKind::ALL {
            assert!((400..600).contains(&kind.status()), "{kind:?}");
            assert_eq!(ProblemKind::from_uri(kind.uri()), Some(*kind));
        }
    }

    #[test]
    fn members_that_do_not_apply_are_absent() {
        let json = serde_json::to_value(Problem::new(ProblemKind::TopicNotFound, "x")).unwrap();
        assert_eq!(
            json,
            serde_json::json!({"type": "/problems/topic-not-found", "title": "The topic holds no value", "status": 404, "detail": "x"})
        );
    }
}
