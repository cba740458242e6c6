//! Writes log lines to standard error, as text or JSON. All fields are [escaped](escape) here, so any of them may contain a
//! client's text.

mod former_targets;

use std::{fmt, io};

use banyan_runtime::escape;
use banyan_settings::LogFormat;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};

/// Writes this process's log to standard error. Only the first call has an effect.
///
/// `filter` was validated with the settings; an invalid one logs from `info` up.
pub fn start(format: LogFormat, filter: &str) {
    let filter = EnvFilter::try_new(former_targets::translate(filter)).unwrap_or_else(|_| EnvFilter::new("info"));
    let builder = tracing_subscriber::fmt().with_env_filter(filter);
    let _already_started = match format {
        LogFormat::Text => builder
            .with_writer(io::stderr)
            .with_ansi(io::IsTerminal::is_terminal(&io::stderr()))
            .fmt_fields(EscapedFields)
            .try_init(),
        LogFormat::Json => builder
            .with_writer(|| EscapedJson)
            .json()
            .flatten_event(true)
            .with_current_span(false)
            .try_init(),
    };
}

/// Formats the message and the fields of an event or span as text.
struct EscapedFields;

impl<'writer> FormatFields<'writer> for EscapedFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'writer>, fields: R) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&escape::in_line(&text))
    }
}

/// Standard error for whole lines of JSON, whose encoder escapes only the characters below U+0020.
struct EscapedJson;

impl io::Write for EscapedJson {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        io::stderr().write_all(escape::in_document(&String::from_utf8_lossy(line)).as_bytes())?;
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}
