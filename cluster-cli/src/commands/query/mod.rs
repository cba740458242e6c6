//! `banyanctl query`: subtrees as objects, found, ordered or counted by their values.
//!
//! | module | responsibility |
//! |---|---|
//! | `pages` | all pages of a result, and whether it is exact |
//! | `table` | a result as a table |
//! | `watch` | `--watch` |
//! | `patch` | `--patch` |

mod pages;
mod patch;
mod table;
mod watch;

use std::collections::BTreeMap;

use clap::Args;
use serde_json::value::RawValue;

use self::pages::Matches;
use super::ReadOptions;
use super::history::AsOf;
use crate::client::{Call, Client};
use crate::complain;
use crate::error::CliError;
use crate::output::Output;

/// Arguments of `query`.
#[derive(Debug, Default, Args)]
pub(crate) struct Query {
    /// The roots of the objects, without #, such as 'fleet/+/+'
    filter: String,
    /// Only objects that meet a condition such as '$.state.battery < 20 && age($.state) > 3600'
    #[arg(long = "where", value_name = "CONDITION")]
    condition: Option<String>,
    /// The value of :NAME, as JSON or else as text; can be repeated
    #[arg(long = "param", value_name = "NAME=VALUE", value_parser = parameter)]
    parameters: Vec<(String, Box<RawValue>)>,
    /// Print only this path or function; can be repeated
    #[arg(long, value_name = "PATH")]
    select: Vec<String>,
    /// Order by this path or function instead of by topic, and ties by the next one
    #[arg(long, value_name = "PATH")]
    order_by: Vec<String>,
    /// The greatest values first
    #[arg(long, requires = "order_by", conflicts_with = "order")]
    reverse: bool,
    /// The direction of each --order-by, such as desc,asc
    #[arg(long, requires = "order_by", value_delimiter = ',', value_parser = ["asc", "desc"])]
    order: Vec<String>,
    /// Begin behind this position, which an earlier result in the same order has named
    #[arg(long, value_name = "POSITION", allow_hyphen_values = true)]
    after: Option<String>,
    /// Print or patch at most this many objects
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
    /// Keep the result current until stopped; with -o json, print each update as one line
    #[arg(long, conflicts_with = "as_of")]
    watch: bool,
    /// Merge JSON into the topic SUBTOPIC below each root, after showing their number; `.` is the root itself
    #[arg(long, num_args = 2, value_names = ["SUBTOPIC", "JSON"], action = clap::ArgAction::Set)]
    #[arg(conflicts_with_all = ["watch", "count", "group_by", "total", "select"])]
    patch: Vec<String>,
    /// Patch without asking
    #[arg(long, requires = "patch")]
    yes: bool,
    #[command(flatten)]
    pub(super) moment: AsOf,
    #[command(flatten)]
    read: ReadOptions,
}

const OF_ITEMS: [&str; 4] = ["select", "order_by", "after", "limit"];

fn parameter(text: &str) -> Result<(String, Box<RawValue>), String> {
    let (name, value) = text.split_once('=').ok_or("write NAME=VALUE, such as limit=20")?;
    let json = RawValue::from_string(value.to_owned()).or_else(|_| serde_json::value::to_raw_value(value));
    Ok((name.to_owned(), json.map_err(|error| error.to_string())?))
}

impl Query {
    /// The objects of `filter` that meet `condition`.
    pub(super) fn of(filter: &str, condition: &str, select: &[String]) -> Self {
        Self {
            filter: filter.to_owned(),
            condition: Some(condition.to_owned()),
            select: select.to_vec(),
            ..Self::default()
        }
    }

    pub(super) fn run(&self, client: &Client, output: &mut Output<'_>) -> Result<(), CliError> {
        if self.watch {
            return self.follow(client, output);
        }
        if let [subtopic, changes] = &self.patch[..] {
            return self.patch_all(subtopic, changes, client, output);
        }
        let matches = Matches::fetch(self.call()?, self.limit, client)?;
        let result = &matches.result;
        let warnings = match output.is_json() {
            true => output.json(result).map(|()| self.warnings(result))?,
            false => self.print(result, output)?,
        };
        warnings.iter().for_each(|warning| complain(warning));
        matches.fail_unless_exact()
    }

    fn call(&self) -> Result<Call<'static>, CliError> {
        let parameters = BTreeMap::from_iter(self.parameters.iter().map(|(name, value)| (name, value)));
        let mut query = vec![
            ("filter", Some(self.filter.clone())),
            ("where", self.condition.clone()),
            (
                "params",
                (!parameters.is_empty()).then_some(serde_json::to_string(&parameters)?),
            ),
            ("after", self.after.clone()),
            ("order", self.reverse.then(|| "desc".to_owned())),
            ("count", self.count.then(|| "true".to_owned())),
            ("group_by", self.group_by.clone()),
            ("total", self.total.clone()),
            ("consistency", self.read.consistency.clone()),
            self.moment.parameter(),
        ];
        for (name, values) in [
            ("select", &self.select),
            ("order_by", &self.order_by),
            ("order", &self.order),
        ] {
            query.extend(values.iter().map(|value| (name, Some(value.clone()))));
        }
        Ok(Call {
            query,
            ..Call::get("/v1/objects")
        })
    }
}
