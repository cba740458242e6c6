//! The states of an object, and the transitions between them.
//!
//! ```text
//! none ── holds ──► pending ── holds after the duration ──► raised
//!   ▲                  │ lingers, or ends                     │ ends
//!   └──────────────────┴──────────────────────────────────────┘
//! ```

use banyan_core::command::{AlertState, Causes};
use banyan_core::limits::OUTAGE_MIN_US;

/// A state that begins further in the future than this is from before a reset of the cluster's time, microseconds.
const CLOCK_SLACK_US: u64 = 5_000_000;

/// The finding of the conditions of an alert about one object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// `where` holds.
    Holds,
    /// Neither `where` nor `until` holds.
    Lingers,
    /// `where` does not hold and `until` does, or the object does not exist.
    Ends,
    /// The object cannot be judged, because a value that has raised the alert is missing or unreadable.
    Unknown,
}

/// The times that decide when a pending object is raised, microseconds.
#[derive(Debug, Clone, Copy, Default)]
pub struct Wait {
    /// The time for which `where` must hold.
    pub duration_us: u64,
    /// When `where` was last replaced. The time before does not count.
    pub pending_from_us: u64,
    /// The end of the last outage. Devices then have the duration, or a minute if that is shorter, to connect and to report.
    pub outage_end_us: u64,
}

impl Wait {
    /// The time at which an object has waited for long enough, if it is pending.
    pub fn due_us(self, state: AlertState) -> Option<u64> {
        let resumed_us = self.outage_end_us + self.duration_us.min(OUTAGE_MIN_US);
        (!state.is_raised).then(|| resumed_us.max(state.since_us.saturating_add(self.duration_us)))
    }
}

/// The state of an object after `verdict` at `now_us`. `causes` replace the former ones.
pub fn next_state(
    state: Option<AlertState>,
    (verdict, causes): (Verdict, Option<Causes>),
    now_us: u64,
    wait: Wait,
) -> Option<AlertState> {
    let state = state
        .filter(|state| state.is_raised || (wait.pending_from_us..=now_us + CLOCK_SLACK_US).contains(&state.since_us));
    let state = match verdict {
        Verdict::Holds => {
            let state = state.unwrap_or_else(|| AlertState {
                since_us: now_us,
                ..AlertState::default()
            });
            let is_raised = wait.due_us(state).is_none_or(|due_us| due_us <= now_us);
            AlertState { is_raised, ..state }
        }
        Verdict::Lingers => state.filter(|state| state.is_raised)?,
        Verdict::Ends => return None,
        Verdict::Unknown => state?,
    };
    Some(AlertState {
        is_unknown: verdict == Verdict::Unknown,
        causes,
        ..state
    })
}
