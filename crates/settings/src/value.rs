//! Values of settings, each with its source.

use std::collections::BTreeMap;

use crate::error::Problem;
use crate::keys::{Key, Kind};

/// The source of a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ValueSource {
    /// `path:line` in the settings file.
    File { place: String },
    /// An environment variable.
    Environment,
    /// A command line flag.
    Flag,
    /// The default value.
    Default,
}

impl ValueSource {
    /// The location of `key` in this source, for error messages.
    pub(crate) fn place(&self, key: &Key) -> String {
        match self {
            Self::File { place } => place.clone(),
            Self::Environment => key.variable(),
            Self::Flag => format!("--{}", key.flag()),
            Self::Default => "settings".to_owned(),
        }
    }
}

/// The value of a setting; the variant matches the [`Kind`] of its key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Value {
    Text(String),
    Switch(bool),
    Number(u64),
    List(Vec<String>),
}

/// The configured values by key. A later `put` replaces an earlier one, so sources are read in the order of increasing
/// precedence.
#[derive(Debug, Default)]
pub(crate) struct Values(BTreeMap<&'static str, (Value, ValueSource)>);

impl Values {
    pub(crate) fn put(&mut self, key: &'static Key, value: Value, source: ValueSource) {
        self.0.insert(key.name, (value, source));
    }

    pub(crate) fn put_if_absent(&mut self, key: &'static Key, value: Value, source: ValueSource) {
        self.0.entry(key.name).or_insert((value, source));
    }

    /// Parses `text`, from a flag or an environment variable, and stores it for `key`.
    pub(crate) fn put_text(&mut self, key: &'static Key, text: &str, source: ValueSource) -> Result<(), Problem> {
        match parse_text(key, text) {
            Ok(value) => {
                self.put(key, value, source);
                Ok(())
            }
            Err(message) => Err(Problem {
                place: source.place(key),
                message,
            }),
        }
    }

    pub(crate) fn is_given(&self, key: &Key) -> bool {
        self.0.contains_key(key.name)
    }

    /// Whether the value of `key` was not chosen by the user.
    pub(crate) fn is_default(&self, key: &Key) -> bool {
        (self.0.get(key.name)).is_none_or(|(_, source)| matches!(source, ValueSource::Default))
    }

    /// The location of `key`, for error messages.
    pub(crate) fn place(&self, key: &Key) -> String {
        self.0
            .get(key.name)
            .map_or(&ValueSource::Default, |(_, source)| source)
            .place(key)
    }

    /// The configured text of `key`, or its default.
    pub(crate) fn text(&self, key: &Key) -> Option<&str> {
        match (self.0.get(key.name), &key.kind) {
            (Some((Value::Text(text), _)), _) => Some(text),
            (_, Kind::Text { default, .. }) => *default,
            _ => None,
        }
    }

    pub(crate) fn switch(&self, key: &Key) -> bool {
        match self.0.get(key.name) {
            Some((Value::Switch(on), _)) => *on,
            _ => matches!(key.kind, Kind::Switch { default: true }),
        }
    }

    /// The configured number of `key`, or its default.
    pub(crate) fn number(&self, key: &Key) -> Option<u64> {
        match (self.0.get(key.name), &key.kind) {
            (Some((Value::Number(number), _)), _) => Some(*number),
            (_, Kind::Number { default, .. }) => *default,
            _ => None,
        }
    }

    /// The configured list of `key`, or its default.
    pub(crate) fn list(&self, key: &Key) -> Vec<String> {
        match (self.0.get(key.name), &key.kind) {
            (Some((Value::List(list), _)), _) => list.clone(),
            (_, Kind::List { default }) => default.iter().map(|&text| text.to_owned()).collect(),
            _ => Vec::new(),
        }
    }
}

/// Parses `text` as a value of `key`. The error message does not contain the location.
fn parse_text(key: &Key, text: &str) -> Result<Value, String> {
    match &key.kind {
        Kind::Text { .. } => check_text(key, text).map(Value::Text),
        Kind::Switch { .. } => match (text, parse_switch(text)) {
            ("true", _) => Ok(Value::Switch(true)),
            ("false", _) => Ok(Value::Switch(false)),
            (_, Some(meant)) => Err(format!("`{text}` is neither `true` nor `false`: write {meant}")),
            (_, None) => Err(format!("`{text}` is neither `true` nor `false`")),
        },
        Kind::Number { bytes: true, .. } => parse_bytes(text)
            .ok_or_else(|| format!("`{text}` is not a size: write a number of bytes, or a size in KiB, MiB or GiB"))
            .and_then(|number| check_number(key, number)),
        Kind::Number { .. } => text
            .parse::<u64>()
            .map_err(|_| format!("`{text}` is not a whole number"))
            .and_then(|number| check_number(key, number)),
        Kind::List { .. } => {
            let texts = text.split(',').map(str::trim).filter(|text| !text.is_empty());
            Ok(Value::List(texts.map(str::to_owned).collect()))
        }
    }
}

/// Returns `text` if it is valid for `key`.
pub(crate) fn check_text(key: &Key, text: &str) -> Result<String, String> {
    match &key.kind {
        Kind::Text { choices, .. } if !choices.is_empty() && !choices.contains(&text) => Err(format!(
            "`{}` is `{text}`, but must be one of: {}",
            key.name,
            choices.join(", ")
        )),
        _ if text.is_empty() => Err(format!("`{}` is empty; for example: {}", key.name, key.example)),
        _ => Ok(text.to_owned()),
    }
}

/// Returns `number` if it is within the range of `key`.
pub(crate) fn check_number(key: &Key, number: u64) -> Result<Value, String> {
    match key.kind {
        Kind::Number { min, max, .. } if !(min..=max).contains(&number) => Err(format!(
            "`{}` is {number}, but must be between {min} and {max}",
            key.name
        )),
        _ => Ok(Value::Number(number)),
    }
}

/// Parses the spellings of `true` and `false` that other formats use.
pub(crate) fn parse_switch(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "y" | "on" | "1" => Some(true),
        "false" | "no" | "n" | "off" | "0" => Some(false),
        _ => None,
    }
}

/// Parses a size in bytes, such as `1048576`, `1M`, `1MiB` or `1 MiB`.
#[must_use]
pub fn parse_bytes(text: &str) -> Option<u64> {
    let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let factor: u64 = match unit.trim().to_ascii_uppercase().as_str() {
        "" | "B" => 1,
        "K" | "KIB" => 1 << 10,
        "M" | "MIB" => 1 << 20,
        "G" | "GIB" => 1 << 30,
        _ => return None,
    };
    number.parse::<u64>().ok()?.checked_mul(factor)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_sizes() {
        assert_eq!(parse_bytes("17"), Some(17));
        assert_eq!(parse_bytes("64 MiB"), Some(64 << 20));
        assert_eq!(parse_bytes("2GiB"), Some(2 << 30));
        for wrong in [
            "",
            "MiB",
            "1 MB",
            "-1",
            "1.5 MiB",
            "99999999999999999999",
            "18446744073709551615 KiB",
        ] {
            assert_eq!(parse_bytes(wrong), None, "{wrong}");
        }
    }
}
