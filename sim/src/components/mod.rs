//! The environment of a simulated node, in place of an operating system.
//!
//! | module | stands for |
//! |---|---|
//! | [`clock`] | the wall clock, which may be off, drift, jump and stop |
//! | [`disk`] | files that lose unsynced data, tear, fail and take time |
//! | [`engine`] | the processes of functions, which may be killed |
//! | [`failpoint`] | the steps of disk and store at which power may fail |
//! | [`firewall`] | rules that drop the connections of one node to another |
//! | [`net`] | turmoil's TCP, with bits that may flip between nodes |
//! | [`random`] | seeded randomness |
//! | [`store`] | the state's store: in memory, preserved over restarts |
//! | [`uplink`] | a node's link to the others, which may be thin or lose large packets |
//!
//! Monotonic time is tokio's, which turmoil drives.

pub mod clock;
pub mod disk;
pub mod engine;
pub mod failpoint;
pub mod firewall;
pub mod net;
pub mod random;
pub mod store;
pub mod uplink;
