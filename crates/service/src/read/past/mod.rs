//! Reads of histories. Everything here works on a snapshot, and blocks.
//!
//! | file | responsibility |
//! |---|---|
//! | `moment` | the state at an earlier revision or time |
//! | `page` | one page of earlier values |
//! | `report`, `steps` | one page of their figures by steps of time; the steps of one topic |
//! | `revert` | the changes that bring an earlier state back |
//! | `shortfall` | the notice about histories that are cut short |
//!
//! No client input may cause a panic: the lints deny unwrapping and indexing here.
#![cfg_attr(
    not(test),
    deny(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)
)]

mod moment;
mod page;
#[cfg(test)]
mod past_test;
mod report;
mod revert;
pub(crate) mod shortfall;
mod steps;

use banyan_api::changes::ChangeItem;
use banyan_api::past as api;
use banyan_api::record::Record;
use banyan_core::keyspace::history::{Version, VersionContent};
use banyan_core::publisher;
use banyan_core::state::{Horizon, Past};
use banyan_core::topic::TopicName;

pub use self::moment::Moment;
pub use self::page::{PageError, PageStart, Selection, Values};
pub use self::report::Report;
pub use self::revert::{Comparison, Target};
pub use self::steps::Steps;
use crate::read::record::{self, Shown};

/// The fields that an answer from histories has in addition. The default is that of other answers.
#[derive(Debug, Clone, Copy, Default)]
pub struct Coverage {
    /// The oldest moment that can be read.
    pub horizon: Option<api::Horizon>,
    /// Whether some selected topics have no history.
    pub partial: bool,
}

impl Coverage {
    /// The coverage of `past`.
    pub fn of(past: &Past) -> Self {
        Self {
            horizon: Some(horizon(past.horizon())),
            partial: past.is_partial(),
        }
    }
}

/// A horizon as JSON.
pub const fn horizon(Horizon { revision, time_us }: Horizon) -> api::Horizon {
    api::Horizon {
        revision,
        time: time_us,
    }
}

/// A version as JSON. It always has its publisher, and its user if that is stored.
pub(crate) fn item(topic: &TopicName, version: &Version, shown: Shown) -> ChangeItem {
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
        expired_at: None,
        late: version.is_late,
        replaced_by: version.replaced_by,
        committed_at: None,
        record: match &version.content {
            VersionContent::Value(value) => Record {
                publisher: Some(value.publisher().to_owned()),
                user: value.user().map(str::to_owned),
                ..record::item(topic, value, shown)
            },
            VersionContent::Deleted { publisher, user } => Record {
                user: user
                    .as_deref()
                    .or_else(|| publisher::user(publisher))
                    .map(str::to_owned),
                ..deletion(Some(publisher::name(publisher).to_owned()))
            },
            VersionContent::Expired => deletion(None),
        },
    }
}
