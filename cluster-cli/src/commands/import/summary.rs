//! The result of an import.

use serde::{Deserialize, Serialize};

use crate::error::CliError;
use crate::output::{Output, count_text};

/// Every value of the source is in exactly one count.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Summary {
    pub(super) dry_run: bool,
    /// Written, or already stored with the same timestamp.
    pub(super) imported: u64,
    /// Total size of the imported payloads.
    pub(super) payload_bytes: u64,
    /// Not written because of a value or deletion in the cluster.
    pub(super) skipped: u64,
    pub(super) expired: u64,
    /// Outside of `--filter`.
    pub(super) filtered: u64,
    pub(super) rejected: u64,
    /// The evidence that the source lacks values, and what to do.
    pub(super) incomplete: Option<String>,
}

impl Summary {
    /// Prints the counts. Fails if values are missing.
    pub(super) fn report(self, output: &mut Output<'_>) -> Result<(), CliError> {
        let printed = if output.is_json() {
            output.json(&self)
        } else {
            self.print(output)
        };
        match self.incomplete {
            Some(reason) => Err(CliError::Failed(reason)),
            None if self.rejected > 0 => Err(CliError::Reported(1)),
            None => printed,
        }
    }

    fn print(&self, output: &mut Output<'_>) -> Result<(), CliError> {
        let verb = if self.dry_run { "would fit" } else { "imported" };
        let (count, bytes) = (count_text(self.imported), count_text(self.payload_bytes));
        output.line(&format!("{count} {verb}, {bytes} bytes of payload"))?;
        for (count, what) in [
            (
                self.skipped,
                "skipped: the cluster has a value or a later deletion; --overwrite replaces these",
            ),
            (self.expired, "expired"),
            (self.filtered, "outside of the filter"),
            (self.rejected, "rejected: correct these and repeat the import"),
        ] {
            if count > 0 {
                output.line(&format!("{} {what}", count_text(count)))?;
            }
        }
        Ok(())
    }
}
