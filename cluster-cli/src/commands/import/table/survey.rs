//! Determines type and decimal separator of each column from all of its cells.

use super::column::Column;
use crate::cell::number::Decimal;
use crate::cell::{Shape, Type, marked_text};
use crate::complain;
use crate::error::CliError;
use crate::output::shorten;

/// The cells of one shape in a column.
struct Group {
    shape: Shape,
    count: u64,
    first_row: u64,
    first_cell: String,
}

impl Group {
    fn explain(&self, column: &Column, problem: &str) -> String {
        format!("row {}: {}", self.first_row, column.explain(&self.first_cell, problem))
    }
}

/// The cells of one column, in the order in which their shapes first occur.
#[derive(Default)]
pub(super) struct Survey(Vec<Group>);

impl Survey {
    pub(super) fn add(&mut self, row: u64, cell: &str) {
        let shape = marked_text(cell).map_or_else(|| Shape::of(cell), |_| Shape::Code);
        match self.0.iter_mut().find(|group| group.shape == shape) {
            Some(group) => group.count += 1,
            None => self.0.push(Group {
                shape,
                count: 1,
                first_row: row,
                first_cell: shorten(cell, 60),
            }),
        }
    }

    fn group(&self, shape: Shape) -> Option<&Group> {
        self.0.iter().find(|group| group.shape == shape)
    }

    fn shows(&self, decimal: Decimal) -> bool {
        self.group(Shape::Fraction(decimal)).is_some()
    }

    fn kind(&self, column: &Column) -> Result<Type, String> {
        let Some(first) = self.0.first() else {
            return Ok(if column.name.is_empty() { Type::Skip } else { Type::Text });
        };
        if column.name.is_empty() {
            return Err(first.explain(
                column,
                "has no name in the header: add one, or omit such columns with --type '=skip'",
            ));
        }
        // Beside `01067`, `10115` is a postal code too.
        let has_codes = self.group(Shape::Code).is_some();
        let type_of = |group: &Group| match group.shape {
            Shape::Integer if has_codes => Type::Text,
            shape => Type::of(shape),
        };
        let count = |kind| {
            self.0
                .iter()
                .filter(|group| type_of(group) == kind)
                .map(|group| group.count)
                .sum::<u64>()
        };
        let usual = self
            .0
            .iter()
            .map(type_of)
            .max_by_key(|kind| (count(*kind), *kind != Type::Text))
            .unwrap_or(Type::Text);
        let Some(other) = self.0.iter().find(|group| type_of(group) != usual) else {
            return Ok(usual);
        };
        let name = &column.name;
        if usual == Type::Text {
            let problem =
                format!("becomes text, like most of its column; --type '{name}=mixed' keeps the type of each cell");
            complain(&format_args!("warning: {}", other.explain(column, &problem)));
            return Ok(usual);
        }
        let problem = format!(
            "is in a column of the type {}: correct it, or add --type '{name}=text' or --type '{name}=mixed'",
            usual.name()
        );
        Err(other.explain(column, &problem))
    }

    fn decimal(&self, column: &Column, of_table: Option<Decimal>) -> Result<Decimal, String> {
        let advice = format!("add --decimal point, --decimal comma, or --type '{}=text'", column.name);
        let mut fractions = self.0.iter().filter(|group| matches!(group.shape, Shape::Fraction(_)));
        match (fractions.next(), fractions.next(), self.group(Shape::Ambiguous)) {
            (Some(first), Some(second), _) => {
                let problem = format!(
                    "has another decimal separator than row {}: correct it, or {advice}",
                    first.first_row
                );
                Err(second.explain(column, &problem))
            }
            (
                Some(&Group {
                    shape: Shape::Fraction(decimal),
                    ..
                }),
                ..,
            ) => Ok(decimal),
            (_, _, Some(group)) => of_table.ok_or_else(|| group.explain(column, &format!("is ambiguous: {advice}"))),
            _ => Ok(Decimal::Point),
        }
    }
}

/// Completes `columns`. The error has a line for each column that needs a decision.
pub(super) fn conclude(
    columns: &mut [Column],
    surveys: &[Survey],
    delimiter: u8,
    given: Option<Decimal>,
) -> Result<(), CliError> {
    let (mut problems, mut numeric) = (Vec::new(), Vec::new());
    for (column, survey) in columns.iter_mut().zip(surveys) {
        match column.kind.map_or_else(|| survey.kind(column), Ok) {
            Ok(kind) => column.kind = Some(kind),
            Err(problem) => problems.push(problem),
        }
        if matches!(column.kind, Some(Type::Number | Type::Mixed)) {
            numeric.push((column, survey));
        }
    }
    let shows = |decimal| numeric.iter().any(|(_, survey)| survey.shows(decimal));
    let has_comma = |survey: &Survey| {
        survey
            .group(Shape::Ambiguous)
            .is_some_and(|group| group.first_cell.contains(','))
    };
    // Other columns count only if the delimiter agrees: between semicolons, `1.2` may be a version, and `1.200` a count.
    let of_table = match (delimiter, shows(Decimal::Point), shows(Decimal::Comma)) {
        (b',' | b'\t' | b'|', true, false) => Some(Decimal::Point),
        (b';' | b'\t' | b'|', false, true) => Some(Decimal::Comma),
        (b',', false, false) if !numeric.iter().any(|(_, survey)| has_comma(survey)) => Some(Decimal::Point),
        _ => None,
    };
    for (column, survey) in numeric {
        match given.map_or_else(|| survey.decimal(column, of_table), Ok) {
            Ok(decimal) => column.decimal = decimal,
            Err(problem) => problems.push(problem),
        }
    }
    match problems.is_empty() {
        true => Ok(()),
        false => Err(CliError::Failed(format!(
            "nothing was imported:\n{}",
            problems.join("\n")
        ))),
    }
}
