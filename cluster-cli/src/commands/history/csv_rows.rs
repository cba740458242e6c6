//! `history show --csv`: earlier values or their steps, for a spreadsheet.

use std::io::Write;

use banyan_api::changes::ChangeItem;
use banyan_api::past::PastStep;
use banyan_api::timestamp::{format_utc, format_utc_seconds};

use super::show::mean;
use crate::cell::{csv_writer, mark, not_written, verbatim};
use crate::commands::payload_text;
use crate::error::CliError;

pub(super) fn write_values(items: &[ChangeItem], target: impl Write) -> Result<(), CliError> {
    let name = |name: &Option<String>| {
        name.as_deref()
            .filter(|name| !name.is_empty())
            .map(|name| mark(name).into_owned())
    };
    let rows = items.iter().map(|ChangeItem { record, deleted, .. }| {
        let value = (!deleted).then(|| verbatim(&payload_text(&record.payload)).into_owned());
        [
            mark(&record.topic).into_owned(),
            format_utc(record.timestamp),
            record.revision.to_string(),
            name(&record.publisher).unwrap_or_default(),
            name(&record.user).unwrap_or_default(),
            deleted.to_string(),
            value.unwrap_or_default(),
        ]
    });
    let header = ["topic", "timestamp", "revision", "writer", "user", "deleted", "value"];
    write(header, rows, target)
}

/// `zone_s`: the offset from UTC in which the times are written.
pub(super) fn write_steps(steps: &[PastStep], zone_s: i64, target: impl Write) -> Result<(), CliError> {
    let rows = steps.iter().map(|step| {
        [
            mark(&step.topic).into_owned(),
            format_in_zone(step.at, zone_s),
            step.count.to_string(),
            step.min.to_string(),
            mean(step).to_string(),
            step.max.to_string(),
            step.last.to_string(),
            step.sum.to_string(),
        ]
    });
    write(
        ["topic", "from", "count", "min", "mean", "max", "last", "sum"],
        rows,
        target,
    )
}

fn format_in_zone(time_us: u64, zone_s: i64) -> String {
    let local = format_utc_seconds(time_us.saturating_add_signed(zone_s * 1_000_000));
    let (sign, minutes) = (if zone_s < 0 { '-' } else { '+' }, zone_s.abs() / 60);
    match zone_s {
        0 => local,
        _ => local.replace('Z', &format!("{sign}{:02}:{:02}", minutes / 60, minutes % 60)),
    }
}

fn write<const N: usize>(
    header: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
    target: impl Write,
) -> Result<(), CliError> {
    let mut writer = csv_writer(b',', target);
    writer.write_record(header).map_err(not_written)?;
    for row in rows {
        writer.write_record(row).map_err(not_written)?;
    }
    Ok(writer.flush()?)
}
