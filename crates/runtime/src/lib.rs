//! The environment that all parts of a node use: time, randomness, threads, sockets, files and measurements.
//!
//! | module | responsibility |
//! |---|---|
//! | [`clock`] | wall-clock time |
//! | [`random`] | randomness |
//! | [`net`] | listeners, connections and TLS |
//! | [`memory`] | the resident memory of the process, and its limit |
//! | [`processors`] | the number of processors that the memory permits |
//! | [`simulation`] | simulator hooks where no component reaches |
//! | [`tasks`] | tasks with a name and an owner |
//! | [`blocking`] | work that must not run on the threads of clients and consensus |
//! | [`apply_thread`] | the thread that applies log entries |
//! | [`gather`] | lets other tasks contribute before a step that costs as much for one as for many |
//! | [`backoff`] | waits that double after each failure |
//! | [`swept_map`] | a map that removes its expired entries as it grows |
//! | [`files`] | files as people save them: text, secrets, certificates |
//! | [`metrics`] | counters, and their export to Prometheus |
//! | [`trace`] | reports of single operations |
//! | [`log_limit`] | a limit for repeated log lines |
//! | [`log_queue`] | log lines on their way to standard error |
//! | [`escape`] | clients' text in logs and terminals |
//! | [`secrets`] | removes tokens from text for operators |

pub mod apply_thread;
pub mod backoff;
pub mod blocking;
pub mod clock;
pub mod escape;
pub mod files;
pub mod gather;
pub mod log_limit;
pub mod log_queue;
pub mod memory;
pub mod metrics;
pub mod net;
pub mod processors;
pub mod random;
pub mod secrets;
pub mod simulation;
pub mod swept_map;
pub mod tasks;
pub mod trace;
