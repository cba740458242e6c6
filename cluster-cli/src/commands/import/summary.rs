//! The result of an import.

use serde::{Deserialize, Serialize};

use super::value::Value;
use crate::error::CliError;
use crate::output::{Output, count_text, shorten};

/// Number of values that a dry run shows.
const PREVIEW_COUNT: usize = 5;
/// Characters that it shows of each payload.
const PREVIEW_CHARACTERS: usize = 200;

/// Every value of the source is in exactly one count, apart from `changed`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Summary {
    pub(super) dry_run: bool,
    /// Written, or already stored with the same timestamp.
    pub(super) imported: u64,
    /// Total size of the imported payloads.
    pub(super) payload_bytes: u64,
    /// Not written because of a value or deletion in the cluster.
    pub(super) skipped: u64,
    /// Skipped rows of a file that have no timestamp, and differ from the value in the cluster.
    #[serde(default)]
    pub(super) changed: u64,
    pub(super) expired: u64,
    /// Outside of `--filter`.
    pub(super) filtered: u64,
    /// Parts of the file that stand for no value.
    #[serde(default)]
    pub(super) omitted: u64,
    pub(super) rejected: u64,
    /// The evidence that the source lacks values or that changed rows were skipped, and what to do.
    pub(super) incomplete: Option<String>,
    /// The columns of a table, in a dry run.
    #[serde(skip_deserializing, skip_serializing_if = "Vec::is_empty")]
    pub(super) columns: Vec<ColumnSummary>,
    /// The first values of a table or a tree, in a dry run.
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub(super) first_values: Option<Vec<Preview>>,
}

/// A column of a table.
#[derive(Debug, Serialize)]
pub(super) struct ColumnSummary {
    /// Its letters in a spreadsheet.
    pub(super) column: String,
    pub(super) name: String,
    #[serde(rename = "type")]
    pub(super) kind: String,
}

/// The beginning of a value.
#[derive(Debug, Serialize)]
pub(super) struct Preview {
    topic: String,
    payload: String,
}

impl Summary {
    /// Keeps `value` if it is one of the first values.
    pub(super) fn preview(&mut self, value: &Value) {
        if let Some(values) = self.first_values.as_mut().filter(|values| values.len() < PREVIEW_COUNT) {
            values.push(Preview {
                topic: value.topic.to_string(),
                payload: shorten(&String::from_utf8_lossy(&value.payload), PREVIEW_CHARACTERS),
            });
        }
    }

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
        if !self.columns.is_empty() {
            let rows = self
                .columns
                .iter()
                .map(|each| [&each.column, &each.name, &each.kind].map(String::clone));
            output.table(["COLUMN", "NAME", "TYPE"], rows.collect())?;
            output.line("")?;
        }
        if let Some(values) = self.first_values.as_ref().filter(|values| !values.is_empty()) {
            let rows = values.iter().map(|value| [value.topic.clone(), value.payload.clone()]);
            output.table(["TOPIC", "PAYLOAD"], rows.collect())?;
            output.line("")?;
        }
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
            (self.omitted, "omitted"),
            (self.rejected, "rejected: correct these and repeat the import"),
        ] {
            if count > 0 {
                output.line(&format!("{} {what}", count_text(count)))?;
            }
        }
        Ok(())
    }
}
