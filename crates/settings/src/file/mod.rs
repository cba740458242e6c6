//! The settings file: TOML, all keys at the top level.

mod explain;

use std::ops::Range;
use std::path::Path;

use banyan_runtime::files::text;
use banyan_runtime::files::text::{SMALL_BYTES_MAX, TextError};
use toml::de::{DeTable, DeValue};

use crate::error::Problem;
use crate::keys::{Key, Kind};
use crate::nearest::nearest;
use crate::value::{Value, ValueSource, Values};
use crate::{keys, value};

/// Reads the file into `values` and adds its errors to `problems`.
pub(crate) fn read(path: &Path, values: &mut Values, problems: &mut Vec<Problem>) {
    let file = path.display().to_string();
    match text::read(path, SMALL_BYTES_MAX) {
        Ok(text) => read_toml(&file, &text, values, problems),
        Err(error) => problems.push(Problem {
            place: match error {
                TextError::Encoding(line) | TextError::Zero(line) => format!("{file}:{line}"),
                TextError::Io(_) => file,
            },
            message: format!("cannot be read: {error}"),
        }),
    }
}

fn read_toml(file: &str, text: &str, values: &mut Values, problems: &mut Vec<Problem>) {
    let place = |span: Range<usize>| format!("{file}:{}", line_at(text, span.start));
    let (table, errors) = DeTable::parse_recoverable(text);
    if !errors.is_empty() {
        let mut explained = None;
        for error in errors {
            let line = error.span().map(|span| line_at(text, span.start));
            if line.is_some() && line == explained {
                continue; // one mistake may cause several errors
            }
            let explanation = line.and_then(|line| explain::explain(text.lines().nth(line - 1)?));
            explained = explanation.is_some().then_some(line).flatten();
            problems.push(Problem {
                place: error.span().map_or_else(|| file.to_owned(), &place),
                message: explanation.unwrap_or_else(|| error.message().trim().replace('\n', "; ")),
            });
        }
        return;
    }
    for (name, value) in table.into_inner() {
        let place = place(name.span());
        let Some(key) = keys::find(name.get_ref()) else {
            problems.push(Problem {
                place,
                message: unknown(name.get_ref(), value.get_ref()),
            });
            continue;
        };
        match read_value(key, value.get_ref()) {
            Ok(value) => values.put(key, value, ValueSource::File { place }),
            Err(message) => problems.push(Problem { place, message }),
        }
    }
}

/// The error message for an unknown key.
fn unknown(name: &str, value: &DeValue<'_>) -> String {
    if let Some(advice) = crate::removed::advice(name) {
        return advice;
    }
    if let Some(key) = nearest(name, keys::KEYS.iter().map(|key| key.name)).and_then(keys::find) {
        return format!(
            "unknown key `{name}`; did you mean `{}`? For example: {}",
            key.name, key.example
        );
    }
    match value {
        DeValue::Table(_) => {
            format!("unknown section `{name}`: settings files have no sections, write all keys at the top level")
        }
        _ => format!("unknown key `{name}`; `banyan --help` lists all keys"),
    }
}

fn read_value(key: &'static Key, value: &DeValue<'_>) -> Result<Value, String> {
    let wrong_type = |expected: &str| {
        Err(format!(
            "`{}` must be {expected}, not {}; for example: {}",
            key.name,
            name_of_type(value),
            key.example
        ))
    };
    match (&key.kind, value) {
        (Kind::Text { .. }, DeValue::String(text)) => value::check_text(key, text).map(Value::Text),
        (Kind::Text { .. }, _) => wrong_type("text in quotes"),
        (Kind::Switch { .. }, DeValue::Boolean(on)) => Ok(Value::Switch(*on)),
        (Kind::Switch { .. }, _) => wrong_type("`true` or `false`"),
        (Kind::Number { bytes: true, .. }, DeValue::String(text)) => match value::parse_bytes(text) {
            Some(number) => value::check_number(key, number),
            None => Err(format!(
                "`{}` is `{text}`, which is not a size: write a number of bytes, or a size in KiB, MiB or GiB; for example: {}",
                key.name, key.example
            )),
        },
        (Kind::Number { .. }, DeValue::Integer(integer)) => {
            match u64::from_str_radix(integer.as_str(), integer.radix()) {
                Ok(number) => value::check_number(key, number),
                Err(_) => Err(format!("`{}` is {integer}, which is out of range", key.name)),
            }
        }
        (Kind::Number { .. }, _) => wrong_type("a whole number"),
        (Kind::List { .. }, DeValue::Array(items)) => {
            let texts = items.iter().map(|item| item.get_ref().as_str().map(str::to_owned));
            match texts.collect::<Option<Vec<_>>>() {
                Some(texts) => Ok(Value::List(texts)),
                None => wrong_type("a list of strings"),
            }
        }
        (Kind::List { .. }, DeValue::String(text)) => Ok(Value::List(vec![text.clone().into_owned()])),
        (Kind::List { .. }, _) => wrong_type("a list of strings"),
    }
}

fn name_of_type(value: &DeValue<'_>) -> &'static str {
    match value {
        DeValue::String(_) => "text",
        DeValue::Integer(_) => "a whole number",
        DeValue::Float(_) => "a fraction",
        DeValue::Boolean(_) => "true or false",
        DeValue::Datetime(_) => "a date or time",
        DeValue::Array(_) => "a list",
        DeValue::Table(_) => "a section",
    }
}

/// Line number, from 1, of the byte at `offset`.
fn line_at(text: &str, offset: usize) -> usize {
    1 + text.bytes().take(offset).filter(|&byte| byte == b'\n').count()
}
