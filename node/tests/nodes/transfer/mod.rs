//! `banyanctl export`, `import` and other commands for scripts, against nodes in processes of their own.

mod broker;
mod commands;
mod exact;
mod files;
mod interruptions;
mod proxies;
mod questions;
mod saved_files;
mod snapshots;
mod support;
mod tables;
mod times;
mod views;
