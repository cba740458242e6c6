//! Runs the JavaScript functions of views, so that every node computes the same rows for a record.
//!
//! | module | responsibility |
//! |---|---|
//! | `engine` | the interface: records in, rows or a fault out |
//! | [`limits`] | the bounds for one record |
//! | `interpreter` | evaluation; the only module that names QuickJS |
//! | `process` | [`ChildProcesses`]: the interpreter in a confined process, as a node runs it |
//! | `in_place` | [`InPlace`]: the interpreter in the calling process, as the simulator runs it |

mod engine;
mod in_place;
mod interpreter;
pub mod limits;
mod process;

pub use engine::{Engine, EngineError, Fault, Function, Input, Output, Purpose};
pub use in_place::InPlace;
pub use process::{ChildProcesses, serve};

/// Indexes of another version are rebuilt. Raise it whenever results may differ: with QuickJS, the prelude or a limit.
pub const VERSION: u32 = 1;

/// A program that is started with this argument must call [`serve`].
pub const SUBCOMMAND: &str = "function-process";
