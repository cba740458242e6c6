//! Alerts, and the objects for which one is pending or raised.
//!
//! ```text
//! input   filter of the roots | topic below the root | pending, raised, ages from, pending from: u64 each | is deleted u8
//! object  key: name of the alert | 0xFF | levels of the root u16 | stored root
//!         value: since u64 | flags u8 | causes | topic below the root
//! flags   1: raised; 2: unknown; 4: it has causes, from feature level 8
//! causes  count u8 | the hash of each path u32
//! ```

use bytes::Bytes;

use super::Job;
use crate::command::{AlertPlace, AlertState};
use crate::keyspace::sync::{Row, Table};
use crate::keyspace::topic::{STORED_SEPARATOR, put_stored};
use crate::topic::{LEVEL_SEPARATOR, TopicName};
use crate::wire::{DecodeError, FieldReader, put_field, put_numbers};

/// The row of an alert.
pub type AlertJob = Job<AlertInput>;

/// The part of an alert that apply reads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlertInput {
    /// Its objects and topics.
    pub place: AlertPlace,
    /// The number of objects that wait for its duration.
    pub pending: u64,
    /// The number of objects for which it is raised.
    pub raised: u64,
    /// The end of the last [lapse](super::lapse), microseconds of log time; 0 if there was none.
    pub ages_from_us: u64,
    /// When its condition was last replaced, microseconds of log time. An object that was pending before starts its duration again.
    pub pending_from_us: u64,
    /// Whether it was deleted. The row stays until its last object is cleared.
    pub is_deleted: bool,
}

/// The row of an object for which an alert is pending or raised.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlertObject {
    /// Its state.
    pub state: AlertState,
    /// [`AlertPlace::below`] when the row was written.
    pub below: String,
}

impl AlertInput {
    /// Whether any object has a row.
    #[must_use]
    pub const fn has_objects(&self) -> bool {
        self.pending + self.raised > 0
    }
}

/// The alert topic of the object at `root`; `None` if that is too long.
#[must_use]
pub fn alert_topic(root: &str, below: &str) -> Option<TopicName> {
    TopicName::parse(&format!("{root}/{below}")).ok()
}

/// The key of the object at `root`.
#[must_use]
pub fn alert_object_key(name: &str, root: &str) -> Bytes {
    let mut key = Vec::from(alert_objects_key(name, root.split(LEVEL_SEPARATOR).count()));
    put_stored(root.as_bytes(), &mut key);
    key.into()
}

/// The beginning of the keys of the objects whose roots have so many `levels`. A changed filter can leave rows with other numbers.
#[must_use]
pub fn alert_objects_key(name: &str, levels: usize) -> Bytes {
    let levels = u16::try_from(levels).unwrap_or(u16::MAX);
    Table::AlertObject.key(&[name.as_bytes(), &[0xFF], &levels.to_be_bytes()])
}

/// The root in `key`, which is that of an object of the alert `name`.
#[must_use]
pub fn root_of_alert_key(name: &str, key: &[u8]) -> String {
    let stored = key.get(alert_objects_key(name, 0).len()..).unwrap_or_default();
    String::from_utf8_lossy(stored).replace(char::from(STORED_SEPARATOR), "/")
}

impl Row for AlertInput {
    fn encode(&self, out: &mut Vec<u8>) {
        self.place.encode(out);
        put_numbers(
            out,
            &[self.pending, self.raised, self.ages_from_us, self.pending_from_us],
        );
        out.push(self.is_deleted.into());
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            place: AlertPlace::decode(reader)?,
            pending: reader.u64()?,
            raised: reader.u64()?,
            ages_from_us: reader.u64()?,
            pending_from_us: reader.u64()?,
            is_deleted: reader.flag()?,
        })
    }
}

impl Row for AlertObject {
    fn encode(&self, out: &mut Vec<u8>) {
        self.state.encode(out);
        put_field(out, self.below.as_bytes());
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            state: AlertState::decode(reader)?,
            below: reader.text()?,
        })
    }
}
