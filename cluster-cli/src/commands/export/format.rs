//! The formats of an export. Tables and trees are converted from a complete export in NDJSON, which can be resumed and read twice.

use std::fs::File;
use std::io::{BufRead, BufReader, BufWriter, Seek, Write};

use banyan_api::record::Record;
use clap::ValueEnum;

use super::{table, tree};
use crate::error::CliError;

/// The format of the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum FileFormat {
    /// One JSON object per line, with times and properties
    Ndjson,
    /// A row for each topic, and a column for each field of the payloads
    Csv,
    /// The same with tabs
    Tsv,
    /// One JSON object, nested by topic levels
    Tree,
}

impl FileFormat {
    /// The beginning of a file. Without a byte order mark, Excel does not read a table as UTF-8.
    pub(super) fn signature(self) -> &'static str {
        if matches!(self, Self::Csv | Self::Tsv) {
            "\u{feff}"
        } else {
            ""
        }
    }

    /// Writes the `count` values of the export `lines` to `target`. `depth` applies to a tree.
    pub(super) fn convert(
        self,
        lines: &File,
        count: u64,
        depth: Option<u8>,
        target: impl Write,
    ) -> Result<(), CliError> {
        let mut target = BufWriter::new(target);
        let values = || values(lines, count);
        match self {
            Self::Ndjson => unreachable!("an export in NDJSON is written directly"),
            Self::Csv => table::Columns::of(values()?)?.write(values()?, b',', &mut target)?,
            Self::Tsv => table::Columns::of(values()?)?.write(values()?, b'\t', &mut target)?,
            Self::Tree => tree::write(values()?, depth, &mut target)?,
        }
        Ok(target.flush()?)
    }
}

/// A topic and its payload.
pub(super) type Entry = Result<(String, Vec<u8>), CliError>;

fn values(mut lines: &File, count: u64) -> Result<impl Iterator<Item = Entry>, CliError> {
    lines.rewind()?;
    Ok(BufReader::new(lines).lines().take(count as usize).map(|line| {
        let Record { topic, payload, .. } = serde_json::from_str(&line?)?;
        Ok((
            topic,
            payload
                .to_bytes()
                .map_err(|error| CliError::Failed(error.to_string()))?,
        ))
    }))
}
