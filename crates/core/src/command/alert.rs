//! Changes an alert, and the states of its objects.
//!
//! ```text
//! ChangeAlert  filter of the roots | topic below the root | job
//! Transitions  name | revision u64 | node_id u64 | ages from u64 | count u16 | transition*
//! transition   root | state? | payload?
//! state        since u64 | flags u8 | causes, as stored
//! ```

use bytes::Bytes;

use super::ChangeJob;
use super::body::{Body, PART_BYTES};
use crate::feature::{FeatureLevel, RECORDS_CAUSES};
use crate::topic::TopicFilter;
use crate::wire::{DecodeError, FieldReader, put_count, put_field, put_numbers, put_option};

const IS_RAISED: u8 = 1;
const IS_UNKNOWN: u8 = 2;
const HAS_CAUSES: u8 = 4;
/// Further causes of one state are not recorded.
const CAUSES_MAX: usize = 16;

/// The objects of an alert, and the topic at which it is raised for each.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlertPlace {
    /// The roots of the objects.
    pub roots: TopicFilter,
    /// The levels that follow a root.
    pub below: String,
}

/// The state of an object for which an alert is pending or raised.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct AlertState {
    /// When the condition began to hold, microseconds of log time.
    pub since_us: u64,
    /// `false`: it is pending.
    pub is_raised: bool,
    /// Whether the object keeps this state only because it cannot be judged.
    pub is_unknown: bool,
    /// `None` below [`RECORDS_CAUSES`].
    pub causes: Option<Causes>,
}

/// The paths whose values have made the condition of an alert true, by their hashes. So they keep their meaning in a new condition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Causes {
    hashes: [u32; CAUSES_MAX],
    count: u8,
}

/// A change of one alert.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeAlert {
    /// Its objects and topics after a `Put`.
    pub place: AlertPlace,
    /// The change.
    pub job: ChangeJob,
}

/// The new states of some objects of an alert. They take effect in their order, as far as the entry has room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transitions {
    /// The name of the alert.
    pub name: String,
    /// Must be the revision of the alert.
    pub revision: u64,
    /// Must be the node that runs it, so that a former one writes nothing behind its successor.
    pub node_id: u64,
    /// The end of the last outage that the node has considered. It must not be before that in the row, which it replaces.
    pub ages_from_us: u64,
    /// The objects.
    pub objects: Vec<Transition>,
}

impl Transitions {
    /// A command without effect. Its outcome shows a node that its earlier commands have been applied or dropped.
    #[must_use]
    pub fn barrier(name: &str, node_id: u64) -> Self {
        Self {
            name: name.to_owned(),
            // No alert has this revision, so apply refuses the command.
            revision: 0,
            node_id,
            ages_from_us: 0,
            objects: Vec::new(),
        }
    }
}

/// The new state of one object. Unless the alert is then raised, its topic is deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transition {
    /// The root of the object.
    pub root: String,
    /// `None`: the alert is neither pending nor raised.
    pub state: Option<AlertState>,
    /// The value to write to the topic of a raised alert; `None` leaves the topic as it is.
    pub payload: Option<Bytes>,
}

impl AlertPlace {
    /// The filter of all its alert topics; `None` if that is too long.
    #[must_use]
    pub fn topics(&self) -> Option<TopicFilter> {
        TopicFilter::parse(&format!("{}/{}", self.roots, self.below)).ok()
    }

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
        let flags = [
            (self.is_raised, IS_RAISED),
            (self.is_unknown, IS_UNKNOWN),
            (self.causes.is_some(), HAS_CAUSES),
        ];
        out.push(flags.map(|(is_set, flag)| u8::from(is_set) * flag).iter().sum());
        if let Some(causes) = self.causes {
            out.push(causes.count);
            out.extend(causes.hashes().iter().flat_map(|hash| hash.to_be_bytes()));
        }
    }

    pub(crate) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let (since_us, flags) = (reader.u64()?, reader.flags(IS_RAISED | IS_UNKNOWN | HAS_CAUSES)?);
        Ok(Self {
            since_us,
            is_raised: flags & IS_RAISED != 0,
            is_unknown: flags & IS_UNKNOWN != 0,
            causes: match flags & HAS_CAUSES {
                0 => None,
                _ => Some((0..reader.u8()?).map(|_| reader.u32()).collect::<Result<_, _>>()?),
            },
        })
    }
}

impl Causes {
    /// The hashes of the paths.
    #[must_use]
    pub fn hashes(&self) -> &[u32] {
        &self.hashes[..self.count.into()]
    }
}

impl FromIterator<u32> for Causes {
    fn from_iter<I: IntoIterator<Item = u32>>(hashes: I) -> Self {
        let mut causes = Self::default();
        for (slot, hash) in causes.hashes.iter_mut().zip(hashes) {
            *slot = hash;
            causes.count += 1;
        }
        causes
    }
}

impl Transition {
    /// Its approximate memory.
    #[must_use]
    pub fn bytes(&self) -> usize {
        PART_BYTES + self.root.len() + self.payload.as_ref().map_or(0, Bytes::len)
    }
}

impl Body for ChangeAlert {
    fn encode(&self, out: &mut Vec<u8>) {
        self.place.encode(out);
        self.job.encode(out);
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let (place, job) = (AlertPlace::decode(reader)?, ChangeJob::decode(reader)?);
        reader.finish().map(|()| Self { place, job })
    }

    fn held_bytes(&self) -> usize {
        self.job.bytes()
    }

    fn subject(&self) -> String {
        self.job.name.clone()
    }
}

impl Body for Transitions {
    fn encode(&self, out: &mut Vec<u8>) {
        put_field(out, self.name.as_bytes());
        put_numbers(out, &[self.revision, self.node_id, self.ages_from_us]);
        put_count(out, self.objects.len());
        for Transition { root, state, payload } in &self.objects {
            put_field(out, root.as_bytes());
            put_option(out, *state, AlertState::encode);
            put_option(out, payload.as_ref(), |payload, out| put_field(out, payload));
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let transitions = Self {
            name: reader.text()?,
            revision: reader.u64()?,
            node_id: reader.u64()?,
            ages_from_us: reader.u64()?,
            objects: reader.list(|reader| {
                Ok(Transition {
                    root: reader.text()?,
                    state: reader.option(AlertState::decode)?,
                    payload: reader.option(FieldReader::field)?,
                })
            })?,
        };
        reader.finish().map(|()| transitions)
    }

    fn held_bytes(&self) -> usize {
        self.objects.iter().map(Transition::bytes).sum()
    }

    fn subject(&self) -> String {
        self.name.clone()
    }

    fn optional_level(&self) -> Option<FeatureLevel> {
        let mut states = self.objects.iter().filter_map(|object| object.state);
        states.any(|state| state.causes.is_some()).then_some(RECORDS_CAUSES)
    }

    fn lower_to(&mut self, level: FeatureLevel) {
        let states = self.objects.iter_mut().filter_map(|object| object.state.as_mut());
        states
            .filter(|_| level < RECORDS_CAUSES)
            .for_each(|state| state.causes = None);
    }
}
