//! `/v1/sync`: subtrees that are shared with PouchDB and CouchDB, and the conflicts of their documents.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::publish::{payload_of, present};
use crate::record::Payload;

/// Body of `PUT /v1/sync/databases/{name}`. An omitted setting stays as it is.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DatabaseSettings {
    /// Filters of topics that are not documents, such as `home/+/debug`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skip: Option<Vec<String>>,
    /// The shortest time between two revisions of a document whose topic changes constantly. The default is 120 s, and 0 means no
    /// limit.
    ///
    /// In seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(default, deserialize_with = "crate::duration::seconds")]
    pub pace: Option<u32>,
    /// The time for which deletions are stored for clients that are offline. The default is 365 days.
    ///
    /// In seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    #[serde(default, deserialize_with = "crate::duration::seconds")]
    pub keep_deletions: Option<u32>,
    /// Whether all users share the `_local` documents, except for checkpoints. The default is false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shared_local: Option<bool>,
}

/// A database. Its counts leave out changes of topics that no client has requested yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Database {
    /// The topic above its documents.
    pub name: String,
    /// Filters of topics that are not documents.
    pub skip: Vec<String>,
    /// Seconds between the revisions of a topic that never rests; 0: no limit.
    pub pace: u32,
    /// Seconds for which deletions are stored.
    pub keep_deletions: u32,
    /// Whether all users have the same `_local` documents, except for checkpoints.
    #[serde(default)]
    pub shared_local: bool,
    /// Number of documents.
    pub documents: u64,
    /// Number of stored deletions.
    pub deletions: u64,
    /// Number of documents in conflict.
    pub conflicts: u64,
    /// Number of conflicting revisions that were discarded, because their document had more than 100.
    pub discarded: u64,
    /// Size of revisions and attachments, bytes.
    pub bytes: u64,
    /// Settings that are valid but probably do not do what is intended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Answer to `GET /v1/sync/databases`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DatabaseList {
    /// The revision of the state that is listed.
    pub revision: u64,
    /// The created databases, by name.
    pub items: Vec<Database>,
}

/// Answer to `GET /v1/sync/conflicts`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ConflictPage {
    /// The revision of the state that is listed.
    pub revision: u64,
    /// In the order of topics.
    pub items: Vec<Conflict>,
    /// The parameter `after` for the next page; `null` on the last.
    pub next: Option<String>,
}

/// A document with several live branches, or with edits that have lost.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Conflict {
    /// Its topic.
    pub topic: String,
    /// The winner, the other live branches, then the edits that have lost.
    pub branches: Vec<Branch>,
}

/// One side of a conflict.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Branch {
    /// Its revision.
    pub rev: String,
    /// How it was written.
    pub made_by: MadeBy,
    /// Its part in the conflict.
    pub state: BranchState,
    /// The media type of the payload.
    pub content_type: Option<String>,
    /// If the payload is cut because the page is full: its whole size, bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<u64>,
    /// The payload, in one of three forms.
    #[serde(flatten)]
    pub payload: Payload,
}

/// `value`: over MQTT or `/v1`. `edit`: by a client of the CouchDB protocol, or by a resolution.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[expect(missing_docs, reason = "described together, which keeps the schema a plain list")]
pub enum MadeBy {
    Value,
    Edit,
}

/// `wins`: the value of the topic. `deleted`: wins, and the topic has no value. `live`: clients see it as a conflict. `lost`: an edit that
/// newer values have closed; it stays listed for 30 days.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[expect(missing_docs, reason = "described together, which keeps the schema a plain list")]
pub enum BranchState {
    Wins,
    Deleted,
    Live,
    Lost,
}

/// Body of `POST /v1/sync/conflicts/{topic}`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Resolution {
    /// The revision that remains, or a start of it that no other has.
    pub keep: String,
    /// A merged payload for it, as text. Give at most one of `payload`, `payload_base64` and `json`.
    #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub payload: Option<Box<RawValue>>,
    /// The same in base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub payload_base64: Option<String>,
    /// The same as JSON.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub json: Option<Box<RawValue>>,
}

impl Resolution {
    /// The merged payload, if there is one.
    ///
    /// # Errors
    /// It is invalid.
    pub fn merged(&self) -> Result<Option<Vec<u8>>, String> {
        let payload = payload_of(
            self.payload.as_deref(),
            self.payload_base64.clone(),
            self.json.as_deref(),
        )?;
        let bytes = (!payload.is_absent()).then(|| payload.to_bytes());
        bytes.transpose().map_err(|error| error.to_string())
    }
}

/// Answer to `POST /v1/sync/conflicts/{topic}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Resolved {
    /// The topic.
    pub topic: String,
    /// The revision that wins now.
    pub rev: String,
}
