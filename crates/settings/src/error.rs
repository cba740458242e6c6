//! Errors in the settings.

use std::fmt;

/// One error: where it is, and how to correct it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// `banyan.toml:12`, `BANYAN_MQTT`, `--mqtt`, or `settings` if it has no single place.
    pub place: String,
    /// Description and correction.
    pub message: String,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.place, self.message)
    }
}

/// Settings with which a node cannot start; the process ends with exit code 2.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SettingsError {
    /// All errors found, at least one.
    pub problems: Vec<Problem>,
}

impl fmt::Display for SettingsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, problem) in self.problems.iter().enumerate() {
            if index > 0 {
                f.write_str("\n")?;
            }
            problem.fmt(f)?;
        }
        Ok(())
    }
}

impl std::error::Error for SettingsError {}
