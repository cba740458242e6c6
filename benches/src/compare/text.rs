//! Numbers and tables for people.

use comfy_table::presets::NOTHING;
use comfy_table::{CellAlignment, Row, Table};

/// A table with one line per row; all columns but the first are aligned to the right.
pub(super) fn table<R: Into<Row>>(header: impl Into<Row>, rows: impl IntoIterator<Item = R>) -> String {
    let mut table = Table::new();
    table.load_style(NOTHING).set_header(header).add_rows(rows);
    for column in table.column_iter_mut() {
        column.set_cell_alignment(CellAlignment::Right);
    }
    if let Some(names) = table.column_mut(0) {
        names.set_cell_alignment(CellAlignment::Left);
        names.set_padding((0, 1));
    }
    table.trim_fmt()
}

/// With separators between thousands if it is large, and else with three significant digits: `31,204`, `5.21`, `0.054`.
pub(super) fn readable(number: f64) -> String {
    if number < 0.0 {
        return format!("-{}", readable(-number));
    }
    let decimals = match number {
        0.0 | 100.0.. => 0,
        10.0.. => 1,
        1.0.. => 2,
        _ => 3,
    };
    let text = format!("{number:.decimals$}");
    if decimals > 0 || text.len() < 4 {
        return text;
    }
    let mut separated = String::new();
    for (index, digit) in text.chars().enumerate() {
        if index > 0 && (text.len() - index) % 3 == 0 {
            separated.push(',');
        }
        separated.push(digit);
    }
    separated
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_readable() {
        let texts = [1_234_567.4, 31_204.0, 999.6, 123.0, 52.14, 5.214, 0.0541, 0.0].map(readable);
        assert_eq!(
            texts,
            ["1,234,567", "31,204", "1,000", "123", "52.1", "5.21", "0.054", "0"]
        );
        assert_eq!([-189.0, -1_890.0, -5.214].map(readable), ["-189", "-1,890", "-5.21"]);
    }
}
