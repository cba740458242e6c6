//! Writes values as a table, from which an import restores the same JSON.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;

use banyan_api::record::encode_base64;
use serde_json::value::RawValue;

use super::format::Entry;
use crate::cell::{PAYLOAD, PAYLOAD_BASE64, Shape, TOPIC, Type, csv_writer, mark, not_written, verbatim};
use crate::commands::json_members::JsonMembers;
use crate::error::CliError;

/// Most columns for members. An object that needs more is written as one cell.
const COLUMNS_MAX: usize = 1_000;
/// Longest name of such a column, bytes.
const NAME_BYTES_MAX: usize = 256;

/// The columns of a table, in the order of their first use.
#[derive(Default)]
pub(super) struct Columns {
    /// Name and type. `None` if an import would not infer the type of every cell: then the cells contain JSON, and the header declares it.
    columns: Vec<(String, Option<Type>)>,
    indexes: BTreeMap<String, usize>,
}

impl Columns {
    /// The columns that `values` need.
    pub(super) fn of(values: impl Iterator<Item = Entry>) -> Result<Self, CliError> {
        let mut columns = Self::default();
        columns.add(TOPIC, Some(Type::Text));
        for value in values {
            let (_, payload) = value?;
            let fits = |members: &Vec<(String, _)>| {
                let new = members.iter().filter(|(name, _)| !columns.indexes.contains_key(name));
                new.count() <= COLUMNS_MAX.saturating_sub(columns.columns.len())
            };
            match members(&payload).filter(fits) {
                Some(members) => members
                    .iter()
                    .for_each(|(name, json)| columns.add(name, type_of(json.get()))),
                None => columns.add(whole(&payload).0, Some(Type::Text)),
            }
        }
        Ok(columns)
    }

    fn add(&mut self, name: &str, kind: Option<Type>) {
        match self.indexes.get(name) {
            Some(&index) if self.columns[index].1 != kind => self.columns[index].1 = None,
            Some(_) => {}
            None => {
                self.indexes.insert(name.to_owned(), self.columns.len());
                self.columns.push((name.to_owned(), kind));
            }
        }
    }

    /// Writes the same values as a table.
    pub(super) fn write(
        &self,
        values: impl Iterator<Item = Entry>,
        delimiter: u8,
        target: impl Write,
    ) -> Result<(), CliError> {
        let mut writer = csv_writer(delimiter, target);
        let header = self.columns.iter().map(|(name, kind)| match kind {
            Some(_) => mark(name).into_owned(),
            None => mark(&format!("{name}:json")).into_owned(),
        });
        writer.write_record(header).map_err(not_written)?;
        for value in values {
            let (topic, payload) = value?;
            let row = self.row(&topic, &payload)?;
            writer
                .write_record(row.iter().map(|cell| cell.as_bytes()))
                .map_err(not_written)?;
        }
        Ok(writer.flush()?)
    }

    fn row<'a>(&self, topic: &'a str, payload: &'a [u8]) -> Result<Vec<Cow<'a, str>>, CliError> {
        let mut row = vec![Cow::from(""); self.columns.len()];
        row[0] = mark(topic);
        let members =
            members(payload).filter(|members| members.iter().all(|(name, _)| self.indexes.contains_key(name)));
        let Some(members) = members else {
            let (name, cell) = whole(payload);
            row[self.indexes[name]] = cell;
            return Ok(row);
        };
        for (name, json) in members {
            let index = self.indexes[&name];
            row[index] = match self.columns[index].1 {
                Some(Type::Text) => mark(&serde_json::from_str::<String>(json.get())?).into_owned().into(),
                _ => verbatim(json.get()),
            };
        }
        Ok(row)
    }
}

/// The members of a payload that is an object, if their names can be those of columns.
fn members(payload: &[u8]) -> Option<Vec<(String, &RawValue)>> {
    let JsonMembers(members) = serde_json::from_slice(payload).ok()?;
    let mut names = BTreeSet::new();
    let are_columns = members.iter().all(|(name, _)| {
        let is_reserved = ["", TOPIC, PAYLOAD, PAYLOAD_BASE64]
            .iter()
            .any(|other| name.eq_ignore_ascii_case(other));
        let is_plain = name.len() <= NAME_BYTES_MAX && name.trim() == name && Type::split(name, ':').is_none();
        !is_reserved && is_plain && names.insert(name)
    });
    (are_columns && !members.is_empty()).then_some(members)
}

/// The type that an import infers for the cell of `json`, if that is the right one.
fn type_of(json: &str) -> Option<Type> {
    match json.starts_with('"') {
        true => serde_json::from_str::<String>(json).ok().map(|_| Type::Text),
        false => Some(Type::of(Shape::of(json))).filter(|kind| *kind != Type::Text),
    }
}

/// Column and cell of a payload that is not split.
fn whole(payload: &[u8]) -> (&'static str, Cow<'_, str>) {
    match std::str::from_utf8(payload) {
        Ok(text) if !text.contains('\0') => (PAYLOAD, verbatim(text)),
        _ => (PAYLOAD_BASE64, mark(&encode_base64(payload)).into_owned().into()),
    }
}
