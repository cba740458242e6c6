//! The bounds for one record. Changing one requires a new [`VERSION`](crate::VERSION).

/// Longest key, as JSON text in UTF-8.
pub const KEY_BYTES_MAX: usize = 4 * 1024;
/// Longest value, as JSON text in UTF-8.
pub const VALUE_BYTES_MAX: usize = 64 * 1024;
/// Most rows.
pub const ROWS_MAX: usize = 1000;
/// Total size of all keys and values.
pub const ROWS_BYTES_MAX: usize = 1024 * 1024;
/// Most steps: calls, jumps and branches, also within regular expressions.
pub const STEPS_MAX: u64 = 10_000_000;
/// Steps charged for a call of `log`, and for an exception in each frame. Both take far longer than a step.
pub const SLOW_OPERATION_STEPS: u64 = 100;
/// Size of the heap, including the parsed document and the built-ins.
pub const MEMORY_BYTES_MAX: usize = 32 * 1024 * 1024;
/// Size of the native stack. The depth of recursion that fits depends on the compiler and the processor architecture.
pub const STACK_BYTES_MAX: usize = 1024 * 1024;
/// Longest log line or message of a fault. Longer ones are truncated.
pub const MESSAGE_BYTES_MAX: usize = 1024;
/// Most log lines. Further ones are discarded.
pub const LOG_LINES_MAX: usize = 20;

const _: () = assert!(KEY_BYTES_MAX + VALUE_BYTES_MAX <= ROWS_BYTES_MAX);
