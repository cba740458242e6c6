//! Raft: the log, the replicated state, and agreement between the nodes. The only crate that uses openraft.
//!
//! | module | responsibility |
//! |---|---|
//! | [`types`] | our choice of openraft's types |
//! | [`log_store`] | openraft's log storage on our segment files |
//! | [`apply`] | applies committed entries to the state, and writes its checkpoints |
//! | [`leader`] | the entries that a leader proposes |
//! | [`time`] | the time of the cluster, on which the voters' clocks agree |
//! | [`timing`] | the time that openraft sees, and with it the start of elections |
//! | [`log_hold`] | the log that is not purged while followers catch up |
//! | [`snapshot`], [`unfinished`], [`network`] | messages and snapshots between nodes, on [`banyan_peer`] |
//! | [`founding`] | the membership of a cluster that begins with a state |
//! | [`members`] | admission and removal of members, and the leader's steps towards the desired membership |
//! | [`observe`] | counters and status of a replica |
//! | `raft_state` | reading openraft's own state |
//! | [`data_loss`] | detection of nodes that have lost their data, or a part of it |
//! | [`requests`], [`format`](mod@format) | the types and encodings of requests between replicas |
//! | [`peer_requests`] | handles the requests and messages of other nodes |
//! | [`read_index`] | linearizable reads on any node |
//! | [`replica`] | this node's copy of the shard, which combines all of these |
//! | [`stateless`] | a replica that votes while its damaged state is replaced |
//! | [`runtime`] | the tasks, time and randomness that openraft uses |
//! | [`changes`] | the bounded ring of recent changes |

pub mod apply;
pub mod changes;
pub mod data_loss;
pub mod format;
pub mod founding;
pub mod leader;
pub mod log_hold;
pub mod log_store;
pub mod members;
pub mod network;
pub mod observe;
pub mod peer_requests;
mod raft_state;
pub mod read_index;
pub mod replica;
pub mod requests;
pub mod runtime;
pub mod snapshot;
pub mod stateless;
pub mod time;
pub mod timing;
pub mod types;
pub mod unfinished;

pub use replica::{Leadership, Replica, ReplicaSettings};

pub use self::apply::state_machine::{Applied, ApplyObserver};
