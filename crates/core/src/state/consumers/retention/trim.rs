//! Drops the stored messages that no consumer waits for, and those beyond the limits of retention.

use crate::limits::TRIM_CHUNK_MESSAGES_MAX;
use crate::state::consumers::Consumers;
use crate::state::former::HAS_BACKLOGS;
use crate::state::rows::Rows;
use crate::state::{ApplyError, State};

/// Retention limits for messages that sessions wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    /// Maximum size of waiting messages, bytes, without held ones.
    pub keep_bytes: u64,
    /// Maximum time that a message waits, microseconds of log time since it was stored.
    pub keep_us: u64,
}

impl Consumers {
    /// Drops up to `limit` messages that no session waits for or that exceed `retention`, except held ones.
    pub(in crate::state) fn trim(
        &mut self,
        rows: &mut Rows,
        limit: u32,
        retention: Retention,
    ) -> Result<(), ApplyError> {
        let limit = limit.min(TRIM_CHUNK_MESSAGES_MAX);
        if rows.level() >= HAS_BACKLOGS {
            self.trim_was_full = self.trim_backlogs(rows, limit, retention)?;
            return Ok(());
        }
        self.trim_oldest_first(rows, limit, retention)
    }
}

impl State {
    /// Whether trimming with `retention` would drop anything now.
    #[must_use]
    pub fn trim_due(&self, retention: Retention) -> bool {
        self.consumers.backlogs_due(&self.rows, retention)
    }

    /// Whether the last `Trim` has ended at its limit. A hint for the leader, and no part of the state.
    #[must_use]
    pub const fn trim_was_full(&self) -> bool {
        self.consumers.trim_was_full
    }
}
