//! The receipts of each user.
//!
//! No receipt can give way before its time, because its command could then take effect twice. So receipts have a
//! [reserve](crate::share).

use bytes::Bytes;

use super::{Receipts, writer};
use crate::keyspace::receipt::{OF_WRITER, ReceiptTotals, party_key};
use crate::limits::{RECEIPT_BYTES_MAX, RECEIPTS_MAX};
use crate::share::has_room;
use crate::state::ApplyError;
use crate::state::rows::Rows;

/// The size for which `receipt` counts. That of a writer grows, and counts with its final size from the beginning.
pub(super) fn charged_bytes(receipt: &[u8]) -> u64 {
    match receipt.starts_with(&[OF_WRITER]) {
        true => writer::BYTES_MAX as u64,
        false => receipt.len() as u64,
    }
}

impl Receipts {
    /// Whether a further receipt may be stored for `party`.
    pub(super) fn has_room_for_receipt(&self, rows: &Rows, party: Option<u64>) -> Result<bool, ApplyError> {
        let ReceiptTotals { count, bytes, .. } = self.totals;
        let is_full = count >= RECEIPTS_MAX || bytes >= RECEIPT_BYTES_MAX;
        let Some(party) = party.filter(|_| is_full) else {
            return Ok(!is_full);
        };
        let own = receipts_of(rows, party)?;
        Ok(has_room(own.count, count, RECEIPTS_MAX) && has_room(own.bytes, bytes, RECEIPT_BYTES_MAX))
    }
}

fn receipts_of(rows: &Rows, party: u64) -> Result<ReceiptTotals, ApplyError> {
    let row: Option<Bytes> = rows.get(&party_key(party))?;
    Ok(row.as_ref().map(ReceiptTotals::parse).transpose()?.unwrap_or_default())
}

pub(super) fn change_share(
    rows: &mut Rows,
    party: u64,
    change: impl FnOnce(&mut ReceiptTotals),
) -> Result<(), ApplyError> {
    let old = receipts_of(rows, party)?;
    let mut new = old;
    change(&mut new);
    rows.replace_row(party_key(party), old.encode(), new.encode());
    Ok(())
}
