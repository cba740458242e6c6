//! Opens a file or standard input, and recognizes its format.

use std::fs::File;
use std::io::{self, BufRead, Cursor, IsTerminal, Read};
use std::path::Path;

use banyan_core::limits::PACKET_BYTES_LIMIT;
use banyan_runtime::files::text;
use serde::de::IgnoredAny;

use crate::cell::TOPIC;
use crate::error::CliError;

/// Longest text of one value: JSON needs up to six bytes for one of the largest record.
pub(super) const TEXT_BYTES_MAX: u64 = 7 * PACKET_BYTES_LIMIT as u64;
/// Part of the input from which its layout is determined, bytes.
const SAMPLE_BYTES: u64 = 1024 * 1024;
/// It also begins later lines if files were joined.
pub(super) const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

const WORKBOOK: &str = "it is a workbook; save its sheet as CSV and import that. In Excel: File, Save As, CSV UTF-8. In \
    LibreOffice: File, Save As, Text CSV";

/// The input of an import.
pub(super) struct Input {
    pub(super) reader: Box<dyn BufRead>,
    /// Whether these are not the bytes of the file, which is compressed or UTF-16.
    pub(super) is_converted: bool,
    /// Whether it is JSON with another layout than one object per line.
    pub(super) is_stream: bool,
    /// Whether it begins with an object, or with an array of objects.
    pub(super) is_json: bool,
    /// Whether its name or its first line is that of a table.
    pub(super) is_table: bool,
    /// Whether it is a backup of a cluster.
    pub(super) is_snapshot: bool,
}

impl Input {
    /// Opens a file, or standard input for `None`.
    pub(super) fn open(path: Option<&Path>) -> Result<Self, CliError> {
        let name = path.unwrap_or(Path::new("standard input")).display().to_string();
        let refused = |reason: &dyn std::fmt::Display| CliError::Usage(format!("{name}: {reason}"));
        let lower = name.to_lowercase();
        let extension = lower.trim_end_matches(".gz").rsplit('.').next();
        let input = match path {
            Some(path) => text::open(File::open(path).map_err(|error| refused(&error))?),
            None if io::stdin().is_terminal() => return Err(refused(&"it is a terminal; name a file or a broker")),
            None => text::open(io::stdin().lock()),
        };
        let mut input = input.map_err(|error| match extension {
            Some("xlsx" | "xlsm" | "xlsb" | "ods" | "numbers") => refused(&WORKBOOK),
            _ => refused(&error),
        })?;
        let mut sample = Vec::new();
        let is_stream = is_stream(&mut input.reader, &mut sample).map_err(|error| refused(&error))?;
        // The signature of `.xls`.
        if sample.starts_with(b"\xd0\xcf\x11\xe0") {
            return Err(refused(&WORKBOOK));
        }
        let is_json = matches!(sample.trim_ascii_start(), [b'{' | b'[', ..]);
        let first_cell = sample
            .split(|byte| b",;\t\"".contains(byte))
            .find(|cell| !cell.is_empty());
        let begins_with_topic = first_cell.is_some_and(|cell| cell.trim_ascii().eq_ignore_ascii_case(TOPIC.as_bytes()));
        Ok(Self {
            is_table: !is_json && (begins_with_topic || matches!(extension, Some("csv" | "tsv"))),
            is_json: match sample.trim_ascii_start() {
                [b'[', rest @ ..] => matches!(rest.trim_ascii_start(), [] | [b'{' | b']', ..]),
                _ => is_json,
            },
            is_snapshot: sample.starts_with(b"banyan\0S"),
            reader: Box::new(Cursor::new(sample).chain(input.reader)),
            is_converted: input.is_converted,
            is_stream,
        })
    }
}

/// Whether the beginning of the input is JSON with another layout than one object per line. Appends what it reads to `sample`.
fn is_stream(reader: &mut impl BufRead, sample: &mut Vec<u8>) -> io::Result<bool> {
    let mut reader = reader.take(SAMPLE_BYTES);
    let mut next_line = || -> io::Result<Vec<u8>> {
        let start = sample.len();
        while reader.read_until(b'\n', sample)? > 0 && sample[start..].trim_ascii().is_empty() {}
        Ok(sample[start..].trim_ascii().to_vec())
    };
    let first = next_line()?;
    if !first.starts_with(b"{") {
        return Ok(first.starts_with(b"["));
    }
    let mut values = serde_json::Deserializer::from_slice(&first).into_iter::<IgnoredAny>();
    Ok(match values.next() {
        Some(Ok(_)) => matches!(first[values.byte_offset()..].trim_ascii(), [b'{' | b',', ..]),
        // An object that continues in the next line, and not a line that is cut off.
        Some(Err(error)) if error.is_eof() => matches!(next_line()?[..], [b'"' | b'}' | b',', ..]),
        _ => false,
    })
}
