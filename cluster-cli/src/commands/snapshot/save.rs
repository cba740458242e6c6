//! `banyanctl snapshot save`: a backup from a running cluster.

use std::fs::File;
use std::io::{self, Read, Write};
use std::num::NonZero;
use std::path::PathBuf;
use std::time::Instant;

use banyan_backup::{BackupError, BackupReader};
use clap::Args;
use serde::Serialize;

use super::destination::Destination;
use super::{Summary, series};
use crate::client::{Call, Client};
use crate::commands::ReadOptions;
use crate::complain;
use crate::error::CliError;
use crate::output::{Output, bytes_text, is_stream, parse_bytes};
use crate::progress::ProgressLine;

/// Arguments of `snapshot save`.
#[derive(Debug, Args)]
pub(crate) struct Save {
    /// The file to write, readable only by you; it is called FILE.part until it is complete. With - or a pipe, the summary goes to standard error
    file: PathBuf,
    /// Maximum bytes per second, as in 500K, 32M or 1G; 0 for no limit [default: the node's limit]
    #[arg(long, value_name = "BYTES", value_parser = parse_bytes)]
    rate: Option<u64>,
    /// Leave out the histories and their earlier values
    #[arg(long)]
    without_history: bool,
    /// Replace the file if it exists
    #[arg(long)]
    overwrite: bool,
    /// FILE is a directory: name the snapshot by its time (UTC), and then delete all but the newest COUNT of such names
    #[arg(long, value_name = "COUNT")]
    keep: Option<NonZero<usize>>,
    #[command(flatten)]
    read: ReadOptions,
}

/// The result, and its speed.
#[derive(Debug, Serialize)]
struct Saved {
    #[serde(flatten)]
    summary: Summary,
    /// Duration, seconds.
    duration_s: f64,
    /// Bytes per second.
    rate: u64,
}

impl Save {
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        match is_stream(&self.file) {
            true if self.keep.is_some() => Err(CliError::Usage(
                "--keep needs a directory, not a pipe or device".to_owned(),
            )),
            true => self.save(client, &mut output.redirected(&mut io::stderr())),
            false => self.save(client, output),
        }
    }

    fn save(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let file = self
            .keep
            .map_or_else(|| self.file.clone(), |_| series::next_file(&self.file));
        let call = Call {
            path: "/v1/cluster/snapshot",
            query: vec![
                ("consistency", self.read.consistency.clone()),
                ("rate", self.rate.map(|rate| rate.to_string())),
                ("history", self.without_history.then(|| "false".to_owned())),
            ],
            ..Call::default()
        };
        let destination = Destination::open(&file, self.overwrite)?;
        let incoming = client.send_for_stream(&call)?;
        let started = Instant::now();
        let tee = Tee {
            from: incoming,
            to: &destination.file,
        };
        let reader = receive(tee).map_err(|error| match error {
            BackupError::Io(error) => {
                CliError::Unavailable(format!("the snapshot is incomplete: {error}; nothing was saved"))
            }
            BackupError::Cut(_) => CliError::Unavailable("the snapshot is incomplete; nothing was saved".to_owned()),
            error => CliError::Failed(format!("the received data {error}; nothing was saved")),
        })?;
        let summary = Summary::of(&file, &reader);
        let newer = reader.newer();
        drop(reader);
        destination.keep()?;
        if let Some(newer) = newer {
            complain(&format_args!(
                "warning: the snapshot is complete and its checksums are right, but verifying or restoring it {newer}"
            ));
        }
        let duration = started.elapsed();
        let earlier = self
            .keep
            .map(|count| series::keep_newest(&self.file, &file, count.get()))
            .transpose();
        let earlier = earlier.map_err(|error| {
            CliError::Failed(format!(
                "{} is saved, but older snapshots cannot be deleted: {error}",
                file.display()
            ))
        })?;
        let saved = Saved {
            rate: (summary.bytes as f64 / duration.as_secs_f64()) as u64,
            duration_s: duration.as_secs_f64(),
            summary,
        };
        if output.is_json() {
            return output.json(&saved);
        }
        let (file, rate) = (file.display(), bytes_text(saved.rate));
        output.line(&format!("saved to {file} in {:.1} s, {rate}/s", saved.duration_s))?;
        saved.summary.print(output)?;
        earlier
            .iter()
            .flatten()
            .try_for_each(|name| output.line(&format!("also kept: {name}")))
    }
}

/// Reads a whole backup, and shows the progress.
fn receive<R: Read>(source: R) -> Result<BackupReader<R>, BackupError> {
    let mut reader = BackupReader::open_any(source)?;
    let position = reader.header().position;
    let expected = position.topic_count + position.tombstone_count + position.message_count;
    let mut progress = ProgressLine::new("rows");
    while reader.next_rows()?.is_some() {
        progress.show(reader.sum().row_count, Some(expected), reader.bytes());
    }
    Ok(reader)
}

/// Writes everything that is read to the file.
struct Tee<'a, R> {
    from: R,
    to: &'a File,
}

impl<R: Read> Read for Tee<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.from.read(buffer)?;
        self.to
            .write_all(&buffer[..count])
            .map_err(|error| io::Error::new(error.kind(), format!("cannot write the file: {error}")))?;
        Ok(count)
    }
}
