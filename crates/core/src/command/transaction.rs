//! Several reads and writes at one revision, chosen by tests.

use bytes::Bytes;

use super::Found;
use super::Operation;
use super::body::{Body, PART_BYTES};
use super::header::{EVENT_FLAGS, Header};
use crate::feature::{FeatureLevel, Need};
use crate::store::Direction;
use crate::topic::{TopicFilter, TopicName};
use crate::wire::{DecodeError, FieldReader, put_block, put_count, put_field, put_long_field};

/// Runs `then` if all `tests` hold, else `otherwise`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Transaction {
    /// The conditions that select the branch.
    pub tests: Vec<Test>,
    /// Runs if all tests hold.
    pub then: Vec<Step>,
    /// Runs if one does not.
    pub otherwise: Vec<Step>,
}

/// A condition on one topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Test {
    /// The topic.
    pub topic: TopicName,
    /// The condition.
    pub expects: Expectation,
}

/// The state that a test expects of its topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Expectation {
    /// The value has this revision; 0: there is no value.
    Revision(u64),
    /// There is a value.
    Present,
    /// There is a value with a lower timestamp, microseconds since the Unix epoch.
    TimestampBefore(u64),
    /// There is a value with a greater timestamp.
    TimestampAfter(u64),
    /// The value has exactly these bytes.
    Payload(Bytes),
    /// The value is JSON that [equals](crate::json) this.
    Json(Bytes),
}

/// One operation of a transaction. Steps run in order, and reads see the effects of earlier steps.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// A put, delete, delete by filter or event. It must have neither condition nor timestamp, so that it cannot fail.
    Write(Operation),
    /// Reads a topic.
    Get(TopicName),
    /// Reads several.
    List(ListStep),
    /// Changes members of a JSON value.
    Patch(Patch),
}

/// A merge patch of the value that a topic has before the transaction. If it is impossible, no step runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Patch {
    /// The topic.
    pub topic: TopicName,
    /// The patch, JSON.
    pub changes: Bytes,
    /// Client identifier or principal of the writer, UTF-8.
    pub publisher: Bytes,
    /// The value is deleted this many seconds after the commit; `None`: its expiry stays.
    pub expiry_s: Option<u32>,
    /// The maximum QoS of deliveries, 0 to 2.
    pub qos: u8,
    /// Largest size of topic, metadata and patched payload, bytes: a setting of the proposing node.
    pub bytes_max: u32,
    /// Whether a topic without a value counts as an empty object.
    pub creates: bool,
}

/// Reads the topics that match one of some filters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListStep {
    /// The parts of the client's filter that it may read.
    pub filters: Vec<TopicFilter>,
    /// The list begins after this topic.
    pub after: Option<TopicName>,
    /// The order.
    pub direction: Direction,
    /// Maximum number of topics.
    pub limit: u32,
    /// The first matches.
    pub found: Option<Box<Found>>,
}

impl Transaction {
    /// The steps of both branches.
    pub fn steps(&self) -> impl Iterator<Item = &Step> {
        self.then.iter().chain(&self.otherwise)
    }

    /// The puts, deletes and events of both branches.
    pub fn writes(&self) -> impl Iterator<Item = &Operation> {
        self.steps().filter_map(|step| match step {
            Step::Write(write) => Some(write),
            _ => None,
        })
    }

    /// Whether a branch lists or deletes by filter.
    #[must_use]
    pub fn scans(&self) -> bool {
        self.steps()
            .any(|step| matches!(step, Step::List(_) | Step::Write(Operation::DeleteFilter(_))))
    }

    /// Size of its topics, filters, metadata and payloads, bytes.
    #[must_use]
    pub fn content_bytes(&self) -> usize {
        let tests = self.tests.iter().map(|test| match &test.expects {
            Expectation::Payload(bytes) | Expectation::Json(bytes) => test.topic.len() + bytes.len(),
            _ => test.topic.len(),
        });
        let steps = self.steps().map(|step| match step {
            Step::Write(write) => write.written_bytes(),
            Step::Get(topic) => topic.len(),
            Step::Patch(patch) => patch.topic.len() + patch.changes.len(),
            Step::List(list) => {
                let filters = list.filters.iter().map(|filter| filter.as_str().len());
                filters.chain(list.after.iter().map(TopicName::len)).sum()
            }
        });
        tests.chain(steps).sum()
    }
}

impl Body for Transaction {
    fn encode(&self, out: &mut Vec<u8>) {
        put_count(out, self.tests.len());
        self.tests.iter().for_each(|test| test.encode(out));
        for steps in [&self.then, &self.otherwise] {
            put_count(out, steps.len());
            steps.iter().for_each(|step| step.encode(out));
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let transaction = Self {
            tests: reader.list(Test::decode)?,
            then: reader.list(Step::decode)?,
            otherwise: reader.list(Step::decode)?,
        };
        reader.finish()?;
        Ok(transaction)
    }

    fn held_bytes(&self) -> usize {
        let found: usize = self.steps().filter_map(Step::found).map(Found::bytes).sum();
        self.content_bytes() + found + (self.tests.len() + self.steps().count()) * PART_BYTES
    }

    fn subject(&self) -> String {
        format!("{} operations", self.steps().count())
    }

    fn need(&self) -> Option<Need> {
        self.writes().map(Operation::need).max_by_key(|need| need.level)
    }

    fn optional_level(&self) -> Option<FeatureLevel> {
        self.writes().map(Operation::feature_level).max()
    }

    fn lower_to(&mut self, level: FeatureLevel) {
        for step in self.then.iter_mut().chain(&mut self.otherwise) {
            if let Step::Write(write) = step {
                write.lower_to(level);
            }
        }
    }
}

impl Test {
    fn encode(&self, out: &mut Vec<u8>) {
        put_field(out, self.topic.as_bytes());
        let (kind, number, bytes) = match &self.expects {
            Expectation::Revision(revision) => (1, Some(revision), None),
            Expectation::Present => (2, None, None),
            Expectation::TimestampBefore(time_us) => (3, Some(time_us), None),
            Expectation::TimestampAfter(time_us) => (4, Some(time_us), None),
            Expectation::Payload(bytes) => (5, None, Some(bytes)),
            Expectation::Json(bytes) => (6, None, Some(bytes)),
        };
        out.push(kind);
        out.extend(number.into_iter().flat_map(|number| number.to_be_bytes()));
        if let Some(bytes) = bytes {
            put_long_field(out, bytes);
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let topic = reader.topic()?;
        let expects = match reader.u8()? {
            1 => Expectation::Revision(reader.u64()?),
            2 => Expectation::Present,
            3 => Expectation::TimestampBefore(reader.u64()?),
            4 => Expectation::TimestampAfter(reader.u64()?),
            5 => Expectation::Payload(reader.long_field()?),
            6 => Expectation::Json(reader.long_field()?),
            other => return Err(DecodeError::Kind(other)),
        };
        Ok(Self { topic, expects })
    }
}

const WRITE: u8 = 1;
const GET: u8 = 2;
const LIST: u8 = 3;
const PATCH: u8 = 4;
const CREATING_PATCH: u8 = 5;

const DESCENDING: u8 = 0b01;
const AFTER: u8 = 0b10;
const FOUND: u8 = 0b100;

impl Step {
    /// What its node has found for its filters.
    #[must_use]
    pub fn found(&self) -> Option<&Found> {
        match self {
            Self::List(list) => list.found.as_deref(),
            Self::Write(Operation::DeleteFilter(delete)) => delete.found.as_deref(),
            _ => None,
        }
    }

    /// Whether it returns records and changes nothing.
    #[must_use]
    pub const fn is_read(&self) -> bool {
        matches!(self, Self::Get(_) | Self::List(_))
    }

    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Write(write) => {
                out.push(WRITE);
                put_block(out, |out| write.encode(out));
            }
            Self::Get(topic) => {
                out.push(GET);
                put_field(out, topic.as_bytes());
            }
            Self::Patch(patch) => {
                out.push(if patch.creates { CREATING_PATCH } else { PATCH });
                let header = Header {
                    expiry_s: patch.expiry_s,
                    qos: patch.qos,
                    ..Header::default()
                };
                header.encode(out);
                put_field(out, patch.topic.as_bytes());
                put_field(out, &patch.publisher);
                out.extend_from_slice(&patch.bytes_max.to_be_bytes());
                put_long_field(out, &patch.changes);
            }
            Self::List(list) => {
                let order = if list.direction == Direction::Descending {
                    DESCENDING
                } else {
                    0
                };
                let found = list.found.as_ref().map_or(0, |_| FOUND);
                out.extend([LIST, order | found | list.after.as_ref().map_or(0, |_| AFTER)]);
                out.extend_from_slice(&list.limit.to_be_bytes());
                list.after.iter().for_each(|after| put_field(out, after.as_bytes()));
                put_count(out, list.filters.len());
                list.filters.iter().for_each(|filter| put_field(out, filter.as_bytes()));
                list.found.iter().for_each(|found| found.encode(out));
            }
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        match reader.u8()? {
            WRITE => {
                let range = reader.block()?;
                Operation::decode_step(reader.within(range)).map(Self::Write)
            }
            GET => reader.topic().map(Self::Get),
            kind @ (PATCH | CREATING_PATCH) => {
                let Header { expiry_s, qos, .. } = Header::decode(reader, EVENT_FLAGS)?;
                Ok(Self::Patch(Patch {
                    expiry_s,
                    qos,
                    topic: reader.topic()?,
                    publisher: reader.publisher()?,
                    bytes_max: reader.u32()?,
                    changes: reader.long_field()?,
                    creates: kind == CREATING_PATCH,
                }))
            }
            LIST => {
                let flags = reader.flags(DESCENDING | AFTER | FOUND)?;
                Ok(Self::List(ListStep {
                    direction: if flags & DESCENDING == 0 {
                        Direction::Ascending
                    } else {
                        Direction::Descending
                    },
                    limit: reader.u32()?,
                    after: (flags & AFTER != 0).then(|| reader.topic()).transpose()?,
                    filters: reader.list(FieldReader::filter)?,
                    found: (flags & FOUND != 0).then(|| Found::decode(reader)).transpose()?,
                }))
            }
            other => Err(DecodeError::Kind(other)),
        }
    }
}
