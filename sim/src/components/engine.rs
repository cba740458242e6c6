//! The engine of functions: in place, with a process that is killed at times.

use banyan_function::{Engine, EngineError, Function, InPlace, Input, Output, Purpose};
use parking_lot::Mutex;
use rand::RngExt;
use rand::rngs::StdRng;

/// Most calls that one process survives.
const CALLS_MAX: u32 = 400;

/// The engine of one node.
pub struct SimEngine {
    random: Mutex<StdRng>,
    keeps_variable: bool,
}

impl SimEngine {
    /// With `keeps_variable`, a planted bug: functions emit the number of records that their process has mapped.
    #[must_use]
    pub const fn new(random: StdRng, keeps_variable: bool) -> Self {
        Self {
            random: Mutex::new(random),
            keeps_variable,
        }
    }
}

impl Engine for SimEngine {
    fn start(&self, source: &str, purpose: Purpose) -> Result<Box<dyn Function>, EngineError> {
        Ok(Box::new(SimFunction {
            function: InPlace.start(source, purpose)?,
            calls_left: self.random.lock().random_range(0..=CALLS_MAX),
            variable: self.keeps_variable.then_some(0),
        }))
    }
}

struct SimFunction {
    function: Box<dyn Function>,
    calls_left: u32,
    variable: Option<u64>,
}

impl Function for SimFunction {
    fn map(&mut self, inputs: &[Input]) -> Result<Vec<Output>, EngineError> {
        if self.calls_left == 0 {
            self.calls_left = CALLS_MAX;
            return Err(EngineError::Unavailable(
                "the process of the function was killed".to_owned(),
            ));
        }
        self.calls_left -= 1;
        // A process may return only the first outputs. Builds and steps then take several calls, and faults occur between them.
        let mut outputs = self.function.map(&inputs[..inputs.len().div_ceil(2)])?;
        if let Some(variable) = &mut self.variable {
            for output in &mut outputs {
                *variable += 1;
                output
                    .rows
                    .iter_mut()
                    .flatten()
                    .for_each(|(_, value)| *value = variable.to_string());
            }
        }
        Ok(outputs)
    }
}
