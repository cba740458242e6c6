//! The states of an object, and the transitions between them.
//!
//! ```text
//! none ── holds ──► pending ── holds after the duration ──► raised
//!   ▲                  │ lingers, or ends                     │ ends
//!   └──────────────────┴──────────────────────────────────────┘
//! ```

use banyan_core::keyspace::job::alert::AlertState;

/// A state that begins further in the future than this is from before a reset of the cluster's time, microseconds.
const CLOCK_SLACK_US: u64 = 5_000_000;

/// What the conditions of an alert find about one object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// `where` holds.
    Holds,
    /// Neither `where` nor `until` holds.
    Lingers,
    /// `where` does not hold and `until` does, or the object does not exist.
    Ends,
    /// `where` does not hold, but it reads the age of a value that has expired.
    Expired,
    /// The object cannot be judged.
    Doubt,
}

/// The state of an object after `verdict` at `now_us`. `duration_us` is the time for which `where` must hold.
pub fn next_state(state: Option<AlertState>, verdict: Verdict, now_us: u64, duration_us: u64) -> Option<AlertState> {
    let begun = AlertState {
        since_us: now_us,
        is_raised: false,
        has_expired: false,
    };
    let with_expiry = |has_expired| move |state| AlertState { has_expired, ..state };
    match verdict {
        Verdict::Holds => {
            let continues = |state: &AlertState| state.is_raised || state.since_us <= now_us + CLOCK_SLACK_US;
            let state = state.filter(continues).unwrap_or(begun);
            Some(AlertState {
                is_raised: due_us(state, duration_us).is_none_or(|due_us| due_us <= now_us),
                has_expired: false,
                ..state
            })
        }
        Verdict::Lingers => state.filter(|state| state.is_raised).map(with_expiry(false)),
        Verdict::Ends => None,
        Verdict::Expired => state.map(with_expiry(true)),
        Verdict::Doubt => state,
    }
}

/// The time at which a pending object has waited for the duration.
pub fn due_us(state: AlertState, duration_us: u64) -> Option<u64> {
    (!state.is_raised).then(|| state.since_us.saturating_add(duration_us))
}
