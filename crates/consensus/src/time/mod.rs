//! The time of the cluster, which the leader writes into each log entry. Expiry, timestamps and the ends of tokens go by it.
//!
//! | module | responsibility |
//! |---|---|
//! | `voter_clocks` | the time on which the machines of the voters agree |
//! | `log_clock` | the leader's clock, which follows that time and never decreases by itself |
//! | `availability` | tells an outage from a time without writes |
//! | this one | the methods of the [`Replica`], and the way back for a cluster that is ahead |

pub(crate) mod availability;
pub(crate) mod log_clock;
pub(crate) mod voter_clocks;

use std::sync::atomic::Ordering;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tokio::time::Instant;

pub use self::availability::CONTACT_FILE;
use crate::Replica;
use crate::leader::proposal_queue::Submission;
use crate::members::request::MemberRequestError;
use crate::requests::RESET_TIME;
use crate::types::NodeId;

/// Two clocks agree if they differ by at most this, microseconds.
pub const CLOCKS_APART_MAX_US: u64 = 5_000_000;
/// Smaller differences are within the error of a measurement, microseconds.
const NOISE_US: u64 = 1_000_000;
/// Time limit for the entry that sets the time back.
const RESET_TIMEOUT: Duration = Duration::from_secs(5);

/// A time at a moment of this node's monotonic clock.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reading {
    pub(crate) time_us: u64,
    pub(crate) at: Instant,
}

impl Reading {
    fn new(time_us: u64) -> Self {
        Self {
            time_us,
            at: Instant::now(),
        }
    }

    /// The time that its clock shows at `now`, unless it was set meanwhile.
    pub(crate) fn time_at(self, now: Instant) -> u64 {
        let passed_us = u64::try_from((now - self.at).as_micros()).unwrap_or(u64::MAX);
        self.time_us.saturating_add(passed_us)
    }
}

/// The cluster's time before and after a reset, microseconds since the epoch. They are equal if it was not ahead.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimeReset {
    /// Before the reset.
    pub before_us: u64,
    /// After it.
    pub after_us: u64,
}

impl Replica {
    /// Estimate of the current log time: the time of the latest applied entry plus the time since it was applied.
    #[must_use]
    pub fn log_time_us(&self) -> u64 {
        self.applied().time().time_at(Instant::now())
    }

    /// The time on which a majority of the voters' machines agree, as far as this node has read their clocks.
    #[must_use]
    pub fn agreed_time_us(&self) -> Option<u64> {
        self.voter_clocks.time().agreed_us()
    }

    /// Tells whether this node refuses writes for lack of disk space. A leader records that in the log, as an outage.
    pub fn set_refusing(&self, refuses: bool) {
        self.shared.availability.refuses.store(refuses, Ordering::Relaxed);
    }

    /// Records the time in an answer that has just arrived from another member.
    pub fn record_clock(&self, node_id: NodeId, time_us: u64) {
        self.voter_clocks.record(node_id, time_us);
    }

    /// Requests the leader to set the cluster's time back to the agreed one, if it is ahead.
    ///
    /// # Errors
    /// There is no leader with a quorum, or the clocks disagree. Repeating the request is safe.
    pub async fn reset_time(&self, dry_run: bool) -> Result<TimeReset, MemberRequestError> {
        let reset = match self.leadership().leader {
            Some(leader) if leader != self.node_id() => {
                let answer = RESET_TIME.send(&self.peers, leader, &dry_run, 3 * RESET_TIMEOUT).await;
                answer.map_err(|error| MemberRequestError::Unknown(format!("leader (node {leader}): {error}")))?
            }
            _ => self.reset_time_as_leader(dry_run).await,
        }?;
        // The next request to this node gets the new time. The reset holds even if this fails.
        let _ = self.catch_up(Instant::now() + RESET_TIMEOUT).await;
        Ok(reset)
    }

    pub(crate) async fn reset_time_as_leader(&self, dry_run: bool) -> Result<TimeReset, MemberRequestError> {
        let caught_up = self.catch_up(Instant::now() + RESET_TIMEOUT).await;
        caught_up.map_err(|error| MemberRequestError::Unavailable(error.to_string()))?;
        let (before_us, Some(after_us)) = (self.log_time_us(), self.agreed_time_us()) else {
            let reason = "no majority of the voters has clocks within 5 s of each other: correct the clocks of the machines first";
            return Err(MemberRequestError::Unsafe(reason.to_owned()));
        };
        if before_us.saturating_sub(after_us) <= CLOCKS_APART_MAX_US {
            return Ok(TimeReset {
                before_us,
                after_us: before_us,
            });
        }
        if !dry_run {
            let (written, confirmed) = oneshot::channel();
            self.submit(Submission::ResetTime { written });
            if !matches!(tokio::time::timeout(RESET_TIMEOUT, confirmed).await, Ok(Ok(()))) {
                return Err(MemberRequestError::Unknown(
                    "the leader has not confirmed the reset".to_owned(),
                ));
            }
            tracing::warn!(by_s = (before_us - after_us) / 1_000_000, "cluster time set back");
        }
        Ok(TimeReset { before_us, after_us })
    }
}
