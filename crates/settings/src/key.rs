//! Definition of a setting: its name, its type, and its sources.

use std::ops::RangeInclusive;

/// One setting.
#[derive(Debug, PartialEq, Eq)]
pub struct Key {
    /// Name in the settings file; flag and variable are derived from it.
    pub name: &'static str,
    /// Type, range and default.
    pub kind: Kind,
    /// A valid line of the settings file, shown in error messages.
    pub example: &'static str,
    /// One line for `--help`.
    pub help: &'static str,
    /// Its heading there.
    pub group: &'static str,
}

/// Type, range and default of a setting.
#[derive(Debug, PartialEq, Eq)]
pub enum Kind {
    /// Text, either free or one of a few words.
    Text {
        /// `None`: derived from other settings, or required.
        default: Option<&'static str>,
        /// The words allowed; empty: any text.
        choices: &'static [&'static str],
    },
    /// True or false.
    Switch {
        /// Its value if it is not set.
        default: bool,
    },
    /// A whole number.
    Number {
        /// `None`: chosen by the node.
        default: Option<u64>,
        /// Least value.
        min: u64,
        /// Greatest value.
        max: u64,
        /// Whether it is a size in bytes, which may be written as `"64 MiB"`.
        bytes: bool,
    },
    /// A list of texts.
    List {
        /// Default.
        default: &'static [&'static str],
    },
}

impl Key {
    /// The flag, without its dashes: `data-dir`.
    #[must_use]
    pub fn flag(&self) -> String {
        self.name.replace('_', "-")
    }

    /// The environment variable: `BANYAN_DATA_DIR`.
    #[must_use]
    pub fn variable(&self) -> String {
        format!("BANYAN_{}", self.name.to_uppercase())
    }
}

impl Kind {
    /// The default as it is written in a flag; `None` if it is empty, false, or chosen by the node.
    #[must_use]
    pub fn default_text(&self) -> Option<String> {
        match self {
            Self::Text { default, .. } => default.map(str::to_owned),
            Self::Number { default, .. } => default.map(|default| self.number_text(default)),
            Self::List { default: [] } | Self::Switch { default: false } => None,
            Self::Switch { default: true } => Some("true".to_owned()),
            Self::List { default } => Some(default.join(",")),
        }
    }

    /// `number` as a value of this kind: a size has the largest unit that divides it.
    #[must_use]
    pub fn number_text(&self, number: u64) -> String {
        let is_size = matches!(self, Self::Number { bytes: true, .. }) && number > 0;
        let mut units = [(30, "GiB"), (20, "MiB"), (10, "KiB")].into_iter();
        match units.find(|(bits, _)| is_size && number.trailing_zeros() >= *bits) {
            Some((bits, unit)) => format!("{} {unit}", number >> bits),
            None => number.to_string(),
        }
    }

    /// The greatest number allowed; 0 if the values are not numbers.
    pub(crate) const fn number_max(&self) -> u64 {
        match self {
            Self::Number { max, .. } => *max,
            _ => 0,
        }
    }
}

/// Any text that is not empty.
pub(crate) const fn text(default: Option<&'static str>) -> Kind {
    Kind::Text { default, choices: &[] }
}

/// One of `choices`.
pub(crate) const fn one_of(default: &'static str, choices: &'static [&'static str]) -> Kind {
    Kind::Text {
        default: Some(default),
        choices,
    }
}

pub(crate) const fn switch() -> Kind {
    Kind::Switch { default: false }
}

pub(crate) const fn list(default: &'static [&'static str]) -> Kind {
    Kind::List { default }
}

pub(crate) const fn number(default: u64, range: RangeInclusive<u64>) -> Kind {
    Kind::Number {
        default: Some(default),
        min: *range.start(),
        max: *range.end(),
        bytes: false,
    }
}

/// A size in bytes.
pub(crate) const fn bytes(default: u64, range: RangeInclusive<u64>) -> Kind {
    Kind::Number {
        default: Some(default),
        min: *range.start(),
        max: *range.end(),
        bytes: true,
    }
}
