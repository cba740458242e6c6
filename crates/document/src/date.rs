//! The times that conditions read: dates, and Unix time in any unit.

use banyan_api::timestamp::parse_signed_date;
use banyan_core::timestamp::parse_timestamp_us;

use crate::datum::SPELLING_BYTES_MAX;

/// The lengths of a date without separators, alone and with minutes or seconds. No Unix time since 2001 has them.
const COMPACT_DIGITS: [usize; 3] = [8, 12, 14];

/// The time in `text`, microseconds since the Unix epoch. It is negative before 1970, as the zero time of Go and .NET is.
pub(crate) fn time_us(text: &str) -> Option<f64> {
    if COMPACT_DIGITS.contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let unix_us = parse_timestamp_us(text).ok()?.map(|time_us| time_us as f64);
    unix_us.or_else(|| Some(parse_signed_date(text)? as f64))
}

/// Whether `text` begins as `2026-12-01` does, and is short enough for a date.
pub(crate) fn holds_date(text: &str) -> bool {
    let is_like = |(byte, model): (&u8, &u8)| byte == model || byte.is_ascii_digit() && model.is_ascii_digit();
    text.len() <= SPELLING_BYTES_MAX
        && (text.as_bytes().first_chunk::<10>()).is_some_and(|start| start.iter().zip(b"0000-00-00").all(is_like))
}
