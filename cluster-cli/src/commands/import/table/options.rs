//! The options for a table.

use clap::Args;
use encoding_rs::Encoding;

use super::template::Template;
use crate::cell::number::Decimal;
use crate::cell::{TOPIC, Type};
use crate::error::CliError;

/// With any of them, the input is read as a table.
#[derive(Debug, Default, PartialEq, Args)]
#[command(next_help_heading = "Tables")]
pub(crate) struct TableOptions {
    /// The topic of a row, such as 'devices/{serial}/config'; the other columns become a JSON object, and a row of JSON is stored whole. By
    /// default the column `topic`
    #[arg(long, value_name = "TEMPLATE")]
    pub(super) topic: Option<Template>,
    /// The names of the columns, for a table without a header, such as serial,site,limit
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub(super) columns: Vec<String>,
    /// Store only the cell of this column, instead of an object
    #[arg(long, value_name = "COLUMN")]
    pub(super) value: Option<String>,
    /// The type of a column, or with * of all others: text, number, boolean, json, mixed or skip; can be repeated
    #[arg(long = "type", value_name = "COLUMN=TYPE", value_parser = parse_type)]
    pub(super) types: Vec<(String, Type)>,
    /// The decimal separator, if the numbers do not show it: point or comma
    #[arg(long, value_parser = parse_decimal)]
    pub(super) decimal: Option<Decimal>,
    /// The encoding of a table that is neither UTF-8 nor UTF-16, such as windows-1252
    #[arg(long, value_parser = parse_encoding)]
    pub(super) encoding: Option<&'static Encoding>,
}

impl TableOptions {
    /// The topic of a row.
    pub(super) fn template(&self) -> Template {
        self.topic.clone().unwrap_or_else(|| Template::of_columns(&[TOPIC]))
    }

    /// The topic of a row of JSON, and the member that is its payload.
    pub(in crate::commands::import) fn for_json(&self) -> Result<(Template, Option<String>), CliError> {
        if !self.columns.is_empty() || !self.types.is_empty() || self.decimal.is_some() || self.encoding.is_some() {
            let text = "the input is JSON, which has its own names and types: of the options for tables, give only --topic and --value";
            return Err(CliError::Usage(text.to_owned()));
        }
        Ok((self.template(), self.value.clone()))
    }
}

fn parse_decimal(text: &str) -> Result<Decimal, &'static str> {
    match text {
        "point" | "." => Ok(Decimal::Point),
        "comma" | "," => Ok(Decimal::Comma),
        _ => Err("write point or comma"),
    }
}

fn parse_type(text: &str) -> Result<(String, Type), &'static str> {
    let advice = "write COLUMN=TYPE, with one of text, number, boolean, json, mixed and skip";
    Type::split(text, '=')
        .map(|(name, kind)| (name.to_owned(), kind))
        .ok_or(advice)
}

pub(crate) fn parse_encoding(label: &str) -> Result<&'static Encoding, &'static str> {
    // UTF-16 is converted to UTF-8 before the table is read.
    Encoding::for_label_no_replacement(label.as_bytes())
        .map(Encoding::output_encoding)
        .filter(|encoding| encoding.is_ascii_compatible())
        .ok_or("write a name such as windows-1252, windows-1251, macintosh, shift_jis or gbk")
}
