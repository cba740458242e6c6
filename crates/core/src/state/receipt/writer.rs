//! Numbered messages: one receipt for each writer, with the outcomes of its latest numbers.
//!
//! ```text
//! receipt  form=2 u8 | log time of the last use u64 | answer*, by rising number
//! answer   number u64 | lower half of the request u64 | outcome, filled up with zeros to 10 bytes
//! ```
//!
//! Invariant: the numbers of a writer take effect in rising order, so none takes effect twice.

use std::cmp::Ordering;

use bytes::Bytes;

use super::outcome;
use crate::keyspace::receipt::OF_WRITER;
use crate::limits::SEQUENCE_WINDOW;
use crate::planted::{Bug, planted};
use crate::state::Outcome;
use crate::wire::{DecodeError, FieldReader, put_numbers};

const HEADER_BYTES: usize = 1 + 8;
const ANSWER_BYTES: usize = 8 + 8 + 10;
/// The size of a receipt with all its answers.
pub(super) const BYTES_MAX: usize = HEADER_BYTES + SEQUENCE_WINDOW * ANSWER_BYTES;

/// The log time of the last use, if `row` is the receipt of a writer.
pub(super) fn used_at_us(row: &[u8]) -> Option<u64> {
    let time = row.strip_prefix(&[OF_WRITER])?.first_chunk()?;
    Some(u64::from_be_bytes(*time))
}

/// The outcome of the message with `number`; `None` if that is higher than all numbers in `row`.
pub(super) fn outcome_in(row: &Bytes, number: u64, request: u128) -> Result<Option<Outcome>, DecodeError> {
    let mut is_overtaken = false;
    for start in (HEADER_BYTES..row.len()).step_by(ANSWER_BYTES).rev() {
        let mut answer = FieldReader::new(row, start..row.len());
        match answer.u64()?.cmp(&number) {
            Ordering::Greater if !planted(Bug::Sequence) => is_overtaken = true,
            Ordering::Equal if answer.u64()? != request as u64 => return Ok(Some(Outcome::NumberReused)),
            Ordering::Equal => return outcome::decode_single((answer.u8()?, answer.u64()?), &mut answer).map(Some),
            _ => break,
        }
    }
    Ok(is_overtaken.then_some(Outcome::NumberOvertaken))
}

/// The receipt `old` with one more answer; `None` if `outcome` leaves the message undecided.
pub(super) fn extended(
    old: Option<&Bytes>,
    now_us: u64,
    number: u64,
    request: u128,
    outcome: &Outcome,
) -> Option<Vec<u8>> {
    let answers = old.and_then(|old| old.get(HEADER_BYTES..)).unwrap_or_default();
    let (_, kept) = answers.split_at(answers.len().saturating_sub((SEQUENCE_WINDOW - 1) * ANSWER_BYTES));
    let length = HEADER_BYTES + kept.len() + ANSWER_BYTES;
    let mut row = Vec::with_capacity(length);
    row.push(OF_WRITER);
    put_numbers(&mut row, &[now_us]);
    row.extend_from_slice(kept);
    put_numbers(&mut row, &[number, request as u64]);
    outcome::encode(outcome, &mut row)?;
    assert!(
        row.len() <= length,
        "only messages have numbers, and their outcomes are short"
    );
    row.resize(length, 0);
    Some(row)
}
