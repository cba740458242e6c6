//! `as_of` and `as_of_time`: reads of the state at an earlier moment.

use banyan_core::limits::TIMESTAMP_AHEAD_MAX_US;
use banyan_core::state::{HistoryError, Past, StateSnapshot};
use banyan_core::topic::TopicFilter;
use banyan_runtime::blocking;
use banyan_service::lists::{Cursor, List};
use banyan_service::{Consistency, Service};

use super::Coverage;
use crate::http::access::Caller;
use crate::http::extract::query::Query;
use crate::http::respond::problem::Failure;

/// A moment in the past.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Moment {
    Revision(u64),
    /// Log time, microseconds since the Unix epoch.
    Time(u64),
}

impl Moment {
    /// The moment that `query` names, if any.
    pub(crate) fn of(query: &Query) -> Result<Option<Self>, Failure> {
        match (query.number("as_of")?, query.time("as_of_time")?) {
            (Some(_), Some(_)) => Err(Failure::parameter(
                "as_of",
                "cannot be combined with as_of_time; use one of them.",
            )),
            (revision, time_us) => Ok(revision.map(Self::Revision).or(time_us.map(Self::Time))),
        }
    }

    /// The topics of `past` at this moment.
    pub(super) fn state_in(self, past: &Past, service: &Service) -> Result<StateSnapshot, HistoryError> {
        blocking::read(true, || match self {
            Self::Revision(revision) => past.as_of(revision),
            Self::Time(time_us) if time_us > service.log_time_us() + TIMESTAMP_AHEAD_MAX_US => {
                Err(HistoryError::Future(past.now().revision))
            }
            Self::Time(time_us) => past.as_of(past.revision_at(time_us)?),
        })
    }

    /// Turns `snapshot` back to this moment, for the topics of `filter` that the client may read.
    pub(crate) fn rewind(
        self,
        http: &Caller,
        snapshot: &mut StateSnapshot,
        filter: Option<&TopicFilter>,
    ) -> Result<Coverage, Failure> {
        let past = snapshot.past(http.access.readable(filter).filters())?;
        *snapshot = self.state_in(&past, &http.service)?;
        Ok(Coverage::of(&past))
    }
}

/// Continues the list of `cursor`, which may be one of an earlier moment.
pub(crate) async fn resume(http: &Caller, cursor: Cursor, query: &Query) -> Result<(List, Coverage), Failure> {
    let (mut earlier, mut coverage) = (None, Coverage::default());
    match (cursor.as_of(), Moment::of(query)?) {
        (None, None) => {}
        (Some(revision), repeated) if !matches!(repeated, Some(Moment::Revision(other)) if other != revision) => {
            let snapshot = earlier.insert(http.service.reader().read(Consistency::AtLeast(revision)).await?);
            coverage = Moment::Revision(revision).rewind(http, snapshot, cursor.listing().filter().as_ref())?;
        }
        _ => {
            return Err(Failure::parameter(
                "cursor",
                "belongs to a list of another moment; omit as_of and as_of_time.",
            ));
        }
    }
    Ok((http.service.lists().resume(&http.access, cursor, earlier)?, coverage))
}
