//! `banyanctl query`: subtrees as objects, found, ordered or counted by their values.

use std::collections::{BTreeMap, BTreeSet};

use banyan_api::list::LIMIT_DEFAULT;
use banyan_api::object::{ObjectGroup, ObjectItem, ObjectPage};
use clap::Args;
use serde_json::value::RawValue;

use super::ReadOptions;
use super::history::{AsOf, warn_if_partial};
use super::list::page_limit;
use crate::client::{Call, Client};
use crate::complain;
use crate::error::CliError;
use crate::output::{Output, count_text, counted, or_dash, printable, shorten};

/// The most columns of values that are found from the data.
const COLUMNS_MAX: usize = 12;
/// The most characters of a cell.
const CELL_CHARACTERS: usize = 40;
/// Members below this many levels share one column.
const COLUMN_LEVELS: usize = 4;

/// Arguments of `query`.
#[derive(Debug, Args)]
pub(crate) struct Query {
    /// The roots of the objects, without #, such as 'fleet/+/+'
    filter: String,
    /// Only objects that meet a condition such as '$.state.battery < 20 && age($.state) > 3600'
    #[arg(long = "where", value_name = "CONDITION")]
    condition: Option<String>,
    /// The value of :NAME in the condition, as JSON or else as text; can be repeated
    #[arg(long = "param", value_name = "NAME=VALUE", value_parser = parameter, requires = "condition")]
    parameters: Vec<(String, Box<RawValue>)>,
    /// Print only this path; can be repeated
    #[arg(long, value_name = "PATH")]
    select: Vec<String>,
    /// Order by this path instead of by topic; prints 1,000 objects unless --limit is given
    #[arg(long, value_name = "PATH")]
    order_by: Option<String>,
    /// The greatest value first
    #[arg(long, requires = "order_by")]
    reverse: bool,
    /// Print at most this many objects
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
    /// Print only the number of objects
    #[arg(long, conflicts_with_all = OF_ITEMS)]
    count: bool,
    /// Print the number of objects for each value of this path
    #[arg(long, value_name = "PATH", conflicts_with_all = OF_ITEMS)]
    group_by: Option<String>,
    /// Print the sum, minimum and maximum of the numbers at this path
    #[arg(long, value_name = "PATH", conflicts_with_all = OF_ITEMS)]
    total: Option<String>,
    #[command(flatten)]
    moment: AsOf,
    #[command(flatten)]
    read: ReadOptions,
}

const OF_ITEMS: [&str; 3] = ["select", "order_by", "limit"];

fn parameter(text: &str) -> Result<(String, Box<RawValue>), String> {
    let (name, value) = text.split_once('=').ok_or("write NAME=VALUE, such as limit=20")?;
    let json = RawValue::from_string(value.to_owned()).or_else(|_| serde_json::value::to_raw_value(value));
    Ok((name.to_owned(), json.map_err(|error| error.to_string())?))
}

impl Query {
    /// Reads all pages at one revision, and prints them as one result.
    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        let (mut call, limit) = (self.call()?, self.limit.unwrap_or(u64::MAX));
        let first_limit = match self.order_by {
            Some(_) => self.limit.map(|limit| limit.to_string()),
            None => self.limit.map(page_limit),
        };
        let common = call.query.len();
        call.query.push(("limit", first_limit));
        let mut whole: ObjectPage = client.fetch(&call)?;
        while let remaining @ 1.. = limit.saturating_sub(whole.items.len() as u64)
            && let Some(cursor) = whole.next.take()
        {
            call.query.truncate(common);
            call.query
                .extend([("cursor", Some(cursor)), ("limit", Some(page_limit(remaining)))]);
            let page: ObjectPage = client.fetch(&call)?;
            whole.items.extend(page.items);
            (whole.next, whole.mismatched) = (page.next, whole.mismatched + page.mismatched);
        }
        warn_if_partial(whole.partial);
        if whole.mismatched > 0 {
            complain(&format_args!(
                "warning: in {}, a value has another type than the query expects, such as \"7\" for a number",
                counted(whole.mismatched, "object")
            ));
        }
        if let Some(count) = whole.count.filter(|count| *count > LIMIT_DEFAULT as u64)
            && self.order_by.is_some()
            && self.limit.is_none()
        {
            complain(&format_args!(
                "these are the first of {} objects; --limit prints more",
                count_text(count)
            ));
        }
        match (&whole.groups, whole.count) {
            _ if output.is_json() => output.json(&whole),
            (Some(groups), _) => self.print_groups(groups, output),
            (None, Some(count)) if self.count => output.line(&count.to_string()),
            _ => self.print_items(&whole.items, output),
        }
    }

    fn call(&self) -> Result<Call<'static>, CliError> {
        let parameters = BTreeMap::from_iter(self.parameters.iter().map(|(name, value)| (name, value)));
        let mut query = vec![
            ("filter", Some(self.filter.clone())),
            ("where", self.condition.clone()),
            (
                "params",
                Some(serde_json::to_string(&parameters)?).filter(|_| !parameters.is_empty()),
            ),
            ("order_by", self.order_by.clone()),
            ("order", self.reverse.then(|| "desc".to_owned())),
            ("count", self.count.then(|| "true".to_owned())),
            ("group_by", self.group_by.clone()),
            ("total", self.total.clone()),
            ("consistency", self.read.consistency.clone()),
            self.moment.parameter(),
        ];
        query.extend(self.select.iter().map(|path| ("select", Some(path.clone()))));
        Ok(Call {
            query,
            ..Call::get("/v1/objects")
        })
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
    fn print_items(&self, items: &[ObjectItem], output: &mut Output<'_>) -> Result<(), CliError> {
        let cells = Vec::from_iter(items.iter().map(|item| cells_of("$", &item.json, COLUMN_LEVELS)));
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
            complain(&format_args!("the table leaves out {hidden}; use --select, or -o json"));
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
