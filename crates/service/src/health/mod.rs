//! Measures all other parts of the node, and keeps them within its memory.
//!
//! | module | responsibility |
//! |---|---|
//! | [`memory`] | keeps the node within `memory_bytes` |
//! | [`metrics`], [`sys_topics`] | the condition of the node for Prometheus, and below `$SYS` |
//! | `accounting` | messages that were delivered, given up or dropped |

pub(crate) mod accounting;
pub mod memory;
pub mod metrics;
pub mod sys_topics;
