//! The interface between an index and its function.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::limits::MESSAGE_BYTES_MAX;

/// Starts functions.
pub trait Engine: Send + Sync {
    /// Compiles and checks `source`, a function expression. Blocks.
    ///
    /// # Errors
    /// Any [`EngineError`].
    fn start(&self, source: &str, purpose: Purpose) -> Result<Box<dyn Function>, EngineError>;

    /// The ids of the processes that run its functions.
    fn process_ids(&self) -> Vec<u32> {
        Vec::new()
    }
}

/// A compiled function. Dropping it ends and reaps its process.
pub trait Function: Send {
    /// Returns the outputs for a prefix of `inputs`, at least one unless `inputs` is empty. Blocks, and stops early
    /// after about 100 ms of work or a few MiB of output.
    ///
    /// # Errors
    /// `Silent` or `Unavailable`. The function remains usable: the next call starts a new process.
    fn map(&mut self, inputs: &[Input]) -> Result<Vec<Output>, EngineError>;
}

/// The reason for running a function. It has no effect on rows or faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Purpose {
    /// Indexing: the timeout is 60 s and log lines are discarded.
    Index,
    /// A check or a dry run: the timeout is 5 s and log lines are returned.
    Trial,
}

/// A record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Input {
    /// `meta.topic`, and `doc._id` of an object without an `_id`.
    pub topic: String,
    /// `doc`: valid JSON of any type.
    pub json: String,
    /// `meta.timestamp`.
    pub timestamp_us: u64,
    /// `meta.publisher`.
    pub publisher: String,
    /// `meta.content_type`, null if absent.
    pub content_type: Option<String>,
}

/// The result for one record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Output {
    /// Keys and values in the order of emission, as `JSON.stringify` writes them; `undefined` is `null`.
    pub rows: Result<Vec<(String, String)>, Fault>,
    /// One line for each call of `log` in a [`Purpose::Trial`].
    pub log: Vec<String>,
}

/// An error of the user's function.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// At most [`MESSAGE_BYTES_MAX`] bytes.
    pub message: String,
    /// Line in the user's text, from 1. QuickJS records no position for the head of a loop, so an endless loop may be
    /// reported at the last expression before it.
    pub line: Option<u32>,
    /// Column in that line, in characters from 1.
    pub column: Option<u32>,
}

/// A failure that is not the result for a record.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum EngineError {
    /// The source has a syntax error or is not a plain function.
    #[error("{0}")]
    Invalid(Fault),
    /// The process exceeded the timeout of its [`Purpose`] and was killed. On a busy Linux machine the timeout
    /// starts again until the process has had half of it as processor time.
    #[error("the function did not answer in time: avoid built-in calls on very large arrays or strings")]
    Silent,
    /// The process cannot be started or confined, or is killed repeatedly. Try again later.
    #[error("{0}")]
    Unavailable(String),
}

impl Fault {
    pub(crate) fn new(message: &str) -> Self {
        Self {
            message: truncated(message),
            line: None,
            column: None,
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let (Some(line), Some(column)) = (self.line, self.column) {
            write!(formatter, "line {line}, column {column}: ")?;
        }
        formatter.write_str(&self.message)
    }
}

impl Output {
    /// Approximate size in memory, which exceeds the encoded size.
    pub(crate) fn bytes(&self) -> usize {
        let bytes = |text: &String| size_of::<String>() + text.len();
        let rows_bytes = match &self.rows {
            Ok(rows) => rows.iter().map(|(key, value)| bytes(key) + bytes(value)).sum(),
            Err(fault) => bytes(&fault.message),
        };
        size_of::<Self>() + rows_bytes + self.log.iter().map(bytes).sum::<usize>()
    }
}

pub(crate) fn truncated(text: &str) -> String {
    if text.len() <= MESSAGE_BYTES_MAX {
        return text.to_owned();
    }
    format!(
        "{}…",
        &text[..text.floor_char_boundary(MESSAGE_BYTES_MAX - '…'.len_utf8())]
    )
}
