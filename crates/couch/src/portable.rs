//! RFC 8259 lets a parser refuse unpaired surrogates (section 8.2) and large numbers (section 6). CouchDB does, and for the whole response
//! that contains one, so no document may.

use crate::Invalid;

/// Powers of ten that CouchDB accepts with any digits before them.
const EXPONENTS: std::ops::RangeInclusive<i32> = -9999..=308;

/// Checks that every parser accepts `json`, whose syntax is valid.
///
/// # Errors
/// It contains an unpaired surrogate, or a number beyond the range of a double.
pub fn check_portable(json: &str) -> Result<(), Invalid> {
    let mut rest = json;
    while let Some((_, token)) = rest
        .find(|one: char| one == '"' || one.is_ascii_digit())
        .map(|at| rest.split_at(at))
    {
        rest = match token.strip_prefix('"') {
            Some(string) => after_string(string).ok_or_else(|| {
                Invalid::form("a string contains half of a surrogate pair; do not cut text within a character")
            })?,
            None => after_number(token)
                .ok_or_else(|| Invalid::form("a number is beyond the range of a double; write it as a string"))?,
        };
    }
    Ok(())
}

/// `text` follows an opening quote.
fn after_string(mut text: &str) -> Option<&str> {
    let unit_at = |text: &str| u16::from_str_radix(text.strip_prefix("\\u")?.get(..4)?, 16).ok();
    loop {
        text = text.get(memchr::memchr2(b'"', b'\\', text.as_bytes())?..)?;
        let length = match unit_at(text) {
            None if text.starts_with('"') => return text.get(1..),
            Some(0xD800..0xDC00) if matches!(unit_at(text.get(6..)?), Some(0xDC00..0xE000)) => 12,
            Some(0xD800..0xE000) => return None,
            _ => 2,
        };
        text = text.get(length..)?;
    }
}

fn after_number(text: &str) -> Option<&str> {
    let end = text.find(|one| !matches!(one, '0'..='9' | '.' | 'e' | 'E' | '+' | '-'));
    let (number, rest) = text.split_at(end.unwrap_or(text.len()));
    let is_finite = |number: &str| number.parse().is_ok_and(f64::is_finite);
    let is_portable = match number.split_once(['e', 'E']) {
        Some((digits, exponent)) => {
            exponent.parse().is_ok_and(|exponent| EXPONENTS.contains(&exponent))
                && is_finite(digits)
                && is_finite(number)
        }
        None => number.len() <= f64::MAX_10_EXP as usize || is_finite(number),
    };
    is_portable.then_some(rest)
}
