//! Removes the simple fields that nobody reads from the text of a JSON object. For a device with many readings in one topic, that is
//! several times faster than letting the parser skip them.
//!
//! It removes only fields that it has checked completely, and copies all else. So the result is valid exactly if the original is.

/// A number without an exponent fits into a double if it has at most this many digits before its point.
const DIGITS_MAX: usize = 300;

/// `json` without its simple fields that are not `is_read`; `None` if it does not begin as an object.
pub(crate) fn thinned(json: &str, is_read: impl Fn(&str) -> bool) -> Option<String> {
    let bytes = json.as_bytes();
    let mut at = Some(blanks(bytes, 0) + 1).filter(|at| bytes.get(at - 1) == Some(&b'{'))?;
    let (mut kept, mut copied_to) = (String::with_capacity(128), 0);
    loop {
        at = match simple_field(json, at) {
            // A field must follow, or else its comma would be missed as an error.
            Some((name, end)) if !is_read(name) && bytes.get(blanks(bytes, end)) == Some(&b'"') => {
                if copied_to < at {
                    kept.push_str(json.get(copied_to..at)?);
                }
                copied_to = end;
                end
            }
            Some((_, end)) => end,
            None if let Some(end) = any_field(bytes, at) => end,
            None => break,
        };
    }
    kept.push_str(json.get(copied_to..)?);
    Some(kept)
}

/// The name of the field at `at` and the place after its comma, if it has no escapes and a simple value.
fn simple_field(json: &str, at: usize) -> Option<(&str, usize)> {
    let bytes = json.as_bytes();
    let after = |at, expected| {
        Some(blanks(bytes, at))
            .filter(|at| bytes.get(*at) == Some(&expected))
            .map(|at| at + 1)
    };
    let name_at = after(at, b'"')?;
    let name_end = plain_string(bytes, name_at)?;
    let value_at = blanks(bytes, after(name_end + 1, b':')?);
    let value_end = match bytes.get(value_at..)? {
        [b'"', ..] => plain_string(bytes, value_at + 1)? + 1,
        [b't', b'r', b'u', b'e', ..] | [b'n', b'u', b'l', b'l', ..] => value_at + 4,
        [b'f', b'a', b'l', b's', b'e', ..] => value_at + 5,
        [b'-', ..] => decimal(bytes, value_at + 1)?,
        _ => decimal(bytes, value_at)?,
    };
    Some((json.get(name_at..name_end)?, after(value_end, b',')?))
}

/// The place after the comma that ends the field at `at`; `None` for the last field.
fn any_field(bytes: &[u8], mut at: usize) -> Option<usize> {
    let (mut depth, mut is_in_string) = (0_usize, false);
    loop {
        match (bytes.get(at)?, is_in_string) {
            (b'"', _) => is_in_string = !is_in_string,
            (b'\\', true) => at += 1,
            (b'[' | b'{', false) => depth += 1,
            (b']' | b'}', false) => depth = depth.checked_sub(1)?,
            (b',', false) if depth == 0 => return Some(at + 1),
            _ => {}
        }
        at += 1;
    }
}

/// The place of the quote that ends a string without escapes.
fn plain_string(bytes: &[u8], at: usize) -> Option<usize> {
    let end = skip(bytes, at, |byte| byte >= b' ' && byte != b'"' && byte != b'\\');
    (bytes.get(end) == Some(&b'"')).then_some(end)
}

/// The end of a number without a sign and an exponent.
fn decimal(bytes: &[u8], at: usize) -> Option<usize> {
    let digits = |at| Some(skip(bytes, at, |byte| byte.is_ascii_digit())).filter(|end| *end > at);
    let end = digits(at).filter(|end| end - at == 1 || end - at <= DIGITS_MAX && bytes.get(at) != Some(&b'0'))?;
    if bytes.get(end) == Some(&b'.') {
        digits(end + 1)
    } else {
        Some(end)
    }
}

fn blanks(bytes: &[u8], at: usize) -> usize {
    skip(bytes, at, |byte| matches!(byte, b' ' | b'\n' | b'\r' | b'\t'))
}

/// The first place from `at` on whose byte is not `is_skipped`.
#[inline]
fn skip(bytes: &[u8], at: usize, is_skipped: impl Fn(u8) -> bool) -> usize {
    let rest = bytes.get(at..).unwrap_or_default();
    at + rest.iter().position(|byte| !is_skipped(*byte)).unwrap_or(rest.len())
}
