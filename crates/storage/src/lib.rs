//! Persistent storage of a node.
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
pub mod repairs;
mod stores;
pub mod verdict;

pub use open_error::StoreOpenError;
pub use stores::{IndexStores, Stores};
