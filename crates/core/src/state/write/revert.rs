//! Writes the earlier values that a node has read from a history. These are ordinary writes.

use super::Writer;
use super::put::MissingExpiry;
use crate::command::{Condition, Delete, Put, Revert};
use crate::metadata::Metadata;
use crate::planted::{Bug, planted};
use crate::state::rows::TopicKey;
use crate::state::{ApplyError, Change, Outcome};

/// The numbers of topics of a revert.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Reverted {
    /// The revision of its changes; without any, the current one.
    pub revision: u64,
    /// Topics that have their earlier value again.
    pub written: u32,
    /// Topics that had no value, and are deleted.
    pub deleted: u32,
    /// Topics that have changed since, and stay.
    pub kept: u32,
    /// Topics whose earlier value has expired since the node has read it. Those that hold another value also count as deleted.
    pub expired: u32,
}

impl Writer<'_> {
    pub(super) fn revert(
        &mut self,
        revert: Revert,
        revision: u64,
        changes: &mut Vec<Change>,
    ) -> Result<Outcome, ApplyError> {
        let (mut counts, now_us) = (Reverted::default(), self.rows.log_time_us());
        for (topic, mut value) in revert.topics {
            let (publisher, timestamp_us, condition) = (revert.publisher.clone(), None, Condition::None);
            if self.topics.current(self.rows, &TopicKey::of(&topic))?.revision() > revert.unchanged_since
                && !planted(Bug::Clobber)
            {
                counts.kept += 1;
                continue;
            }
            counts.expired += u32::from(value.take_if(|value| value.has_expired(now_us)).is_some());
            if let Some(value) = value {
                let put = Put {
                    topic,
                    payload: value.payload,
                    metadata: value.metadata,
                    publisher,
                    timestamp_us,
                    expiry_s: None,
                    never_expires: false,
                    condition,
                    qos: value.qos,
                };
                self.put(put, MissingExpiry::At(value.expires_at_us), revision, changes)?;
                counts.written += 1;
            } else {
                let delete = Delete {
                    topic,
                    publisher,
                    timestamp_us,
                    condition,
                    metadata: Metadata::empty(),
                    qos: 2,
                    is_publish: false,
                };
                counts.deleted += u32::from(self.delete(delete, revision, changes)? != Outcome::NotFound);
            }
        }
        counts.revision = self.rows.revision();
        Ok(Outcome::Reverted(counts))
    }
}
