//! `banyanctl snapshot verify`: checks that the file is complete, and that its state matches its digest.

use std::fs::File;
use std::path::PathBuf;

use banyan_backup::{BackupError, BackupReader};
use banyan_runtime::files::packed::unpack;
use clap::Args;
use clap::builder::{PathBufValueParser, TypedValueParser};

use super::Summary;
use crate::error::CliError;
use crate::output::Output;
use crate::progress::ProgressLine;

/// Arguments of `snapshot verify`.
#[derive(Debug, Args)]
pub(crate) struct Verify {
    /// The snapshot, or - for standard input
    #[arg(value_parser = PathBufValueParser::new().map(super::source))]
    file: PathBuf,
}

impl Verify {
    pub(super) fn run(&self, output: &mut Output<'_>) -> Result<(), CliError> {
        let name = self.file.display();
        let failed = |error| CliError::Failed(format!("{name}: {error}"));
        let file = File::open(&self.file).map_err(failed)?;
        let length = file.metadata()?.len();
        let contents = unpack(file).map_err(failed)?;
        let length = (!contents.is_converted).then_some(length);
        let verify = || -> Result<_, BackupError> {
            let mut reader = BackupReader::open_any(contents.reader)?;
            let mut progress = ProgressLine::new("bytes");
            while reader.next_rows()?.is_some() {
                progress.show(reader.bytes(), length, reader.bytes());
            }
            Ok(reader)
        };
        let reader = verify().map_err(|error| match error {
            BackupError::Version(_) => CliError::Failed(format!("{name} {error}")),
            error => CliError::Failed(format!("{name} {error}. Do not rely on it.")),
        })?;
        if let Some(newer) = reader.newer() {
            return Err(CliError::Failed(format!(
                "{name} is complete and its checksums are right, but verifying its rows {newer}"
            )));
        }
        let summary = Summary::of(&self.file, &reader);
        if output.is_json() {
            return output.json(&summary);
        }
        output.line(&format!("{name} is complete and valid"))?;
        summary.print(output)
    }
}
