//! Receipts: the outcomes of commands with an idempotency key (kind 0x30).
//!
//! | key | value |
//! |---|---|
//! | 0x00, party u64 | [`ReceiptTotals`] of one user, with oldest 0; absent without its receipts |
//! | 0x01 | [`ReceiptTotals`]: version 1 u8, count u64, bytes u64, oldest u64; absent without receipts |
//! | 0x02, id u128 | version 1 u8, request u128, outcome (`state/receipt/outcome.rs`); or the latest outcomes of a writer (`state/receipt/writer.rs`) |
//! | 0x03, log time u64, id u128 | party u64; empty if the receipt counts for none |

use bytes::Bytes;

use super::{FormatError, KeyKind};
use crate::wire::FieldReader;

const KIND: u8 = KeyKind::Receipt as u8;
const BY_PARTY: u8 = 0x00;
const BY_ID: u8 = 0x02;
const BY_AGE: u8 = 0x03;

/// Version of the values.
pub(crate) const VERSION: u8 = 1;
/// Takes the place of the version in the receipt of a writer.
pub(crate) const OF_WRITER: u8 = 2;

pub(crate) const MALFORMED: FormatError = FormatError::new("receipt", "is malformed");

/// Key of the [`ReceiptTotals`].
pub const TOTALS_KEY: [u8; 2] = [KIND, 0x01];

/// Key of the totals of one user.
#[must_use]
pub fn party_key(party: u64) -> Bytes {
    [&[KIND, BY_PARTY], &party.to_be_bytes()[..]].concat().into()
}

/// Key of the receipt for the idempotency key `id`.
#[must_use]
pub fn receipt_key(id: u128) -> Bytes {
    [&[KIND, BY_ID], &id.to_be_bytes()[..]].concat().into()
}

/// Key of that receipt in the order of age.
#[must_use]
pub fn receipt_age_key(stored_at_us: u64, id: u128) -> Bytes {
    [&[KIND, BY_AGE], &stored_at_us.to_be_bytes()[..], &id.to_be_bytes()]
        .concat()
        .into()
}

/// The arguments of [`receipt_age_key`].
///
/// # Errors
/// The key is malformed.
pub fn receipt_age_of_key(key: &Bytes) -> Result<(u64, u128), FormatError> {
    let mut reader = FieldReader::new(key, 0..key.len());
    match (reader.array(), reader.u64(), reader.u128(), reader.finish()) {
        (Ok([KIND, BY_AGE]), Ok(stored_at_us), Ok(id), Ok(())) => Ok((stored_at_us, id)),
        _ => Err(MALFORMED),
    }
}

/// A summary of all receipts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ReceiptTotals {
    /// Their number.
    pub count: u64,
    /// The size of their values, bytes.
    pub bytes: u64,
    /// Log time at which the oldest was stored. Scans start there, behind the store's markers of removed rows.
    pub oldest_us: u64,
}

impl ReceiptTotals {
    /// The stored form; `None` without receipts.
    #[must_use]
    pub fn encode(self) -> Option<Bytes> {
        let numbers = [self.count, self.bytes, self.oldest_us].map(u64::to_be_bytes);
        (self.count > 0).then(|| [&[VERSION], numbers.as_flattened()].concat().into())
    }

    /// Decodes the stored form.
    ///
    /// # Errors
    /// It is malformed.
    pub fn parse(value: &Bytes) -> Result<Self, FormatError> {
        let mut reader = FieldReader::new(value, 0..value.len());
        match (reader.u8(), reader.u64(), reader.u64(), reader.u64(), reader.finish()) {
            (Ok(VERSION), Ok(count), Ok(bytes), Ok(oldest_us), Ok(())) => Ok(Self {
                count,
                bytes,
                oldest_us,
            }),
            _ => Err(MALFORMED),
        }
    }
}
