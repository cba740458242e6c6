//! Rows, groups and errors of a view as tables.

use banyan_api::rows::{ViewGroup, ViewRow};
use banyan_api::view::RecordError;

use crate::commands::list::VALUE_CHARACTERS;
use crate::error::CliError;
use crate::output::{Output, or_dash, shorten};

pub(super) fn rows(rows: &[ViewRow], output: &mut Output<'_>) -> Result<(), CliError> {
    let cells = |row: &ViewRow| {
        let payload = row.record.as_ref().map(|record| record.payload.text());
        [
            row.key.to_string(),
            shorten(row.value.get(), VALUE_CHARACTERS),
            row.topic.clone(),
            shorten(&payload.unwrap_or_default(), VALUE_CHARACTERS),
        ]
    };
    let has_records = rows.iter().any(|row| row.record.is_some());
    let header = ["KEY", "VALUE", "TOPIC", if has_records { "PAYLOAD" } else { "" }];
    output.table(header, rows.iter().map(cells).collect())
}

pub(super) fn groups(groups: &[ViewGroup], output: &mut Output<'_>) -> Result<(), CliError> {
    output.table(
        ["KEY", "COUNT", "SUM", "MIN", "MAX"],
        groups.iter().map(group_cells).collect(),
    )
}

pub(super) fn group_cells(group: &ViewGroup) -> [String; 5] {
    let [sum, min, max] = [&group.sum, &group.min, &group.max].map(|number| or_dash(number.as_ref()));
    [group.key.to_string(), group.count.to_string(), sum, min, max]
}

pub(super) fn errors(errors: &[RecordError], output: &mut Output<'_>) -> Result<(), CliError> {
    let cells = |error: &RecordError| {
        let [line, column] = [error.line, error.column].map(or_dash);
        [
            error.topic.clone(),
            error.revision.to_string(),
            line,
            column,
            error.message.clone(),
        ]
    };
    output.table(
        ["TOPIC", "REVISION", "LINE", "COLUMN", "ERROR"],
        errors.iter().map(cells).collect(),
    )
}
