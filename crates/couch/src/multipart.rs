//! Locates the parts of a `multipart/related` request (RFC 2046 §5.1): a document, then the attachments that it marks with `follows`.

use std::io::{self, BufRead, Read};
use std::ops::Range;

use crate::ATTACHMENTS_MAX;

/// Longer lines are read in several steps, and are no delimiters.
const LINE_BYTES_MAX: u64 = 64 * 1024;

/// The boundary in a `Content-Type`; `None` unless that is `multipart/related`.
#[must_use]
pub fn boundary(content_type: &str) -> Option<&str> {
    let mut fields = content_type.split(';').map(str::trim);
    fields
        .next()
        .filter(|kind| kind.eq_ignore_ascii_case("multipart/related"))?;
    let mut parameters = fields.filter_map(|field| field.split_once('='));
    let (_, value) = parameters.find(|(name, _)| name.eq_ignore_ascii_case("boundary"))?;
    Some(value.trim_matches('"'))
}

/// The positions of the parts' bodies in `request`. Their headers are ignored, as in CouchDB.
///
/// # Errors
/// [`io::ErrorKind::InvalidData`] if the last delimiter is missing, or there are too many parts.
pub fn bodies(mut request: impl BufRead, boundary: &str) -> io::Result<Vec<Range<u64>>> {
    let delimiter = format!("--{boundary}");
    let (mut bodies, mut line) = (Vec::new(), Vec::new());
    let (mut position, mut last_bytes) = (0_u64, *b"\r\n");
    let (mut is_in_part, mut start) = (false, None);
    while bodies.len() <= ATTACHMENTS_MAX && (&mut request).take(LINE_BYTES_MAX).read_until(b'\n', &mut line)? > 0 {
        if last_bytes == *b"\r\n" {
            let rest = line.trim_ascii_end().strip_prefix(delimiter.as_bytes());
            if let Some(rest @ (b"" | b"--")) = rest {
                // The line break before a delimiter belongs to it.
                let end = position.saturating_sub(2);
                bodies.extend(is_in_part.then(|| start.unwrap_or(end).min(end)..end));
                if !rest.is_empty() {
                    return Ok(bodies);
                }
                (is_in_part, start) = (true, None);
            } else if line == b"\r\n" {
                start.get_or_insert(position + 2);
            }
        }
        position += line.len() as u64;
        for byte in line.iter().skip(line.len().saturating_sub(2)) {
            last_bytes = [last_bytes[1], *byte];
        }
        line.clear();
    }
    let text = format!(
        "a multipart body has a document, at most {ATTACHMENTS_MAX} attachments, and ends with `{delimiter}--`"
    );
    Err(io::Error::new(io::ErrorKind::InvalidData, text))
}
