//! Commands with an idempotency key take effect once: their outcome is stored as a receipt, which repetitions get.
//!
//! A receipt is written by the same log entry as the effects of its command, so no crash or failover separates them.

mod outcome;
mod shares;
mod writer;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::Duration;

use bytes::Bytes;

use self::shares::{change_share, charged_bytes};
use super::rows::Rows;
use super::{ApplyError, OpenError, Outcome, State};
use crate::command::RequestKey;
use crate::keyspace::KeyKind;
use crate::keyspace::receipt::{
    MALFORMED, OF_WRITER, ReceiptTotals, TOTALS_KEY, VERSION, receipt_age_key, receipt_age_of_key, receipt_key,
};
use crate::limits::{
    ENTRY_READ_BYTES_MAX, RECEIPT_AGE_US, RECEIPT_BYTES_MAX, RECEIPT_CHUNK_MAX, RECEIPTS_MAX, TRIM_CHUNK_BYTES_MAX,
};
use crate::store::{Direction, StoreSnapshot};
use crate::wire::FieldReader;

/// The receipts.
pub(super) struct Receipts {
    /// The number and size of the receipts. Their row is written with each change.
    totals: ReceiptTotals,
}

impl Receipts {
    pub(super) fn open(store: &dyn StoreSnapshot) -> Result<Self, OpenError> {
        let row = store.get(&TOTALS_KEY)?;
        let totals = row.as_ref().map(ReceiptTotals::parse).transpose()?.unwrap_or_default();
        Ok(Self { totals })
    }

    #[cfg(test)]
    pub(super) const fn totals_mut(&mut self) -> &mut ReceiptTotals {
        &mut self.totals
    }

    pub(super) const fn totals(&self) -> ReceiptTotals {
        self.totals
    }
}

/// Only receipts of transactions are larger, bytes.
const LARGE_BYTES: usize = 256;

impl Receipts {
    /// Breaks with the outcome if `key` has a receipt already, or there is no room for one. Otherwise the command must be applied, and
    /// the value goes to [`store`](Self::store).
    pub(super) fn look_up(
        &self,
        rows: &mut Rows,
        key: &RequestKey,
    ) -> Result<ControlFlow<Outcome, Option<Bytes>>, ApplyError> {
        let old = rows.get(&receipt_key(key.id))?;
        let known = match (&old, key.number) {
            (None, _) => (!self.has_room_for_receipt(rows, key.party)?).then_some(Outcome::TooManyKeys),
            (Some(row), number) if number.is_some() != row.starts_with(&[OF_WRITER]) => Some(Outcome::KeyReused),
            (Some(row), Some(number)) => writer::outcome_in(row, number.get(), key.request).map_err(|_| MALFORMED)?,
            (Some(row), None) => Some(outcome_in(rows, row, key)?),
        };
        Ok(known.map_or(ControlFlow::Continue(old), ControlFlow::Break))
    }

    /// Stores the receipt for `key`, unless `outcome` leaves the request undecided.
    pub(super) fn store(
        &mut self,
        rows: &mut Rows,
        key: &RequestKey,
        old: Option<Bytes>,
        outcome: &Outcome,
    ) -> Result<(), ApplyError> {
        let (now_us, totals) = (rows.log_time_us(), self.totals);
        let row = if let Some(number) = key.number {
            writer::extended(old.as_ref(), now_us, number.get(), key.request, outcome)
        } else {
            let mut row = [&[VERSION], &key.request.to_be_bytes()[..]].concat();
            outcome::encode(outcome, &mut row).map(|()| row)
        };
        let Some(row) = row else { return Ok(()) };
        self.set_totals(
            rows,
            ReceiptTotals {
                count: totals.count + u64::from(old.is_none()),
                bytes: totals.bytes + row.len() as u64 - old.as_ref().map_or(0, Bytes::len) as u64,
                oldest_us: if totals.count == 0 { now_us } else { totals.oldest_us },
            },
        );
        if old.is_none() {
            let party = key.party.into_iter().flat_map(u64::to_be_bytes).collect();
            rows.replace_row(receipt_age_key(now_us, key.id), None, Some(party));
            if let Some(party) = key.party {
                change_share(rows, party, |own| {
                    (own.count, own.bytes) = (own.count + 1, own.bytes + charged_bytes(&row));
                })?;
            }
        }
        rows.replace_row(receipt_key(key.id), old, Some(row.into()));
        Ok(())
    }

    /// Drops up to `limit` receipts that are old enough, oldest first. That of an active writer moves to the end of this order instead,
    /// which spares each of its messages the move.
    pub(super) fn drop_receipts(&mut self, rows: &mut Rows, limit: u32) -> Result<(), ApplyError> {
        let (old, mut left) = (self.totals, self.totals);
        let (lower, (_, upper)) = (receipt_age_key(old.oldest_us, 0), KeyKind::Receipt.range());
        let snapshot = rows.layer().settled_snapshot();
        let now_us = rows.log_time_us();
        let is_recent = |time_us: u64| time_us.abs_diff(now_us) < RECEIPT_AGE_US;
        let mut dropped: BTreeMap<u64, (u64, u64)> = BTreeMap::new();
        left.oldest_us = now_us;
        for (visited, row) in (0..).zip(snapshot.range(&lower, Some(&upper), Direction::Ascending)) {
            let (age_key, party) = row?;
            let (stored_at_us, id) = receipt_age_of_key(&age_key)?;
            if is_recent(stored_at_us)
                || visited >= limit.min(RECEIPT_CHUNK_MAX)
                || old.bytes - left.bytes >= TRIM_CHUNK_BYTES_MAX as u64
            {
                left.oldest_us = stored_at_us.min(now_us);
                break;
            }
            let key = receipt_key(id);
            let receipt = snapshot.get(&key)?.ok_or(MALFORMED)?;
            rows.replace_row(age_key, Some(party.clone()), None);
            if writer::used_at_us(&receipt).is_some_and(is_recent) {
                rows.replace_row(receipt_age_key(now_us, id), None, Some(Bytes::copy_from_slice(&party)));
                continue;
            }
            if let Some(party) = party.first_chunk() {
                let (count, bytes) = dropped.entry(u64::from_be_bytes(*party)).or_default();
                (*count, *bytes) = (*count + 1, *bytes + charged_bytes(&receipt));
            }
            left.count -= 1;
            left.bytes -= receipt.len() as u64;
            rows.replace_row(key, Some(receipt), None);
        }
        for (party, (count, bytes)) in dropped {
            change_share(rows, party, |own| {
                (own.count, own.bytes) = (own.count - count, own.bytes - bytes);
            })?;
        }
        self.set_totals(rows, left);
        Ok(())
    }

    /// Keeps `oldest_us` a lower bound, also for the receipts to come.
    pub(super) fn reset_time_of_receipts(&mut self, rows: &mut Rows) {
        let oldest_us = self.totals.oldest_us.min(rows.log_time_us());
        self.set_totals(
            rows,
            ReceiptTotals {
                oldest_us,
                ..self.totals
            },
        );
    }

    fn set_totals(&mut self, rows: &mut Rows, totals: ReceiptTotals) {
        let old = std::mem::replace(&mut self.totals, totals);
        if old != totals {
            rows.replace_row(Bytes::from_static(&TOTALS_KEY), old.encode(), totals.encode());
        }
    }
}

impl State {
    /// Whether the leader should drop receipts at log time `now_us`.
    ///
    /// Log time can leap at an election or when clocks are set, which is just when clients repeat requests. So it proves the age
    /// of a receipt only as far as it has been `steady_for`. If room is short, it is trusted anyway.
    #[must_use]
    pub fn receipts_due(&self, now_us: u64, steady_for: Duration) -> bool {
        let ReceiptTotals {
            count,
            bytes,
            oldest_us,
        } = self.receipts.totals;
        let is_room_short = count > RECEIPTS_MAX / 10 * 9 || bytes > RECEIPT_BYTES_MAX / 10 * 9;
        let is_trusted = is_room_short || steady_for >= Duration::from_micros(RECEIPT_AGE_US);
        count > 0 && is_trusted && now_us.saturating_sub(oldest_us) >= RECEIPT_AGE_US
    }
}

fn outcome_in(rows: &mut Rows, row: &Bytes, key: &RequestKey) -> Result<Outcome, ApplyError> {
    let mut reader = FieldReader::new(row, 0..row.len());
    match (reader.u8(), reader.u128()) {
        (Ok(VERSION), Ok(request)) if request != key.request => Ok(Outcome::KeyReused),
        (Ok(VERSION), Ok(_)) if row.len() > LARGE_BYTES && rows.read_bytes() >= ENTRY_READ_BYTES_MAX => {
            Ok(Outcome::Deferred)
        }
        (Ok(VERSION), Ok(_)) => {
            rows.add_read_bytes(row.len());
            Ok(outcome::decode(&mut reader).map_err(|_| MALFORMED)?)
        }
        _ => Err(MALFORMED.into()),
    }
}
