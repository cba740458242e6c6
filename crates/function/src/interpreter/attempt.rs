//! The accounts of one run of a function. They are outside the JavaScript heap, so `catch` cannot undo a failure.

use std::sync::Arc;

use parking_lot::Mutex;

use super::source::Position;
use crate::engine::truncated;
use crate::limits::{
    KEY_BYTES_MAX, LOG_LINES_MAX, MEMORY_BYTES_MAX, ROWS_BYTES_MAX, ROWS_MAX, SLOW_OPERATION_STEPS, STACK_BYTES_MAX,
    STEPS_MAX, VALUE_BYTES_MAX,
};
use crate::{Fault, Output, Purpose};

/// QuickJS calls the interrupt handler at this interval (`JS_INTERRUPT_COUNTER_INIT`).
const STEPS_PER_INTERRUPT: u64 = 10_000;

#[derive(Clone, Copy)]
pub struct Budget {
    pub steps: u64,
    pub memory_bytes: usize,
    pub stack_bytes: usize,
}

impl Budget {
    pub const FULL: Self = Self {
        steps: STEPS_MAX,
        memory_bytes: MEMORY_BYTES_MAX,
        stack_bytes: STACK_BYTES_MAX,
    };
    /// A record that stays within this budget in a used realm also stays within the full one in a new realm.
    pub const SHARED: Self = Self {
        steps: STEPS_MAX / 10,
        memory_bytes: MEMORY_BYTES_MAX / 4,
        stack_bytes: STACK_BYTES_MAX / 2,
    };
}

/// A failure after which the realm is discarded.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Violation {
    Steps,
    Memory,
    Stack,
    PendingJob,
}

impl Violation {
    fn message(self) -> String {
        match self {
            Self::Steps => {
                format!("the function takes more than {STEPS_MAX} steps: check its loops and regular expressions")
            }
            Self::Memory => format!("the function needs more than {} MiB of memory", MEMORY_BYTES_MAX >> 20),
            Self::Stack => "calls or data are nested too deeply: check for endless recursion".to_owned(),
            Self::PendingJob => "the function leaves asynchronous work: remove promises, await and import".to_owned(),
        }
    }
}

/// Shared with the callbacks of a realm. The lock must not be held while JavaScript runs.
pub type CurrentAttempt = Arc<Mutex<Attempt>>;

#[derive(Default)]
pub struct Attempt {
    pub steps: u64,
    pub violation: Option<Violation>,
    /// Position of the failure; before a failure, that of the latest exception.
    pub position: Option<Position>,
    /// Message of the first failure.
    failure: Option<String>,
    steps_max: u64,
    rows: Vec<(String, String)>,
    rows_bytes: usize,
    log: Vec<String>,
}

impl Attempt {
    pub fn new(budget: Budget) -> Self {
        Self {
            steps_max: budget.steps,
            ..Self::default()
        }
    }

    /// Returns whether the function must stop.
    pub fn on_interrupt(&mut self) -> bool {
        if self.violation.is_none() {
            self.steps += STEPS_PER_INTERRUPT;
            if self.steps > self.steps_max {
                self.violate(Violation::Steps);
            }
        }
        self.violation.is_some()
    }

    pub fn charge_slow_operation(&mut self) {
        if self.violation.is_none() {
            self.steps += SLOW_OPERATION_STEPS;
        }
    }

    pub fn violate(&mut self, violation: Violation) {
        self.violation.get_or_insert(violation);
        self.fail(violation.message(), None);
    }

    /// Records the first failure. Without a `position`, the next exception supplies one.
    pub fn fail(&mut self, message: String, position: Option<Position>) {
        if self.failure.is_none() {
            self.failure = Some(message);
            self.position = position;
        }
    }

    pub fn has_failed(&self) -> bool {
        self.failure.is_some()
    }

    /// Adds a row, or fails if it exceeds a limit.
    pub fn emit(&mut self, key: String, value: String) {
        self.rows_bytes = self.rows_bytes.saturating_add(key.len() + value.len());
        let message = if key.len() > KEY_BYTES_MAX {
            format!("the key has {} bytes: emit at most {KEY_BYTES_MAX}", key.len())
        } else if value.len() > VALUE_BYTES_MAX {
            format!("the value has {} bytes: emit at most {VALUE_BYTES_MAX}", value.len())
        } else if self.rows.len() == ROWS_MAX {
            format!("the function emits more than {ROWS_MAX} rows for one record")
        } else if self.rows_bytes > ROWS_BYTES_MAX {
            format!("the function emits more than {ROWS_BYTES_MAX} bytes for one record")
        } else {
            return self.rows.push((key, value));
        };
        self.fail(message, None);
    }

    pub fn log(&mut self, line: &str) {
        self.charge_slow_operation();
        if self.log.len() < LOG_LINES_MAX {
            self.log.push(truncated(line));
        }
    }

    pub fn fault(&self) -> Option<Fault> {
        let (line, column) = self.position.map(|position| (position.line, position.column)).unzip();
        self.failure.as_deref().map(|message| Fault {
            line,
            column,
            ..Fault::new(message)
        })
    }

    pub fn into_output(self, purpose: Purpose) -> Output {
        let rows = self.fault().map_or(Ok(self.rows), Err);
        Output {
            rows,
            log: if purpose == Purpose::Trial {
                self.log
            } else {
                Vec::new()
            },
        }
    }
}
