//! Applies committed entries to the state, and writes its checkpoints.
//!
//! | module | responsibility |
//! |---|---|
//! | `state_machine` | openraft's state machine on `banyan_core::state` |
//! | `state_lock` | the lock around that state, which no entry holds for long |
//! | `opening` | opening the state, and checking that it fits the log |
//! | `ownership` | refusing the state of another cluster |
//! | `topic_cache` | loading the cache of the state after a start or a snapshot |
//! | `read_ahead` | reading the topics of an entry from disk, many at a time |
//! | `checkpoint` | writing the state to the store, and purging the log up to it |
//! | `checkpoint_mark` | the record of the last completed checkpoint |
//! | `log_repair` | purging the log to drop a damaged segment |
//! | `brake` | slowing apply down while a checkpoint is late |
//! | `compaction` | compacting the store beside checkpoints |
//! | `slow` | reporting slow entries |
//! | `digests` | digests that nodes compare to verify that their states are equal |

pub(crate) mod brake;
pub mod checkpoint;
pub mod checkpoint_mark;
pub(crate) mod compaction;
pub mod digests;
pub(crate) mod log_repair;
pub(crate) mod opening;
pub mod ownership;
pub(crate) mod read_ahead;
pub(crate) mod slow;
pub(crate) mod state_lock;
pub mod state_machine;
pub(crate) mod topic_cache;
pub(crate) mod verification;
