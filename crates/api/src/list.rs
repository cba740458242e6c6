//! Lists of records: pages, and the lines of a streamed list.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::past::Horizon;
use crate::record::Record;

/// Records per page without `limit`.
pub const LIMIT_DEFAULT: usize = 1_000;

/// Maximum number of records per page. A streamed list (NDJSON) has no such limit.
pub const LIMIT_MAX: usize = 10_000;

/// One page. All pages of one list are of one revision.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct ListPage {
    /// The revision of the state that is listed.
    pub revision: u64,
    /// With `count=true`: the number of matching records. `items` is empty then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    /// With `contains`, `value_contains` or `where`: the number of topics examined for this page, at most 100,000. Such a page
    /// may have no items and still have a `next`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scanned: Option<u64>,
    /// The records, ordered by topic, with `/` before every other character. May be fewer than `limit`, because the
    /// size of a page is limited in bytes too.
    pub items: Vec<Record>,
    /// The cursor of the next page; `null` on the last.
    pub next: Option<String>,
    /// With a history: all changes after this moment are kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub horizon: Option<Horizon>,
    /// With a history: whether topics without a history are selected too, which are absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
}

/// The last line of a streamed list. A stream without it is incomplete.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ListEnd {
    /// The revision of the state that was listed.
    pub revision: u64,
    /// Of a view: the revision of the definition that has answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub definition: Option<u64>,
    /// Always true.
    pub end: bool,
    /// With `count=true`: the number of matching records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    /// With `contains`, `value_contains` or `where`: the number of topics examined.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scanned: Option<u64>,
    /// If `limit` ended the stream: the cursor of the remaining records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// With a history: all changes after this moment are kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub horizon: Option<Horizon>,
    /// With a history: whether topics without a history are selected too, which are absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
    /// Of earlier values: whether the range begins before `horizon`, so that values may be missing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub truncated: bool,
}
