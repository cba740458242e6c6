//! Drops messages that no session waits for, and those beyond the retention limits.
//!
//! This is the way below the feature level of [backlogs](super::backlog). Rows are dropped in the order of their
//! positions, and [`trimmed_through`] records the progress: up to there only held rows remain. So no row is examined
//! twice, and a held row is deleted immediately on its release.
//!
//! Retention drops messages that sessions still wait for. It raises [`dropped_through`]: a session with an earlier
//! cursor may have missed messages, and is notified.
//!
//! [`trimmed_through`]: crate::keyspace::meta::StatePosition::trimmed_through
//! [`dropped_through`]: crate::keyspace::meta::StatePosition::dropped_through

use bytes::Bytes;

use crate::feature::HAS_BACKLOGS;
use crate::keyspace::message::{message_key, message_of_key};
use crate::keyspace::{KeyKind, Message};
use crate::limits::{TRIM_CHUNK_BYTES_MAX, TRIM_CHUNK_MESSAGES_MAX};
use crate::position::MessagePosition;
use crate::state::consumers::Consumers;
use crate::state::rows::Rows;
use crate::state::{ApplyError, State};
use crate::store::{Direction, StoreError, StoreSnapshot};

/// Rows that [`State::trim_due`] examines: more than one, because a recently superseded old record is stored as a young
/// row before older ones.
const LOOK_AHEAD_ROWS: u32 = 16;

/// Retention limits for messages that sessions wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    /// Maximum size of waiting messages, bytes, without held ones.
    pub keep_bytes: u64,
    /// Maximum time that a message waits, microseconds of log time since it was stored.
    pub keep_us: u64,
}

/// The first stored rows, and the number of those that are due.
struct Front {
    rows: Vec<(MessagePosition, Bytes)>,
    due: usize,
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
        let floor = self.floor(rows);
        let Front {
            rows: mut front_rows,
            due,
        } = self.front(rows, limit, retention)?;
        self.trim_was_full = due == limit as usize;
        front_rows.truncate(due);
        let Some((through, _)) = front_rows.last() else {
            return Ok(());
        };
        let through = *through;
        for (position, row) in front_rows {
            if self.interest.held.contains(position) {
                self.stored.held_bytes += row.len() as u64;
                continue;
            }
            self.replace_message(rows, position, Some(row), None);
        }
        if through > floor {
            // Even if all of them were held: a record up to here will not be stored when it is superseded.
            self.stored.dropped_through = through;
        }
        self.stored.trimmed_through = through;
        Ok(())
    }

    /// No session waits for a message up to here.
    fn floor(&self, rows: &Rows) -> MessagePosition {
        self.low_water(rows).unwrap_or(MessagePosition::end_of(rows.revision()))
    }

    /// Up to `limit` rows after the trimmed ones. All rows up to the last one that must go are due: the earlier of two
    /// messages has waited longer, even if it became a row later.
    fn front(&self, rows: &Rows, limit: u32, retention: Retention) -> Result<Front, ApplyError> {
        let mut front = Front {
            rows: Vec::new(),
            due: 0,
        };
        let mut waiting_bytes = self.waiting_bytes();
        if waiting_bytes == 0 {
            return Ok(front);
        }
        let floor = self.floor(rows);
        let Some(first) = self.stored.trimmed_through.next() else {
            return Ok(front);
        };
        let (_, upper) = KeyKind::Message.range();
        // Rows of this kind are never in the hash table of hot rows.
        let snapshot = rows.layer().settled_snapshot();
        let range = snapshot.range(&message_key(first), Some(&upper), Direction::Ascending);
        let mut looked_bytes = 0;
        for row in range.take(limit as usize) {
            let (key, row) = row?;
            let position = message_of_key(&key)?;
            let waited_us = rows.log_time_us().saturating_sub(Message::kept_at_us(&row)?);
            let must_go = position <= floor || waiting_bytes > retention.keep_bytes || waited_us >= retention.keep_us;
            waiting_bytes -= row.len() as u64;
            looked_bytes += row.len();
            front.rows.push((position, row));
            if must_go {
                front.due = front.rows.len();
            }
            if looked_bytes >= TRIM_CHUNK_BYTES_MAX {
                break;
            }
        }
        Ok(front)
    }
}

impl State {
    /// Whether trimming with `retention` would drop anything now.
    ///
    /// # Errors
    /// The store could not be read, or is damaged.
    pub fn trim_due(&self, retention: Retention) -> Result<bool, StoreError> {
        if self.rows.level() >= HAS_BACKLOGS {
            return Ok(self.consumers.backlogs_due(&self.rows, retention));
        }
        match self.consumers.front(&self.rows, LOOK_AHEAD_ROWS, retention) {
            Ok(front) => Ok(front.due > 0),
            Err(ApplyError::Store(error)) => Err(error),
            Err(other) => Err(StoreError(other.to_string())),
        }
    }

    /// Whether the last `Trim` has ended at its limit. A hint for the leader, and no part of the state.
    #[must_use]
    pub const fn trim_was_full(&self) -> bool {
        self.consumers.trim_was_full
    }
}
