//! `banyanctl export`: one record per line, and a last line with their count; or a table or a tree.

mod file;
mod format;
mod pages;
mod table;
mod tree;

use std::io::{IsTerminal, Write};
use std::path::PathBuf;

use banyan_api::cluster::ClusterStatus;
use banyan_api::list::ListEnd;
use banyan_core::topic::TopicFilter;
use clap::Args;
use clap::builder::ArgPredicate;
use serde::{Deserialize, Serialize};

use self::file::PartialFile;
use self::format::FileFormat;
use self::pages::{Pages, Position};
pub(super) use self::tree::OWN_VALUE_KEY;
use super::ReadOptions;
use super::history::{AsOf, fail_if_partial};
use crate::client::{Call, Client, Retrying};
use crate::complain;
use crate::error::CliError;
use crate::output::{Output, bytes_text, count_text};
use crate::pace::{Pace, parse_rate};
use crate::progress::ProgressLine;

/// Records per request, and per sync of the file.
const PAGE_RECORDS: usize = 2_000;

/// Arguments of `export`.
#[derive(Debug, Args)]
pub(crate) struct Export {
    /// The file to create; if it is - or omitted, standard output
    file: Option<PathBuf>,
    /// The format; by default ndjson, whatever the name of the file
    #[arg(long, value_enum, default_value_if("depth", ArgPredicate::IsPresent, "tree"))]
    format: Option<FileFormat>,
    /// Write a tree from which `import --depth N` restores the same topics
    #[arg(long, value_name = "N")]
    depth: Option<u8>,
    /// Only topics that match this topic filter
    #[arg(long, default_value = "#")]
    filter: TopicFilter,
    /// Read at most this many values per second
    #[arg(long, value_name = "N/s", value_parser = parse_rate)]
    rate: Option<u32>,
    /// Continue an interrupted export to this file, if there is one
    #[arg(long)]
    resume: bool,
    /// Replace the file if it exists
    #[arg(long, requires = "file")]
    overwrite: bool,
    #[command(flatten)]
    pub(super) moment: AsOf,
    #[command(flatten)]
    read: ReadOptions,
}

/// The part of an export that is written.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Progress {
    position: Position,
    count: u64,
    bytes: u64,
}

impl Export {
    /// Exports; prints a summary unless the values go to standard output.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        if self.depth.is_some() && self.format != Some(FileFormat::Tree) {
            return Err(CliError::Usage(
                "--depth applies only to a tree: omit it, or write --format tree".to_owned(),
            ));
        }
        let Some(path) = self.file.as_ref().filter(|path| path.as_os_str() != "-") else {
            return self.print(client, output);
        };
        let (mut file, mut progress) = PartialFile::open(path, cluster_id(client)?, self)?;
        if let Err(error) = self.copy(client, &mut progress, true, |lines, progress| {
            file.append(lines, progress)
        }) {
            match progress.count {
                0 => file.discard(),
                _ => complain(&"the export is incomplete; add --resume to continue it"),
            }
            return Err(error);
        }
        let Progress { position, count, .. } = progress;
        let bytes = file.finish(self.format.unwrap_or(FileFormat::Ndjson), count, self.depth)?;
        if let (None, Some(table @ ("csv" | "tsv"))) =
            (self.format, path.extension().and_then(|extension| extension.to_str()))
        {
            complain(&format_args!(
                "the file contains JSON lines; for a table, add --format {table}"
            ));
        }
        let (revision, latest) = position.revisions.unwrap_or_default();
        if output.is_json() {
            output.json(&serde_json::json!({
                "exported": count, "bytes": bytes, "revision": revision, "latest_revision": latest,
            }))?;
        } else {
            let (count, size) = (count_text(count), bytes_text(bytes));
            output.line(&format!(
                "{count} exported to {} ({size}), revision {revision}",
                path.display()
            ))?;
        }
        fail_if_partial(position.is_partial)
    }

    /// Exports to standard output.
    fn print(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        if self.resume {
            return Err(CliError::Usage(
                "standard output cannot be resumed: name a file".to_owned(),
            ));
        }
        let (mut progress, shows_progress) = (Progress::default(), !std::io::stdout().is_terminal());
        let Some(format) = self.format.filter(|format| *format != FileFormat::Ndjson) else {
            self.copy(client, &mut progress, shows_progress, |lines, _| output.bytes(lines))?;
            return fail_if_partial(progress.position.is_partial);
        };
        let failed = |error| CliError::Failed(format!("cannot write to a file in TMPDIR: {error}"));
        let mut file = tempfile::tempfile().map_err(failed)?;
        self.copy(client, &mut progress, shows_progress, |lines, _| {
            file.write_all(lines).map_err(failed)
        })?;
        format.convert(&file, progress.count, self.depth, output)?;
        fail_if_partial(progress.position.is_partial)
    }

    /// Passes the lines after `progress` to `write`, a page at a time.
    fn copy(
        &self,
        client: &Client,
        progress: &mut Progress,
        shows_progress: bool,
        mut write: impl FnMut(&[u8], &Progress) -> Result<(), CliError>,
    ) -> Result<(), CliError> {
        let mut pages = Pages {
            nodes: Retrying::new(client),
            filter: &self.filter,
            moment: &self.moment,
            consistency: self.read.consistency.clone(),
        };
        let mut pace = Pace::new(self.rate);
        let mut progress_line = ProgressLine::new("values");
        let resumed_bytes = progress.bytes;
        while !progress.position.is_end {
            let records = pages.next(&mut progress.position, pace.batch_size(PAGE_RECORDS))?;
            let mut lines = Vec::new();
            for record in &records {
                push_line(record, &mut lines)?;
            }
            progress.count += records.len() as u64;
            if progress.position.is_end {
                let (revision, _) = progress.position.revisions.unwrap_or_default();
                push_line(
                    &ListEnd {
                        revision,
                        end: true,
                        count: Some(progress.count),
                        partial: progress.position.is_partial,
                        ..ListEnd::default()
                    },
                    &mut lines,
                )?;
            }
            progress.bytes += lines.len() as u64;
            write(&lines, progress)?;
            if shows_progress {
                progress_line.show(progress.count, None, progress.bytes - resumed_bytes);
            }
            pace.wait(records.len());
        }
        if let Some((lowest, highest)) = progress.position.revisions
            && lowest != highest
        {
            complain(&format_args!(
                "warning: after an interruption, the export contains values of revisions {lowest} to {highest}; \
                 `banyanctl watch --since {lowest}` prints the changes since it began"
            ));
        }
        Ok(())
    }
}

/// `None` without the right `monitor`.
fn cluster_id(client: &Client) -> Result<Option<String>, CliError> {
    match Retrying::new(client).send(&Call::get("/v1/cluster"))? {
        Ok(body) => Ok(Some(serde_json::from_slice::<ClusterStatus>(&body)?.cluster_id)),
        Err(_) => Ok(None),
    }
}

fn push_line(value: &impl Serialize, lines: &mut Vec<u8>) -> Result<(), CliError> {
    serde_json::to_writer(&mut *lines, value)?;
    lines.push(b'\n');
    Ok(())
}
