//! Prints tables for people, JSON for programs.

use std::io::Write;
use std::path::Path;

use banyan_runtime::escape;
use clap::ValueEnum;
use comfy_table::{ContentArrangement, Table, presets};
use serde::Serialize;

use crate::error::CliError;

/// The header of a column that tables leave out while no row has a value in it.
pub(crate) const TENANT: &str = "TENANT";

/// Output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Columns of text
    Table,
    /// JSON as returned by the node
    Json,
}

/// The output of commands.
pub(crate) struct Output<'a> {
    /// Its format.
    pub(crate) format: Format,
    writer: &'a mut dyn Write,
    is_terminal: bool,
}

impl<'a> Output<'a> {
    /// Creates an output to `writer`.
    pub(crate) fn new(format: Format, writer: &'a mut dyn Write) -> Self {
        Self {
            format,
            writer,
            is_terminal: false,
        }
    }

    /// On a terminal, everything that could control it is escaped. Pipes and files receive the exact bytes.
    pub(crate) const fn on_terminal(self, is_terminal: bool) -> Self {
        Self { is_terminal, ..self }
    }

    /// Writes `page`, whose text is printable. On a terminal it replaces the content of the screen.
    pub(crate) fn replace_screen(&mut self, page: &[u8]) -> Result<(), CliError> {
        let clear: &[u8] = if self.is_terminal { b"\x1b[H\x1b[J" } else { b"" };
        self.writer.write_all(&[clear, page].concat())?;
        Ok(self.writer.flush()?)
    }

    /// An output of the same format to another writer.
    pub(crate) fn redirected<'b>(&self, writer: &'b mut dyn Write) -> Output<'b> {
        Output::new(self.format, writer)
    }

    /// Whether the format is JSON.
    pub(crate) fn is_json(&self) -> bool {
        self.format == Format::Json
    }

    /// Prints a value as one JSON document, with line breaks.
    pub(crate) fn json<T: Serialize>(&mut self, value: &T) -> Result<(), CliError> {
        self.line(&serde_json::to_string_pretty(value)?)
    }

    /// Prints a line of text and flushes it.
    pub(crate) fn line(&mut self, text: &str) -> Result<(), CliError> {
        self.write_escaped(text.as_bytes())?;
        self.writer.write_all(b"\n")?;
        Ok(self.writer.flush()?)
    }

    /// Prints bytes; unchanged, except on a terminal.
    pub(crate) fn bytes(&mut self, bytes: &[u8]) -> Result<(), CliError> {
        self.write_escaped(bytes)?;
        Ok(self.writer.flush()?)
    }

    fn write_escaped(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        if !self.is_terminal {
            return self.writer.write_all(bytes);
        }
        for chunk in bytes.utf8_chunks() {
            let text = chunk.valid().replace("\r\n", "\n");
            write!(
                self.writer,
                "{}{}",
                escape::in_document(&text),
                chunk.invalid().escape_ascii()
            )?;
        }
        Ok(())
    }

    /// Prints a table.
    #[expect(clippy::needless_pass_by_value, reason = "callers collect the rows for this call")]
    pub(crate) fn table<const N: usize>(&mut self, header: [&str; N], rows: Vec<[String; N]>) -> Result<(), CliError> {
        self.table_of(&header, &rows)
    }

    /// Prints a table whose columns depend on its data. Each row is as long as `header`.
    pub(crate) fn table_of(&mut self, header: &[&str], rows: &[impl AsRef<[String]>]) -> Result<(), CliError> {
        let rows = Vec::from_iter(rows.iter().map(AsRef::as_ref));
        let is_shown = |column: &usize| header[*column] != TENANT || rows.iter().any(|row| row[*column] != "-");
        let columns = Vec::from_iter((0..header.len()).filter(is_shown));
        let mut table = Table::new();
        table
            .load_style(presets::NOTHING)
            .set_content_arrangement(ContentArrangement::Disabled);
        table.set_header(columns.iter().map(|column| header[*column]));
        for row in &rows {
            table.add_row(columns.iter().map(|column| printable(&row[*column])));
        }
        // Columns are padded on both sides, which a line of text does not need.
        for line in table.lines() {
            self.line(line.trim_end().strip_prefix(' ').unwrap_or(line.trim_end()))?;
        }
        Ok(())
    }
}

/// As [`Output::bytes`].
impl Write for Output<'_> {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.write_escaped(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        self.writer.flush()
    }
}

/// Escapes control characters, which could change the state of a terminal.
pub(crate) fn printable(text: &str) -> String {
    escape::in_line(text).into_owned()
}

/// Shortens to `count` characters and marks a cut with `…`.
pub(crate) fn shorten(text: &str, count: usize) -> String {
    if text.chars().count() <= count {
        return text.to_owned();
    }
    text.chars().take(count.saturating_sub(1)).chain(['…']).collect()
}

/// Formats an optional value.
pub(crate) fn or_dash<T: ToString>(value: Option<T>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// Formats a count with thousands separators.
pub(crate) fn count_text(count: u64) -> String {
    let digits = count.to_string();
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats a count with its noun: `no rows`, `1 row`, `1,000 rows`.
pub(crate) fn counted(count: u64, noun: &str) -> String {
    match count {
        0 => format!("no {noun}s"),
        1 => format!("1 {noun}"),
        _ => format!("{} {noun}s", count_text(count)),
    }
}

/// Formats bytes in a suitable unit.
pub(crate) fn bytes_text(bytes: u64) -> String {
    const UNITS: [&str; 4] = ["KiB", "MiB", "GiB", "TiB"];
    if bytes < 1024 {
        return format!("{bytes} B");
    }
    let mut value = bytes as f64 / 1024.0;
    let mut unit = UNITS[0];
    for next in &UNITS[1..] {
        if value < 1024.0 {
            break;
        }
        (value, unit) = (value / 1024.0, next);
    }
    format!("{value:.1} {unit}")
}

/// Parses `500K`, `32M`, `1G` or a plain number of bytes.
pub(crate) fn parse_bytes(text: &str) -> Result<u64, String> {
    banyan_settings::parse_bytes(text)
        .ok_or_else(|| format!("`{text}` is not a size: write 500K, 32M, 1G or a plain number"))
}

/// Formats seconds with the two largest units.
pub(crate) fn duration(seconds: u64) -> String {
    let units = [("d", 86_400), ("h", 3_600), ("m", 60), ("s", 1)];
    let mut left = seconds;
    let mut parts = Vec::new();
    for (unit, length) in units {
        if left >= length {
            parts.push(format!("{}{unit}", left / length));
            left %= length;
        }
    }
    parts.truncate(2);
    match parts.is_empty() {
        true => "0s".to_owned(),
        false => parts.join(" "),
    }
}

#[cfg(test)]
pub(crate) fn printed(format: Format, print: impl FnOnce(&mut Output<'_>) -> Result<(), CliError>) -> String {
    let mut bytes = Vec::new();
    print(&mut Output::new(format, &mut bytes)).unwrap();
    String::from_utf8(bytes).unwrap()
}

/// Whether `path` is `-`, a pipe, a device, or a link such as `/dev/stdout`. A file must never take the place of these.
pub(crate) fn is_stream(path: &Path) -> bool {
    let is_special = path.metadata().is_ok_and(|found| !found.is_file() && !found.is_dir());
    let is_descriptor = path.is_symlink()
        && path
            .parent()
            .is_some_and(|folder| folder == Path::new("/dev") || folder == Path::new("/dev/fd"));
    path == Path::new("-") || is_special || is_descriptor
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_are_columns_without_frame() {
        let text = printed(Format::Table, |output| {
            output.table(
                ["TOPIC", "REVISION"],
                vec![["a/b".into(), "7".into()], ["long/topic".into(), "12".into()]],
            )
        });
        assert_eq!(text, "TOPIC       REVISION\na/b         7\nlong/topic  12\n");
    }

    #[test]
    fn control_characters_do_not_reach_the_terminal() {
        assert_eq!(printable("a\x1b[2J\nß\u{9b}"), "a\\u{1b}[2J\\nß\\u{9b}");
    }

    #[test]
    fn numbers_for_people() {
        assert_eq!(
            [0, 999, 1_000, 1_234_567].map(count_text),
            ["0", "999", "1,000", "1,234,567"]
        );
        let texts = [0, 1_023, 1_024, 1_572_864, 5 << 30].map(bytes_text);
        assert_eq!(texts, ["0 B", "1023 B", "1.0 KiB", "1.5 MiB", "5.0 GiB"]);
        assert_eq!(
            ["0", "10", "2K", "3MiB", "1g"].map(|text| parse_bytes(text).unwrap()),
            [0, 10, 2048, 3 << 20, 1 << 30]
        );
        assert!(
            ["", "K", "1X", "-1", "99999999999G", "ä"]
                .iter()
                .all(|text| parse_bytes(text).is_err())
        );
        let times = [0, 59, 61, 7_200, 90_061].map(duration);
        assert_eq!(times, ["0s", "59s", "1m 1s", "2h", "1d 1h"]);
    }

    #[test]
    fn long_values_are_cut() {
        assert_eq!(shorten("12345", 5), "12345");
        assert_eq!(shorten("123456", 5), "1234…");
    }
}
