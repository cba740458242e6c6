//! The result of a query as rows of CSV: a column for each selected path and function, or the totals of each group.

use std::collections::BTreeMap;

use banyan_api::cell::{mark, table_writer, verbatim};
use banyan_api::object::{ObjectGroup, ObjectItem, ObjectPage};
use banyan_document::query::Query;
use serde_json::value::RawValue;

/// The columns after the topic.
pub(super) struct ObjectTable {
    has_items: bool,
    /// Each as its names. That of the whole object has none.
    paths: Vec<Vec<String>>,
    functions: Vec<String>,
}

impl ObjectTable {
    pub(super) fn of(query: &Query) -> Self {
        Self {
            has_items: query.limit() > 0,
            paths: query.selection().paths(),
            functions: (query
                .selection()
                .functions()
                .iter()
                .map(|function| function.as_str().to_owned()))
            .collect(),
        }
    }

    /// The rows of `page`. The first page also has the titles.
    pub(super) fn rows(&self, page: &ObjectPage, is_first: bool) -> Result<Vec<u8>, csv::Error> {
        let (titles, rows): (_, Vec<_>) = match &page.groups {
            Some(groups) => (
                ["key", "count", "sum", "min", "max"].map(str::to_owned).into(),
                groups.iter().map(group_row).collect(),
            ),
            None if self.has_items => (self.titles(), page.items.iter().map(|item| self.row(item)).collect()),
            None => (
                vec!["count".to_owned()],
                vec![vec![page.count.unwrap_or(0).to_string()]],
            ),
        };
        let mut writer = table_writer(is_first.then_some(titles))?;
        rows.iter().try_for_each(|row| writer.write_record(row))?;
        Ok(writer.into_inner().map_err(csv::IntoInnerError::into_error)?)
    }

    fn titles(&self) -> Vec<String> {
        let of_path = |names: &Vec<String>| {
            if names.is_empty() {
                "json".to_owned()
            } else {
                names.join(".")
            }
        };
        let titles = self.paths.iter().map(of_path).chain(self.functions.iter().cloned());
        let titles = titles.map(|title| mark(&title).into_owned());
        std::iter::once("topic".to_owned()).chain(titles).collect()
    }

    fn row(&self, item: &ObjectItem) -> Vec<String> {
        let values = self
            .paths
            .iter()
            .map(|names| names.iter().try_fold(&*item.json, |json, name| field(json, name)));
        let results = self.functions.iter().map(|text| field(item.computed.as_deref()?, text));
        let cells = values.chain(results).map(|json| json.map_or_default(cell));
        std::iter::once(mark(&item.topic).into_owned()).chain(cells).collect()
    }
}

fn group_row(group: &ObjectGroup) -> Vec<String> {
    let totals = [&group.sum, &group.min, &group.max].map(|number| number.as_ref().map_or_default(ToString::to_string));
    [cell(&group.key), group.count.to_string()]
        .into_iter()
        .chain(totals)
        .collect()
}

fn field<'a>(json: &'a RawValue, name: &str) -> Option<&'a RawValue> {
    serde_json::from_str::<BTreeMap<String, &RawValue>>(json.get())
        .ok()?
        .remove(name)
}

/// Numbers keep their digits.
fn cell(json: &RawValue) -> String {
    match serde_json::from_str::<Option<String>>(json.get()) {
        Ok(None) => String::new(),
        Ok(Some(text)) => mark(&text).into_owned(),
        Err(_) => verbatim(json.get()).into_owned(),
    }
}
