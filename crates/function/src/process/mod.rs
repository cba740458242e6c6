//! Runs each function in a child process, so that a bug in QuickJS cannot harm the node.
//!
//! `supervisor`, `handle` and `patience` run in the node, `child` and `confinement` in the function process.

mod child;
#[cfg(target_os = "linux")]
mod confinement;
mod handle;
mod patience;
mod supervisor;
mod wire;

pub use child::serve;
pub use supervisor::ChildProcesses;
