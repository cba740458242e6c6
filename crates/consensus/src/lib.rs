//! Raft: the log, the replicated state, and agreement between the nodes. The only module that uses openraft.
//!
//! | module | responsibility |
//! |---|---|
//! | [`types`] | our choice of openraft's types |
//! | [`log_store`] | openraft's log storage on our segment files |
//! | [`state_machine`] | openraft's state machine on `banyan_core::state` |
//! | `state_lock` | the lock around that state, which no entry holds for long |
//! | `topic_cache` | loading the cache of that state after a start or a snapshot |
//! | `read_ahead` | reading the topics of an entry from disk, many at a time |
//! | [`checkpoint`], [`checkpoint_mark`] | writing the state to the store, and purging the log up to it |
//! | `brake` | slowing apply down while a checkpoint is late |
//! | [`log_hold`] | the log that is not purged while followers catch up |
//! | [`digests`] | digests that nodes compare to verify that their states are equal |
//! | [`snapshot`], [`unfinished`], [`network`] | messages and snapshots between nodes, on [`banyan_peer`] |
//! | [`founding`] | the membership of a cluster that begins with a state |
//! | `submissions` | the queue in front of the intake, bounded in bytes |
//! | [`intake`] | the leader's end of the origin streams: from batches to log entries |
//! | [`housekeeping`], `trim_pace` | the leader's periodic work |
//! | [`members`] | admission and removal of members, and the leader's steps towards the desired membership |
//! | `opening` | opening the state, and checking that it fits the log |
//! | [`observe`] | counters and status of a replica |
//! | `raft_state` | reading openraft's own state |
//! | `data_loss` | detection of nodes that have lost their data |
//! | [`peer_requests`] | requests and messages of other nodes |
//! | [`read_index`] | linearizable reads on any node |
//! | [`replica`] | this node's copy of the shard, which combines all of these |
//! | [`runtime`], [`clock`] | the tasks, time and randomness that openraft uses |
//! | [`timings`] | timings that fit the distance between the members |
//! | `lost_leader` | the election after the end of the leader's process |
//! | `paused_leader` | no election after a short pause of the leader's process |
//! | [`wire`] | the only module that uses bincode |
//! | [`changes`] | the bounded ring of recent changes |

mod brake;
pub mod changes;
pub mod checkpoint;
pub mod checkpoint_mark;
pub mod clock;
mod data_loss;
pub mod digests;
pub mod founding;
pub mod housekeeping;
pub mod intake;
pub mod log_hold;
pub mod log_store;
mod lost_leader;
pub mod members;
pub mod network;
pub mod observe;
mod opening;
mod paused_leader;
pub mod peer_requests;
mod raft_state;
mod read_ahead;
pub mod read_index;
pub mod replica;
pub mod runtime;
pub mod snapshot;
mod state_lock;
pub mod state_machine;
mod submissions;
pub mod timings;
mod topic_cache;
mod trim_pace;
pub mod types;
pub mod unfinished;
pub mod wire;

pub use replica::{Leadership, Replica, ReplicaSettings};
pub use state_machine::{Applied, ApplyObserver};
