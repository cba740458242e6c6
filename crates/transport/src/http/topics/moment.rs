//! `as_of` and `as_of_time`: reads of the state at an earlier moment.

use banyan_core::state::StateSnapshot;
use banyan_core::topic::TopicFilter;
use banyan_service::Consistency;
use banyan_service::read::lists::{Cursor, List};
use banyan_service::read::past::{Coverage, Moment};

use crate::http::access::Caller;
use crate::http::respond::problem::Failure;
use crate::request::query::Query;

/// The moment that `query` names, if any.
pub(super) fn of(http: &Caller, query: &Query) -> Result<Option<Moment>, Failure> {
    match (query.number("as_of")?, query.time("as_of_time", http.service.now_us())?) {
        (Some(_), Some(_)) => Err(Failure::parameter(
            "as_of",
            "cannot be combined with as_of_time; use one of them.",
        )),
        (revision, time_us) => Ok(revision.map(Moment::Revision).or(time_us.map(Moment::Time))),
    }
}

/// Turns `snapshot` back to `moment`, for the topics of `filter` that the client may read.
pub(super) fn rewind(
    http: &Caller,
    moment: Moment,
    snapshot: &mut StateSnapshot,
    filter: Option<&TopicFilter>,
) -> Result<Coverage, Failure> {
    let past = snapshot.past(http.access.readable(filter).filters())?;
    *snapshot = moment.state_in(&past, http.service.log_time_us())?;
    Ok(Coverage::of(&past))
}

/// Continues the list of `cursor`, which may be one of an earlier moment.
pub(super) async fn resume(http: &Caller, cursor: Cursor, query: &Query) -> Result<(List, Coverage), Failure> {
    let (mut earlier, mut coverage) = (None, Coverage::default());
    match (cursor.as_of(), of(http, query)?) {
        (None, None) => {}
        (Some(revision), repeated) if !matches!(repeated, Some(Moment::Revision(other)) if other != revision) => {
            let snapshot = earlier.insert(http.service.reader().read(Consistency::AtLeast(revision)).await?);
            coverage = rewind(
                http,
                Moment::Revision(revision),
                snapshot,
                cursor.listing().filter().as_ref(),
            )?;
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
