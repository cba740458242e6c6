//! Retention below the feature level of backlogs.
//!
//! Rows are dropped in the order of their positions, and [`trimmed_through`] records the progress: up to there only held rows
//! remain. So no row is examined twice, and a held row is deleted immediately on its release.
//!
//! Retention drops messages that sessions still wait for. It raises [`dropped_through`]: a session with an earlier
//! cursor may have missed messages, and is notified.
//!
//! [`trimmed_through`]: crate::keyspace::meta::StatePosition::trimmed_through
//! [`dropped_through`]: crate::keyspace::meta::StatePosition::dropped_through

use bytes::Bytes;

use crate::keyspace::message::{message_key, message_of_key};
use crate::keyspace::{KeyKind, Message};
use crate::limits::TRIM_CHUNK_BYTES_MAX;
use crate::position::MessagePosition;
use crate::state::consumers::Consumers;
use crate::state::rows::Rows;
use crate::state::{ApplyError, Retention};
use crate::store::{Direction, StoreSnapshot};

/// The first stored rows, and the number of those that are due.
struct Front {
    messages: Vec<(MessagePosition, Bytes)>,
    due: usize,
}

impl Consumers {
    /// Drops up to `limit` messages that no session waits for or that exceed `retention`, except held ones.
    pub(in crate::state::consumers) fn trim_oldest_first(
        &mut self,
        rows: &mut Rows,
        limit: u32,
        retention: Retention,
    ) -> Result<(), ApplyError> {
        let floor = self.floor(rows);
        let Front { mut messages, due } = self.front(rows, limit, retention)?;
        self.trim_was_full = due == limit as usize;
        messages.truncate(due);
        let Some((through, _)) = messages.last() else {
            return Ok(());
        };
        let through = *through;
        for (position, row) in messages {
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
            messages: Vec::new(),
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
            front.messages.push((position, row));
            if must_go {
                front.due = front.messages.len();
            }
            if looked_bytes >= TRIM_CHUNK_BYTES_MAX {
                break;
            }
        }
        Ok(front)
    }
}
