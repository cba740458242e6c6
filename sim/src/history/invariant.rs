//! The interface of a check, and the violation it reports.

use super::{CommittedLog, FinalState, History, Observation, RunSettings, Time};
use crate::model::Replay;
use crate::reference::Effects;

/// A promise was broken.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{invariant} at {:.3} s: {message}", *at as f64 / 1e6)]
pub struct Violation {
    /// Name of the promise, such as `I-12`.
    pub invariant: &'static str,
    /// Time of detection, or the closest known time.
    pub at: Time,
    /// What happened, in one sentence.
    pub message: String,
}

/// A promise that is checked during the run and after its end.
pub trait Invariant: Send {
    /// Its name, such as `I-12`.
    fn id(&self) -> &'static str;

    /// Checks one moment. Moments are passed in order.
    ///
    /// # Errors
    /// The violation.
    fn observe(&mut self, _observation: &Observation<'_>) -> Result<(), Violation> {
        Ok(())
    }

    /// Checks the whole run.
    ///
    /// # Errors
    /// The violation.
    fn finish(&mut self, _finished: &Finished<'_>) -> Result<(), Violation> {
        Ok(())
    }
}

/// A finished run: clients have stopped, nodes are idle.
#[derive(Debug, Clone, Copy)]
pub struct Finished<'a> {
    /// End of the run.
    pub at: Time,
    /// All requests, answers and deliveries of clients.
    pub history: &'a History,
    /// The committed log from index 0; empty if it is not available.
    pub committed: &'a CommittedLog,
    /// The final state of the running nodes.
    pub nodes: &'a [FinalState],
    /// Parameters of the run.
    pub settings: &'a RunSettings,
    /// The committed log, replayed through the model; `None` if the log is not available, as with real processes.
    pub replay: Option<&'a Replay>,
    /// The effects of each entry on the reference replica, by log index; empty with real processes.
    pub effects: &'a [Effects],
}

impl<'a> Finished<'a> {
    /// A run whose log is not replayed yet; [`Checker`](crate::invariants::Checker) does that.
    #[must_use]
    pub const fn new(
        at: Time,
        history: &'a History,
        committed: &'a CommittedLog,
        nodes: &'a [FinalState],
        settings: &'a RunSettings,
    ) -> Self {
        Self {
            at,
            history,
            committed,
            nodes,
            settings,
            replay: None,
            effects: &[],
        }
    }
}
