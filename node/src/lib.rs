//! A Banyan node: connects the libraries in `crates` to one server. `docs/ARCHITECTURE.md` shows their layers.
//!
//! | module | responsibility |
//! |---|---|
//! | [`server`] | wiring, ordered start and stop |
//! | [`allocator`] | the global allocator, as the accounting of memory sees it |
//! | [`logging`] | log lines on standard error |
//! | [`playground`] | a cluster of child processes on this machine |
//! | [`user_secret`] | the secret of nodes on loopback that have no `join_secret` |

pub mod allocator;
pub mod logging;
pub mod playground;
pub mod server;
pub mod user_secret;
