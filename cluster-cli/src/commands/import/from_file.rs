//! Imports a file, records the progress, and detects an export that lacks lines.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

use serde::Deserialize;
use xxhash_rust::xxh3::xxh3_64;

use super::Import;
use super::input::Input;
use super::json_rows::JsonRows;
use super::lines::Lines;
use super::revisions::Revisions;
use super::snapshot::Snapshot;
use super::source::{FormatReader, Item, Position};
use super::summary::Summary;
use super::table::Table;
use super::tree::Tree;
use super::writer::Writer;
use crate::checkpoint::{Checkpoint, with_suffix};
use crate::complain;
use crate::error::CliError;
use crate::output::or_dash;
use crate::progress::ProgressLine;

/// Interval at which the progress is recorded.
const CHECKPOINT_INTERVAL: Duration = Duration::from_millis(500);

/// The recorded progress: a [`Position::count`], and the results up to it. Earlier versions record no revisions.
#[derive(Deserialize)]
struct Progress(u64, Summary, #[serde(default)] Revisions);

/// Imports `input`, which comes from `path` or standard input.
pub(super) fn import(
    input: Input,
    path: Option<&Path>,
    options: &Import,
    mut writer: Writer<'_>,
) -> Result<Summary, CliError> {
    let file = path
        .and_then(|path| path.metadata().ok())
        .filter(std::fs::Metadata::is_file);
    let mut checkpoint = path
        .zip(file.as_ref())
        .filter(|_| !options.dry_run)
        .map(|(path, file)| {
            let mut job = format!(
                "{} bytes modified at {}.{:09}, cluster {}, filter {}, overwrite {}, if-absent {}",
                file.len(),
                file.mtime(),
                file.mtime_nsec(),
                or_dash(writer.target.cluster_id.as_ref()),
                or_dash(options.filter.as_ref()),
                options.overwrite,
                options.if_absent
            );
            if options.names_format() {
                let format = format!("{:?} {:?}", options.table, options.tree);
                job += &format!(
                    ", digest of the options for tables and trees {:016x}",
                    xxh3_64(format.as_bytes())
                );
            }
            Checkpoint::new(with_suffix(path, ".import-progress"), job)
        });
    let size = file.filter(|_| !input.is_converted).map(|file| file.len());
    let mut source = open(input, options, &mut writer.summary)?;
    let mut done = 0;
    if options.resume
        && let Some(checkpoint) = &checkpoint
        && let Some(progress) = checkpoint.load()?
    {
        Progress(done, writer.summary, writer.written) = progress;
        complain(&format_args!("resuming after {} {done}", source.unit()));
    }
    let missing = copy(&mut *source, size, done, &mut checkpoint, &mut writer).inspect_err(|_| {
        let advice = if checkpoint.is_some() {
            "add --resume to continue it"
        } else {
            "it is safe to repeat"
        };
        complain(&format_args!("the import stopped at {}; {advice}", source.place()));
    })?;
    if let Some(checkpoint) = checkpoint {
        checkpoint.remove();
    }
    let advise = |reason| format!("{reason}: export again, or accept the input with --partial");
    let changed = writer.changed.failure(writer.summary.changed);
    let failures = missing
        .filter(|_| !options.partial)
        .map(advise)
        .into_iter()
        .chain(changed);
    writer.summary.incomplete = failures.reduce(|first, second| format!("{first}; {second}"));
    Ok(writer.summary)
}

/// Selects the reader for the format of `input`.
fn open(input: Input, options: &Import, summary: &mut Summary) -> Result<Box<dyn FormatReader>, CliError> {
    if input.is_snapshot {
        if options.filter.is_none() || options.names_format() {
            let text = "the source is a snapshot: select the values to copy from it with --filter alone, or make a new cluster of all of it \
                        with `banyanctl snapshot restore`";
            return Err(CliError::Usage(text.to_owned()));
        }
        return Ok(Box::new(Snapshot::open(input.reader)?));
    }
    if !input.is_table && !options.names_format() {
        return Ok(Box::new(Lines::new(input)));
    }
    summary.first_values = options.dry_run.then(Vec::new);
    if let Some(depth) = options.tree.depth {
        return Ok(Box::new(Tree::open(input.reader, depth, options.tree.prefix.as_ref())?));
    }
    if input.is_json {
        return Ok(Box::new(JsonRows::open(input, &options.table)?));
    }
    let table = Table::open(input.reader, &options.table)?;
    if options.dry_run {
        summary.columns = table.columns();
    }
    Ok(Box::new(table))
}

/// Writes the values after the position `done`. Returns the evidence of missing lines, if any.
fn copy(
    source: &mut dyn FormatReader,
    size: Option<u64>,
    done: u64,
    checkpoint: &mut Option<Checkpoint>,
    writer: &mut Writer<'_>,
) -> Result<Option<String>, CliError> {
    let mut completeness = Completeness::default();
    let mut progress = ProgressLine::new("bytes");
    let mut saved_at = Instant::now();
    while let Some(item) = source.next()? {
        let Position { number, count, bytes } = source.position();
        completeness.record(&item, number);
        progress.show(bytes, size, bytes);
        match item {
            _ if count <= done => continue,
            Item::Value { value: Ok(value), .. } => writer.add(Some(source.place()), value)?,
            Item::Value { value: Err(reason), .. } => writer.reject(&source.place(), &reason),
            Item::Omitted(parts) => {
                if writer.summary.omitted == 0 {
                    complain(&format_args!("{}: {parts} are omitted, here and below", source.place()));
                }
                writer.summary.omitted += 1;
            }
            Item::End(_) => {}
        }
        if saved_at.elapsed() >= CHECKPOINT_INTERVAL {
            writer.flush()?;
            if let Some(Err(error)) = checkpoint
                .as_ref()
                .map(|file| file.save(&(count, &writer.summary, &writer.written)))
            {
                complain(&format_args!(
                    "warning: cannot record the progress for --resume beside the file: {error}"
                ));
                *checkpoint = None;
            }
            saved_at = Instant::now();
        }
    }
    writer.flush()?;
    completeness.needs_end |= source.is_cut_off();
    Ok(completeness.missing())
}

/// Compares the lines of one or more exports with their end lines.
#[derive(Default)]
struct Completeness {
    last_line: u64,
    /// Values since the last end line.
    count: u64,
    needs_end: bool,
    mismatch: Option<String>,
}

impl Completeness {
    fn record(&mut self, item: &Item, number: u64) {
        self.last_line = number;
        match item {
            Item::Value { is_listed, .. } => {
                self.count += 1;
                self.needs_end |= is_listed;
            }
            Item::Omitted(_) => {}
            Item::End(end) => {
                let found = std::mem::take(&mut self.count);
                if let Some(count) = end.count.filter(|count| *count != found) {
                    self.mismatch = Some(format!(
                        "line {number} ends an export of {count} values, but {found} precede it"
                    ));
                }
                self.needs_end = end.next.is_some();
            }
        }
    }

    fn missing(self) -> Option<String> {
        match self.last_line {
            0 => Some("the input is empty".to_owned()),
            line if self.needs_end => Some(format!("the export is truncated after line {line}")),
            _ => self.mismatch,
        }
    }
}
