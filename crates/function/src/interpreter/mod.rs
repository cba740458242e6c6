//! Evaluates a function so that each result depends on its record alone.
//!
//! A new [`Realm`] for each record would be too slow, so records share one. They cannot change it, but they leave
//! garbage and a running step counter behind, which would shift the limits. A record therefore gets only a fraction
//! of the limits in the shared realm. If it exceeds that, it runs again in a new realm, and that result counts.

mod attempt;
mod exceptions;
mod globals;
mod realm;
mod source;

use self::attempt::{Attempt, Budget, Violation};
use self::realm::Realm;
use crate::{EngineError, Input, Output, Purpose};

/// A batch ends with the record that reaches this size of output.
pub const BATCH_OUTPUT_BYTES: usize = 2 * 1024 * 1024;
/// A batch ends with the record that reaches this amount of work. A byte of input counts as a step.
const BATCH_STEPS: u64 = 5_000_000;

pub struct Interpreter {
    source: String,
    purpose: Purpose,
    shared: Option<Realm>,
}

impl Interpreter {
    pub fn new(source: &str, purpose: Purpose) -> Result<Self, EngineError> {
        Ok(Self {
            source: source.to_owned(),
            purpose,
            shared: Some(Realm::new(source)?),
        })
    }

    /// Maps a prefix of `inputs`. Polls `is_due` after each record.
    pub fn map_batch(&mut self, inputs: &[Input], is_due: impl Fn() -> bool) -> Result<Vec<Output>, EngineError> {
        let mut outputs = Vec::new();
        let (mut steps, mut output_bytes) = (0, 0);
        for input in inputs {
            let attempt = self.map_record(input)?;
            steps += attempt.steps + input.json.len() as u64;
            let output = attempt.into_output(self.purpose);
            output_bytes += output.bytes();
            outputs.push(output);
            if steps >= BATCH_STEPS || output_bytes >= BATCH_OUTPUT_BYTES || is_due() {
                break;
            }
        }
        Ok(outputs)
    }

    fn map_record(&mut self, input: &Input) -> Result<Attempt, EngineError> {
        if let Some(realm) = self.shared.take() {
            let attempt = self.attempt_in(realm, input, Budget::SHARED);
            if attempt.violation.is_none() {
                return Ok(attempt);
            }
        }
        let mut attempt = self.attempt_in(Realm::new(&self.source)?, input, Budget::FULL);
        if attempt.violation == Some(Violation::Memory) && attempt.position.is_none() && attempt.steps > 0 {
            // A full heap has no room for a stack trace. Repeat the run and interrupt it shortly before that point.
            let budget = Budget {
                steps: attempt.steps - 1,
                ..Budget::FULL
            };
            attempt.position = Realm::new(&self.source)?.map(input, budget).position;
        }
        Ok(attempt)
    }

    fn attempt_in(&mut self, realm: Realm, input: &Input, budget: Budget) -> Attempt {
        let attempt = realm.map(input, budget);
        self.shared = attempt.violation.is_none().then_some(realm);
        attempt
    }
}
