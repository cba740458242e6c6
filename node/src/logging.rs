//! Writes log lines to standard error, as text or JSON. All fields are [escaped](escape) here, so any of them may contain a
//! client's text. [Tokens](secrets) are removed from each line.

use std::{fmt, io};

use banyan_runtime::{escape, log_queue, secrets};
use banyan_settings::LogFormat;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};

/// Writes this process's log to standard error. Only the first call has an effect.
///
/// `filter` was validated with the settings; an invalid one logs from `info` up.
pub fn start(format: LogFormat, filter: &str) {
    let filter = EnvFilter::try_new(filter).unwrap_or_else(|_| EnvFilter::new("info"));
    log_queue::start();
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(move || Lines(format));
    let _already_started = match format {
        LogFormat::Text => builder
            .with_ansi(io::IsTerminal::is_terminal(&io::stderr()))
            .fmt_fields(EscapedFields)
            .try_init(),
        LogFormat::Json => builder.json().flatten_event(true).with_current_span(false).try_init(),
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

/// Queues whole lines.
struct Lines(LogFormat);

impl io::Write for Lines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(line);
        let text = secrets::hide(&text);
        match self.0 {
            LogFormat::Text => log_queue::push(text.as_bytes()),
            // Its encoder escapes only the characters below U+0020.
            LogFormat::Json => log_queue::push(escape::in_document(&text).as_bytes()),
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
