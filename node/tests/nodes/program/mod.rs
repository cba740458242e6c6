//! The program `banyan` as a process.
//!
//! | module | about |
//! |---|---|
//! | [`playground`] | the command `banyan playground` |
//! | [`settings`] | arguments, settings and exit codes |
//! | [`surroundings`] | changes of the log's reader, of files and of addresses while a node runs |

mod playground;
mod settings;
mod surroundings;
