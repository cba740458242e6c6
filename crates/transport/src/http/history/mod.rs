//! Histories, and the requests that read them.
//!
//! | file | responsibility |
//! |---|---|
//! | `definitions` | `/v1/histories` |
//! | `moment` | `as_of` and `as_of_time` of the reads of topics |
//! | `values` | `GET /v1/history`, and the same over MQTT |
//! | `selection`, `page`, `steps` | its parameters and cursors; reading one page; summing up numbers |
//! | `revert` | `POST /v1/history/revert` |

pub(super) mod definitions;
pub(super) mod moment;
mod page;
pub(super) mod revert;
mod selection;
mod steps;
pub(crate) mod values;

use banyan_api::changes::ChangeItem;
use banyan_api::past as api;
use banyan_api::problem::ProblemKind;
use banyan_api::record::Record;
use banyan_core::keyspace::history::{Version, VersionContent};
use banyan_core::state::{HistoryError, Horizon, Past};
use banyan_core::topic::TopicName;

use crate::request::failure::{Failure, sentence};
use crate::request::record::{self, Shown};

/// The members that an answer from histories has in addition. The default is that of other answers.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Coverage {
    pub(crate) horizon: Option<api::Horizon>,
    pub(crate) partial: bool,
}

impl Coverage {
    pub(crate) fn of(past: &Past) -> Self {
        Self {
            horizon: Some(horizon(past.horizon())),
            partial: past.is_partial(),
        }
    }
}

const fn horizon(Horizon { revision, time_us }: Horizon) -> api::Horizon {
    api::Horizon {
        revision,
        time: time_us,
    }
}

/// A version as JSON. It always has its publisher.
pub(super) fn item(topic: &TopicName, version: &Version, shown: Shown) -> ChangeItem {
    let position = version.stamp.position;
    let deletion = |publisher| Record {
        topic: topic.to_string(),
        revision: position.revision,
        timestamp: version.stamp.timestamp_us,
        publisher,
        ..Record::default()
    };
    ChangeItem {
        cursor: format!("0.{}.{}", position.revision, position.ordinal),
        deleted: version.record().is_none(),
        expired: version.content == VersionContent::Expired,
        late: version.is_late,
        replaced_by: version.replaced_by,
        committed_at: None,
        record: match &version.content {
            VersionContent::Value(value) => Record {
                publisher: Some(value.publisher().to_owned()),
                ..record::item(topic, value, shown)
            },
            VersionContent::Deleted(publisher) => deletion(Some(String::from_utf8_lossy(publisher).into_owned())),
            VersionContent::Expired => deletion(None),
        },
    }
}

impl From<HistoryError> for Failure {
    fn from(error: HistoryError) -> Self {
        let (kind, limit) = match error {
            HistoryError::Store(error) => return error.into(),
            HistoryError::NoHistory => (ProblemKind::NoHistory, None),
            HistoryError::TooOld(limit) | HistoryError::Lost(limit, _) => (ProblemKind::HistoryTooOld, Some(limit)),
            HistoryError::Future(_) => (ProblemKind::InvalidParameter, None),
        };
        let mut failure = Self::new(kind, sentence(&error));
        failure.0.horizon = limit.map(horizon);
        failure
    }
}
