//! The engine of the simulator and of tests.

use crate::interpreter::Interpreter;
use crate::{Engine, EngineError, Function, Input, Output, Purpose};

/// Evaluates functions on the calling thread, without confinement or timeout. No result depends on a clock.
///
/// The thread needs somewhat more free stack than [`STACK_BYTES_MAX`](crate::limits::STACK_BYTES_MAX).
#[derive(Debug, Clone, Copy, Default)]
pub struct InPlace;

impl Engine for InPlace {
    fn start(&self, source: &str, purpose: Purpose) -> Result<Box<dyn Function>, EngineError> {
        Ok(Box::new(Interpreter::new(source, purpose)?))
    }
}

impl Function for Interpreter {
    fn map(&mut self, inputs: &[Input]) -> Result<Vec<Output>, EngineError> {
        self.map_batch(inputs, || false)
    }
}
