//! Adapts the stored messages when the feature level rises.

use crate::feature::FeatureLevel;
use crate::keyspace::message::{message_key, message_of_key};
use crate::keyspace::{KeyKind, Message, MessageContent};
use crate::position::MessagePosition;
use crate::state::ApplyError;
use crate::state::consumers::Consumers;
use crate::state::consumers::retention::{Allowance, marks};
use crate::state::former::{COUNTS_MESSAGES, HAS_BACKLOGS};
use crate::state::rows::Rows;
use crate::store::{Direction, StoreSnapshot};

impl Consumers {
    /// Follows a rise of the feature level from `former`.
    pub(in crate::state) fn follow_level(&mut self, rows: &mut Rows, former: FeatureLevel) {
        if rows.counts_messages() && former < COUNTS_MESSAGES {
            self.begin_counting(rows);
        }
        // Otherwise `Trim` adds the entries first.
        if rows.level() >= HAS_BACKLOGS && self.waiting_bytes() == 0 {
            self.stored.trimmed_through = MessagePosition::END;
        }
    }

    /// Stores the messages of a lower level again, with their entries.
    pub(in crate::state::consumers) fn enter_former_messages(
        &mut self,
        rows: &mut Rows,
        allowance: &mut Allowance,
    ) -> Result<(), ApplyError> {
        let Some(first) = self.stored.trimmed_through.next() else {
            return Ok(());
        };
        let (snapshot, (_, upper)) = (rows.layer().settled_snapshot(), KeyKind::Message.range());
        for row in snapshot.range(&message_key(first), Some(&upper), Direction::Ascending) {
            if !allowance.is_left() {
                return Ok(());
            }
            let (key, row) = row?;
            let (position, message) = (message_of_key(&key)?, Message::parse(&row)?);
            allowance.spend(1, row.len());
            self.replace_message(rows, position, Some(row), None);
            self.stored.trimmed_through = position;
            let backlogs = self.interest.waiting(
                &message.topic,
                position,
                matches!(message.content, MessageContent::Put(_)),
                marks(rows),
            );
            if !backlogs.is_empty() || self.interest.held.contains(position) {
                self.store_message(rows, position, message, backlogs);
            }
        }
        self.stored.trimmed_through = MessagePosition::END;
        Ok(())
    }
}
