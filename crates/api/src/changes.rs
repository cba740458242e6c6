//! The change feed: each topic's latest change after a cursor, oldest first.

use schemars::JsonSchema;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;

use crate::past::Horizon;
use crate::record::Record;

/// One change. A deletion has `deleted: true` and neither payload nor content type; its `timestamp` is the deletion's.
#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
pub struct ChangeItem {
    /// The position after this change, for `since`.
    pub cursor: String,
    /// Whether the topic was deleted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deleted: bool,
    /// Whether this deletion is the expiry of the value.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub expired: bool,
    /// With `expired`: the time at which the value expired, microseconds since the Unix epoch. A history has it in `timestamp`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expired_at: Option<u64>,
    /// From a history: whether it has lost by its timestamp, and never was the state of the topic.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub late: bool,
    /// From a history: the revision that has replaced or deleted this value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced_by: Option<u64>,
    /// With `every`: the time of the commit, microseconds since the Unix epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub committed_at: Option<u64>,
    /// The topic with its value as of this change.
    #[serde(flatten)]
    pub record: Record,
}

/// The members of a line besides those of a record. The text is parsed once for each, so that `json` stays as it is.
#[derive(Deserialize)]
struct Position {
    cursor: String,
    #[serde(default)]
    deleted: bool,
    #[serde(default)]
    expired: bool,
    expired_at: Option<u64>,
    #[serde(default)]
    late: bool,
    replaced_by: Option<u64>,
    committed_at: Option<u64>,
    #[serde(default)]
    progress: bool,
}

impl<'de> Deserialize<'de> for ChangeItem {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match FeedLine::deserialize(deserializer)? {
            FeedLine::Change(item) => Ok(*item),
            FeedLine::Progress(_) => Err(D::Error::missing_field("topic")),
        }
    }
}

/// A page of changes (`feed=normal`, `feed=longpoll`).
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct ChangesPage {
    /// The revision of the state that was read.
    pub revision: u64,
    /// The changes, oldest first.
    pub items: Vec<ChangeItem>,
    /// The position after this page, for `since`. Never absent.
    pub next: String,
    /// Whether more changes are there already. None of them may match, and a page before them may be empty.
    pub more: bool,
    /// With `every`: all changes after this moment are kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub horizon: Option<Horizon>,
    /// With `every`: whether topics without a history are selected too, which are absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
}

/// A line of a continuous feed without a change: the reader has received everything up to `revision`. Sent when the
/// reader has caught up, after each batch of a feed with `interval_ms`, and periodically while no change matches.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Progress {
    /// Everything up to this revision was delivered.
    pub revision: u64,
    /// The position, for `since`.
    pub cursor: String,
    /// Always true.
    pub progress: bool,
}

/// A line of a continuous feed.
#[derive(Debug, Clone, JsonSchema)]
#[schemars(untagged)]
pub enum FeedLine {
    /// A change.
    Change(Box<ChangeItem>),
    /// No change, but progress.
    Progress(Progress),
}

impl<'de> Deserialize<'de> for FeedLine {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let parse = |text: &str| {
            let Position {
                cursor,
                deleted,
                expired,
                expired_at,
                late,
                replaced_by,
                committed_at,
                progress,
            } = serde_json::from_str(text)?;
            if progress {
                return serde_json::from_str(text).map(Self::Progress);
            }
            let record = serde_json::from_str(text)?;
            Ok(Self::Change(Box::new(ChangeItem {
                cursor,
                deleted,
                expired,
                expired_at,
                late,
                replaced_by,
                committed_at,
                record,
            })))
        };
        parse(Box::<RawValue>::deserialize(deserializer)?.get()).map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::record::Payload;

    #[test]
    fn lines_are_told_apart() {
        let change = ChangeItem {
            cursor: "0.7.0".into(),
            record: Record {
                topic: "a".into(),
                revision: 7,
                payload: Payload::of(b"x", None),
                ..Record::default()
            },
            ..ChangeItem::default()
        };
        let text = serde_json::to_string(&change).unwrap();
        assert_matches!(serde_json::from_str(&text).unwrap(), FeedLine::Change(item) if item.record.revision == 7);
        let progress = Progress {
            revision: 9,
            cursor: "0.9.0".into(),
            progress: true,
        };
        let text = serde_json::to_string(&progress).unwrap();
        assert_matches!(serde_json::from_str(&text).unwrap(), FeedLine::Progress(line) if line == progress);
    }
}
