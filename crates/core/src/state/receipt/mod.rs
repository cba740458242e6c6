//! Commands with an idempotency key take effect once: their outcome is stored as a receipt, which repetitions get.
//!
//! A receipt is written by the same log entry as the effects of its command, so no crash or failover separates them.

mod outcome;
mod shares;
mod writer;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;

use self::shares::charged_bytes;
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

/// Only receipts of transactions are larger, bytes.
const LARGE_BYTES: usize = 256;

/// Reads the totals when a state is opened.
pub(super) fn read_totals(snapshot: &dyn StoreSnapshot) -> Result<ReceiptTotals, OpenError> {
    let row = snapshot.get(&TOTALS_KEY)?;
    Ok(row.as_ref().map(ReceiptTotals::parse).transpose()?.unwrap_or_default())
}

impl State {
    /// Runs `apply`, unless `key` has a receipt already or there is no room for one.
    pub(super) fn apply_once(
        &mut self,
        key: &RequestKey,
        apply: impl FnOnce(&mut Self) -> Result<Outcome, ApplyError>,
    ) -> Result<Outcome, ApplyError> {
        let old = self.rows.get(&receipt_key(key.id))?;
        let known = match (&old, key.number) {
            (None, _) => (!self.has_room_for_receipt(key.party)?).then_some(Outcome::TooManyKeys),
            (Some(row), number) if number.is_some() != row.starts_with(&[OF_WRITER]) => Some(Outcome::KeyReused),
            (Some(row), Some(number)) => writer::outcome_in(row, number.get(), key.request).map_err(|_| MALFORMED)?,
            (Some(row), None) => Some(self.outcome_in(row, key)?),
        };
        if let Some(outcome) = known {
            return Ok(outcome);
        }
        let outcome = apply(self)?;
        self.store_receipt(key, old, &outcome)?;
        Ok(outcome)
    }

    fn outcome_in(&mut self, row: &Bytes, key: &RequestKey) -> Result<Outcome, ApplyError> {
        let mut reader = FieldReader::new(row, 0..row.len());
        match (reader.u8(), reader.u128()) {
            (Ok(VERSION), Ok(request)) if request != key.request => Ok(Outcome::KeyReused),
            (Ok(VERSION), Ok(_)) if row.len() > LARGE_BYTES && self.rows.read_bytes() >= ENTRY_READ_BYTES_MAX => {
                Ok(Outcome::Deferred)
            }
            (Ok(VERSION), Ok(_)) => {
                self.rows.add_read_bytes(row.len());
                Ok(outcome::decode(&mut reader).map_err(|_| MALFORMED)?)
            }
            _ => Err(MALFORMED.into()),
        }
    }

    /// Stores the receipt for `key`, unless `outcome` leaves the request undecided.
    fn store_receipt(&mut self, key: &RequestKey, old: Option<Bytes>, outcome: &Outcome) -> Result<(), ApplyError> {
        let (now_us, totals) = (self.rows.log_time_us(), self.receipts);
        let row = if let Some(number) = key.number {
            writer::extended(old.as_ref(), now_us, number.get(), key.request, outcome)
        } else {
            let mut row = [&[VERSION], &key.request.to_be_bytes()[..]].concat();
            outcome::encode(outcome, &mut row).map(|()| row)
        };
        let Some(row) = row else { return Ok(()) };
        self.set_totals(ReceiptTotals {
            count: totals.count + u64::from(old.is_none()),
            bytes: totals.bytes + row.len() as u64 - old.as_ref().map_or(0, Bytes::len) as u64,
            oldest_us: if totals.count == 0 { now_us } else { totals.oldest_us },
        });
        if old.is_none() {
            let party = key.party.into_iter().flat_map(u64::to_be_bytes).collect();
            self.rows
                .replace_row(receipt_age_key(now_us, key.id), None, Some(party));
            if let Some(party) = key.party {
                self.change_share(party, |own| {
                    (own.count, own.bytes) = (own.count + 1, own.bytes + charged_bytes(&row));
                })?;
            }
        }
        self.rows.replace_row(receipt_key(key.id), old, Some(row.into()));
        Ok(())
    }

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
        } = self.receipts;
        let is_room_short = count > RECEIPTS_MAX / 10 * 9 || bytes > RECEIPT_BYTES_MAX / 10 * 9;
        let is_trusted = is_room_short || steady_for >= Duration::from_micros(RECEIPT_AGE_US);
        count > 0 && is_trusted && now_us.saturating_sub(oldest_us) >= RECEIPT_AGE_US
    }

    /// Drops up to `limit` receipts that are old enough, oldest first. That of an active writer moves to the end of this order instead,
    /// which spares each of its messages the move.
    pub(super) fn drop_receipts(&mut self, limit: u32) -> Result<(), ApplyError> {
        let (old, mut left) = (self.receipts, self.receipts);
        let (lower, (_, upper)) = (receipt_age_key(old.oldest_us, 0), KeyKind::Receipt.range());
        let snapshot = self.rows.layer().settled_snapshot();
        let now_us = self.rows.log_time_us();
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
            self.rows.replace_row(age_key, Some(party.clone()), None);
            if writer::used_at_us(&receipt).is_some_and(is_recent) {
                self.rows
                    .replace_row(receipt_age_key(now_us, id), None, Some(Bytes::copy_from_slice(&party)));
                continue;
            }
            if let Some(party) = party.first_chunk() {
                let (count, bytes) = dropped.entry(u64::from_be_bytes(*party)).or_default();
                (*count, *bytes) = (*count + 1, *bytes + charged_bytes(&receipt));
            }
            left.count -= 1;
            left.bytes -= receipt.len() as u64;
            self.rows.replace_row(key, Some(receipt), None);
        }
        for (party, (count, bytes)) in dropped {
            self.change_share(party, |own| {
                (own.count, own.bytes) = (own.count - count, own.bytes - bytes);
            })?;
        }
        self.set_totals(left);
        Ok(())
    }

    /// Keeps `oldest_us` a lower bound, also for the receipts to come.
    pub(super) fn reset_time_of_receipts(&mut self) {
        let oldest_us = self.receipts.oldest_us.min(self.rows.log_time_us());
        self.set_totals(ReceiptTotals {
            oldest_us,
            ..self.receipts
        });
    }

    fn set_totals(&mut self, totals: ReceiptTotals) {
        let old = std::mem::replace(&mut self.receipts, totals);
        if old != totals {
            self.rows
                .replace_row(Bytes::from_static(&TOTALS_KEY), old.encode(), totals.encode());
        }
    }
}
