//! The state at an earlier moment.

use banyan_core::limits::TIMESTAMP_AHEAD_MAX_US;
use banyan_core::state::{HistoryError, Past, StateSnapshot};
use banyan_runtime::blocking;

/// A moment in the past.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    /// Directly after this revision.
    Revision(u64),
    /// Log time, microseconds since the Unix epoch.
    Time(u64),
}

impl Moment {
    /// The topics of `past` at this moment.
    pub fn state_in(self, past: &Past, now_us: u64) -> Result<StateSnapshot, HistoryError> {
        blocking::read(true, || match self {
            Self::Revision(revision) => past.as_of(revision),
            Self::Time(time_us) if time_us > now_us + TIMESTAMP_AHEAD_MAX_US => {
                Err(HistoryError::Future(past.now().revision))
            }
            Self::Time(time_us) => past.as_of(past.revision_at(time_us)?),
        })
    }
}
