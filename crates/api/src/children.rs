//! The next level below a topic.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::past::Horizon;
use crate::record::Record;

/// Largest number of topics counted beneath a child.
pub const BENEATH_MAX: usize = 1_000;

/// One page of children. All pages of one list are of one revision.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct ChildrenPage {
    /// The revision of the state that is listed.
    pub revision: u64,
    /// The children, ordered by name. May be fewer than `limit`, because the size of a page and the time to count are limited too.
    pub items: Vec<Child>,
    /// The cursor of the next page; `null` on the last, and with `snapshot=false`.
    pub next: Option<String>,
    /// With `snapshot=false`: whether more children follow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub more: Option<bool>,
    /// With a history: all changes after this moment are kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub horizon: Option<Horizon>,
    /// With a history: whether topics without a history are selected too, which are absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
}

/// A topic one level below another: it holds a value, or others lie beneath it, or both.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Child {
    /// The last level of the topic.
    pub name: String,
    /// The whole topic.
    pub topic: String,
    /// Its record; `null` if it holds no value.
    pub record: Option<Record>,
    /// Number of topics beneath it.
    pub beneath: u64,
    /// Whether there are more than `beneath`: counting stops at `beneath_max`.
    pub beneath_is_partial: bool,
}
