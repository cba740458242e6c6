//! The meaning of a cell of a table, on which imports, exports and reports agree.

pub mod number;

use std::borrow::Cow;
use std::io::Write;

use serde::de::IgnoredAny;

use self::number::{Decimal, Number};

/// The kind of value that a cell resembles.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    /// None of the others.
    Text,
    /// Digits that would change as a number: see [`Number::is_code`].
    Code,
    /// The same number with either decimal separator.
    Integer,
    /// A number that shows its decimal separator.
    Fraction(Decimal),
    /// A number only once the decimal separator is known, such as `1.234` or `100,200,300`.
    Ambiguous,
    /// `true` or `false`, in any case.
    Boolean,
    /// An object or an array.
    Json,
}

impl Shape {
    /// The shape of `cell`, without the white space around it.
    pub fn of(cell: &str) -> Self {
        let cell = cell.trim();
        if cell.eq_ignore_ascii_case("true") || cell.eq_ignore_ascii_case("false") {
            return Self::Boolean;
        }
        if cell.starts_with(['{', '[']) && is_json(cell) {
            return Self::Json;
        }
        match (Number::parse(cell, Decimal::Point), Number::parse(cell, Decimal::Comma)) {
            (None, None) => Self::Text,
            (Some(number), _) | (_, Some(number)) if number.is_code() => Self::Code,
            (Some(one), Some(other)) if one == other => Self::Integer,
            (Some(number), None) if number.has_fraction() => Self::Fraction(Decimal::Point),
            (None, Some(number)) if number.has_fraction() => Self::Fraction(Decimal::Comma),
            _ if cell.parse::<std::net::Ipv4Addr>().is_ok() => Self::Text,
            _ => Self::Ambiguous,
        }
    }
}

/// Whether `text` is one JSON value.
pub fn is_json(text: &str) -> bool {
    serde_json::from_str::<IgnoredAny>(text).is_ok()
}

/// Puts an apostrophe before text that a spreadsheet or an import would read as a formula, as another type, or as an empty cell.
pub fn mark(text: &str) -> Cow<'_, str> {
    match needs_mark(text) {
        true => format!("'{text}").into(),
        false => text.into(),
    }
}

/// The text of a cell that [`mark`] has changed.
pub fn marked_text(cell: &str) -> Option<&str> {
    cell.strip_prefix('\'').filter(|text| needs_mark(text))
}

/// The inverse of [`mark`].
pub fn unmark(cell: &str) -> &str {
    marked_text(cell).unwrap_or(cell)
}

/// The cell for text whose type need not be inferred. JSON is never a formula, but a spreadsheet would round a long number.
pub fn verbatim(text: &str) -> Cow<'_, str> {
    if is_json(text) && Shape::of(text) != Shape::Code {
        text.into()
    } else {
        mark(text)
    }
}

/// A computed `number` with the 15 digits that a spreadsheet keeps, which hides the rounding errors of a sum.
pub fn rounded(number: f64) -> f64 {
    format!("{number:.14e}")
        .parse()
        .ok()
        .filter(|rounded: &f64| rounded.is_finite())
        .unwrap_or(number)
}

/// Quotes keep the spaces around a text, and its semicolons in a program that splits at those too.
pub fn csv_writer<W: Write>(delimiter: u8, target: W) -> csv::Writer<W> {
    let mut builder = csv::WriterBuilder::new();
    builder
        .delimiter(delimiter)
        .quote_style(csv::QuoteStyle::NonNumeric)
        .from_writer(target)
}

/// A writer of some rows of a table. With `titles` they are the first, and follow a byte order mark, without which Excel does not read UTF-8.
///
/// # Errors
/// None in practice, since it writes to memory.
pub fn table_writer(titles: Option<Vec<impl AsRef<[u8]>>>) -> Result<csv::Writer<Vec<u8>>, csv::Error> {
    let Some(titles) = titles else {
        return Ok(csv_writer(b',', Vec::new()));
    };
    let mut writer = csv_writer(b',', Vec::from("\u{feff}"));
    writer.write_record(titles)?;
    Ok(writer)
}

fn needs_mark(text: &str) -> bool {
    let text = text.trim_start_matches('\'');
    let text = text.trim_start_matches(|first: char| first.is_whitespace() || first.is_control());
    text.is_empty() || text.starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']) || Shape::of(text) != Shape::Text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_have_shapes() {
        for (shape, cells) in [
            (
                Shape::Text,
                "a|-|12E3|1.2.3|192.168.100.200|555 123 456|31.01.2024|NaN|[a]|1.|12,34.5|5-",
            ),
            (Shape::Code, "007|+4930123|8949020000123456789|01.02"),
            (Shape::Integer, "0|-12|−3|1'200|1\u{a0}200|1e-05|999999999999999"),
            (
                Shape::Fraction(Decimal::Point),
                "1.5|.5|0.123|1234.567|1,234.5|1.200E+03|0.30000000000000004",
            ),
            (Shape::Fraction(Decimal::Comma), "1,5|+0,123|1.234,5|1 234,5"),
            (Shape::Ambiguous, "1.234|-1,234|100,200,300"),
        ] {
            for cell in cells.split('|') {
                assert_eq!(Shape::of(cell), shape, "{cell}");
            }
        }
    }

    #[test]
    fn marks_protect_text_and_are_reversible() {
        for text in [
            "=1+1", "\t=A1", "+A1", "-A1", "@SUM(A1)", "'=1", "007", "12", "TRUE", "{}", "", "'",
        ] {
            assert_eq!(mark(text), format!("'{text}"));
            assert_eq!(unmark(&mark(text)), text);
        }
        for text in ["a=1", "'s-Hertogenbosch"] {
            assert_eq!((&*mark(text), unmark(text)), (text, text));
        }
    }
}
