//! Persistent storage of a node.
//!
//! | data | where | written | lost in a crash |
//! |---|---|---|---|
//! | log and vote | `log/`: our segment files | every append, synced before it counts | nothing that was synced |
//! | progress of the other members (ADR 26) | `log/witnessed` | every second, if it has changed | what was learned since the last write |
//! | the members, for a start without a state | `log/members` | when they change | the last change, which the log has too |
//! | state | `state/`: fjall, and the partitions of histories in `state/partitions` | by checkpoints | what the log will replay |
//! | indexes of views | `views/`: one fjall database each | by their own checkpoints | what the next step computes again |
//! | node and cluster id | `node-id`, `cluster-id`, `founding`; a checked copy in `log/identity` | at the first start | - |
//!
//! Damage is never repaired by guessing. Log and store report it where they meet it, whichever reader was first.
//! `docs/internals/repairs.md` has the remedy for each file.
//!
//! | module | contents |
//! |---|---|
//! | [`disk`] | file access behind a trait, which the simulator replaces |
//! | [`log`] | the Raft log and vote, in our own segment files |
//! | [`lsm`] | the checkpointed state, in fjall; the only module that uses fjall |
//! | `stores`, `open_error` | opening stores behind traits, which the simulator replaces |
//! | [`os_error`] | errors of the operating system, and how to resolve them |
//! | [`data_dir`] | the data directory: its lock and its node id |
//! | [`identity`] | the checked copy of the files that name node and cluster |
//! | [`owner`] | the cluster that a state belongs to |
//! | [`in_place`] | repairs of single files |
//! | [`verdict`] | the marks of a directory that has diverged, or is damaged |
//! | [`repairs`], [`old_copies`] | the count of repairs, and the data that they have set aside |
//! | [`fatal`] | errors that stop the node |

pub mod data_dir;
pub mod disk;
pub mod fatal;
pub mod identity;
pub mod in_place;
pub mod log;
pub mod lsm;
pub mod old_copies;
mod open_error;
pub mod os_error;
pub mod owner;
pub mod repairs;
mod stores;
pub mod verdict;

pub use open_error::StoreOpenError;
pub use stores::{IndexStores, Stores};
