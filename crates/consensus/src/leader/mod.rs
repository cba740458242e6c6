//! The entries that a leader proposes.
//!
//! | module | responsibility |
//! |---|---|
//! | `submissions` | the inbox of the proposal queue, bounded in bytes |
//! | `proposal_queue` | the leader's end of the origin streams: from batches to log entries |
//! | `feedback` | what apply reports to the proposal queue: interrupted batches, and the pace of writes |
//! | `housekeeping` | periodic work |
//! | `trim_pace` | when received messages are removed |

pub(crate) mod feedback;
pub mod housekeeping;
pub mod proposal_queue;
pub(crate) mod submissions;
pub(crate) mod trim_pace;
