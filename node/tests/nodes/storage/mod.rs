//! The data directory of a node: how it is written, and how a node starts on one that is old, damaged or missing.
//!
//! | module | about |
//! |---|---|
//! | [`copies`] | directories that were rolled back or cloned |
//! | [`damage`] | flipped bits in the files of running nodes |
//! | [`damaged_state`] | nodes that replace their state and keep their vote |
//! | [`data_gone`] | nodes that restart with their old id and no data |
//! | [`dispensable`] | old segments that are damaged or missing, and files of other programs |
//! | [`flipped_bits`] | one flipped bit in each kind of file |
//! | [`foreign`] | parts of another cluster, and files that a start must not cut |
//! | [`large_checkpoint`] | checkpoints that are written as tables |
//! | [`log_files`] | the files of the log under steady load |
//! | [`repair`] | listed nodes that take a fresh copy under a new id |
//! | [`snapshot_catch_up`] | nodes that need entries which the others have purged |
//! | [`start`] | interrupted first starts, and unusable directories |
//! | [`topic_cache`] | the topic cache after a restart |

mod copies;
mod damage;
mod damaged_state;
mod data_gone;
mod dispensable;
mod flipped_bits;
mod foreign;
mod large_checkpoint;
mod log_files;
mod memory;
pub(crate) mod repair;
mod snapshot_catch_up;
mod start;
mod topic_cache;
