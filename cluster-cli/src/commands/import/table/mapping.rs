//! Assigns the columns to topic and payload, and converts a row to a value.

use std::borrow::Cow;
use std::collections::BTreeSet;

use banyan_api::record::decode_base64;
use banyan_core::metadata::Metadata;

use super::TableOptions;
use super::column::{Column, write_text};
use super::header::{Header, check_width};
use super::template::{Template, topic_part};
use crate::cell::number::Decimal;
use crate::cell::{PAYLOAD, PAYLOAD_BASE64, TOPIC, Type, unmark};
use crate::commands::import::summary::ColumnSummary;
use crate::commands::import::value::Value;
use crate::error::CliError;
use crate::output::printable;

/// The use of each column. Numbers are indexes of `columns`.
pub(super) struct Mapping {
    pub(super) columns: Vec<Column>,
    template: Template,
    /// One for each part of the template.
    topic: Vec<usize>,
    /// Its cell is the whole payload.
    payload: Option<usize>,
    payload_base64: Option<usize>,
}

impl Mapping {
    pub(super) fn new(header: &Header, template: Template, options: &TableOptions) -> Result<Self, CliError> {
        let topic = template
            .parts
            .iter()
            .map(|(name, _)| header.require(name, "--topic 'devices/{COLUMN}'"));
        let topic = topic.collect::<Result<Vec<_>, _>>()?;
        let value = options
            .value
            .as_ref()
            .map(|name| header.require(name, "--value"))
            .transpose()?;
        let of_export = |name| {
            header
                .position(name)
                .filter(|_| options.topic.is_none() && value.is_none())
        };
        let (payload, payload_base64) = (of_export(PAYLOAD), of_export(PAYLOAD_BASE64));
        let (mut given, mut of_others) = (Vec::new(), None);
        for (name, kind) in &options.types {
            match name.as_str() {
                "*" => of_others = Some(*kind),
                _ => given.push((&header.columns[header.require(name, "--type")?].0, *kind)),
            }
        }
        let (mut columns, mut names) = (Vec::new(), BTreeSet::new());
        for (index, (name, in_header)) in header.columns.iter().enumerate() {
            let given = given.iter().rfind(|(column, _)| *column == name).map(|(_, kind)| *kind);
            let kind = match given.or(*in_header) {
                _ if value.is_some_and(|value| value != index) => Some(Type::Skip),
                None if value.is_none() && topic.contains(&index) => Some(Type::Skip),
                None if [payload, payload_base64].contains(&Some(index)) => Some(Type::Text),
                kind => kind
                    .or(of_others)
                    .filter(|kind| !name.is_empty() || *kind == Type::Skip),
            };
            if !name.is_empty() && !names.insert(name) && kind != Some(Type::Skip) {
                let (row, name) = (header.number, printable(name));
                return Err(CliError::Failed(format!(
                    "row {row}: two columns are named `{name}`: rename one"
                )));
            }
            columns.push(Column {
                index,
                name: name.clone(),
                kind,
                decimal: Decimal::Point,
            });
        }
        Ok(Self {
            columns,
            template,
            topic,
            payload: value.or(payload),
            payload_base64,
        })
    }

    /// The topic of a row whose cells match the header.
    pub(super) fn topic(&self, cells: &[Cow<'_, str>]) -> Result<String, String> {
        check_width(self.columns.iter().map(|column| column.name.as_str()), cells)?;
        self.template.fill(|at, _, may_have_levels| {
            let (column, cell) = (&self.columns[self.topic[at]], &cells[self.topic[at]]);
            topic_part(cell, may_have_levels).map_err(|problem| column.explain(cell, problem))
        })
    }

    /// The cells that are part of the payload.
    pub(super) fn filled<'a>(&'a self, cells: &'a [Cow<'a, str>]) -> impl Iterator<Item = (&'a Column, &'a str)> {
        let cells = self.columns.iter().zip(cells.iter().map(|cell| &**cell));
        cells.filter(|(column, cell)| column.kind != Some(Type::Skip) && !cell.trim().is_empty())
    }

    pub(super) fn value(&self, cells: &[Cow<'_, str>]) -> Result<Value, String> {
        let topic = self.topic(cells)?;
        let mut json = Vec::with_capacity(256);
        for (column, cell) in self.filled(cells) {
            if [self.payload, self.payload_base64].contains(&Some(column.index)) {
                if self.filled(cells).count() > 1 {
                    let problem = "is a whole payload, but the row has other cells: add --value payload to omit them, or --topic \
                                   '{topic}' for an object";
                    return Err(column.explain(cell, problem));
                }
                return self.value_of_cell(&topic, column, cell);
            }
            json.push(if json.is_empty() { b'{' } else { b',' });
            write_text(&column.name, &mut json);
            json.push(b':');
            column.write(cell, &mut json)?;
        }
        if let Some(index) = self.payload.filter(|_| json.is_empty()) {
            return Err(self.columns[index].explain("", "is empty: fill it in, or remove the row"));
        }
        json.extend_from_slice(if json.is_empty() { b"{}" } else { b"}" });
        Value::json(&topic, json)
    }

    fn value_of_cell(&self, topic: &str, column: &Column, cell: &str) -> Result<Value, String> {
        if self.payload_base64 == Some(column.index) {
            let bytes = decode_base64(unmark(cell)).map_err(|error| error.to_string())?;
            return Value::new(topic, bytes, Metadata::default());
        }
        if column.type_of(cell) == Type::Text {
            return Value::new(topic, unmark(cell).into(), Metadata::default());
        }
        let mut json = Vec::new();
        column.write(cell, &mut json)?;
        Value::json(topic, json)
    }

    pub(super) fn summary(&self) -> Vec<ColumnSummary> {
        let summary = |column: &Column| ColumnSummary {
            column: column.letters(),
            name: column.name.clone(),
            kind: match column.kind.unwrap_or(Type::Text) {
                Type::Skip if self.topic.contains(&column.index) => TOPIC.to_owned(),
                kind => kind.name(),
            },
        };
        self.columns
            .iter()
            .filter(|column| !column.name.is_empty())
            .map(summary)
            .collect()
    }
}
