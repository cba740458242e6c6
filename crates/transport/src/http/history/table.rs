//! Earlier values and their steps as rows of CSV, for a spreadsheet.

use banyan_api::cell::{mark, rounded, table_writer, verbatim};
use banyan_api::changes::ChangeItem;
use banyan_api::past::{PastPage, PastStep};
use banyan_api::timestamp::format_utc;

/// Which columns a table has.
#[derive(Clone, Copy)]
pub(super) enum Table {
    Values,
    Steps,
    Groups,
}

impl Table {
    /// The rows of `page`. The first page also has the titles.
    pub(super) fn rows(self, page: &PastPage, is_first: bool) -> Result<Vec<u8>, csv::Error> {
        let mut writer = table_writer(is_first.then(|| self.titles()))?;
        for item in &page.items {
            writer.write_record(value_row(item))?;
        }
        for step in page.steps.iter().flatten() {
            writer.write_record(step_row(step))?;
        }
        Ok(writer.into_inner().map_err(csv::IntoInnerError::into_error)?)
    }

    fn titles(self) -> Vec<&'static str> {
        let figures = [
            "count",
            "min",
            "mean",
            "max",
            "last",
            "sum",
            "average",
            "increase",
            "resets",
            "mismatched",
        ];
        match self {
            Self::Values => vec!["topic", "timestamp", "revision", "writer", "user", "deleted", "value"],
            Self::Steps => [&["topic", "from"][..], &figures].concat(),
            Self::Groups => [&["group", "from", "topics"][..], &figures].concat(),
        }
    }
}

fn value_row(ChangeItem { record, deleted, .. }: &ChangeItem) -> [String; 7] {
    let name = |name: &Option<String>| {
        let name = name.as_deref().filter(|name| !name.is_empty());
        name.map(mark).unwrap_or_default().into_owned()
    };
    let value = (!deleted).then(|| verbatim(&record.payload.text()).into_owned());
    [
        mark(&record.topic).into_owned(),
        format_utc(record.timestamp),
        record.revision.to_string(),
        name(&record.publisher),
        name(&record.user),
        deleted.to_string(),
        value.unwrap_or_default(),
    ]
}

fn step_row(step: &PastStep) -> Vec<String> {
    let computed = |number: Option<f64>| number.map(rounded);
    let numbers = [step.min, computed(step.mean), step.max, step.last];
    let numbers = numbers
        .into_iter()
        .chain([Some(step.sum), step.average, Some(step.increase)].map(computed));
    let mut row = vec![mark(step.name()).into_owned(), step.from.clone()];
    row.extend(
        step.topics
            .into_iter()
            .chain([step.count])
            .map(|count| count.to_string()),
    );
    row.extend(numbers.map(|number| number.map_or_default(|number| number.to_string())));
    row.extend([step.resets, step.mismatched].map(|count| count.to_string()));
    row
}
