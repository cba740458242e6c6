//! The entries that a leader proposes.
//!
//! | module | responsibility |
//! |---|---|
//! | `submissions` | the queue in front of the intake, bounded in bytes |
//! | `intake` | the leader's end of the origin streams: from batches to log entries |
//! | `feedback` | what apply reports to the intake: interrupted batches, and the pace of writes |
//! | `housekeeping` | periodic work |
//! | `trim_pace` | when received messages are removed |

pub(crate) mod feedback;
pub mod housekeeping;
pub mod intake;
pub(crate) mod submissions;
pub(crate) mod trim_pace;
