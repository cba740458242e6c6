//! The stored form of an outcome.
//!
//! ```text
//! outcome  kind u8 | number u64 | rest
//!          1 Applied: created u8       2 Deleted     3 Unchanged     4 Superseded     5 ConditionFailed
//!          6 TimestampAhead            7 NotFound    8 DeletedMany: count u32 | kept u64 | more u8
//!          9 Published                 10 DefaultsChanged            11 Aborted: succeeded u8 | reason u8
//!          12 Transacted: succeeded u8 | count u16 | result*        13 TooCostly
//! result   0 u8 | outcome, not 12; or 1 u8 | more u8 | count u32 | (length u16 | topic | length u32 | record)*
//! ```

use crate::keyspace::TopicRecord;
use crate::state::{Outcome, PatchError, StepResult, Transacted};
use crate::wire::{DecodeError, FieldReader, put_count, put_field, put_long_field};

/// Appends the encoding. `None` for outcomes that decide no write, so that a repetition is applied.
pub(super) fn encode(outcome: &Outcome, out: &mut Vec<u8>) -> Option<()> {
    let mut head = |kind: u8, number: u64| {
        out.push(kind);
        out.extend_from_slice(&number.to_be_bytes());
    };
    match outcome {
        Outcome::Applied { revision, created } => {
            head(1, *revision);
            out.push(u8::from(*created));
        }
        Outcome::Deleted { revision } => head(2, *revision),
        Outcome::Unchanged { revision } => head(3, *revision),
        Outcome::Superseded { winner } => head(4, *winner),
        Outcome::ConditionFailed { current } => head(5, *current),
        Outcome::TimestampAhead { ahead_us } => head(6, *ahead_us),
        Outcome::NotFound => head(7, 0),
        Outcome::DeletedMany {
            revision,
            count,
            kept,
            more,
        } => {
            head(8, *revision);
            out.extend_from_slice(&count.to_be_bytes());
            out.extend_from_slice(&kept.to_be_bytes());
            out.push(u8::from(*more));
        }
        Outcome::Published { revision } => head(9, *revision),
        Outcome::DefaultsChanged { revision } => head(10, *revision),
        Outcome::Aborted {
            succeeded,
            step,
            reason,
        } => {
            head(11, u64::from(*step));
            out.extend([u8::from(*succeeded), *reason as u8]);
        }
        Outcome::TooCostly => head(13, 0),
        Outcome::Transacted(transacted) => {
            head(12, transacted.revision);
            out.push(transacted.succeeded.into());
            put_count(out, transacted.results.len());
            for result in &transacted.results {
                encode_result(result, out)?;
            }
        }
        _ => return None,
    }
    Some(())
}

fn encode_result(result: &StepResult, out: &mut Vec<u8>) -> Option<()> {
    match result {
        StepResult::Written(outcome) => {
            out.push(0);
            encode(outcome, out)
        }
        StepResult::Read { rows, more } => {
            out.extend([1, u8::from(*more)]);
            out.extend_from_slice(&(rows.len() as u32).to_be_bytes());
            for (topic, record) in rows {
                put_field(out, topic.as_bytes());
                put_long_field(out, record.as_bytes());
            }
            Some(())
        }
    }
}

pub(super) fn decode(reader: &mut FieldReader<'_>) -> Result<Outcome, DecodeError> {
    let outcome = match (reader.u8()?, reader.u64()?) {
        (12, revision) => Outcome::Transacted(Box::new(Transacted {
            revision,
            succeeded: reader.flag()?,
            results: reader.list(decode_result)?,
        })),
        head => decode_single(head, reader)?,
    };
    reader.finish()?;
    Ok(outcome)
}

pub(super) fn decode_single(head: (u8, u64), reader: &mut FieldReader<'_>) -> Result<Outcome, DecodeError> {
    Ok(match head {
        (1, revision) => Outcome::Applied {
            revision,
            created: reader.flag()?,
        },
        (2, revision) => Outcome::Deleted { revision },
        (3, revision) => Outcome::Unchanged { revision },
        (4, winner) => Outcome::Superseded { winner },
        (5, current) => Outcome::ConditionFailed { current },
        (6, ahead_us) => Outcome::TimestampAhead { ahead_us },
        (7, _) => Outcome::NotFound,
        (8, revision) => Outcome::DeletedMany {
            revision,
            count: reader.u32()?,
            kept: reader.u64()?,
            more: reader.flag()?,
        },
        (9, revision) => Outcome::Published { revision },
        (10, revision) => Outcome::DefaultsChanged { revision },
        (11, step) => Outcome::Aborted {
            step: step as u16,
            succeeded: reader.flag()?,
            reason: match reader.u8()? {
                1 => PatchError::NotFound,
                2 => PatchError::NotJson,
                3 => PatchError::TooLarge,
                other => return Err(DecodeError::Kind(other)),
            },
        },
        (13, _) => Outcome::TooCostly,
        (other, _) => return Err(DecodeError::Kind(other)),
    })
}

fn decode_result(reader: &mut FieldReader<'_>) -> Result<StepResult, DecodeError> {
    if !reader.flag()? {
        return decode_single((reader.u8()?, reader.u64()?), reader).map(StepResult::Written);
    }
    let more = reader.flag()?;
    let mut rows = Vec::new();
    for _ in 0..reader.u32()? {
        let topic = reader.topic()?;
        let record = TopicRecord::parse(reader.long_field()?).map_err(|_| DecodeError::Truncated)?;
        rows.push((topic, record));
    }
    Ok(StepResult::Read { rows, more })
}
