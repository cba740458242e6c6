//! Alerts, and the objects for which one is pending or raised.
//!
//! ```text
//! input   filter of the roots | topic below the root | pending, raised, ages from: u64 each | is deleted u8
//! object  key: name of the alert | 0xFF | levels of the root u16 | stored root
//!         value: since u64 | flags u8 | topic below the root
//! flags   1: raised; 2: a value whose age the condition reads has expired
//! ```

use bytes::Bytes;

use super::Job;
use crate::keyspace::sync::{Row, Table};
use crate::keyspace::topic::{STORED_SEPARATOR, put_stored};
use crate::topic::{LEVEL_SEPARATOR, TopicFilter, TopicName};
use crate::wire::{DecodeError, FieldReader, put_field, put_numbers};

const IS_RAISED: u8 = 1;
const HAS_EXPIRED: u8 = 2;

/// The row of an alert.
pub type AlertJob = Job<AlertInput>;

/// The objects of an alert, and the topic at which it is raised for each.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlertPlace {
    /// The roots of the objects.
    pub roots: TopicFilter,
    /// The levels that follow a root.
    pub below: String,
}

/// The part of an alert that apply reads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlertInput {
    /// Its objects and topics.
    pub place: AlertPlace,
    /// The number of objects that wait for its duration.
    pub pending: u64,
    /// The number of objects for which it is raised.
    pub raised: u64,
    /// The end of the last outage of the cluster, microseconds of log time; 0 if there was none.
    pub ages_from_us: u64,
    /// Whether it was deleted. The row stays until its last object is cleared.
    pub is_deleted: bool,
}

/// The state of an object for which an alert is pending or raised.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AlertState {
    /// When the condition began to hold, microseconds of log time.
    pub since_us: u64,
    /// `false`: it is pending.
    pub is_raised: bool,
    /// Whether a value has expired whose age the condition reads. The tombstone shows that only for a while.
    pub has_expired: bool,
}

/// The row of such an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlertObject {
    /// Its state.
    pub state: AlertState,
    /// [`AlertPlace::below`] when the row was written.
    pub below: String,
}

impl AlertPlace {
    /// The filter of all its alert topics; `None` if that is too long.
    #[must_use]
    pub fn topics(&self) -> Option<TopicFilter> {
        TopicFilter::parse(&format!("{}/{}", self.roots, self.below)).ok()
    }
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

impl AlertPlace {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_field(out, self.roots.as_bytes());
        put_field(out, self.below.as_bytes());
    }

    pub(crate) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            roots: reader.filter()?.detach(),
            below: reader.text()?,
        })
    }
}

impl AlertState {
    pub(crate) fn encode(self, out: &mut Vec<u8>) {
        put_numbers(out, &[self.since_us]);
        out.push(u8::from(self.is_raised) * IS_RAISED + u8::from(self.has_expired) * HAS_EXPIRED);
    }

    pub(crate) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let (since_us, flags) = (reader.u64()?, reader.flags(IS_RAISED | HAS_EXPIRED)?);
        Ok(Self {
            since_us,
            is_raised: flags & IS_RAISED != 0,
            has_expired: flags & HAS_EXPIRED != 0,
        })
    }
}

impl Row for AlertInput {
    fn encode(&self, out: &mut Vec<u8>) {
        self.place.encode(out);
        put_numbers(out, &[self.pending, self.raised, self.ages_from_us]);
        out.push(self.is_deleted.into());
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            place: AlertPlace::decode(reader)?,
            pending: reader.u64()?,
            raised: reader.u64()?,
            ages_from_us: reader.u64()?,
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
