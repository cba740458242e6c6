//! The entries that a leader proposes.
//!
//! | module | responsibility |
//! |---|---|
//! | `submissions` | the queue in front of the intake, bounded in bytes |
//! | `intake` | the leader's end of the origin streams: from batches to log entries |
//! | `housekeeping` | periodic work |
//! | `trim_pace` | when received messages are removed |

pub mod housekeeping;
pub mod intake;
pub(crate) mod submissions;
pub(crate) mod trim_pace;
