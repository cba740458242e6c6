//! A result as a table.

use std::collections::{BTreeMap, BTreeSet};

use banyan_api::list::LIMIT_DEFAULT;
use banyan_api::object::{ObjectGroup, ObjectItem, ObjectPage};
use serde_json::value::RawValue;

use super::Query;
use crate::error::CliError;
use crate::output::{Output, count_text, counted, or_dash, printable, shorten};

/// The most columns of values that are found from the data.
const COLUMNS_MAX: usize = 12;
/// The most characters of a cell.
const CELL_CHARACTERS: usize = 40;
/// Members below this many levels share one column.
const COLUMN_LEVELS: usize = 4;

impl Query {
    /// Returns the warnings about what the table does not show.
    pub(super) fn print(&self, result: &ObjectPage, output: &mut Output<'_>) -> Result<Vec<String>, CliError> {
        let mut warnings = self.warnings(result);
        match (&result.groups, result.count) {
            (Some(groups), _) => self.print_groups(groups, output)?,
            (None, Some(count)) if self.count => output.line(&count.to_string())?,
            _ => self.print_items(&result.items, output, &mut warnings)?,
        }
        Ok(warnings)
    }

    pub(super) fn warnings(&self, result: &ObjectPage) -> Vec<String> {
        let mismatched = (result.mismatched > 0).then(|| {
            let objects = counted(result.mismatched, "object");
            format!("warning: in {objects}, a value has another type or size than the query expects:")
        });
        let doubts = (result.doubts.iter()).map(|doubt| printable(&format!("  {}: {}", doubt.topic, doubt.cause)));
        let is_cut = |count: &u64| *count > LIMIT_DEFAULT as u64 && self.limit.is_none() && !result.items.is_empty();
        let cut = match (&result.after, result.count.map(count_text)) {
            (Some(after), Some(count)) if !self.watch => {
                Some(format!("{count} objects match; --after {} continues", printable(after)))
            }
            (_, Some(count)) if self.watch && self.after.is_none() && result.count.as_ref().is_some_and(is_cut) => {
                Some(format!("these are the first of {count} objects; --limit selects more"))
            }
            _ => None,
        };
        mismatched.into_iter().chain(doubts).chain(cut).collect()
    }

    fn print_groups(&self, groups: &[ObjectGroup], output: &mut Output<'_>) -> Result<(), CliError> {
        let header = ["KEY", "COUNT", "SUM", "MIN", "MAX"];
        let shown = usize::from(self.group_by.is_none())..if self.total.is_some() { 5 } else { 2 };
        let row = |group: &ObjectGroup| {
            let [sum, min, max] = [&group.sum, &group.min, &group.max].map(|number| or_dash(number.as_ref()));
            [
                shorten(group.key.get(), CELL_CHARACTERS),
                group.count.to_string(),
                sum,
                min,
                max,
            ][shown.clone()]
            .to_vec()
        };
        output.table_of(&header[shown.clone()], &Vec::from_iter(groups.iter().map(row)))
    }

    /// A column for each path that some object has; the selected ones in their order.
    fn print_items(
        &self,
        items: &[ObjectItem],
        output: &mut Output<'_>,
        warnings: &mut Vec<String>,
    ) -> Result<(), CliError> {
        let cells = Vec::from_iter(items.iter().map(cells_of_item));
        let mut columns = Vec::from_iter(BTreeSet::from_iter(cells.iter().flat_map(BTreeMap::keys)));
        columns.sort_by_key(|column| {
            self.select
                .iter()
                .position(|path| column.starts_with(path))
                .unwrap_or(usize::MAX)
        });
        let columns_max = COLUMNS_MAX.max(self.select.len());
        if columns.len() > columns_max {
            let hidden = counted((columns.len() - columns_max) as u64, "column");
            warnings.push(format!("the table leaves out {hidden}; use --select, or -o json"));
            columns.truncate(columns_max);
        }
        let names = Vec::from_iter(columns.iter().map(|column| printable(column)));
        let header = Vec::from_iter(["TOPIC"].into_iter().chain(names.iter().map(String::as_str)));
        let rows = items.iter().zip(&cells).map(|(item, cells)| {
            let cell = |column: &&String| or_dash(cells.get(*column).map(|json| shorten(json, CELL_CHARACTERS)));
            Vec::from_iter([item.topic.clone()].into_iter().chain(columns.iter().map(cell)))
        });
        output.table_of(&header, &Vec::from_iter(rows))
    }
}

fn cells_of_item(item: &ObjectItem) -> BTreeMap<String, &str> {
    let computed =
        (item.computed.iter()).filter_map(|json| serde_json::from_str::<BTreeMap<String, &RawValue>>(json.get()).ok());
    let mut cells = cells_of("$", &item.json, COLUMN_LEVELS);
    cells.extend(computed.flatten().map(|(text, value)| (text, value.get())));
    cells
}

/// The values within `json`, by their paths. Other names than plain ones are in brackets, as `--select` needs them.
fn cells_of<'a>(path: &str, json: &'a RawValue, levels: usize) -> BTreeMap<String, &'a str> {
    let members = serde_json::from_str::<BTreeMap<String, &RawValue>>(json.get()).ok();
    let Some(members) = members.filter(|members| levels > 0 && (!members.is_empty() || path == "$")) else {
        return [(path.to_owned(), json.get())].into();
    };
    let of_member = |(name, value): (String, &'a RawValue)| {
        let is_plain = name.starts_with(|first: char| !first.is_ascii_digit())
            && name.chars().all(|each| each.is_alphanumeric() || each == '_');
        let segment = if is_plain {
            format!(".{name}")
        } else {
            format!("[{}]", serde_json::Value::from(name))
        };
        cells_of(&format!("{path}{segment}"), value, levels - 1)
    };
    members.into_iter().flat_map(of_member).collect()
}
