//! Changes a sink.
//!
//! ```text
//! ChangeSink  job | count u16 | filter* | position | flags u8, unless they are 0 | u64 if bit 1 | give up if bit 2
//!             | count u16 and position* if bit 3
//! ```

use bytes::Bytes;

use super::body::Body;
use super::{ChangeJob, GiveUp, JobChange};
use crate::feature::{DROPS_MARKS, FeatureLevel, Need};
use crate::json::Json;
use crate::position::MessagePosition;
use crate::topic::TopicFilter;
use crate::wire::{DecodeError, FieldReader, put_count, put_field, put_position};

const SENDS_LATE: u8 = 0b001;
const SEEN_LOST: u8 = 0b010;
const GIVE_UP: u8 = 0b100;
const PASSED: u8 = 0b1000;

/// Some filters of a sink, with a position.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SinkHold {
    /// None if the sink needs only the latest values.
    pub filters: Vec<TopicFilter>,
    /// It needs no message up to here.
    pub cursor: MessagePosition,
}

impl SinkHold {
    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        Self::write_parts(&self.filters, self.cursor, out);
    }

    pub(crate) fn write_parts(filters: &[TopicFilter], cursor: MessagePosition, out: &mut Vec<u8>) {
        put_count(out, filters.len());
        filters.iter().for_each(|filter| put_field(out, filter.as_bytes()));
        put_position(out, cursor);
    }

    pub(crate) fn read(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            filters: reader.list(FieldReader::filter)?,
            cursor: reader.position()?,
        })
    }
}

/// A change of one sink.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeSink {
    /// The change.
    pub job: ChangeJob,
    /// A `Put` sets these filters, and a `Report` this cursor.
    pub hold: SinkHold,
    /// A `Put` sets whether the sink gets late writes.
    pub sends_late: bool,
    /// A `Report` is accepted only if retention has dropped exactly this many messages of the sink. Only old entries of the log have it.
    pub seen_lost: Option<u64>,
    /// A `Report` writes this dead letter in the same step.
    pub give_up: Option<GiveUp>,
    /// The messages that a `Report` counts, at most 65,535. Apply takes them out of the count of those that retention has dropped.
    pub passed: Vec<MessagePosition>,
}

impl ChangeSink {
    /// The command with only these parts.
    #[must_use]
    pub const fn new(job: ChangeJob, hold: SinkHold) -> Self {
        Self {
            job,
            hold,
            sends_late: false,
            seen_lost: None,
            give_up: None,
            passed: Vec::new(),
        }
    }
}

impl Body for ChangeSink {
    fn encode(&self, out: &mut Vec<u8>) {
        self.job.encode(out);
        self.hold.write(out);
        let flag = |set: bool, flag: u8| if set { flag } else { 0 };
        let flags = flag(self.sends_late, SENDS_LATE)
            | flag(self.seen_lost.is_some(), SEEN_LOST)
            | flag(self.give_up.is_some(), GIVE_UP)
            | flag(!self.passed.is_empty(), PASSED);
        out.extend(Some(flags).filter(|flags| *flags != 0));
        out.extend(self.seen_lost.into_iter().flat_map(u64::to_be_bytes));
        self.give_up.iter().for_each(|give_up| give_up.encode(out));
        if !self.passed.is_empty() {
            put_count(out, self.passed.len());
            self.passed.iter().for_each(|position| put_position(out, *position));
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let mut change = Self::new(ChangeJob::decode(reader)?, SinkHold::read(reader)?);
        if !reader.is_at_end() {
            let flags = Some(reader.flags(SENDS_LATE | SEEN_LOST | GIVE_UP | PASSED)?).filter(|flags| *flags != 0);
            let flags = flags.ok_or(DecodeError::Flags(0))?;
            change.sends_late = flags & SENDS_LATE != 0;
            change.seen_lost = (flags & SEEN_LOST != 0).then(|| reader.u64()).transpose()?;
            change.give_up = (flags & GIVE_UP != 0).then(|| GiveUp::decode(reader)).transpose()?;
            if flags & PASSED != 0 {
                let passed = Some(reader.list(FieldReader::position)?).filter(|passed| !passed.is_empty());
                change.passed = passed.ok_or(DecodeError::Flags(flags))?;
            }
        }
        reader.finish().map(|()| change)
    }

    fn held_bytes(&self) -> usize {
        self.job.bytes()
            + size_of_val(&self.passed[..])
            + self
                .hold
                .filters
                .iter()
                .map(|filter| filter.as_str().len())
                .sum::<usize>()
    }

    fn subject(&self) -> String {
        self.job.name.clone()
    }

    fn need(&self) -> Option<Need> {
        self.job.need_of_proxy(&["settings", "proxy"])
    }

    fn lower_to(&mut self, level: FeatureLevel) {
        if let JobChange::Put { definition, .. } = &mut self.job.change
            && level < DROPS_MARKS
            && let Some(overriding) = overriding_mark(definition)
        {
            *definition = overriding;
        }
    }
}

/// `definition` for a cluster at feature level 7, with the member that overrides the [mark](crate::keyspace::job::marks) of its row.
fn overriding_mark(definition: &[u8]) -> Option<Bytes> {
    let patch = Json::parse(br#"{"meaning":"0.5"}"#)?;
    Some(Json::parse(definition)?.merged(&patch).into())
}
